//! The field `cluster` of a simulated scenario. Each option applies, or is refused.

use std::path::Path;

use clap::Parser;
use console::duration;
use scenario::action::reason;
use scenario::{Error, Scenario};
use sim::scenario::Setup;

use super::script::TIME_MS_MAX;

/// The pods of a local cluster are ready about this long after their start.
const READY_MS: (u64, u64) = (0, 100);
/// The last two let another program run in place of an image, and in the simulator one always does.
const APPLIED: [&str; 8] =
    ["servers", "nodes", "profile", "lease", "grace", "server-argument", "stand-in", "host-programs"];

/// The flags of a server that a simulated one has.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct ServerFlags {
    #[arg(long, value_parser = duration::parse_ms)]
    lease: Option<u64>,
    #[arg(long, value_parser = duration::parse_ms)]
    grace: Option<u64>,
}

/// The simulated cluster of a scenario, without its seed and its clients.
pub(super) fn setup_of(scenario: &Scenario) -> Result<Setup, Error> {
    let mut setup = Setup { servers: scenario.servers, nodes: scenario.nodes, ..Setup::plain(0) };
    setup.pods.ready_ms = READY_MS;
    let Some(own) = &scenario.own_cluster else { return Ok(setup) };
    if let Some(name) = own.flags.iter().find(|name| !APPLIED.contains(&name.as_str())) {
        return Err(format!(
            "cluster: {name}: the simulator has only servers, nodes, profile, lease, grace and server-argument"
        )
        .into());
    }
    let options = own.up.options(Path::new(""));
    let refusal = |reason: &str| Error::from(format!("cluster: server-argument: {reason}"));
    let flags = ServerFlags::try_parse_from(&options.server_arguments)
        .map_err(|error| refusal(&format!("{}; the simulator has only --lease and --grace", reason(&error))))?;
    setup.profile = options.nodes.profile.unwrap_or(setup.profile);
    setup.lease_ms = flags.lease;
    setup.lease_grace_ms = flags.grace;
    if flags.lease.is_some_and(|lease_ms| lease_ms < 2 * domain::agent::HEARTBEAT_MS) {
        return Err(refusal("the lease must be at least two heartbeat intervals long"));
    }
    if flags.lease.max(flags.grace) > Some(TIME_MS_MAX) {
        return Err(refusal("the simulator knows no time above 24 hours"));
    }
    Ok(setup)
}
