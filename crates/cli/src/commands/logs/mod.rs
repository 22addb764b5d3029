//! `logs`: prints the output of containers, of one pod or of many. Lines of different containers are not mixed. Gaps in
//! a log are reported on stderr, so stdout has the bare log.

mod stream;

use api::v1;
use clap::Args;
use client::Client;
use console::error::CliError;
use console::{duration, print};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::targets::{self, PodTarget};
use stream::{LogPiece, LogStream};

/// How many lines are shown of each container when pods are chosen by their labels.
const SELECTED_TAIL: i64 = 10;
/// How many pieces of output are buffered before reading pauses.
const PIECES_MAX: usize = 64;
/// Longer lines are printed in parts.
const LINE_BYTES_MAX: usize = 1024 * 1024;

#[derive(Debug, Args)]
pub struct Logs {
    /// POD, or KIND/NAME for the first ready pod of a workload or a service, such as sts/web.
    #[arg(required_unless_present = "selector")]
    target: Option<String>,
    /// Name of the container; the same as --container.
    #[arg(value_name = "CONTAINER", conflicts_with = "container")]
    named_container: Option<String>,
    /// Print the logs of all pods with these labels, such as app=web.
    #[arg(
        short = 'l',
        long,
        value_name = "LABELS",
        conflicts_with = "target",
        default_value = "",
        hide_default_value = true
    )]
    selector: String,
    /// Print the logs of all pods of the workload or the service.
    #[arg(long)]
    all_pods: bool,
    /// Name of the container [default: the first].
    #[arg(short, long, default_value = "", hide_default_value = true)]
    container: String,
    /// Print the logs of all containers of each pod.
    #[arg(long, conflicts_with = "container")]
    all_containers: bool,
    /// Begin each line with the names of the pod and the container.
    #[arg(long)]
    prefix: bool,
    /// Maximum number of logs to follow at the same time.
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    max_log_requests: usize,
    /// Keep printing new lines until the pod is deleted, also after a restart of the container.
    #[arg(short, long)]
    follow: bool,
    /// Print the log of the container before its last restart.
    #[arg(short, long)]
    previous: bool,
    /// Number of lines to print from the end of the log; -1 is all [default: -1, or 10 with --selector].
    #[arg(long, value_name = "LINES", allow_negative_numbers = true)]
    tail: Option<i64>,
    /// Print only lines newer than this time, such as 5s, 2m or 3h.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    since: Option<u64>,
    /// Print only lines after this time, such as 2024-05-01T12:00:00Z.
    #[arg(long, value_name = "TIME", conflicts_with = "since", default_value = "", hide_default_value = true)]
    since_time: String,
    /// Begin each line with its timestamp.
    #[arg(long)]
    timestamps: bool,
}

/// A container whose log is printed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Source {
    pod: String,
    /// Empty: the first one.
    container: String,
}

/// Prints the logs of pods. With `--follow`, it ends when nothing reads its stdout any more, because the nodes keep
/// unread lines for it.
pub(crate) async fn run(client: &Client, args: &Logs, namespace: &str) -> Result<(), CliError> {
    tokio::select! {
        printed = print_logs(client, args, namespace) => printed,
        () = print::until_closed(), if args.follow => Ok(()),
    }
}

async fn print_logs(client: &Client, args: &Logs, namespace: &str) -> Result<(), CliError> {
    let sources = sources(client, args, namespace).await?;
    if args.follow && args.max_log_requests < sources.len() {
        let count = sources.len();
        return Err(CliError::refused(format!(
            "cannot follow {count} logs at the same time: the limit is {}",
            args.max_log_requests
        ))
        .hint(format!("--max-log-requests={count}")));
    }
    if let [source] = sources.as_slice()
        && !args.prefix
    {
        let mut stream = open(client, args, namespace, source).await?;
        while let Some(piece) = stream.next().await? {
            print_piece(source, &piece);
            if print::is_closed() {
                break;
            }
        }
        return Ok(());
    }
    if args.follow {
        follow_all(client, args, namespace, sources).await
    } else {
        print_all(client, args, namespace, &sources).await
    }
}

async fn sources(client: &Client, args: &Logs, namespace: &str) -> Result<Vec<Source>, CliError> {
    let pods = match &args.target {
        Some(text) => {
            let target = PodTarget::parse(text)?;
            if args.all_pods {
                targets::find_pods(client, namespace, &target).await?
            } else {
                vec![targets::find_pod(client, namespace, &target).await?]
            }
        }
        None => {
            let pods = targets::pods_with_labels(client, namespace, &args.selector).await?;
            if pods.is_empty() {
                return Err(CliError::refused(format!("no pods found with the labels {}", args.selector)));
            }
            pods
        }
    };
    Ok(pods.iter().flat_map(|pod| sources_of_pod(pod, args)).collect())
}

fn sources_of_pod(pod: &v1::Pod, args: &Logs) -> Vec<Source> {
    let source = |container: &str| Source {
        pod: pod.metadata.as_ref().map(|metadata| metadata.name.clone()).unwrap_or_default(),
        container: container.to_owned(),
    };
    let names = |of: fn(&v1::PodSpec) -> &Vec<v1::Container>| {
        pod.spec.iter().flat_map(of).map(|container| container.name.as_str())
    };
    let (init, main) = (names(|spec| &spec.init_containers), names(|spec| &spec.containers));
    let container = args.named_container.as_deref().unwrap_or(&args.container);
    match (args.all_containers, container) {
        // In the order in which they start.
        (true, _) => init.chain(main).map(source).collect(),
        (false, "") => vec![source(main.into_iter().next().unwrap_or_default())],
        (false, name) => vec![source(name)],
    }
}

async fn open(client: &Client, args: &Logs, namespace: &str, source: &Source) -> Result<LogStream, CliError> {
    let tail = args.tail.unwrap_or(if args.target.is_none() { SELECTED_TAIL } else { -1 });
    let request = v1::LogsRequest {
        namespace: namespace.to_owned(),
        name: source.pod.clone(),
        container: source.container.clone(),
        follow: args.follow,
        previous: args.previous,
        tail_lines: Some(tail).filter(|&lines| 0 <= lines),
        // Whole seconds, rounded up, as kubectl sends them.
        since_seconds: args.since.map(|ms| i64::try_from(ms.div_ceil(1_000)).unwrap_or(i64::MAX)),
        since_time: args.since_time.clone(),
        timestamps: args.timestamps,
        after: String::new(),
    };
    LogStream::open(client, request).await
}

fn print_piece(source: &Source, piece: &LogPiece) {
    match piece {
        LogPiece::Data(data) => print::data(data),
        LogPiece::Missing(what) => print::note(format!("warning: {}: {what}", source.pod)),
    }
}

/// Prints one log after another. One that cannot be read is reported, and the others follow.
async fn print_all(client: &Client, args: &Logs, namespace: &str, sources: &[Source]) -> Result<(), CliError> {
    let mut failed = None;
    for source in sources {
        let read = async {
            let mut lines = LogLines::new(source, args.prefix);
            let mut stream = open(client, args, namespace, source).await?;
            while let Some(piece) = stream.next().await? {
                print_piece(source, &lines.take_piece(piece));
                if print::is_closed() {
                    return Ok(());
                }
            }
            print::data(&lines.end());
            Ok(())
        };
        if let Err(error) = read.await {
            failed = Some(report(source, error));
        }
        if print::is_closed() {
            return Ok(());
        }
    }
    failed.map_or(Ok(()), Err)
}

/// Follows all logs at once, and prints them line by line.
async fn follow_all(client: &Client, args: &Logs, namespace: &str, sources: Vec<Source>) -> Result<(), CliError> {
    let (pieces, mut arriving) = mpsc::channel::<(Source, LogPiece)>(PIECES_MAX);
    let mut failed = None;
    let mut followers = JoinSet::new();
    for source in sources {
        // One after another, so that existing lines are printed in the order of the pods.
        let mut stream = match open(client, args, namespace, &source).await {
            Ok(stream) => stream,
            Err(error) => {
                failed = Some(report(&source, error));
                continue;
            }
        };
        let (pieces, mut lines) = (pieces.clone(), LogLines::new(&source, args.prefix));
        followers.spawn(async move {
            let ended = loop {
                let piece = match stream.next().await {
                    Ok(Some(piece)) => lines.take_piece(piece),
                    Ok(None) => break Ok(()),
                    Err(error) => break Err(report(&source, error)),
                };
                if pieces.send((source.clone(), piece)).await.is_err() {
                    break Ok(());
                }
            };
            let _ = pieces.send((source, LogPiece::Data(lines.end()))).await;
            ended
        });
    }
    drop(pieces);
    while let Some((source, piece)) = arriving.recv().await {
        print_piece(&source, &piece);
        if print::is_closed() {
            return Ok(());
        }
    }
    while let Some(ended) = followers.join_next().await {
        failed = ended.ok().and_then(Result::err).or(failed);
    }
    failed.map_or(Ok(()), Err)
}

/// Prints the error of one log of several. Only the exit code is left to return.
fn report(source: &Source, error: CliError) -> CliError {
    let failure = error.failure;
    print::error(&CliError { message: format!("{}/{}: {}", source.pod, source.container, error.message), ..error });
    CliError { failure, ..CliError::quiet() }
}

/// Splits the output of one container into whole lines, with an optional prefix.
#[derive(Debug)]
struct LogLines {
    prefix: String,
    unfinished: Vec<u8>,
}

impl LogLines {
    fn new(source: &Source, has_prefix: bool) -> Self {
        let prefix = if has_prefix { format!("[pod/{}/{}] ", source.pod, source.container) } else { String::new() };
        Self { prefix, unfinished: Vec::new() }
    }

    fn take_piece(&mut self, piece: LogPiece) -> LogPiece {
        match piece {
            LogPiece::Data(data) => LogPiece::Data(self.take(&data)),
            missing @ LogPiece::Missing(_) => missing,
        }
    }

    fn take(&mut self, data: &[u8]) -> Vec<u8> {
        self.unfinished.extend_from_slice(data);
        let end = self.unfinished.iter().rposition(|&byte| byte == b'\n').map_or(0, |last| last + 1);
        if end == 0 && LINE_BYTES_MAX < self.unfinished.len() {
            return self.end();
        }
        let rest = self.unfinished.split_off(end);
        let whole = std::mem::replace(&mut self.unfinished, rest);
        self.marked(&whole)
    }

    /// The last line, if it has no end.
    fn end(&mut self) -> Vec<u8> {
        let mut rest = std::mem::take(&mut self.unfinished);
        if !rest.is_empty() {
            rest.push(b'\n');
        }
        self.marked(&rest)
    }

    fn marked(&self, lines: &[u8]) -> Vec<u8> {
        let line = |line: &[u8]| [self.prefix.as_bytes(), line].concat();
        lines.split_inclusive(|&byte| byte == b'\n').flat_map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_whole_and_say_where_they_come_from() {
        let source = Source { pod: "web-0".to_owned(), container: "main".to_owned() };
        let mut lines = LogLines::new(&source, true);
        let taken = [lines.take(b"one\ntw"), lines.take(b"o\nthr"), lines.take(b"ee"), lines.end(), lines.end()];
        let text = taken.map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(text, ["[pod/web-0/main] one\n", "[pod/web-0/main] two\n", "", "[pod/web-0/main] three\n", ""]);
        assert_eq!(LogLines::new(&source, false).take(b"as it is\n"), b"as it is\n");
    }
}
