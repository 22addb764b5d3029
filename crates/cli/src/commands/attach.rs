//! `attach`: connects this terminal to the process of a container. The container runs on after disconnecting.

use api::v1;
use api::v1::attach_reply::Content as Reply;
use api::v1::attach_request::Content;
use api::v1::pods_client::PodsClient;
use clap::Args;
use client::Client;
use console::error::CliError;
use console::print;
use console::terminal::{self, REQUESTS_MAX, RawMode};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::targets::{self, ContainerTarget, PodTarget};

#[derive(Debug, Args)]
pub struct Attach {
    #[command(flatten)]
    pub target: ContainerTarget,
    /// Pass standard input to the container, which needs `stdin: true` in its template.
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Connect as a terminal; the container needs `tty: true` in its template.
    #[arg(short, long)]
    tty: bool,
}

/// Attaches until the container has ended or a signal arrives. Returns the exit code: 0, or 128 plus the number of the
/// signal. As in Kubernetes, it does not tell how the container ended.
pub(crate) async fn run(client: &Client, args: &Attach, namespace: &str) -> Result<u8, CliError> {
    run_noting_output(client, args, namespace, &mut false).await
}

/// The same. Sets `has_output` once output of the container is printed.
pub(super) async fn run_noting_output(
    client: &Client,
    args: &Attach,
    namespace: &str,
    has_output: &mut bool,
) -> Result<u8, CliError> {
    let pod = targets::find_pod(client, namespace, &PodTarget::parse(&args.target.pod)?).await?;
    let name = pod.metadata.unwrap_or_default().name;
    let spec = pod.spec.unwrap_or_default();
    // Without a name, the first container that is not an init container.
    let mut containers = spec.containers.into_iter().chain(spec.init_containers);
    let container = match args.target.container.as_str() {
        "" => containers.next(),
        wanted => containers.find(|container| container.name == wanted),
    };
    let container =
        container.ok_or_else(|| CliError::refused(format!("pod {name} has no container {}", args.target.container)))?;
    if args.stdin && !container.stdin {
        print::note(format!(
            "warning: container {} gets no standard input: its template does not have `stdin: true`",
            container.name
        ));
    }
    if args.tty && !container.tty {
        print::note(format!(
            "warning: container {} has no terminal: its template does not have `tty: true`",
            container.name
        ));
    }
    let has_input = args.stdin && container.stdin;
    let has_terminal = container.tty && has_input && terminal::is_present();

    let (requests, stream) = mpsc::channel(REQUESTS_MAX);
    let start = v1::AttachStart {
        namespace: namespace.to_owned(),
        name,
        container: container.name,
        stdin: has_input,
        size: has_terminal.then(terminal::size).flatten(),
    };
    // The channel is empty, so the first message fits.
    let _ = requests.try_send(request(Content::Start(start)));
    let call = |channel| async move { PodsClient::new(channel).attach(ReceiverStream::new(stream)).await };
    let mut signalled = std::pin::pin!(terminal::wait_for_signal());
    let mut replies = tokio::select! {
        replies = client.once(call) => replies?,
        code = &mut signalled => return Ok(code),
    };
    let _raw = if has_terminal { RawMode::begin() } else { None };
    if has_terminal {
        // The terminal is in raw mode, in which a line end alone does not return to the first column.
        print::error_data(b"If you don't see a command prompt, try pressing enter.\r\n");
        terminal::forward_size(&requests, |size| request(Content::Resize(size)));
    }
    if has_input {
        terminal::forward_input(requests.clone(), |data| request(Content::Stdin(data)));
    }
    // The stream of requests ends when its last sender is dropped.
    drop(requests);
    tokio::select! {
        ended = print_replies(&mut replies, has_output) => ended.map(|()| 0),
        // Returning restores the terminal, which a signal that ends the process would not.
        code = signalled => Ok(code),
    }
}

const fn request(content: Content) -> v1::AttachRequest {
    v1::AttachRequest { content: Some(content) }
}

async fn print_replies(replies: &mut Streaming<v1::AttachReply>, has_output: &mut bool) -> Result<(), CliError> {
    while let Some(reply) = replies.message().await? {
        *has_output |= reply.content.is_some();
        match reply.content {
            Some(Reply::Stdout(data)) => print::data(&data),
            Some(Reply::Stderr(data)) => print::error_data(&data),
            None => {}
        }
        if print::is_closed() {
            break;
        }
    }
    Ok(())
}
