//! `exec` and `attach`: the input and the output of a process, the size of its terminal, and its end.

use super::lanes::{Lane, Spdy};
use super::upgrade::{Protocol, Wire};
use super::{next_part, spdy};
use crate::agents::containers::Container;
use crate::agents::tunnels::Piece;
use crate::kube::PATIENCE;
use crate::kube::failure::Failure;
use crate::kube::query::Query;
use api::ApiError;
use api::internal::tunnel_frame::Frame;
use api::internal::tunnel_request::What;
use api::internal::{AttachWish, ExecWish, TerminalSize, TunnelFrame};
use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// The first protocol has no status: it sends only the sentence of a failure.
const FIRST: [Protocol; 2] = [Protocol::WebSocket("channel.k8s.io"), Protocol::WebSocket("")];
pub(super) const PROTOCOLS: [Protocol; 5] = [
    Protocol::WebSocket("v5.channel.k8s.io"),
    Protocol::WebSocket("v4.channel.k8s.io"),
    FIRST[0],
    FIRST[1],
    Protocol::Spdy("v4.channel.k8s.io"),
];

/// The types of the streams of SPDY, in the order of the channels of WebSocket.
const STREAM_TYPES: [&str; 5] = ["stdin", "stdout", "stderr", "error", "resize"];
const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const RESIZE: u8 = 4;
/// On this channel, a client names a channel that it closes.
const CLOSE: u8 = 255;
/// How long a command with a terminal waits for its size, so that it starts with the right one.
const SIZE_WAIT: Duration = Duration::from_millis(250);
/// The size of the JSON of a size.
const SIZE_BYTES_MAX: usize = 1 << 10;

/// What a client asks for.
#[derive(Debug)]
pub(super) struct Session {
    /// `None` for the main process of the container.
    command: Option<Vec<String>>,
    has_terminal: bool,
    /// The channels that it uses.
    channels: Vec<u8>,
}

impl Session {
    pub(super) fn of(is_exec: bool, query: &Query) -> Result<Self, Failure> {
        let command = is_exec.then(|| query.all("command").map(str::to_owned).collect());
        if is_exec && query.text("command").is_empty() {
            return Err(Failure::bad_request("command: must be given"));
        }
        let [stdin, stdout, stderr, has_terminal] = ["stdin", "stdout", "stderr", "tty"].map(|name| query.flag(name));
        if !(stdin || stdout || stderr) {
            return Err(Failure::bad_request("one of stdin, stdout and stderr must be asked for"));
        }
        let used = (0..).zip([stdin, stdout, stderr && !has_terminal, true, has_terminal]);
        Ok(Self {
            command,
            has_terminal,
            channels: used.filter_map(|(channel, is_used)| is_used.then_some(channel)).collect(),
        })
    }

    pub(super) async fn run(self, container: Container, protocol: Protocol, wire: Wire) {
        let (source, lanes) = if let Protocol::Spdy(_) = protocol {
            let Ok(Some(opened)) = timeout(PATIENCE, self.accept_streams(Spdy::new(wire))).await else { return };
            opened
        } else {
            let lanes: Lanes = self.channels.iter().map(|&channel| (channel, Lane::channel(&wire, channel))).collect();
            // Clients take an empty message on the first channel that they read as the sign that all is ready.
            lanes.range(STDOUT..).next().expect("invariant: the status is always sent").1.send(&[]).await;
            (Source::WebSocket(wire.incoming), lanes)
        };
        let input = Input {
            source,
            takes_data: self.channels.contains(&STDIN),
            data: Bytes::new(),
            has_ended: false,
            size: Vec::new(),
        };
        let Some(end) = self.carry(&container, input, &lanes).await.transpose() else { return };
        let status = status(end.map_err(|why| container.explain(why)));
        match status["message"].as_str() {
            _ if !FIRST.contains(&protocol) => lanes[&STATUS].send(status.to_string().as_bytes()).await,
            Some(sentence) => lanes[&STATUS].send(sentence.as_bytes()).await,
            None => {}
        }
        for lane in lanes.values() {
            lane.close().await;
        }
    }

    /// Waits until the client has opened a stream for each channel.
    async fn accept_streams(&self, mut spdy: Spdy) -> Option<(Source, Lanes)> {
        let (mut channels, mut lanes, mut early) = (BTreeMap::new(), Lanes::new(), Vec::new());
        while lanes.len() < self.channels.len() {
            match spdy.next().await? {
                spdy::Frame::Open { stream, headers } => {
                    let is_asked = |channel: &u8| {
                        headers.get("streamtype").is_some_and(|own| own == STREAM_TYPES[usize::from(*channel)])
                    };
                    let Some(channel) =
                        self.channels.iter().copied().find(is_asked).filter(|channel| !lanes.contains_key(channel))
                    else {
                        spdy.refuse(stream).await;
                        continue;
                    };
                    channels.insert(stream, channel);
                    lanes.insert(channel, spdy.accept(stream).await);
                }
                frame if early.len() < STREAM_TYPES.len() => early.insert(0, frame),
                _ => return None,
            }
        }
        Some((Source::Spdy { spdy: Box::new(spdy), channels, early }, lanes))
    }

    /// Returns the exit code, or `None` if the client has left.
    async fn carry(self, container: &Container, mut input: Input, lanes: &Lanes) -> Result<Option<i32>, ApiError> {
        let mut first = if self.has_terminal { timeout(SIZE_WAIT, input.next()).await.ok().flatten() } else { None };
        let size = if let Some(Frame::Resize(size)) = first { first.take().and(Some(size)) } else { None };
        let stdin = input.takes_data;
        let is_exec = self.command.is_some();
        let what = match self.command {
            Some(command) => What::Exec(ExecWish { command, stdin, tty: self.has_terminal, size }),
            None => What::Attach(AttachWish { stdin, size }),
        };
        let mut tunnel = container.open(what, Instant::now() + PATIENCE).await?;
        let to_agent = tunnel.sender();
        let typing = async {
            while let Some(frame) = match first.take() {
                Some(frame) => Some(frame),
                None => input.next().await,
            } {
                // A process that has ended takes no input, and its output is still to be sent.
                if let Some(to_agent) = to_agent.upgrade() {
                    let _ = to_agent.send(TunnelFrame { frame: Some(frame) }).await;
                }
            }
        };
        let showing = async {
            loop {
                let (channel, data) = match tunnel.next().await? {
                    Piece::Errors(data) if !self.has_terminal => (STDERR, data),
                    Piece::Data(data) | Piece::Errors(data) => (STDOUT, data),
                    Piece::End { exit_code } => return Ok(Some(exit_code)),
                    Piece::DataEnd | Piece::Gap(_) | Piece::LogPosition(_) => continue,
                };
                if let Some(lane) = lanes.get(&channel) {
                    lane.send(&data).await;
                }
            }
        };
        tokio::select! {
            () = typing => {}
            end = showing => return end,
        }
        // Dropping the tunnel would overtake the input that is still on its way.
        if stdin && input.source.closes_regularly() {
            if is_exec {
                while !matches!(tunnel.next().await?, Piece::End { .. }) {}
            } else {
                tunnel.close().await;
            }
        }
        Ok(None)
    }
}

fn status(end: Result<i32, ApiError>) -> Value {
    match end {
        Ok(0) => json!({"metadata": {}, "status": "Success"}),
        Ok(code) => json!({"metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
            "message": format!("command terminated with non-zero exit code: {code}"),
            "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]}}),
        Err(why) => Failure::from(why).to_json(),
    }
}

/// The ways to the client, by channel.
type Lanes = BTreeMap<u8, Lane>;

/// Where the input comes from.
#[derive(Debug)]
enum Source {
    WebSocket(mpsc::Receiver<Bytes>),
    Spdy {
        spdy: Box<Spdy>,
        /// The channel of each stream.
        channels: BTreeMap<u32, u8>,
        /// What came before all streams were open, the newest first.
        early: Vec<spdy::Frame>,
    },
}

impl Source {
    /// Whether the end of this source is a regular close. SPDY ends only at a damaged frame: its clients wait for the status.
    const fn closes_regularly(&self) -> bool {
        matches!(self, Self::WebSocket(_))
    }

    /// A channel, its next bytes, and whether they are its last.
    async fn next(&mut self) -> Option<(u8, Bytes, bool)> {
        loop {
            match self {
                Self::WebSocket(messages) => match messages.recv().await? {
                    message if message.is_empty() => {}
                    message if message[0] == CLOSE && message.len() == 2 => {
                        return Some((message[1], Bytes::new(), true));
                    }
                    message => return Some((message[0], message.slice(1..), false)),
                },
                Self::Spdy { spdy, channels, early } => {
                    let frame = match early.pop() {
                        Some(frame) => frame,
                        None => spdy.next().await?,
                    };
                    let (stream, data, is_last) = match frame {
                        spdy::Frame::Data { stream, data, is_last } => (stream, data, is_last),
                        spdy::Frame::Reset { stream } => (stream, Bytes::new(), true),
                        spdy::Frame::Open { stream, .. } => {
                            spdy.refuse(stream).await;
                            continue;
                        }
                        spdy::Frame::Ping(_) => continue,
                    };
                    if let Some(&channel) = channels.get(&stream) {
                        return Some((channel, data, is_last));
                    }
                }
            }
        }
    }
}

/// The input of a client, as frames for the agent.
#[derive(Debug)]
struct Input {
    source: Source,
    takes_data: bool,
    /// Input that was not passed on yet, and whether it is the last.
    data: Bytes,
    has_ended: bool,
    /// The beginning of the JSON of a size.
    size: Vec<u8>,
}

impl Input {
    /// `None` when the client has left.
    async fn next(&mut self) -> Option<Frame> {
        loop {
            if let Some(part) = next_part(&mut self.data) {
                return Some(part);
            }
            if std::mem::take(&mut self.has_ended) {
                self.takes_data = false;
                return Some(Frame::DataEnd(true));
            }
            let Some(next) = self.source.next().await else {
                let ends_input = std::mem::take(&mut self.takes_data) && self.source.closes_regularly();
                return ends_input.then_some(Frame::DataEnd(true));
            };
            match next {
                (STDIN, data, is_last) if self.takes_data => (self.data, self.has_ended) = (data, is_last),
                (RESIZE, data, _) if data.len() <= SIZE_BYTES_MAX => {
                    if let Some(size) = read_size(&mut self.size, &data) {
                        return Some(Frame::Resize(size));
                    }
                }
                _ => {}
            }
        }
    }
}

/// The last size that is complete with these bytes. Anything else on that channel is skipped, as in Kubernetes.
fn read_size(begun: &mut Vec<u8>, bytes: &[u8]) -> Option<TerminalSize> {
    begun.extend_from_slice(bytes);
    let mut values = serde_json::Deserializer::from_slice(begun).into_iter::<Value>();
    let (mut last, mut is_cut) = (None, false);
    for value in values.by_ref() {
        match value {
            Ok(size) => {
                let number = |name: &str| {
                    u32::try_from(size.get(name).or_else(|| size.get(name.to_lowercase()))?.as_u64()?).ok()
                };
                last = number("Width")
                    .zip(number("Height"))
                    .map(|(columns, rows)| TerminalSize { columns, rows })
                    .or(last);
            }
            Err(error) => {
                is_cut = error.is_eof();
                break;
            }
        }
    }
    let read = if is_cut && begun.len() <= SIZE_BYTES_MAX { values.byte_offset() } else { begun.len() };
    begun.drain(..read);
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_however_they_are_cut() {
        let text = b"{\"Width\":80,\"Height\":24}\n{\"width\":132,\"height\":50}\n";
        for cut in 1..text.len() {
            let mut begun = Vec::new();
            let sizes: Vec<_> = text.chunks(cut).filter_map(|piece| read_size(&mut begun, piece)).collect();
            assert_eq!((sizes.last(), &begun[..]), (Some(&TerminalSize { columns: 132, rows: 50 }), &[][..]), "{cut}");
        }
    }
}
