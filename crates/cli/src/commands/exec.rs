//! `exec`: runs a command in a container, with the input and output of this program. The request is sent to one server
//! only, so the command is never run twice.

use api::v1;
use api::v1::exec_reply::Content as Reply;
use api::v1::exec_request::Content;
use api::v1::pods_client::PodsClient;
use clap::Args;
use client::Client;
use console::error::CliError;
use console::print;
use console::terminal::{self, REQUESTS_MAX, RawMode};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::targets::{self, ContainerTarget};

#[derive(Debug, Args)]
pub struct Exec {
    #[command(flatten)]
    pub target: ContainerTarget,
    /// Pass standard input to the command.
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Run the command in a terminal.
    #[arg(short, long)]
    tty: bool,
    /// The command, with its arguments.
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// Runs a command in a container, and returns its exit code.
pub(crate) async fn run(client: &Client, args: &Exec, namespace: &str) -> Result<u8, CliError> {
    let is_terminal = terminal::is_present();
    if args.tty && args.stdin && !is_terminal {
        print::note("warning: standard input is not a terminal, so the command runs without one");
    }
    let has_terminal = args.tty && (is_terminal || !args.stdin);
    // This also finds a server that answers, which then gets the command.
    let name = targets::find_pod_name(client, namespace, &args.target.pod).await?;

    let (requests, stream) = mpsc::channel(REQUESTS_MAX);
    let start = v1::ExecStart {
        namespace: namespace.to_owned(),
        name,
        container: args.target.container.clone(),
        command: args.command.clone(),
        stdin: args.stdin,
        tty: has_terminal,
        size: has_terminal.then(terminal::size).flatten(),
    };
    // The channel is empty, so the first message fits.
    let _ = requests.try_send(request(Content::Start(start)));
    let call = |channel| async move { PodsClient::new(channel).exec(ReceiverStream::new(stream)).await };
    let mut signalled = std::pin::pin!(terminal::wait_for_signal());
    let mut replies = tokio::select! {
        replies = client.once(call) => replies?,
        code = &mut signalled => return Ok(code),
    };

    let _raw = if has_terminal && args.stdin { RawMode::begin() } else { None };
    if has_terminal {
        terminal::forward_size(&requests, |size| request(Content::Resize(size)));
    }
    if args.stdin {
        terminal::forward_input(requests.clone(), |data| request(Content::Stdin(data)));
    }
    // The stream of requests ends when its last sender is dropped.
    drop(requests);
    tokio::select! {
        ended = print_replies(&mut replies) => ended,
        // Returning restores the terminal, which a signal that ends the process would not.
        code = signalled => Ok(code),
    }
}

const fn request(content: Content) -> v1::ExecRequest {
    v1::ExecRequest { content: Some(content) }
}

async fn print_replies(replies: &mut Streaming<v1::ExecReply>) -> Result<u8, CliError> {
    while let Some(reply) = replies.message().await? {
        match reply.content {
            Some(Reply::Stdout(data)) => print::data(&data),
            Some(Reply::Stderr(data)) => print::error_data(&data),
            Some(Reply::ExitCode(code)) => return Ok(u8::try_from(code).unwrap_or(u8::MAX)),
            None => {}
        }
        if print::is_closed() {
            return Ok(0);
        }
    }
    Err(CliError::unreachable("the server closed the connection before the command ended: its exit code is unknown"))
}
