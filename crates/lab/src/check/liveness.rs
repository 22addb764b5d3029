//! Finds the liveness probes that may never succeed. Each event restarts their pods, and with them the count of failures, so only
//! waiting shows that.
//!
//! A probe is known to work if it equals the readiness or startup probe, connects to the database's port, or is a command that
//! succeeds now, within its timeout.

use std::time::Duration;

use domain::State;
use domain::spec::{Container, Probe, ProbeAction};
use runner::installed::Installed;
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

pub(super) async fn deadline(installed: &Installed<'_>, state: &State, target: &Target) -> Option<Deadline> {
    let mut latest: Option<Deadline> = None;
    for (key, pod) in state.pods.iter().filter(|(_, pod)| pod.is_ready()) {
        let has_data = key.namespace.as_str() == target.pods.namespace
            && target.pods.names.iter().any(|name| name == key.name.as_str());
        let open_port = target.pods.protocol.as_ref().filter(|_| has_data).map(|(_, port)| u32::from(*port));
        let lasting =
            pod.template.containers.iter().chain(pod.template.init_containers.iter().filter(|one| one.is_sidecar));
        for container in lasting {
            let Some(probe) = container.liveness.as_ref().filter(|probe| !is_proven(probe, container, open_port))
            else {
                continue;
            };
            let (pod, name) = (key.to_string(), container.name.as_str());
            if let ProbeAction::Exec(words) = &probe.action {
                let command = Words::List(words.clone());
                let within = Duration::from_millis(probe.timeout_ms);
                if matches!(tokio::time::timeout(within, installed.succeeds(&command, &pod, name)).await, Ok(Ok(true)))
                {
                    continue;
                }
            }
            // Liveness probes wait for a startup probe.
            let started_ms = installed.started_ms(&pod, name).ok().filter(|_| container.startup.is_none());
            let began_ms = started_ms.unwrap_or_else(console::duration::now_ms);
            let (latest, after_ms) = (latest.get_or_insert_default(), fatal_after_ms(probe));
            latest.at_ms = latest.at_ms.max(began_ms.saturating_add(after_ms));
            latest.after_ms = latest.after_ms.max(after_ms);
        }
    }
    latest
}

/// Whether a ready container has already done what the probe asks. `open_port` has taken a login.
fn is_proven(probe: &Probe, container: &Container, open_port: Option<u32>) -> bool {
    let mut others = container.readiness.iter().chain(&container.startup);
    others.any(|other| other.action == probe.action && other.http == probe.http && other.timeout_ms <= probe.timeout_ms)
        || open_port.is_some_and(|port| probe.action == ProbeAction::TcpSocket { port })
}

/// The first check may come a whole period after the delay.
fn fatal_after_ms(probe: &Probe) -> u64 {
    let checks_ms = probe.period_ms.max(probe.timeout_ms).saturating_mul(probe.failure_threshold.max(1).into());
    probe.initial_delay_ms.saturating_add(checks_ms).saturating_add(probe.timeout_ms) + 2_000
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
