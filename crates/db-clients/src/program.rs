//! The loop of the program: it reads lines, and prints a response to each.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::thread;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};

use crate::Settings;
use crate::client::Client;
use crate::request::Request;
use crate::response::Response;

/// PostgreSQL truncates longer names, so two loads could share a table.
const TABLE_BYTES_MAX: usize = 63;

/// Reads [`Settings`] as JSON from the first line of standard input, and then responds to a request on each further line. It returns
/// as soon as the input ends, even during a request.
///
/// # Errors
/// If the settings are invalid, or standard input or output fails.
pub fn run() -> io::Result<()> {
    serve(io::stdin(), io::stdout())
}

pub(crate) fn serve(input: impl Read + Send + 'static, output: impl Write) -> io::Result<()> {
    let mut lines = BufReader::new(input).lines();
    let Some(first) = lines.next() else { return Ok(()) };
    let settings = parse_settings(&first?)?;

    // The reader must never wait for the client, or it would miss the end of the input. Callers send one request at a time.
    let (request_sender, requests) = mpsc::unbounded_channel();
    let (end_sender, end) = oneshot::channel();
    thread::Builder::new().spawn(move || {
        let result = lines.try_for_each(|line| request_sender.send(line?).map_err(io::Error::other));
        let _ = end_sender.send(result);
    })?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        tokio::select! {
            biased;
            result = end => result.map_err(io::Error::other)?,
            result = Box::pin(respond(&settings, requests, output)) => result,
        }
    })
}

fn parse_settings(line: &str) -> io::Result<Settings> {
    let invalid = |message: String| io::Error::new(io::ErrorKind::InvalidInput, message);
    // The parser's own message could quote the password.
    let settings: Settings = serde_json::from_str(line)
        .map_err(|error| invalid(format!("invalid settings at column {}", error.column())))?;
    let table = &settings.table;
    let is_plain = table.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if !is_plain || table.is_empty() || table.len() > TABLE_BYTES_MAX {
        return Err(invalid(format!("invalid table {table:?}: expected 1 to {TABLE_BYTES_MAX} of a-z, 0-9 and _")));
    }
    Ok(settings)
}

async fn respond(
    settings: &Settings,
    mut requests: mpsc::UnboundedReceiver<String>,
    mut output: impl Write,
) -> io::Result<()> {
    let mut client = Client::new(settings);
    while let Some(line) = requests.recv().await {
        output.write_all(&answer(&mut client, settings, &line).await?)?;
        output.flush()?;
    }
    Ok(())
}

/// Responds to a request on each line of `input`, within this process.
///
/// # Errors
/// If a stream fails.
pub async fn serve_streams(
    settings: &Settings,
    input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let (mut client, mut lines) = (Client::new(settings), tokio::io::BufReader::new(input).lines());
    while let Some(line) = lines.next_line().await? {
        output.write_all(&Box::pin(answer(&mut client, settings, &line)).await?).await?;
    }
    Ok(())
}

async fn answer(client: &mut Client<'_>, settings: &Settings, line: &str) -> io::Result<Vec<u8>> {
    let result = match Request::parse(line, settings.data) {
        Ok(request) => client.handle(&request).await,
        Err(error) => Err(error.context("invalid request")),
    };
    let mut response = serde_json::to_vec(&Response::new(result, settings.password.as_deref()))?;
    response.push(b'\n');
    Ok(response)
}
