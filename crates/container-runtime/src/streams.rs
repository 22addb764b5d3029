//! The agent's ends of the standard streams of programs: pipes or a terminal.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncWriteExt as _, Interest};
use tokio::net::unix::pipe;
use tokio::task::coop::consume_budget;

use crate::terminal::Terminal;

/// The agent's end of an output stream.
#[derive(Debug)]
pub enum Source {
    Pipe(pipe::Receiver),
    Terminal(Arc<Terminal>),
}

impl Source {
    /// Reads output; 0 bytes if no process has the other end any more. It is safe to cancel this call.
    pub async fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Pipe(pipe) => loop {
                let ready = pipe.ready(Interest::READABLE).await?;
                // Waiting for readiness does not yield while there is data, so a fast writer would starve the other tasks.
                consume_budget().await;
                match pipe.try_read(buffer) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        // A pipe that was closed and opened again counts as ready for ever.
                        if ready.is_read_closed() {
                            return Ok(0);
                        }
                    }
                    read => return read,
                }
            },
            Self::Terminal(terminal) => terminal.read(buffer).await,
        }
    }
}

/// The agent's end of an input stream.
#[derive(Debug)]
pub enum Sink {
    Pipe(pipe::Sender),
    Terminal(Arc<Terminal>),
}

impl Sink {
    pub async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Pipe(pipe) => pipe.write_all(bytes).await,
            Self::Terminal(terminal) => terminal.write_all(bytes).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write as _;
    use std::os::fd::AsRawFd as _;
    use std::path::Path;
    use std::time::Duration;

    use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer};

    use super::*;
    use crate::terminal::{MULTIPLEXER, open_pair};

    /// Runs a test on another thread, because no timer of tokio can end a task that never yields.
    fn run_in_time(test: impl Future<Output = ()> + Send + 'static) {
        let (done, is_done) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
            done.send(()).unwrap();
        });
        is_done.recv_timeout(Duration::from_secs(30)).unwrap();
    }

    #[test]
    fn writing_to_a_full_closed_terminal_fails() {
        run_in_time(async {
            let (terminal, other) = Terminal::open(Path::new(MULTIPLEXER)).unwrap();
            drop(other);
            terminal.write_all(&b"line\n".repeat(200_000)).await.unwrap_err();
        });
    }

    #[test]
    fn a_reopened_terminal_stays_at_its_end() {
        run_in_time(async {
            let (own, other) = open_pair(Path::new(MULTIPLEXER)).unwrap();
            let terminal = Terminal::new(own.try_clone().unwrap()).unwrap();
            drop(other);
            assert_eq!(terminal.read(&mut [0]).await.unwrap(), 0);
            let _other =
                ioctl_tiocgptpeer(&own, OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
            assert_eq!(terminal.read(&mut [0]).await.unwrap(), 0);
        });
    }

    #[test]
    fn a_reopened_pipe_stays_at_its_end() {
        run_in_time(async {
            let (_, reader) = pipe::pipe().unwrap();
            let path = format!("/proc/self/fd/{}", reader.as_raw_fd());
            let source = Source::Pipe(reader);
            assert_eq!(source.read(&mut [0]).await.unwrap(), 0);
            let _writer = File::options().write(true).open(path).unwrap();
            assert_eq!(source.read(&mut [0]).await.unwrap(), 0);
        });
    }

    #[tokio::test]
    async fn reading_a_pipe_that_is_never_empty_yields() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(&[0; 1_001]).unwrap();
        let source = Source::Pipe(pipe::Receiver::from_owned_fd(reader.into()).unwrap());
        source.read(&mut [0]).await.unwrap();
        let other_task = tokio::spawn(async {});
        for _ in 0..1_000 {
            source.read(&mut [0]).await.unwrap();
        }
        assert!(other_task.is_finished());
    }
}
