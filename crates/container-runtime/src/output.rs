//! The standard streams of a container. The shim writes its output to the log and to attached clients, and passes on
//! their input.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use rustix::fs::{CWD, FileType, Mode};
use tokio::net::unix::pipe;

use crate::attach_sessions::{AttachSessions, ContainerInput};
use crate::container_dir::{STDIN_FILE, StdioOptions};
use crate::logs::{LOG_BYTES_MAX, LogWriter, Stream};
use crate::streams::{Sink, Source};
use crate::terminal::{MULTIPLEXER, Terminal};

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
pub(crate) struct Output {
    log: LogWriter,
    stdout: Option<Source>,
    stderr: Option<Source>,
    sessions: AttachSessions,
    buffers: [Vec<u8>; 2],
}

impl Output {
    /// Makes the streams of a container whose directory this is. Must be called in the shim's runtime.
    pub(crate) fn open(dir: &Path, log: &Path, stdio: StdioOptions) -> io::Result<(Self, ContainerStreams)> {
        let log = LogWriter::open(log, LOG_BYTES_MAX)?;
        let buffers = [vec![0; READ_BYTES_MAX], vec![0; READ_BYTES_MAX]];
        let is_once = stdio.is_once;
        if stdio.has_terminal {
            let (own, other) = Terminal::open(Path::new(MULTIPLEXER))?;
            let own = Arc::new(own);
            let (sink, terminal) = (Sink::Terminal(Arc::clone(&own)), Some(Arc::clone(&own)));
            let input = stdio.is_open.then_some(ContainerInput { sink, terminal, is_once });
            let sessions = AttachSessions::new(dir, input);
            let side = || other.try_clone().map(OwnedFd::from);
            let streams = ContainerStreams { stdin: Some(side()?), stdout: side()?, stderr: side()? };
            return Ok((Self { log, stdout: Some(Source::Terminal(own)), stderr: None, sessions, buffers }, streams));
        }
        let (out_reader, stdout) = io::pipe()?;
        let (err_reader, stderr) = io::pipe()?;
        let (sink, stdin) = if stdio.is_open { input_pipe(&dir.join(STDIN_FILE))? } else { (None, None) };
        let input = sink.map(|sink| ContainerInput { sink, terminal: None, is_once });
        let sessions = AttachSessions::new(dir, input);
        let source = |reader: OwnedFd| pipe::Receiver::from_owned_fd(reader).map(Source::Pipe);
        let (own_stdout, own_stderr) = (Some(source(out_reader.into())?), Some(source(err_reader.into())?));
        let streams = ContainerStreams { stdin, stdout: stdout.into(), stderr: stderr.into() };
        Ok((Self { log, stdout: own_stdout, stderr: own_stderr, sessions, buffers }, streams))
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

/// Creates the pipe with the input of clients for the container. It has a path, because a container in a sandbox opens
/// its end itself. The shim opens it for reading, too: a pipe without a reader cannot be opened for writing alone.
fn input_pipe(path: &Path) -> io::Result<(Option<Sink>, Option<OwnedFd>)> {
    rustix::fs::mknodat(CWD, path, FileType::Fifo, Mode::from_raw_mode(0o600), 0)?;
    let sender = pipe::OpenOptions::new().read_write(true).open_sender(path)?;
    Ok((Some(Sink::Pipe(sender)), Some(File::open(path)?.into())))
}

async fn read(source: Option<&Source>, buffer: &mut [u8]) -> io::Result<usize> {
    match source {
        Some(source) => source.read(buffer).await,
        None => std::future::pending().await,
    }
}
