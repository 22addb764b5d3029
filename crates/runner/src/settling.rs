//! Decides whether the objects of a cluster have settled. Installations, recoveries and upgrades wait for that.
//!
//! If there are custom resources, the cluster must also stay quiet for a while: no pod, workload or Job is created or deleted, no
//! custom resource gets a new spec, and no Lease changes its holder. Each active Lease must be renewed, or have been expired for
//! a whole further term.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use timeline::Pod;
use timeline::recovery::Unsettled;

use crate::objects::{Job, Objects, Workload};

/// An operator creates its pods one after another, so everything must stay settled for this long.
pub(crate) const OPERATOR_CALM: Duration = Duration::from_secs(20);
/// The annotation that asks for a restart.
pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

#[derive(Clone, Debug, Default)]
pub struct SettleTracker {
    /// The custom objects before the faults, by their uids.
    owners: BTreeMap<String, Owner>,
    /// A fingerprint from the last poll: the pods, workloads and Jobs, the generations of custom objects, and the holders of leases.
    members: BTreeSet<String>,
    /// The uids of the operator-managed pods that were already outdated before the faults. `None` during an installation.
    outdated: Option<BTreeSet<String>>,
    leases: BTreeMap<String, Lease>,
    /// The Jobs of the release that have failed. They may be deleted soon afterwards.
    failed_jobs: BTreeSet<String>,
    disturbed_ms: Option<u64>,
}

/// A custom object that owns pods.
#[derive(Clone, Debug)]
struct Owner {
    name: String,
    spec: Value,
    is_ready: Option<bool>,
    /// The number of long-running pods that the object owns.
    pods: usize,
}

#[derive(Clone, Debug)]
struct Lease {
    renewal: String,
    /// How many renewals were seen. The first may be older than the faults.
    renewals: u32,
    first_seen_ms: u64,
}

impl SettleTracker {
    /// Creates a tracker with these settled objects as its baseline.
    pub(crate) fn after(objects: &Objects) -> Self {
        let outdated = Some(outdated_pods(objects).map(|pod| pod.metadata.uid.clone()).collect());
        let mut settling = Self { owners: owners(objects), members: members(objects), outdated, ..Self::default() };
        settling.unrenewed_leases(objects, 0);
        settling
    }

    /// Records that the caller saw a problem at `now_ms`, which restarts the quiet period.
    pub(crate) const fn disturb(&mut self, now_ms: u64) {
        self.disturbed_ms = Some(now_ms);
    }

    /// Returns the reasons why the objects are not settled yet.
    pub fn look(&mut self, objects: &Objects, now_ms: u64) -> Vec<Unsettled> {
        let reason = |is_progress| move |sentence| Unsettled { sentence, is_progress };
        self.failed_jobs.extend(failed_jobs(objects).map(|job| format!("job/{} (failed)", job.metadata.name)));
        let missing = missing_pods(objects)
            .chain(self.unready_owners(objects))
            .chain(self.failed_jobs.clone())
            .map(reason(false));
        let mut all: Vec<Unsettled> = missing.chain(work(objects).map(reason(true))).collect();
        if all.is_empty() {
            all.extend(objects.workloads.iter().filter(|one| !one.is_stateful_set()).filter_map(unfinished_rollout));
        }
        let is_due = |pod: &&Pod| self.outdated.as_ref().is_some_and(|before| !before.contains(&pod.metadata.uid));
        all.extend(
            outdated_pods(objects)
                .filter(is_due)
                .map(|pod| reason(true)(format!("pod/{} (not updated yet)", pod.name()))),
        );
        let former = std::mem::replace(&mut self.members, members(objects));
        if !all.is_empty() || former != self.members {
            self.disturb(now_ms);
        }
        if all.is_empty()
            && objects.has_operator()
            && self
                .disturbed_ms
                .is_some_and(|at_ms| Duration::from_millis(now_ms.saturating_sub(at_ms)) < OPERATOR_CALM)
        {
            all.push(reason(true)("the operator".to_owned()));
        }
        if objects.has_operator() {
            all.extend(self.unrenewed_leases(objects, now_ms).into_iter().map(reason(true)));
        }
        all
    }

    /// Returns the leases that were in use but have not been renewed since the first poll. A restarted operator does nothing until
    /// its old lease has expired.
    fn unrenewed_leases(&mut self, objects: &Objects, now_ms: u64) -> Vec<String> {
        let mut unrenewed = Vec::new();
        for object in objects.leases.iter().filter(|lease| !lease.spec.holder_identity.is_empty()) {
            let renewal = &object.spec.renew_time;
            let new = || Lease { renewal: renewal.clone(), renewals: 0, first_seen_ms: 0 };
            let lease = self.leases.entry(object.metadata.uid.clone()).or_insert_with(new);
            if std::mem::replace(&mut lease.renewal, renewal.clone()) != *renewal {
                (lease.renewals, lease.first_seen_ms) = (lease.renewals.saturating_add(1), now_ms);
            }
            let length_ms = object.spec.lease_duration_seconds.saturating_mul(1_000);
            if lease.renewals == 1 && now_ms.saturating_sub(lease.first_seen_ms) < length_ms.saturating_mul(2) {
                unrenewed.push(format!("lease/{} (not renewed)", object.metadata.name));
            }
        }
        unrenewed
    }

    /// The custom objects that are not Ready, or have fewer pods than they had with the same spec.
    fn unready_owners(&self, objects: &Objects) -> Vec<String> {
        let now = owners(objects);
        let unready = now.values().filter(|owner| owner.is_ready == Some(false));
        let shrunk = self.owners.iter().filter_map(|(uid, before)| {
            let pods = now.get(uid).map_or(0, |owner| owner.pods);
            let has_same_spec = objects.custom.iter().find(|one| one.metadata.uid == *uid)?.spec == before.spec;
            (has_same_spec && pods < before.pods).then(|| format!("{} ({pods} of {} pods)", before.name, before.pods))
        });
        unready.map(|owner| format!("{} (not Ready)", owner.name)).chain(shrunk).collect()
    }
}

fn members(objects: &Objects) -> BTreeSet<String> {
    let custom = objects.custom.iter().map(|one| &one.metadata);
    let generations =
        custom.map(|one| format!("{} {} {:?}", one.uid, one.generation, one.annotations.get(RESTARTED_AT)));
    let holders = objects.leases.iter().map(|lease| format!("{} {}", lease.metadata.uid, lease.spec.holder_identity));
    let pods = objects.long_running_pods().map(|pod| &pod.metadata);
    let workloads = objects.workloads.iter().map(|workload| &workload.metadata);
    let own = pods.chain(workloads).chain(own_jobs(objects).map(|job| &job.metadata));
    own.map(|one| one.uid.clone()).chain(generations).chain(holders).collect()
}

/// Returns the pods that an operator has yet to replace after updating their workload.
fn outdated_pods(objects: &Objects) -> impl Iterator<Item = &Pod> {
    objects.long_running_pods().filter(|pod| {
        objects.top_owner(pod).is_some() && objects.workload_of(pod).is_some_and(|set| set.is_newer_than(pod))
    })
}

fn owners(objects: &Objects) -> BTreeMap<String, Owner> {
    let mut all = BTreeMap::new();
    for owner in objects.long_running_pods().filter_map(|pod| objects.top_owner(pod)) {
        let new = || Owner { name: owner.reference(), spec: owner.spec.clone(), is_ready: owner.is_ready(), pods: 0 };
        all.entry(owner.metadata.uid.clone()).or_insert_with(new).pods += 1;
    }
    all
}

/// The workloads that lack ready pods, and the other pods that are not ready.
fn missing_pods(objects: &Objects) -> impl Iterator<Item = String> {
    let shortfall = |workload: &Workload| {
        let (ready, wanted) = (workload.status.ready_replicas, workload.desired_replicas());
        (ready < wanted).then(|| format!("{} ({ready} of {wanted} pods)", workload.reference()))
    };
    let is_retrying = |pod: &&Pod| {
        pod.spec.restart_policy == "OnFailure"
            && pod.metadata.owner_references.is_empty()
            && pod.status.phase != "Succeeded"
    };
    let others = objects.long_running_pods().chain(objects.pods.iter().filter(is_retrying));
    let others = others.filter(|pod| objects.workload_of(pod).is_none() && !pod.is_ready());
    objects.workloads.iter().filter_map(shortfall).chain(others.map(|pod| format!("pod/{}", pod.name())))
}

/// Reports a Deployment that still has old pods. They stay ready even if a new pod is rejected. With `minReadySeconds`, the rollout
/// may just be waiting, so it counts as progress.
fn unfinished_rollout(deployment: &Workload) -> Option<Unsettled> {
    let (all, updated) = (deployment.status.replicas, deployment.status.updated_replicas);
    (updated < all && !deployment.spec.paused).then(|| Unsettled {
        sentence: format!("{} ({updated} of {all} pods updated)", deployment.reference()),
        is_progress: deployment.spec.min_ready_seconds > 0,
    })
}

/// Returns the Jobs that no CronJob owns. A CronJob keeps creating Jobs, so they never settle.
fn own_jobs(objects: &Objects) -> impl Iterator<Item = &Job> {
    objects.jobs.iter().filter(|job| job.metadata.owner_references.iter().all(|owner| owner.kind != "CronJob"))
}

/// Returns the failed Jobs that have no owner. Owned Jobs are skipped, because an operator may retry them.
pub(crate) fn failed_jobs(objects: &Objects) -> impl Iterator<Item = &Job> {
    objects.jobs.iter().filter(|job| job.has_failed() && job.metadata.owner_references.is_empty())
}

/// The unfinished Jobs, and the terminating pods.
fn work(objects: &Objects) -> impl Iterator<Item = String> {
    let jobs = own_jobs(objects).filter(|job| !job.spec.suspend && !job.has_finished());
    let pods = objects.pods.iter().filter(|pod| pod.is_terminating() && !pod.has_terminal_phase());
    let jobs = jobs.map(|job| format!("job/{} (unfinished)", job.metadata.name));
    jobs.chain(pods.map(|pod| format!("pod/{} (terminating)", pod.name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(generation: u64, ready: &str) -> String {
        format!(
            "- {{apiVersion: example.com/v1, kind: Store, metadata: {{name: db, uid: s, generation: {generation}}},
                 spec: {{version: {generation}}},
                 status: {{conditions: [{{type: Ready, status: '{ready}'}}]}}}}\n"
        )
    }

    fn pod(name: &str) -> String {
        format!(
            "- {{kind: Pod, metadata: {{name: {name}, uid: {name}, ownerReferences: [{{kind: Store, uid: s}}]}},
                 status: {{conditions: [{{type: Ready, status: 'True'}}]}}}}\n"
        )
    }

    fn sentences(settling: &mut SettleTracker, objects: &[String], now_ms: u64) -> String {
        let all = settling.look(&Objects::from_yaml(&objects.concat()), now_ms);
        all.into_iter().map(|one| one.sentence).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn lists_each_reason_for_being_unsettled() {
        let before = [store(1, "True"), pod("a"), pod("b")];
        let with = |object: &str| [before.concat(), format!("- {object}\n")].to_vec();
        for (objects, expected) in [
            (before.to_vec(), ""),
            (vec![store(1, "False"), pod("a"), pod("b")], "store/db (not Ready)"),
            (vec![store(1, "True"), pod("a")], "store/db (1 of 2 pods)"),
            (vec![store(1, "True")], "store/db (0 of 2 pods)"),
            (vec![store(2, "True"), pod("a")], "the operator"),
            (vec![store(2, "True"), pod("a"), pod("b")], "the operator"),
            (with("{kind: StatefulSet, metadata: {name: x}, spec: {replicas: 2}}"), "sts/x (0 of 2 pods)"),
            (
                with("{kind: Deployment, metadata: {name: x}, status: {replicas: 1, readyReplicas: 1}}"),
                "deployment/x (0 of 1 pods updated)",
            ),
            (with("{kind: Pod, metadata: {name: x}, spec: {restartPolicy: OnFailure}}"), "pod/x"),
            (with("{kind: Job, metadata: {name: x}}"), "job/x (unfinished)"),
            (with("{kind: Job, metadata: {name: x, ownerReferences: [{kind: CronJob}]}}"), ""),
            (
                with("{kind: Job, metadata: {name: x}, status: {conditions: [{type: Failed, status: 'True'}]}}"),
                "job/x (failed)",
            ),
            (
                with(
                    "{kind: Job, metadata: {ownerReferences: [{uid: s}]}, status: {conditions: [{type: Failed, status: 'True'}]}}",
                ),
                "the operator",
            ),
            (vec![pod("a").replace("uid: a", "uid: a, deletionTimestamp: now")], "pod/a (terminating)"),
        ] {
            let mut settling = SettleTracker::after(&Objects::from_yaml(&before.concat()));
            assert_eq!(sentences(&mut settling, &objects, 0), expected, "{objects:?}");
        }
    }

    #[test]
    fn quiet_period_restarts_after_lease_takeover() {
        let objects = |holder: &str, renewal: u64| {
            let lease = format!(
                "- {{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: l, uid: l}},
                     spec: {{holderIdentity: {holder}, renewTime: '{renewal}', leaseDurationSeconds: 60}}}}\n"
            );
            [store(1, "True"), lease]
        };
        let mut settling = SettleTracker::after(&Objects::from_yaml(&objects("a", 0).concat()));
        for (holder, renewal, second, expected) in [
            ("a", 5, 10, "lease/l (not renewed)"),
            ("a", 5, 60, "lease/l (not renewed)"),
            ("b", 70, 70, "the operator"),
            ("b", 90, 90, ""),
        ] {
            assert_eq!(sentences(&mut settling, &objects(holder, renewal), second * 1_000), expected, "{second}");
        }
    }

    #[test]
    fn settles_only_after_operator_is_quiet() {
        let mut settling = SettleTracker::default();
        for (pods, second, expected) in [("a", 0, false), ("a", 19, false), ("b", 20, false), ("b", 40, true)] {
            let is_settled = sentences(&mut settling, &[store(1, "True"), pod(pods)], second * 1_000).is_empty();
            assert_eq!(is_settled, expected, "{second}");
        }
    }
}
