//! `cp`: copies files to and from containers. `holdfast` itself packs and unpacks them on both sides, so an image needs
//! no `tar`. With `-` for the local side, the stream between them is read from stdin or written to stdout.

use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use api::v1;
use api::v1::copy_reply::Content as Reply;
use api::v1::copy_request::Content;
use api::v1::pods_client::PodsClient;
use clap::Args;
use client::{Client, Resource, read};
use console::error::CliError;
use console::print;
use container_runtime::archive::{self, Onto};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::local_files::{FileUse, MapPath};
use crate::targets::Targets;

/// How many pieces of the stream are buffered before reading pauses.
const PIECES_MAX: usize = 16;
const PIECE_BYTES_MAX: usize = 32 * 1024;
/// A longer line of the other side's complaints is printed in parts.
const LINE_BYTES_MAX: usize = 16 * 1024;

#[derive(Debug, Args)]
pub struct Cp {
    /// File or directory to copy: PATH, or [NAMESPACE/]POD:PATH in a container, or - for a tar stream on standard input.
    source: String,
    /// Destination: PATH, or [NAMESPACE/]POD:PATH in a container, or - for a tar stream on standard output. If it is an
    /// existing directory, the copy goes into it; but a directory copied from a pod is merged with it.
    target: String,
    /// Name of the container [default: the first].
    #[arg(short, long, default_value = "", hide_default_value = true)]
    container: String,
}

impl Cp {
    pub(crate) fn map_paths(&mut self, map: &mut MapPath<'_>) {
        let (path, used) = match CopyEnd::parse(&self.target) {
            Ok(CopyEnd::InContainer { .. }) => (&mut self.source, FileUse::Read),
            Ok(CopyEnd::Local(_) | CopyEnd::Stream) | Err(_) => (&mut self.target, FileUse::Write),
        };
        *path = map(Path::new(path), used).display().to_string();
    }
}

/// One end of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CopyEnd {
    Local(PathBuf),
    /// Standard input or output.
    Stream,
    InContainer {
        namespace: Option<String>,
        pod: String,
        path: String,
    },
}

impl CopyEnd {
    /// Parses `-`, a path, POD:PATH or NAMESPACE/POD:PATH. A text that begins with `/` or `.` is a path.
    fn parse(text: &str) -> Result<Self, CliError> {
        let here = || Ok(Self::Local(text.into()));
        if text == "-" {
            return Ok(Self::Stream);
        }
        if text.starts_with(['/', '.']) {
            return here();
        }
        let Some((pod, path)) = text.split_once(':') else { return here() };
        if pod.is_empty() || path.is_empty() {
            return Err(CliError::usage(format!("invalid path {text:?}: expected PATH or POD:PATH")));
        }
        let (namespace, pod) = match pod.split_once('/') {
            Some(("pod" | "pods" | "po", _)) | None => (None, pod_name(pod)?),
            Some((namespace, pod)) => (Some(namespace.to_owned()), pod.to_owned()),
        };
        Ok(Self::InContainer { namespace, pod, path: path.to_owned() })
    }
}

/// Parses both ends. Files cannot be copied between containers: if both ends look like that, the source is a file here whose
/// name has a colon, if there is one.
fn parse_ends(
    source: &str,
    target: &str,
    is_there: impl FnOnce(&Path) -> bool,
) -> Result<(CopyEnd, CopyEnd), CliError> {
    let (from, to) = (CopyEnd::parse(source), CopyEnd::parse(target)?);
    let is_local = matches!(from, Ok(CopyEnd::Local(_) | CopyEnd::Stream));
    if matches!(to, CopyEnd::InContainer { .. }) && !is_local && is_there(Path::new(source)) {
        return Ok((CopyEnd::Local(source.into()), to));
    }
    Ok((from?, to))
}

/// Copies a file or a directory.
pub(crate) async fn run(client: &Client, args: &Cp, namespace: &str) -> Result<(), CliError> {
    let start = |its_namespace: Option<String>, name: String, path: String, to_container: bool| v1::CopyStart {
        namespace: its_namespace.unwrap_or_else(|| namespace.to_owned()),
        name,
        container: args.container.clone(),
        path,
        to_container,
    };
    let left_out_count = match parse_ends(&args.source, &args.target, |path| path.symlink_metadata().is_ok())? {
        (CopyEnd::InContainer { namespace, pod, path }, CopyEnd::Local(target)) => {
            from_container(client, start(namespace, pod, path, false), target).await?
        }
        (CopyEnd::Local(source), CopyEnd::InContainer { namespace, pod, path }) => {
            let metadata = std::fs::metadata(&source);
            metadata.map_err(|error| CliError::refused(format!("cannot read {}: {error}", source.display())))?;
            to_container(client, start(namespace, pod, path, true), move |requests| pack(&source, requests)).await?
        }
        (CopyEnd::InContainer { namespace, pod, path }, CopyEnd::Stream) => {
            to_stdout(client, start(namespace, pod, path, false)).await?
        }
        (CopyEnd::Stream, CopyEnd::InContainer { namespace, pod, path }) => {
            let send = |requests| {
                let mut stream = BufWriter::with_capacity(PIECE_BYTES_MAX, OutgoingStream { requests });
                io::copy(&mut io::stdin().lock(), &mut stream)?;
                stream.flush().map(|()| 0)
            };
            to_container(client, start(namespace, pod, path, true), send).await?
        }
        (CopyEnd::Local(_) | CopyEnd::Stream, CopyEnd::Local(_) | CopyEnd::Stream) => {
            return Err(CliError::usage("both paths are local: expected POD:PATH for one of them"));
        }
        (CopyEnd::InContainer { .. }, CopyEnd::InContainer { .. }) => {
            let error = CliError::usage("both paths are in containers: expected a local path for one of them");
            let (source, target) = (&args.source, &args.target);
            return Err(error.hint(format!("for a local file whose name has a colon: ./{source} or ./{target}")));
        }
    };
    match left_out_count {
        0 => Ok(()),
        _ => Err(CliError::refused("some files were not copied")),
    }
}

/// The name of POD or pod/POD.
fn pod_name(text: &str) -> Result<String, CliError> {
    if !text.contains('/') {
        return Ok(text.to_owned());
    }
    match Targets::parse_one(&[text.to_owned()])? {
        (Resource::Pod, name) => Ok(name),
        (other, _) => Err(CliError::usage(format!("expected a pod, not {text}, which is a {}", other.word()))),
    }
}

async fn open(
    client: &Client,
    start: v1::CopyStart,
) -> Result<(mpsc::Sender<v1::CopyRequest>, Streaming<v1::CopyReply>), CliError> {
    // This finds a server that answers, which then gets the copy.
    let request =
        v1::GetRequest { namespace: start.namespace.clone(), name: start.name.clone(), stale: false, at: None };
    read!(client, PodsClient.get(request))?;
    let (requests, stream) = mpsc::channel(PIECES_MAX);
    // The channel is empty, so the first message fits.
    let _ = requests.try_send(v1::CopyRequest { content: Some(Content::Start(start)) });
    let call = |channel| async move { PodsClient::new(channel).copy(ReceiverStream::new(stream)).await };
    let replies = client.once(call).await?;
    Ok((requests, replies))
}

/// Returns how many files were left out, as far as that is known.
async fn from_container(client: &Client, start: v1::CopyStart, target: PathBuf) -> Result<u64, CliError> {
    // A trailing slash means a directory.
    let is_dir = target.as_os_str().as_encoded_bytes().ends_with(b"/");
    if is_dir && !target.is_dir() {
        return Err(CliError::refused(format!("{} is not a directory", target.display())));
    }
    let pod = start.name.clone();
    let (_requests, mut replies) = open(client, start).await?;
    let (pieces, arriving) = mpsc::channel(PIECES_MAX);
    let unpacking = tokio::task::spawn_blocking(move || {
        let mut left_out_count = 0;
        let stream = IncomingStream { pieces: arriving, piece: Vec::new(), position: 0 };
        let done = archive::unpack(stream, &target, Onto::Merged, &mut |text| {
            left_out_count += 1;
            print::note(text);
        });
        done.map(|()| left_out_count)
    });
    let heard = receive(&mut replies, &pod, Some(&pieces)).await;
    if let Err(error) = &heard {
        // The unpacking side must not take the end of the stream for the end of the files.
        let _ = pieces.send(Err(io::Error::other(error.message.clone()))).await;
    }
    drop(pieces);
    let unpacked = unpacking.await.map_err(io::Error::other).and_then(std::convert::identity);
    // If the stream broke, unpacking failed because of that: the first error is the cause.
    match (heard?, unpacked) {
        (is_complete, Ok(left_out_count)) => Ok(left_out_count + u64::from(!is_complete)),
        // The other side has reported it already.
        (false, Err(_)) => Ok(1),
        (true, Err(error)) => Err(CliError::refused(error.to_string())),
    }
}

/// Writes the packed files to stdout.
async fn to_stdout(client: &Client, start: v1::CopyStart) -> Result<u64, CliError> {
    let pod = start.name.clone();
    let (_requests, mut replies) = open(client, start).await?;
    let (pieces, arriving) = mpsc::channel::<io::Result<Vec<u8>>>(PIECES_MAX);
    let printing = async move {
        // Dropped when stdout is closed, which ends the other side, too.
        let mut arriving = arriving;
        while let Some(Ok(piece)) = arriving.recv().await {
            print::data(&piece);
            if print::is_closed() {
                break;
            }
        }
    };
    let receiving = async {
        let heard = receive(&mut replies, &pod, Some(&pieces)).await;
        drop(pieces);
        heard
    };
    let (is_complete, ()) = tokio::join!(receiving, printing);
    Ok(u64::from(!is_complete?))
}

/// Sends the requests that `send` writes. `send` returns the number of files that it has left out.
async fn to_container(
    client: &Client,
    start: v1::CopyStart,
    send: impl FnOnce(mpsc::Sender<v1::CopyRequest>) -> io::Result<u64> + Send + 'static,
) -> Result<u64, CliError> {
    let pod = start.name.clone();
    let (requests, mut replies) = open(client, start).await?;
    // In a thread of its own, for which the end of this program does not wait: it may read a terminal.
    let (done, packing) = oneshot::channel();
    std::thread::spawn(move || done.send(send(requests)));
    if !receive(&mut replies, &pod, None).await? {
        // The other side has reported the reason.
        return Ok(1);
    }
    let packed = packing.await.map_err(io::Error::other).and_then(std::convert::identity);
    packed.map_err(|error| CliError::refused(error.to_string()))
}

fn pack(source: &Path, requests: mpsc::Sender<v1::CopyRequest>) -> io::Result<u64> {
    let mut left_out_count = 0;
    let stream = BufWriter::with_capacity(PIECE_BYTES_MAX, OutgoingStream { requests });
    archive::pack(source, stream, &mut |text| {
        left_out_count += 1;
        print::note(text);
    })?;
    Ok(left_out_count)
}

/// Receives replies until the end. Returns whether the other side copied everything.
async fn receive(
    replies: &mut Streaming<v1::CopyReply>,
    pod: &str,
    pieces: Option<&mpsc::Sender<io::Result<Vec<u8>>>>,
) -> Result<bool, CliError> {
    let mut complaints = Complaints { pod, unfinished: Vec::new() };
    while let Some(reply) = replies.message().await? {
        match reply.content {
            Some(Reply::Data(data)) => {
                if let Some(pieces) = pieces
                    && pieces.send(Ok(data)).await.is_err()
                {
                    // Unpacking has failed, and returns the reason.
                    return Ok(true);
                }
            }
            Some(Reply::Errors(text)) => complaints.print(&text),
            Some(Reply::IsComplete(is_complete)) => return Ok(is_complete),
            None => {}
        }
    }
    Err(CliError::unreachable("the server closed the connection before the copy ended: some files may be missing"))
}

/// Prints the messages of the other side about files that it left out. Each line begins with the name of the pod: the
/// text comes from there, and must not look like a line of this program.
struct Complaints<'a> {
    pod: &'a str,
    unfinished: Vec<u8>,
}

impl Complaints<'_> {
    fn print(&mut self, text: &[u8]) {
        for part in text.split_inclusive(|&byte| byte == b'\n') {
            self.unfinished.extend_from_slice(part);
            if part.ends_with(b"\n") || LINE_BYTES_MAX <= self.unfinished.len() {
                self.finish();
            }
        }
    }

    fn finish(&mut self) {
        let line = std::mem::take(&mut self.unfinished);
        if !line.is_empty() {
            print::note(format!("{}: {}", self.pod, String::from_utf8_lossy(&line).trim_end_matches('\n')));
        }
    }
}

impl Drop for Complaints<'_> {
    fn drop(&mut self) {
        self.finish();
    }
}

/// The packed files from the container, as a reader.
struct IncomingStream {
    pieces: mpsc::Receiver<io::Result<Vec<u8>>>,
    piece: Vec<u8>,
    position: usize,
}

impl Read for IncomingStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.piece.len() {
            match self.pieces.blocking_recv() {
                Some(piece) => (self.piece, self.position) = (piece?, 0),
                None => return Ok(0),
            }
        }
        let count = buffer.len().min(self.piece.len() - self.position);
        buffer[..count].copy_from_slice(&self.piece[self.position..self.position + count]);
        self.position += count;
        Ok(count)
    }
}

/// The packed files to the container, as a writer.
struct OutgoingStream {
    requests: mpsc::Sender<v1::CopyRequest>,
}

impl Write for OutgoingStream {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let content = Some(Content::Data(buffer.to_vec()));
        let sent = self.requests.blocking_send(v1::CopyRequest { content });
        sent.map(|()| buffer.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_are_understood() {
        let there = |namespace: Option<&str>, pod: &str, path: &str| CopyEnd::InContainer {
            namespace: namespace.map(str::to_owned),
            pod: pod.to_owned(),
            path: path.to_owned(),
        };
        let table = [
            ("web-0:/data", there(None, "web-0", "/data")),
            ("pod/web-0:data/a:b", there(None, "web-0", "data/a:b")),
            ("shop/web-0:/data", there(Some("shop"), "web-0", "/data")),
            ("./web-0:/data", CopyEnd::Local("./web-0:/data".into())),
            ("/web-0:/data", CopyEnd::Local("/web-0:/data".into())),
            ("file", CopyEnd::Local("file".into())),
        ];
        for (text, place) in table {
            assert_eq!(CopyEnd::parse(text).unwrap(), place, "{text}");
        }
        assert!(CopyEnd::parse("web-0:").is_err() && CopyEnd::parse(":/data").is_err());
    }

    #[test]
    fn a_file_here_may_have_a_colon_in_its_name() {
        let parse = |source, target, is_there: bool| parse_ends(source, target, |_| is_there);
        let (from, _) = parse("dump-22:34.sql", "web-0:/tmp", true).unwrap();
        assert_eq!(from, CopyEnd::Local("dump-22:34.sql".into()));
        assert!(matches!(parse("web-1:/tmp", "web-0:/tmp", false).unwrap().0, CopyEnd::InContainer { .. }));
        assert!(matches!(parse("web-0:/tmp", "new", true).unwrap().0, CopyEnd::InContainer { .. }));
        assert_eq!(parse("web-0:/tmp/x", "-", true).unwrap().1, CopyEnd::Stream);
    }
}
