//! Several streams of bytes on one connection: the numbered channels of WebSocket, or the streams of SPDY.

use super::spdy::{self, Decoder, Frame};
use super::upgrade::Wire;
use bytes::Bytes;
use tokio::sync::mpsc;

/// One stream to the client. Sending to a client that is gone does nothing: the work on its connection is dropped.
#[derive(Clone, Debug)]
pub(super) struct Lane {
    outgoing: mpsc::Sender<Bytes>,
    address: Address,
}

#[derive(Clone, Copy, Debug)]
enum Address {
    Channel(u8),
    Stream(u32),
}

impl Lane {
    pub(super) fn channel(wire: &Wire, number: u8) -> Self {
        Self { outgoing: wire.outgoing.clone(), address: Address::Channel(number) }
    }

    pub(super) async fn send(&self, data: &[u8]) {
        match self.address {
            Address::Channel(number) => self.put([&[number], data].concat().into()).await,
            Address::Stream(stream) => {
                for frame in spdy::data(stream, data) {
                    self.put(frame).await;
                }
            }
        }
    }

    /// Says that all was sent. A channel ends only with its connection.
    pub(super) async fn close(&self) {
        if let Address::Stream(stream) = self.address {
            self.put(spdy::end(stream)).await;
        }
    }

    /// Ends a stream in both directions.
    pub(super) async fn reset(&self) {
        if let Address::Stream(stream) = self.address {
            self.put(spdy::reset(stream)).await;
        }
    }

    async fn put(&self, message: Bytes) {
        let _ = self.outgoing.send(message).await;
    }
}

/// The server's end of SPDY.
#[derive(Debug)]
pub(super) struct Spdy {
    wire: Wire,
    decoder: Decoder,
    has_replied: bool,
}

impl Spdy {
    pub(super) fn new(wire: Wire) -> Self {
        Self { wire, decoder: Decoder::new(), has_replied: false }
    }

    /// The next frame that is no ping; `None` at the end of the connection. No frame is lost if this is cancelled.
    pub(super) async fn next(&mut self) -> Option<Frame> {
        loop {
            match self.decoder.next_frame() {
                // A client whose output waits gets other signs of life.
                Ok(Some(Frame::Ping(number))) if number % 2 == 1 => {
                    drop(self.wire.outgoing.try_send(spdy::ping(number)))
                }
                Ok(Some(Frame::Ping(_))) => {}
                Ok(Some(frame)) => return Some(frame),
                Ok(None) => self.decoder.push(&self.wire.incoming.recv().await?),
                Err(error) => {
                    tracing::debug!(%error, "a client is not understood");
                    return None;
                }
            }
        }
    }

    /// Accepts a stream that the client has opened.
    pub(super) async fn accept(&mut self, stream: u32) -> Lane {
        let lane = self.lane(stream);
        lane.put(spdy::reply(stream, !std::mem::replace(&mut self.has_replied, true))).await;
        lane
    }

    pub(super) async fn refuse(&self, stream: u32) {
        self.lane(stream).reset().await;
    }

    fn lane(&self, stream: u32) -> Lane {
        Lane { outgoing: self.wire.outgoing.clone(), address: Address::Stream(stream) }
    }
}
