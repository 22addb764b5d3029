//! Reads a connection no faster than its calls begin.
//!
//! The HTTP/2 layer reads all that has arrived, and makes a task of each call before any of them runs. Thousands of calls that a
//! client sends at once would thus be ahead of the messages of agents, for seconds. So after a portion of
//! calls, a connection lets all tasks that are ready go first. That needs nothing from the client, so it cannot block. The messages of
//! a stream do not count: they make no tasks, and waiting between them would cost a third of their rate.

use ::access::frames::{FIELD_BLOCKS, Frames};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::task::JoinHandle;

/// A connection waits after the read that completes so many calls.
const PORTION_CALLS: usize = 64;

/// The pace of one connection. With HTTP/1, it takes other bytes for frames, and at worst waits without need.
#[derive(Debug)]
pub(crate) struct Intake {
    /// The calls since the last wait.
    calls: usize,
    frames: Frames,
    /// A task that ends after those that are ready. To yield once would not do, because the HTTP/2 layer tries to read again
    /// after each call that it passes on.
    last_in_line: Option<JoinHandle<()>>,
}

impl Default for Intake {
    fn default() -> Self {
        Self { calls: 0, frames: Frames::of_client(), last_in_line: None }
    }
}

impl Intake {
    /// Ready if the connection may be read.
    pub(crate) fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if PORTION_CALLS <= self.calls {
            let last = self.last_in_line.get_or_insert_with(|| tokio::spawn(tokio::task::yield_now()));
            // It fails only if the runtime ends.
            let _ = ready!(Pin::new(last).poll(context));
            (self.calls, self.last_in_line) = (0, None);
        }
        Poll::Ready(())
    }

    /// Counts the calls in the next bytes, by their frames with headers.
    pub(crate) fn count(&mut self, bytes: &[u8]) {
        self.frames.pass(bytes, |kind| self.calls += usize::from(FIELD_BLOCKS.contains(&kind)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::connections::{ACCEPTED_MAX, Connections};
    use crate::net::transport::Certificates;
    use std::convert::Infallible;
    use std::net::Ipv4Addr;
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::mpsc;
    use tonic::body::Body;
    use tonic::codegen::http::{Request, Response};
    use tonic::codegen::{BoxFuture, Service};

    /// Reports the number of tasks when a call begins. Never answers.
    #[derive(Clone)]
    struct Reporting(mpsc::UnboundedSender<usize>);

    impl Service<Request<Body>> for Reporting {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = BoxFuture<Response<Body>, Infallible>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: Request<Body>) -> Self::Future {
            self.0.send(tokio::runtime::Handle::current().metrics().num_alive_tasks()).unwrap();
            Box::pin(std::future::pending())
        }
    }

    proptest::proptest! {
        #[test]
        fn calls_are_counted_however_the_bytes_are_cut(
            frames in proptest::collection::vec((0..3_u8, proptest::collection::vec(0..3_u8, 0..300)), 0..20),
            cut in 1..400_usize,
        ) {
            let mut bytes = ::access::frames::PREFACE.to_vec();
            for (kind, content) in &frames {
                let length = u32::try_from(content.len()).unwrap().to_be_bytes();
                bytes.extend([&length[1..], &[*kind, 0, 0, 0, 0, 1], content].concat());
            }
            let mut intake = Intake::default();
            bytes.chunks(cut).for_each(|piece| intake.count(piece));
            assert_eq!(intake.calls, frames.iter().filter(|(kind, _)| *kind == 1).count());
        }
    }

    #[tokio::test]
    async fn calls_that_are_sent_at_once_begin_in_portions() {
        const CALLS: u32 = 4_000;
        // Frames of HTTP/2: empty settings, and the headers `POST http /`, which end their stream.
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        for call in 0..CALLS {
            bytes.extend([&[0, 0, 3, 1, 5][..], &(2 * call + 1).to_be_bytes(), &[0x83, 0x86, 0x84]].concat());
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let ((accepted, incoming), (reports, mut reported)) = (mpsc::channel(ACCEPTED_MAX), mpsc::unbounded_channel());
        tokio::spawn(Connections::new(8, false, Certificates::new(Vec::new(), Vec::new)).accept(listener, accepted));
        tokio::spawn(crate::net::protocols::serve(incoming, Reporting(reports)));
        client.write_all(&bytes).await.unwrap();
        for begun in 0..CALLS as usize {
            let waiting = reported.recv().await.unwrap() - begun;
            assert!(waiting < 1_500, "{waiting} calls wait, and one read has room for fewer");
        }
    }
}
