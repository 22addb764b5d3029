//! Measures the pause in acknowledged changes after the leader is killed under load, and counts elections without a
//! fault.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use api::v1;
use clap::Args;
use client::Client;
use client::objects::{self, ApplyOptions};
use console::error::CliError;
use faults::{Direction, ProcessName};
use local_cluster::Request;
use tokio::task::JoinSet;

use super::Common;
use super::etcd::Etcd;
use super::load::Latencies;
use super::local::Local;
use super::machine::Machine;
use super::report::{Cell, Report, Rows};
use super::stalls::{self, SyncProbe};

/// The duration of the load before and after a kill.
const STRETCH: Duration = Duration::from_millis(500);

/// The flags of `bench failover`.
#[derive(Debug, Args)]
pub struct Failover {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of times to kill the leader.
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    kills: u32,
    /// Number of clients that send changes.
    #[arg(long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    clients: u64,
    /// Before the kills, load the cluster for this time without faults, and count the elections.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    calm: u64,
    /// Number of servers.
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..))]
    servers: u64,
    /// One-way latency between two servers.
    #[arg(long, value_name = "MS", default_value_t = 0)]
    link: u64,
    /// List each kill with a longer pause, with its terms and the stalls of the machine.
    #[arg(long, value_name = "MS", default_value_t = 100)]
    slow: u64,
    /// Compare with the etcd that is installed on this machine.
    #[arg(long, conflicts_with = "link")]
    against_etcd: bool,
}

/// The observations of the clients.
#[derive(Debug)]
struct Load {
    began_at: Instant,
    /// The time of the first acknowledgement of a change that was sent after the last kill, in microseconds.
    acknowledged_us: AtomicU64,
    /// Changes that were sent before this time do not count.
    asked_after_us: AtomicU64,
    count: AtomicU64,
    is_over: AtomicBool,
}

impl Load {
    fn now_us(&self) -> u64 {
        u64::try_from(self.began_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

/// The time from the order to kill the leader until a change is acknowledged that was sent after its end.
#[derive(Debug)]
struct Pause {
    length: Duration,
    /// The term of the next leader.
    term: u64,
    /// The part of it in which an idle program waited for the disk, too.
    disk: Duration,
    /// The processor time that the host of a virtual machine withheld meanwhile.
    stolen: Duration,
}

pub(super) async fn run(args: &Failover) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let local = Local::start_servers(&args.common, args.servers).await?;
    for id in (1..=args.servers).filter(|_| args.link != 0) {
        let from =
            (1..=args.servers).filter(|other| *other != id).map(|other| ProcessName::Server(other).into()).collect();
        let target = ProcessName::Server(id).into();
        let (direction, delay_ms) = (Direction::Out, args.link);
        local.fault(&Request::Delay { target, from, direction, delay_ms, jitter_ms: 0, for_ms: None }).await?;
    }
    let load = Arc::new(Load {
        began_at: Instant::now(),
        acknowledged_us: AtomicU64::new(0),
        asked_after_us: AtomicU64::new(0),
        count: AtomicU64::new(0),
        is_over: AtomicBool::new(false),
    });
    let mut clients = JoinSet::new();
    for number in 0..args.clients {
        let client = Client::of_owner(&local.data_dir, local.client().addresses().map(str::to_owned).collect())?;
        clients.spawn(change_on_and_on(client, number, Arc::clone(&load)));
    }
    let calm = stay_calm(&local, &load, args.calm).await?;
    let mut gaps = Latencies::default();
    let mut slow = Rows::new("slow", &["SLOW KILL", "LEADER", "TERM", "MS", "NEXT TERM", "DISK MS", "STOLEN MS"]);
    for number in 1..=args.kills {
        tokio::time::sleep(STRETCH).await;
        let (leader, term) = local.leader().await?;
        let Pause { length, term: next_term, disk, stolen } = kill(&local, &load, leader, &args.common.scratch).await?;
        gaps.add(length);
        if length > Duration::from_millis(args.slow) {
            slow.push(vec![
                Cell::count(number),
                Cell::word(leader.to_string()),
                Cell::count(term),
                Cell::count(length.as_millis()),
                Cell::count(next_term),
                Cell::count(disk.as_millis()),
                Cell::count(stolen.as_millis()),
            ]);
        }
    }
    load.is_over.store(true, Ordering::Release);
    while let Some(done) = clients.join_next().await {
        done.map_err(|error| CliError::refused(format!("a client failed: {error}")))??;
    }
    local.end().await?;
    let mut rows = Rows::new("failover", &["CLIENTS", "KILLS", "P50 MS", "P99 MS", "MAX MS", "CHANGES"]);
    if 0 < args.kills {
        rows.push(vec![
            Cell::count(args.clients),
            Cell::count(args.kills),
            Cell::Number(gaps.quantile_ms(0.5), 0),
            Cell::Number(gaps.quantile_ms(0.99), 0),
            Cell::Number(gaps.quantile_ms(1.0), 0),
            Cell::count(load.count.load(Ordering::Acquire)),
        ]);
    }
    Ok(Report::new("failover", machine).with(calm).with(rows).with(slow).with(of_etcd(args).await?))
}

/// The time from the kill of etcd's leader until the others acknowledge a change, without other load.
async fn of_etcd(args: &Failover) -> Result<Rows, CliError> {
    let mut rows = Rows::new("etcd", &["ETCD KILLS", "P50 MS", "MAX MS"]);
    let Some(mut etcd) = Etcd::start_if(args.against_etcd, &args.common.scratch, args.servers).await? else {
        return Ok(rows);
    };
    let mut gaps = Latencies::default();
    for _ in 0..args.kills {
        gaps.add(etcd.kill_leader().await?);
    }
    let [p50, max] = [0.5, 1.0].map(|part| Cell::Number(gaps.quantile_ms(part), 0));
    rows.push(vec![Cell::count(args.kills), p50, max]);
    Ok(rows)
}

/// Loads the cluster without a fault, and counts the elections.
async fn stay_calm(local: &Local, load: &Load, seconds: u64) -> Result<Rows, CliError> {
    let mut rows = Rows::new("calm", &["SECONDS", "CHANGES", "ELECTIONS"]);
    if seconds == 0 {
        return Ok(rows);
    }
    let (before, done_before) = (local.leader().await?, load.count.load(Ordering::Acquire));
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let after = local.leader().await?;
    let changes = load.count.load(Ordering::Acquire) - done_before;
    rows.push(vec![Cell::count(seconds), Cell::count(changes), Cell::count(after.1 - before.1)]);
    Ok(rows)
}

/// Kills the leader, waits for the first acknowledgement of a later change, and starts the server again.
async fn kill(local: &Local, load: &Load, target: ProcessName, scratch: &Path) -> Result<Pause, CliError> {
    let failed = |error| CliError::refused(format!("watching the machine: {error}"));
    let probe = SyncProbe::start(scratch).map_err(failed)?;
    let (stolen_before, from) = (stalls::stolen().map_err(failed)?, Instant::now());
    local.fault(&Request::Kill { target }).await?;
    let killed_us = load.now_us();
    load.asked_after_us.store(killed_us, Ordering::Release);
    let acknowledged_us = loop {
        let at_us = load.acknowledged_us.load(Ordering::Acquire);
        if killed_us < at_us {
            break at_us;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    let stolen = stalls::stolen().map_err(failed)?.saturating_sub(stolen_before);
    let slow_syncs = tokio::task::block_in_place(|| probe.end()).map_err(failed)?;
    let to = load.began_at + Duration::from_micros(acknowledged_us);
    let (_, term) = local.leader().await?;
    tokio::time::sleep(STRETCH).await;
    local.fault(&Request::Restart { target, new_boot: false }).await?;
    // The next kill must find a complete group.
    local.wait_for_servers().await?;
    Ok(Pause { length: to - from, term, disk: stalls::covered(&(from..to), &slow_syncs), stolen })
}

async fn change_on_and_on(client: Client, number: u64, load: Arc<Load>) -> Result<(), CliError> {
    let mut sent = 0_u64;
    while !load.is_over.load(Ordering::Acquire) {
        sent += 1;
        let asked_us = load.now_us();
        let object = changed_service(number, sent);
        objects::apply(&client, api::manifest::Object::from(object), &ApplyOptions::default()).await?;
        load.count.fetch_add(1, Ordering::AcqRel);
        let newest = load.acknowledged_us.load(Ordering::Acquire);
        // Only the first acknowledgement after a kill is recorded.
        let kill_us = load.asked_after_us.load(Ordering::Acquire);
        if kill_us <= asked_us && newest <= kill_us {
            let _ = load.acknowledged_us.compare_exchange(newest, load.now_us(), Ordering::AcqRel, Ordering::Acquire);
        }
    }
    Ok(())
}

fn changed_service(number: u64, sent: u64) -> v1::Service {
    let metadata = v1::ObjectMeta {
        name: format!("failover-{number}"),
        annotations: [("sent".to_owned(), sent.to_string())].into(),
        ..v1::ObjectMeta::default()
    };
    let spec = v1::ServiceSpec { cluster_ip: "None".to_owned(), ..v1::ServiceSpec::default() };
    v1::Service { metadata: Some(metadata), spec: Some(spec), ..v1::Service::default() }
}
