//! The standard streams of a container. The shim writes its output to the log and to attached clients, and passes on
//! their input.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::net::unix::pipe;

use crate::attach_sessions::{AttachSessions, ContainerInput};
use crate::container_dir::StdioOptions;
use crate::logs::{LogWriter, Stream};
use crate::streams::{Sink, Source};
use crate::terminal::{self, MULTIPLEXER, Terminal};

/// How much is read at once.
const READ_BYTES_MAX: usize = 64 * 1024;

/// The container's ends of its streams.
#[derive(Debug)]
pub(crate) struct ContainerStreams {
    /// `None`: it reads nothing.
    pub(crate) stdin: Option<OwnedFd>,
    pub(crate) stdout: OwnedFd,
    pub(crate) stderr: OwnedFd,
}

/// The shim's ends.
#[derive(Debug)]
pub(crate) enum ShimStreams {
    Terminal(OwnedFd),
    Pipes { stdin: Option<OwnedFd>, stdout: OwnedFd, stderr: OwnedFd },
}

/// Makes the streams of a container. Needs no runtime.
pub(crate) fn open_streams(stdio: StdioOptions) -> io::Result<(ShimStreams, ContainerStreams)> {
    if stdio.has_terminal {
        let (own, other) = terminal::open_pair(Path::new(MULTIPLEXER))?;
        let side = || other.try_clone().map(OwnedFd::from);
        let streams = ContainerStreams { stdin: Some(side()?), stdout: side()?, stderr: side()? };
        return Ok((ShimStreams::Terminal(own), streams));
    }
    let (out_reader, stdout) = io::pipe()?;
    let (err_reader, stderr) = io::pipe()?;
    let input = stdio.is_open.then(io::pipe).transpose()?;
    let (stdin, in_writer) = input.map(|(reader, writer)| (reader.into(), writer.into())).unzip();
    let own = ShimStreams::Pipes { stdin: in_writer, stdout: out_reader.into(), stderr: err_reader.into() };
    Ok((own, ContainerStreams { stdin, stdout: stdout.into(), stderr: stderr.into() }))
}

/// Copies between the shim's ends, the log and attached clients.
#[derive(Debug)]
pub(crate) struct Output {
    log: LogWriter,
    stdout: Option<Source>,
    stderr: Option<Source>,
    sessions: AttachSessions,
    buffers: [Vec<u8>; 2],
}

impl Output {
    /// Must be called in the shim's runtime.
    pub(crate) fn new(dir: &Path, log: LogWriter, streams: ShimStreams, stdio: StdioOptions) -> io::Result<Self> {
        let is_once = stdio.is_once;
        let (input, stdout, stderr) = match streams {
            ShimStreams::Terminal(own) => {
                let own = Arc::new(Terminal::new(own)?);
                let (sink, terminal) = (Sink::Terminal(Arc::clone(&own)), Some(Arc::clone(&own)));
                (stdio.is_open.then_some(ContainerInput { sink, terminal, is_once }), Source::Terminal(own), None)
            }
            ShimStreams::Pipes { stdin, stdout, stderr } => {
                let sink = stdin.map(pipe::Sender::from_owned_fd).transpose()?.map(Sink::Pipe);
                let input = sink.map(|sink| ContainerInput { sink, terminal: None, is_once });
                let source = |reader| pipe::Receiver::from_owned_fd(reader).map(Source::Pipe);
                (input, source(stdout)?, Some(source(stderr)?))
            }
        };
        let buffers = [vec![0; READ_BYTES_MAX], vec![0; READ_BYTES_MAX]];
        Ok(Self { log, stdout: Some(stdout), stderr, sessions: AttachSessions::new(dir, input), buffers })
    }

    pub(crate) const fn is_open(&self) -> bool {
        self.stdout.is_some() || self.stderr.is_some()
    }

    /// Waits for output and passes it on, for the end of a stream, or for a client that attaches. May be given up while it
    /// waits.
    pub(crate) async fn copy_some(&mut self) {
        let [out, err] = &mut self.buffers;
        let has_room = self.sessions.has_room();
        let (stream, read) = tokio::select! {
            read = read(self.stdout.as_ref(), out), if has_room => (Stream::Stdout, read),
            read = read(self.stderr.as_ref(), err), if has_room => (Stream::Stderr, read),
            () = self.sessions.advance(!has_room) => return,
        };
        let (source, buffer) = match stream {
            Stream::Stdout => (&mut self.stdout, &self.buffers[0]),
            Stream::Stderr => (&mut self.stderr, &self.buffers[1]),
        };
        match read {
            Ok(count @ 1..) => {
                // A full disk costs log lines, never the container.
                let _ = self.log.write(Timestamp::now(), stream, &buffer[..count]);
                self.sessions.send(stream, &buffer[..count]);
            }
            Ok(0) | Err(_) => *source = None,
        }
    }

    /// The container has ended, so the rest of its output is read without waiting for clients.
    pub(crate) fn stop_waiting(&mut self) {
        self.sessions.stop_waiting();
    }

    /// All output has been read.
    pub(crate) async fn finish(mut self) {
        let _ = self.log.finish(Timestamp::now());
        self.sessions.finish().await;
    }
}

async fn read(source: Option<&Source>, buffer: &mut [u8]) -> io::Result<usize> {
    match source {
        Some(source) => source.read(buffer).await,
        None => std::future::pending().await,
    }
}
