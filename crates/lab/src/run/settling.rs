//! Decides whether the objects of a cluster are settled. An installation, a recovery and an upgrade all wait for that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use trace::recovery::Unsettled;

use super::objects::{JOB, Objects, POD, condition, is_ready, items, name, text, workload_name};

/// An operator makes its pods one after another, so all must have been well for so long.
pub(crate) const OPERATOR_CALM: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default)]
pub(crate) struct Settling {
    /// The custom objects before the faults, by their uids.
    owners: BTreeMap<String, Owner>,
    /// The uids of the pods, workloads and Jobs at the last look.
    members: BTreeSet<String>,
    disturbed_ms: Option<u64>,
}

/// A custom object that owns pods.
#[derive(Clone, Debug)]
struct Owner {
    name: String,
    generation: Value,
    is_ready: Option<bool>,
    /// How many of its pods are meant to run for good.
    pods: usize,
}

impl Settling {
    /// Begins with objects that are settled.
    pub(super) fn after(objects: &Objects) -> Self {
        Self { owners: owners(objects), members: members(objects), disturbed_ms: None }
    }

    /// Notes that the caller has seen trouble.
    pub(super) const fn disturb(&mut self, now_ms: u64) {
        self.disturbed_ms = Some(now_ms);
    }

    /// Empty if all is settled.
    pub(crate) fn look(&mut self, objects: &Objects, now_ms: u64) -> Vec<Unsettled> {
        let reason = |is_progress| move |sentence| Unsettled { sentence, is_progress };
        let missing = missing_pods(objects).chain(self.unready_owners(objects)).map(reason(false));
        let mut all: Vec<Unsettled> = missing.chain(work(objects).map(reason(true))).collect();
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
        all
    }

    /// Those that say that they are not ready, or have fewer pods than they had with the same spec.
    fn unready_owners(&self, objects: &Objects) -> Vec<String> {
        let now = owners(objects);
        let unready = now.values().filter(|owner| owner.is_ready == Some(false));
        let shrunk = self.owners.iter().filter_map(|(uid, before)| {
            let pods = now.get(uid).map_or(0, |owner| owner.pods);
            let has_same_spec = objects.with_uid(uid)?["metadata"]["generation"] == before.generation;
            (has_same_spec && pods < before.pods).then(|| format!("{} ({pods} of {} pods)", before.name, before.pods))
        });
        unready.map(|owner| format!("{} (not Ready)", owner.name)).chain(shrunk).collect()
    }
}

fn uid(object: &Value) -> String {
    text(&object["metadata"]["uid"]).to_owned()
}

fn members(objects: &Objects) -> BTreeSet<String> {
    objects.lasting_pods().chain(objects.workloads()).chain(own_jobs(objects)).map(uid).collect()
}

fn owners(objects: &Objects) -> BTreeMap<String, Owner> {
    let mut all = BTreeMap::new();
    for owner in objects.lasting_pods().filter_map(|pod| objects.top_owner(pod)) {
        let new = || Owner {
            name: format!("{}/{}", text(&owner["kind"]).to_lowercase(), name(owner)),
            generation: owner["metadata"]["generation"].clone(),
            is_ready: condition(owner, "Ready"),
            pods: 0,
        };
        all.entry(uid(owner)).or_insert_with(new).pods += 1;
    }
    all
}

/// The workloads that lack ready pods, and the other pods that are not ready.
fn missing_pods(objects: &Objects) -> impl Iterator<Item = String> {
    let of_workload = |workload: &Value| {
        let wanted = workload["spec"]["replicas"].as_u64().unwrap_or(1);
        let ready = workload["status"]["readyReplicas"].as_u64().unwrap_or(0);
        (ready < wanted).then(|| format!("{} ({ready} of {wanted} pods)", workload_name(workload)))
    };
    let others = objects.lasting_pods().filter(|pod| objects.workload_of(pod).is_none() && !is_ready(pod));
    objects.workloads().filter_map(of_workload).chain(others.map(|pod| format!("pod/{}", name(pod))))
}

/// Those of a CronJob come and go for ever.
fn own_jobs(objects: &Objects) -> impl Iterator<Item = &Value> {
    objects.all(JOB).filter(|job| items(&job["metadata"]["ownerReferences"]).iter().all(|one| one["kind"] != "CronJob"))
}

/// The unfinished Jobs, and the terminating pods.
fn work(objects: &Objects) -> impl Iterator<Item = String> {
    let runs = |job: &&Value| {
        job["spec"]["suspend"] != true && ["Complete", "Failed"].iter().all(|end| condition(job, end) != Some(true))
    };
    let is_terminating = |pod: &&Value| {
        pod["metadata"]["deletionTimestamp"].is_string()
            && !matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
    };
    let jobs = own_jobs(objects).filter(runs).map(|job| format!("job/{} (unfinished)", name(job)));
    jobs.chain(objects.all(POD).filter(is_terminating).map(|pod| format!("pod/{} (terminating)", name(pod))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(generation: u64, ready: &str) -> String {
        format!(
            "- {{apiVersion: example.com/v1, kind: Store, metadata: {{name: db, uid: s, generation: {generation}}},
                 status: {{conditions: [{{type: Ready, status: '{ready}'}}]}}}}\n"
        )
    }

    fn pod(name: &str) -> String {
        format!(
            "- {{kind: Pod, metadata: {{name: {name}, uid: {name}, ownerReferences: [{{kind: Store, uid: s}}]}},
                 status: {{conditions: [{{type: Ready, status: 'True'}}]}}}}\n"
        )
    }

    fn sentences(settling: &mut Settling, objects: &[String], now_ms: u64) -> String {
        let all = settling.look(&Objects::of_yaml(&objects.concat()), now_ms);
        all.into_iter().map(|one| one.sentence).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn each_part_of_the_definition_keeps_a_cluster_unsettled() {
        let before = [store(1, "True"), pod("a"), pod("b")];
        let with = |object: &str| [before.concat(), format!("- {object}\n")].to_vec();
        for (objects, expected) in [
            (before.to_vec(), ""),
            (vec![store(1, "False"), pod("a"), pod("b")], "store/db (not Ready)"),
            (vec![store(1, "True"), pod("a")], "store/db (1 of 2 pods)"),
            (vec![store(1, "True")], "store/db (0 of 2 pods)"),
            (vec![store(2, "True"), pod("a")], "the operator"),
            (with("{kind: StatefulSet, metadata: {name: x}, spec: {replicas: 2}}"), "sts/x (0 of 2 pods)"),
            (with("{kind: Job, metadata: {name: x}}"), "job/x (unfinished)"),
            (with("{kind: Job, metadata: {name: x, ownerReferences: [{kind: CronJob}]}}"), ""),
            (with("{kind: Job, metadata: {}, status: {conditions: [{type: Failed, status: 'True'}]}}"), "the operator"),
            (vec![pod("a").replace("uid: a", "uid: a, deletionTimestamp: now")], "pod/a (terminating)"),
        ] {
            let mut settling = Settling::after(&Objects::of_yaml(&before.concat()));
            assert_eq!(sentences(&mut settling, &objects, 0), expected, "{objects:?}");
        }
    }

    #[test]
    fn an_operator_must_have_left_its_pods_alone_for_a_while() {
        let mut settling = Settling::default();
        for (pods, second, expected) in [("a", 0, false), ("a", 19, false), ("b", 20, false), ("b", 40, true)] {
            let is_settled = sentences(&mut settling, &[store(1, "True"), pod(pods)], second * 1_000).is_empty();
            assert_eq!(is_settled, expected, "{second}");
        }
    }
}
