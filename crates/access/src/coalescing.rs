//! HTTP/2 connections that write all frames that are ready with one system call.
//!
//! Each call has a task of its own, and many of them become ready together, for example after a step of a server's core. The
//! first one wakes the task of the connection, which would write its frames alone: a system call, a packet and a wake-up of the
//! other end for each call. So before it writes, the task yields once to the other tasks that are ready. It never waits for one
//! that is not.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that yields once before it writes.
#[derive(Debug)]
pub struct CoalescingWriter<S> {
    stream: S,
    /// Whether it has yielded since the last flush.
    has_yielded: bool,
}

impl<S> CoalescingWriter<S> {
    /// Wraps the stream of an HTTP/2 connection.
    pub const fn new(stream: S) -> Self {
        Self { stream, has_yielded: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescingWriter<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingWriter<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !self.has_yielded {
            self.has_yielded = true;
            // A task that wakes itself runs after those that are already ready.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.has_yielded = false;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    /// Makes the HTTP/2 layer copy small buffers into one, instead of passing them on separately.
    fn is_write_vectored(&self) -> bool {
        false
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn it_yields_once_before_each_flush() {
        let wakes = Arc::new(Wakes::default());
        let waker = Arc::clone(&wakes).into();
        let mut context = Context::from_waker(&waker);
        let mut connection = CoalescingWriter::new(Vec::new());
        for round in 1..=2 {
            assert!(Pin::new(&mut connection).poll_write(&mut context, b"a").is_pending());
            assert_eq!(wakes.0.load(Ordering::Relaxed), round, "it is woken again at once");
            for _ in 0..2 {
                assert!(Pin::new(&mut connection).poll_write(&mut context, b"a").is_ready());
            }
            assert!(Pin::new(&mut connection).poll_flush(&mut context).is_ready());
        }
        assert_eq!(connection.stream, b"aaaa");
    }
}
