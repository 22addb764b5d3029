//! A client of a measured cluster: it sends one request after another, and records how long each answer takes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::v1;
use api::v1::cluster_client::ClusterClient;
use api::v1::commit_request::Mutation;
use api::v1::services_client::ServicesClient;
use clap::ValueEnum;
use client::{Channel, new_request_id};
use console::error::CliError;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::load::Latencies;
use super::unary::Unary;

/// The maximum number of unanswered changes in a stream.
pub(super) const WINDOW_MAX: usize = 256;
/// The number of messages into which a window of many changes is divided.
const MESSAGES: usize = 2;

/// The kind of requests that a client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Mode {
    /// Send each change after the previous response.
    Unary,
    /// Keep several changes in flight, one per message.
    Stream,
    /// Keep several changes in flight, many per message.
    Batch,
    /// Send each linearizable read after the previous response.
    Read,
}

/// A client and its settings.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) number: usize,
    /// A text that makes the request ids differ from those of other runs.
    pub(super) run: Arc<str>,
    pub(super) payload: Arc<str>,
    pub(super) sent: u64,
    /// The number of unanswered changes in a stream.
    pub(super) window: usize,
    pub(super) counts_from: Instant,
    pub(super) until: Instant,
}

/// The results of a client.
#[derive(Debug, Default)]
pub(super) struct Done {
    pub(super) latencies: Latencies,
    pub(super) refused: Option<String>,
    /// By how long its first answer came after the end of the time.
    pub(super) overtime: Duration,
}

impl Client {
    /// A client that sends changes of this size for this time.
    pub(super) fn new(bytes: usize, long: Duration) -> Result<Self, CliError> {
        let counts_from = Instant::now();
        Ok(Self {
            number: 0,
            run: new_request_id()?.into(),
            payload: "x".repeat(bytes).into(),
            sent: 0,
            window: 16,
            counts_from,
            until: counts_from + long,
        })
    }

    /// Sends requests until the time is over.
    pub(super) async fn run(mut self, mode: Mode, channel: Channel) -> Done {
        let mut done = Done::default();
        let outcome = match mode {
            Mode::Unary => self.call(channel, &mut done).await,
            Mode::Stream => self.stream(channel, &mut done).await,
            Mode::Batch => self.batch(channel, &mut done).await,
            Mode::Read => self.read(channel, &mut done).await,
        };
        done.refused = outcome.err().map(|status| status.message().to_owned());
        done
    }

    /// The name of the object that this client changes.
    pub(super) fn object(&self) -> String {
        format!("bench-{}", self.number)
    }

    /// The data of the next change.
    pub(super) fn next_payload(&mut self) -> String {
        self.sent += 1;
        format!("{:016x}{}", self.sent, self.payload)
    }

    /// A change that differs from the last one of this client, under a request id of its own.
    pub(super) fn next(&mut self) -> v1::ApplyServiceRequest {
        let metadata = v1::ObjectMeta {
            name: self.object(),
            annotations: [("payload".to_owned(), self.next_payload())].into(),
            ..v1::ObjectMeta::default()
        };
        let spec = v1::ServiceSpec { cluster_ip: "None".to_owned(), ..v1::ServiceSpec::default() };
        v1::ApplyServiceRequest {
            object: Some(v1::Service { metadata: Some(metadata), spec: Some(spec), ..v1::Service::default() }),
            request_id: format!("{}-{}-{}", self.run, self.number, self.sent),
            ..v1::ApplyServiceRequest::default()
        }
    }

    /// Records an answer. Returns whether to send another request. If no answer has come in time, the late one counts, because
    /// a rate of 0 would be wrong.
    pub(super) fn note(&self, done: &mut Done, began_at: Instant) -> bool {
        let now = Instant::now();
        let is_first_and_late = now >= self.until && (done.latencies.count() == 0 || !done.overtime.is_zero());
        if is_first_and_late {
            done.overtime = now - self.until;
        }
        if is_first_and_late || (self.counts_from..self.until).contains(&now) {
            done.latencies.add(now - began_at);
        }
        now < self.until
    }

    async fn call(&mut self, channel: Channel, done: &mut Done) -> Result<(), Status> {
        let service = Unary::new(channel);
        loop {
            let request = self.next();
            let began_at = Instant::now();
            service.apply(request).await?;
            if !self.note(done, began_at) {
                return Ok(());
            }
        }
    }

    async fn read(&mut self, channel: Channel, done: &mut Done) -> Result<(), Status> {
        // The object must exist before it can be read.
        Unary::new(channel.clone()).apply(self.next()).await?;
        let mut service = ServicesClient::new(channel);
        loop {
            let request = v1::GetRequest { name: self.object(), ..v1::GetRequest::default() };
            let began_at = Instant::now();
            service.get(request).await?;
            if !self.note(done, began_at) {
                return Ok(());
            }
        }
    }

    async fn stream(&mut self, channel: Channel, done: &mut Done) -> Result<(), Status> {
        let (requests, stream) = mpsc::channel(self.window);
        let mut began = VecDeque::new();
        for _ in 0..self.window {
            began.push_back(Instant::now());
            // The receiver is in this function, so sending cannot fail.
            let _ = requests.send(self.commit()).await;
        }
        let mut replies = ClusterClient::new(channel).commit(ReceiverStream::new(stream)).await?.into_inner();
        while let Some(reply) = replies.message().await? {
            is_done(&reply)?;
            let began_at = began.pop_front().ok_or_else(|| Status::internal("a reply to nothing"))?;
            if !self.note(done, began_at) {
                return Ok(());
            }
            began.push_back(Instant::now());
            let _ = requests.send(self.commit()).await;
        }
        Err(Status::unavailable("the stream ended early"))
    }

    async fn batch(&mut self, channel: Channel, done: &mut Done) -> Result<(), Status> {
        let (requests, stream) = mpsc::channel(MESSAGES);
        let mut began = VecDeque::new();
        for _ in 0..MESSAGES {
            began.push_back(Instant::now());
            // The receiver is in this function, so sending cannot fail.
            let _ = requests.send(self.commits()).await;
        }
        let mut replies = ClusterClient::new(channel).commit_many(ReceiverStream::new(stream)).await?.into_inner();
        while let Some(reply) = replies.message().await? {
            let began_at = began.pop_front().ok_or_else(|| Status::internal("a reply to nothing"))?;
            let mut goes_on = true;
            for reply in &reply.replies {
                is_done(reply)?;
                goes_on &= self.note(done, began_at);
            }
            if !goes_on {
                return Ok(());
            }
            began.push_back(Instant::now());
            let _ = requests.send(self.commits()).await;
        }
        Err(Status::unavailable("the stream ended early"))
    }

    fn commit(&mut self) -> v1::CommitRequest {
        v1::CommitRequest { mutation: Some(Mutation::ApplyService(self.next())) }
    }

    fn commits(&mut self) -> v1::CommitManyRequest {
        let count = self.window.div_ceil(MESSAGES);
        v1::CommitManyRequest { changes: (0..count).map(|_| self.commit()).collect() }
    }
}

fn is_done(reply: &v1::CommitReply) -> Result<(), Status> {
    if reply.code == 0 { Ok(()) } else { Err(Status::unknown(reply.message.clone())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_answer_counts_only_if_it_is_the_first() {
        let [timely, late] = [Duration::from_secs(600), Duration::ZERO].map(|long| Client::new(1, long).unwrap());
        for (clients, is_overtime) in [(vec![&late], true), (vec![&timely, &late], false)] {
            let mut done = Done::default();
            for client in clients {
                client.note(&mut done, Instant::now());
            }
            assert_eq!((done.latencies.count(), !done.overtime.is_zero()), (1, is_overtime));
        }
    }
}
