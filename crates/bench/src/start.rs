//! Measures the cost of a sandbox: the time from the binding of a pod until it is ready, compared with the same pod as
//! a plain process.

use std::time::Duration;

use clap::Args;
use cli::commands::agent::Runtime;
use console::error::CliError;
use images::Store;

use super::Common;
use super::load::Latencies;
use super::local::{Events, Local, idle_set};
use super::machine::Machine;
use super::report::{Cell, Report, Rows};

const SET: &str = "started";
const IDLE_IMAGE: &str = "pause";
/// The first pods of a cluster are not measured, because the caches are still empty.
const WARM_UP_PODS: u32 = 3;

/// The flags of `bench start`.
#[derive(Debug, Args)]
pub struct Start {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of pods to start in each runtime.
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    pods: u32,
    /// Run this loaded image in the sandboxes; its program must keep running.
    #[arg(long, value_name = "NAME")]
    image: Option<String>,
}

/// One runtime under measurement.
#[derive(Debug)]
struct Side {
    local: Local,
    events: Events,
    times: Latencies,
}

impl Side {
    async fn start(common: &Common, runtime: Runtime) -> Result<Self, CliError> {
        let local = Local::start_with(common, runtime).await?;
        let events = local.events(&["Pod"]).await?;
        Ok(Self { local, events, times: Latencies::default() })
    }

    /// Adds a pod to the set, and returns the time from its binding until it is ready. Without a probe, a running pod
    /// is ready.
    async fn start_pod(&mut self, ordinal: u32, image: &str) -> Result<Duration, CliError> {
        self.local.apply(&idle_set(SET, ordinal + 1, "OrderedReady", image)).await?;
        let pod = format!("{SET}-{ordinal}");
        let bound_at = self.events.until("PodBound", &pod).await?;
        Ok(self.events.until("PodBecameAvailable", &pod).await? - bound_at)
    }
}

/// Both clusters run at the same time and take turns, so that other work of the machine affects both alike.
pub(super) async fn run(args: &Start) -> Result<Report, CliError> {
    let image = args.image.as_deref().unwrap_or(IDLE_IMAGE);
    if args.image.is_some() && !Store::of_user().find(image).is_ok_and(|found| found.is_some()) {
        return Err(CliError::refused(format!("image {image} is not loaded")).hint("holdfast image ls"));
    }
    let machine = Machine::look(&args.common.scratch)?;
    let mut process = Side::start(&args.common, Runtime::Process).await?;
    let mut sandbox = Side::start(&args.common, Runtime::Sandbox).await?;
    for ordinal in 0..WARM_UP_PODS + args.pods {
        for (side, image) in [(&mut process, IDLE_IMAGE), (&mut sandbox, image)] {
            let took = side.start_pod(ordinal, image).await?;
            if WARM_UP_PODS <= ordinal {
                side.times.add(took);
            }
        }
    }
    process.local.end().await?;
    sandbox.local.end().await?;
    let quantiles = |mut times: Latencies| [0.5, 0.99, 1.0].map(|part| times.quantile_ms(part));
    let (process, sandbox) = (quantiles(process.times), quantiles(sandbox.times));
    let mut rows = Rows::new("start", &["RUNTIME", "PODS", "P50 MS", "P99 MS", "MAX MS"]);
    let mut row = |what: &str, times: [f64; 3]| {
        let times = times.map(|time| Cell::Number(time, 1));
        rows.push([Cell::word(what), Cell::count(args.pods)].into_iter().chain(times).collect());
    };
    row("process", process);
    row("sandbox", sandbox);
    Ok(Report::new("start", machine).with(rows))
}
