//! Lets the verbs that read work on a moment of the past. Servers that are named by their addresses are asked for it. For a directory,
//! a server within this process shows the state of that moment.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use client::{Client, ClusterAddress};
use console::duration;
use console::error::CliError;
use domain::ObjectKind;
use domain::{AppliedBatch, State};
use hyper_util::rt::TokioIo;
use local_cluster::Control;
use tonic::codegen::http::Uri;
use tonic::codegen::{Context, Poll, Service};
use tonic::transport::Endpoint;
use trace::Trace;
use trace::moment::{Moment, Position};

/// The name of that server.
const NAME: &str = "past";
/// After this time, the files of a local cluster are read instead: faults may have stopped all its servers.
const SERVERS_WITHIN: Duration = Duration::from_secs(3);
const BUFFER_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct At {
    /// Show an earlier state: at a log revision (327), before now (-30s), at a time in UTC (02:21:06), or after the
    /// beginning of a local cluster's last scenario (+10s). Without a cluster, show the last kept run.
    #[arg(long, value_name = "MOMENT", allow_hyphen_values = true)]
    pub(crate) at: Option<Moment>,
}

/// The present or a moment of the past.
#[derive(Debug)]
pub struct View {
    pub client: Client,
    pub(crate) is_past: bool,
    /// If the view is of files: the values of all Secrets there, which its client cannot read.
    pub(crate) secret_values: Option<Vec<Vec<u8>>>,
}

impl View {
    /// The present of a cluster.
    pub const fn present(client: Client) -> Self {
        Self { client, is_past: false, secret_values: None }
    }

    /// The view that `--run` and `--at` ask for.
    pub(crate) async fn open(
        address: &ClusterAddress,
        past: Option<&PathBuf>,
        At { at }: At,
    ) -> Result<Self, CliError> {
        if past.is_none() && at.is_none() {
            return Ok(Self::present(Client::new(address)));
        }
        if let (ClusterAddress::Servers(_), None, Some(moment)) = (address, past, at) {
            let client = Client::new(address).at(for_servers(moment)?).await?;
            duration::show_past(
                moment.time(duration::wall_ms()).or(client.moment().map(|last| last.at_ms)).unwrap_or_default(),
            );
            return Ok(Self { client, is_past: true, secret_values: None });
        }
        let trace = super::read(&super::directory(past, address)?)?;
        Self::of(&trace, at.map_or(Ok(trace.end()), |moment| trace.find(moment))?)
    }

    /// The same for a verb that reads no events. A revision of a local cluster that runs is read from its servers, which begin at a
    /// snapshot. Reading the files gives the same state, and takes the whole history.
    pub(crate) async fn of_objects(address: &ClusterAddress, past: Option<&PathBuf>, at: At) -> Result<Self, CliError> {
        if let (ClusterAddress::Directory(dir), None, Some(Moment::Revision(revision))) = (address, past, at.at)
            && Control::connect(dir).await.is_ok()
            && let Ok(client) =
                Client::of_owner(dir, address.servers()?)?.with_timeout(SERVERS_WITHIN).at(revision).await
        {
            client.moment().inspect(|last| duration::show_past(last.at_ms));
            let client = client.with_timeout(Duration::from_millis(client::ANSWER_MS_MAX));
            return Ok(Self { client, is_past: true, secret_values: None });
        }
        Self::open(address, past, at).await
    }

    /// The view of a place in a trace.
    pub fn of(trace: &Trace, position: Position) -> Result<Self, CliError> {
        let (mut state, mut batches) = (State::clone(&trace.log.start), Vec::new());
        let mut since_ms = position.at_ms;
        for (at_ms, batch) in trace.batches().take(position.count) {
            state.apply_batch(batch);
            batches.push(Arc::new(AppliedBatch::new((**batch).clone(), &state, 0)));
            since_ms = at_ms;
        }
        resources::secrets::hide_in_state(&mut state);
        duration::show_past(state.at_ms + position.at_ms.saturating_sub(since_ms));
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        // If it fails, so do the calls.
        tokio::spawn(server::view::show(State::clone(&trace.log.start), Arc::new(state), batches, far));
        let channel = Endpoint::from_static("http://past").connect_with_connector_lazy(Once(Some(near)));
        let values =
            trace.config_versions(ObjectKind::Secret).into_iter().flat_map(|version| version.data.into_values());
        let secret_values = Some(values.map(|value| value.to_vec()).collect());
        Ok(Self { client: Client::through(channel, NAME)?, is_past: true, secret_values })
    }

    /// The client, for a command that may follow changes.
    pub(crate) fn client_for(&self, is_watching: bool) -> Result<&Client, CliError> {
        if self.is_past && is_watching {
            return Err(CliError::usage("the past does not change, so it cannot be watched"));
        }
        Ok(&self.client)
    }
}

/// A moment as servers take it.
pub(crate) fn for_servers(moment: Moment) -> Result<client::Moment, CliError> {
    if let Moment::Revision(revision) = moment {
        return Ok(revision.into());
    }
    let time = moment.time(duration::wall_ms()).map(|at_ms| UNIX_EPOCH + Duration::from_millis(at_ms));
    time.map(Into::into).ok_or_else(|| {
        CliError::usage("servers know no scenarios: expected a revision, a time, or a data directory in --cluster")
    })
}

/// A connector that has one connection.
struct Once(Option<tokio::io::DuplexStream>);

impl Service<Uri> for Once {
    type Response = TokioIo<tokio::io::DuplexStream>;
    type Error = std::io::Error;
    type Future = std::future::Ready<std::io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        std::future::ready(self.0.take().map(TokioIo::new).ok_or_else(|| std::io::ErrorKind::NotConnected.into()))
    }
}
