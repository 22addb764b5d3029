//! Derives the runs of containers from the statuses of their pods.

use timeline::Pod;
use timeline::facts::Process;

/// One run of a container. Its times are those at which its status arrived.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) process: Process,
    /// The ID in the container runtime, with its scheme, such as `containerd://`.
    pub(crate) container_id: String,
    pub(crate) address: String,
    pub(crate) is_paused: bool,
    /// Whether its log is still being read.
    pub(crate) is_followed: bool,
}

/// All attempts, in the order of their starts.
#[derive(Debug, Default)]
pub(crate) struct Attempts(pub(crate) Vec<Attempt>);

impl Attempts {
    pub(crate) fn update(&mut self, pod: &Pod, is_deleted: bool, at_ms: u64) {
        for status in pod.container_statuses() {
            let is_running = status.state.as_ref().is_some_and(|state| state.running.is_some());
            let has_ended =
                [&status.state, &status.last_state].into_iter().flatten().any(|one| one.terminated.is_some());
            let count = status.restart_count.unsigned_abs();
            let is_own = |one: &Process| one.uid == pod.uid && one.container == status.name;
            let known = self.0.iter().filter(|one| is_own(&one.process)).filter_map(|one| one.process.attempt).max();
            // An attempt may start and end between two statuses.
            let new = (known.map_or(count, |last| last + 1)..=count).filter(|_| is_running || has_ended);
            self.0.extend(new.map(|attempt| Attempt {
                process: Process {
                    pod: pod.key.to_string(),
                    uid: pod.uid,
                    node: pod.spec.node_name.clone(),
                    container: status.name.clone(),
                    attempt: Some(attempt),
                    since_ms: at_ms,
                    until_ms: None,
                },
                container_id: status.container_id.clone(),
                address: String::new(),
                is_paused: false,
                is_followed: false,
            }));
            for Attempt { process, address, .. } in self.0.iter_mut().filter(|one| is_own(&one.process)) {
                if address.is_empty() {
                    address.clone_from(&pod.status.pod_ip);
                }
                if is_deleted || !is_running || process.attempt != Some(count) {
                    process.until_ms.get_or_insert(at_ms);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_restart_is_one_attempt_even_if_no_status_shows_it_running() {
        let mut attempts = Attempts::default();
        for (at_ms, count, state, is_deleted) in [
            (1, 0, "waiting", false),
            (2, 0, "running", false),
            (3, 0, "running", false),
            (4, 0, "terminated", false),
            (5, 0, "waiting", false),
            (6, 2, "running", false),
            (7, 2, "running", true),
        ] {
            let status = json!({"name": "main", "restartCount": count, "state": {state: {}}});
            let pod = timeline::decode(&json!({"status": {"containerStatuses": [status]}})).unwrap();
            attempts.update(&Pod::new(1, pod), is_deleted, at_ms);
        }
        let spans: Vec<_> = attempts.0.iter().map(|one| (one.process.since_ms, one.process.until_ms)).collect();
        assert_eq!(spans, [(2, Some(4)), (6, Some(6)), (6, Some(7))]);
    }
}
