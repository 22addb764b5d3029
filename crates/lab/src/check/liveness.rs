//! Finds the liveness probes that may never succeed. Each event restarts their pods, and with them the count of failures, so only
//! waiting shows that.
//!
//! A probe is known to work if it equals the readiness or startup probe, connects to the database's port, or is a command that
//! succeeds now, within its timeout.

use std::time::Duration;

use api::v1::{Container, HttpGetAction, Probe};
use runner::installed::Installed;
use runner::objects::Objects;
use scenario::words::Words;

use super::discovery::Target;

/// A check waits at most so long for the probes.
pub(super) const WAIT_MS_MAX: u64 = 300_000;

/// When each probe that is not known to work has ended its container, if it fails.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Deadline {
    /// For the containers that run at the discovery.
    pub(super) at_ms: u64,
    /// Counted from the start of a container.
    after_ms: u64,
}

impl Deadline {
    /// A probe may have ended a container before any run has watched it. So after a restart, the whole wait begins again.
    pub(super) fn wait_ms(self, now_ms: u64, has_restarts: bool) -> u64 {
        WAIT_MS_MAX.min(if has_restarts { self.after_ms } else { self.at_ms.saturating_sub(now_ms) })
    }
}

pub(super) async fn deadline(installed: &Installed<'_>, objects: &Objects, target: &Target) -> Option<Deadline> {
    let mut latest: Option<Deadline> = None;
    for pod in objects.pods.iter().filter(|pod| pod.is_ready()) {
        let has_data =
            pod.namespace() == target.pods.namespace && target.pods.names.iter().any(|name| name == pod.name());
        let open_port = target.pods.protocol.as_ref().filter(|_| has_data).map(|(_, port)| *port);
        let sidecars = pod.spec.init_containers.iter().filter(|one| one.restart_policy == "Always");
        for container in pod.spec.containers.iter().chain(sidecars) {
            let Some(probe) = container.liveness_probe.as_ref().filter(|probe| !is_proven(probe, container, open_port))
            else {
                continue;
            };
            let (pod, name) = (pod.key.to_string(), container.name.as_str());
            if let Some(exec) = &probe.exec {
                let command = Words::List(exec.command.clone());
                let within = Duration::from_millis(to_ms(probe.timeout_seconds));
                if matches!(tokio::time::timeout(within, installed.succeeds(&command, &pod, name)).await, Ok(Ok(true)))
                {
                    continue;
                }
            }
            // Liveness probes wait for a startup probe.
            let started_ms = installed.started_ms(&pod, name).ok().filter(|_| container.startup_probe.is_none());
            let began_ms = started_ms.unwrap_or_else(console::duration::now_ms);
            let (latest, after_ms) = (latest.get_or_insert_default(), fatal_after_ms(probe));
            latest.at_ms = latest.at_ms.max(began_ms.saturating_add(after_ms));
            latest.after_ms = latest.after_ms.max(after_ms);
        }
    }
    latest
}

/// Whether a ready container has already done what the probe asks. `open_port` has taken a login.
fn is_proven(probe: &Probe, container: &Container, open_port: Option<u16>) -> bool {
    let number = |port: &str| {
        let named = container.ports.iter().find(|one| one.name == port);
        named.map_or_else(|| port.to_owned(), |one| one.container_port.to_string())
    };
    let tcp_port = |probe: &Probe| probe.tcp_socket.as_ref().map(|tcp| number(&tcp.port));
    let action = |probe: &Probe| {
        let http = probe.http_get.clone().map(|get| HttpGetAction { port: number(&get.port), ..get });
        (probe.exec.clone(), probe.grpc.clone(), http, tcp_port(probe))
    };
    let mut others = container.readiness_probe.iter().chain(&container.startup_probe);
    others.any(|other| action(other) == action(probe) && other.timeout_seconds <= probe.timeout_seconds)
        || open_port.is_some_and(|port| tcp_port(probe) == Some(port.to_string()))
}

/// How long a failing probe needs to end its container. The first check may come a whole period after the delay.
fn fatal_after_ms(probe: &Probe) -> u64 {
    let failures = probe.failure_threshold.max(1).unsigned_abs().into();
    let checks_ms = to_ms(probe.period_seconds.max(probe.timeout_seconds)).saturating_mul(failures);
    checks_ms.saturating_add(to_ms(probe.initial_delay_seconds) + to_ms(probe.timeout_seconds) + 2_000)
}

fn to_ms(seconds: i32) -> u64 {
    u64::from(seconds.unsigned_abs()) * 1_000
}

#[cfg(test)]
mod tests {
    use super::Deadline;

    #[test]
    fn a_restart_before_the_first_run_begins_the_wait_again() {
        let deadline = Deadline { at_ms: 100, after_ms: 60 };
        let waits = [(90, false), (110, false), (90, true), (110, true)];
        assert_eq!(waits.map(|(now_ms, has_restarts)| deadline.wait_ms(now_ms, has_restarts)), [10, 0, 60, 60]);
    }
}
