//! The scenarios in `cluster-config/scenarios` that start their own cluster. They are compiled into the binary, so they work
//! without a checkout.

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use console::error::CliError;
use console::print::{self, Table};
use timeline::source::Source;

use super::Scenario;

macro_rules! scenarios {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../cluster-config/scenarios/", $name, ".yaml")))),*]
    };
}

/// The name and the text of each built-in scenario.
pub const ALL: &[(&str, &str)] = scenarios![
    "two-writers",
    "hold-until-heal",
    "hold-until-restart",
    "hold-until-node-removed",
    "hold-until-forced",
    "careless-force",
    "long-partition",
    "deaf-servers",
    "dead-agent",
    "paused-agent",
    "delete-while-cut",
    "scale-across-partition",
    "rollout-across-partition",
    "drain-held-node",
    "flapping-node",
    "leader-in-minority",
    "leader-killed",
    "all-servers-killed",
    "full-disk-under-leader",
    "slow-disks",
    "clock-an-hour-ahead",
    "broken-connections",
    "crashing-container",
    "node-shutdown",
    "time-to-replace",
];

/// The scenarios that test a program in pods, and so cannot be simulated.
const WITH_PROGRAMS: &[(&str, &str)] = scenarios![
    "redis-sentinel",
    "redis-power-loss",
    "postgresql-power-loss",
    "postgresql-isolation",
    "patroni",
    "etcd-reads",
    "mongodb-write-concern",
    "galera-reads",
    "galera-updates",
    "nats-power-loss",
    "nats-one-power-loss",
    "tickets-sold-twice",
    "cost-of-refusing",
    "hasty-operator",
    "buggy-operator",
];

/// The flags of `experiment scenarios`.
#[derive(Debug, Args)]
pub struct Scenarios {
    /// Print this scenario, to change it or to read it.
    name: Option<String>,
}

pub fn find(name: &Path) -> Option<&'static str> {
    ALL.iter().chain(WITH_PROGRAMS).find(|(known, _)| name == Path::new(known)).map(|(_, text)| *text)
}

pub fn run(args: &Scenarios) -> Result<(), CliError> {
    if let Some(name) = &args.name {
        let missing = || {
            CliError::refused(format!("there is no built-in scenario {name:?}")).hint("holdfast experiment scenarios")
        };
        print::data(find(Path::new(name)).ok_or_else(missing)?.as_bytes());
        return Ok(());
    }
    let mut table = Table::new(["NAME", "ABOUT"]);
    for (name, text) in ALL.iter().chain(WITH_PROGRAMS) {
        let source = Source { text: (*text).to_owned(), ..Source::default() };
        let Scenario { about, needs, .. } = Scenario::parse(&source, &BTreeMap::new())?;
        let mut about = about.split_inclusive('.').next().unwrap_or_default().to_owned();
        if !needs.is_empty() {
            about += &format!(" Needs {}.", needs.into_values().collect::<Vec<_>>().join(", "));
        }
        table.row(vec![(*name).to_owned(), about]);
    }
    table.print();
    Ok(())
}
