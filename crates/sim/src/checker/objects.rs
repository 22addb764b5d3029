//! Two promises to the clients of the Kubernetes API. A list and the changes after it give the objects of the log, whichever servers
//! they are from; revisions rise, and one version of an object has one content (`object-watches`). The status that an object has noted
//! is the true one (`status-noted`).

use super::replicas::{count, is_counted};
use super::{Checker, Committed};
use crate::history::{Fact, Selection, What};
use crate::scene::Scene;
use domain::change::Seen;
use domain::id::{Key, Revision};
use domain::names::NamedService;
use domain::object::{Pod, Set};
use domain::record::{Record, StoreExt as _, Value};
use domain::status::{NOTED_SINCE, SetStatus};
use domain::workload::Workload;
use domain::workload::WorkloadKind;
use domain::{State, budget_state};
use std::collections::BTreeMap;
use std::sync::Arc;

/// `object-watches`: informers have the objects of the log.
#[derive(Debug, Default)]
pub struct ObjectWatches {
    judged_count: u64,
    caches: BTreeMap<Selection, Cache>,
}

/// The objects that an informer has, by the answers that it got.
#[derive(Debug, Default)]
struct Cache {
    revision: Revision,
    objects: BTreeMap<Key, Record>,
}

impl Checker for ObjectWatches {
    fn name(&self) -> &'static str {
        "object-watches"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let (selection, verdict) = match &fact.what {
            What::ObjectsListed { selection, revision, objects } => {
                let objects = objects.iter().map(|record| (record.key.clone(), record.clone())).collect();
                let cache = Cache { revision: *revision, objects };
                let verdict = cache.compare(scene, *selection);
                self.caches.insert(*selection, cache);
                (selection, verdict)
            }
            What::ObjectChanged { selection, revision, seen, object } => {
                (selection, self.caches.entry(*selection).or_default().change(*revision, *seen, object))
            }
            What::ObjectsBookmarked { selection, revision } => {
                let cache = self.caches.entry(*selection).or_default();
                cache.revision = *revision;
                (selection, cache.compare(scene, *selection))
            }
            _ => return Ok(()),
        };
        self.judged_count += 1;
        verdict.map_err(|why| format!("the informer of {selection:?} {why}"))
    }
}

impl Cache {
    fn change(&mut self, revision: Revision, seen: Seen, object: &Record) -> Result<(), String> {
        let key = &object.key;
        if revision <= self.revision {
            return Err(format!("got {key} at revision {revision}, after {}", self.revision));
        }
        self.revision = revision;
        let known = match seen {
            Seen::Added | Seen::Modified => self.objects.insert(key.clone(), object.clone()),
            Seen::Deleted => self.objects.remove(key),
        };
        let expected = (seen != Seen::Added).then(|| object.identity());
        match known.as_ref().map(Record::identity) {
            known if known == expected => Ok(()),
            known => {
                Err(format!("got {seen:?} for {key} ({}) at revision {revision}, and had {known:?}", object.identity()))
            }
        }
    }

    fn compare(&self, scene: &Scene, selection: Selection) -> Result<(), String> {
        let revision = self.revision;
        let Some(state) = scene.log.state_at(revision) else {
            let is_known = scene.log.first_revision() <= revision;
            return if is_known { Err(format!("is at revision {revision}, where no batch ends")) } else { Ok(()) };
        };
        let all = selection.store().by_key(&state, &Key::default());
        let true_ones: Vec<Record> = all.filter(|record| selection.selects(record)).collect();
        if let Some(wrong) =
            true_ones.iter().find(|one| self.objects.get(&one.key).is_none_or(|own| !is_same(own, one)))
        {
            return Err(format!("lacks {} as it is at revision {revision}", wrong.key));
        }
        if true_ones.len() < self.objects.len() {
            return Err(format!("has an object that is gone at revision {revision}"));
        }
        Ok(())
    }
}

fn is_same(one: &Record, other: &Record) -> bool {
    let has_same_content = match (&one.value, &other.value) {
        (Value::Set(one), Value::Set(other)) => one == other,
        (Value::Pod(one), Value::Pod(other)) => one == other,
        (Value::Claim(one), Value::Claim(other)) => one == other,
        (Value::Volume(one), Value::Volume(other)) => one == other,
        (Value::Node(one), Value::Node(other)) => one == other,
        (Value::Class(one), Value::Class(other)) => one == other,
        (Value::Service(one), Value::Service(other)) => one.spec == other.spec && one.address == other.address,
        (Value::Endpoints { service, pods }, Value::Endpoints { service: other, pods: other_pods }) => {
            NamedService::of(pods, &one.key, service) == NamedService::of(other_pods, &one.key, other)
        }
        (Value::Budget(one), Value::Budget(other)) => one == other,
        (Value::Config(_, one), Value::Config(_, other)) => one == other,
        (Value::Namespace(one), Value::Namespace(other)) => one == other,
        (Value::Workload(_, one), Value::Workload(_, other)) => one == other,
        (Value::Stored(_, one), Value::Stored(_, other)) => one == other,
        (Value::Revision { revision: one, .. }, Value::Revision { revision: other, .. }) => one == other,
        (Value::Attachment { volume: one, node, .. }, Value::Attachment { volume: other, .. }) => {
            one.attachments.get(node) == other.attachments.get(node)
        }
        _ => false,
    };
    has_same_content && one.version() == other.version()
}

/// `status-noted`: at each sweep and at the end, the noted statuses equal those that are found from scratch.
#[derive(Debug, Default)]
pub struct StatusNoted {
    judged_count: u64,
}

impl Checker for StatusNoted {
    fn name(&self) -> &'static str {
        "status-noted"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let (What::Calm | What::Rest) = &fact.what else { return Ok(()) };
        self.judge(scene.log.state())
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        if committed.is_sweep { self.judge(committed.after) } else { Ok(()) }
    }
}

impl StatusNoted {
    fn judge(&mut self, state: &State) -> Result<(), String> {
        if state.event_level < NOTED_SINCE {
            return Ok(());
        }
        self.judged_count += 1;
        for (key, set) in &state.sets {
            equal("set", key, &set.noted(), &counted(state, key, set))?;
        }
        for (key, set) in &state.workloads[WorkloadKind::ReplicaSet] {
            equal("replicaset", key, &numbers(set), &replicas(state, &[(key, set)]))?;
        }
        for (key, deployment) in &state.workloads[WorkloadKind::Deployment] {
            equal("deployment", key, &numbers(deployment), &replicas(state, &state.replica_sets_of(key, deployment)))?;
        }
        for (key, job) in &state.workloads[WorkloadKind::Job] {
            let (noted, open) = (job.noted_of_job(), state.pods_of_job(key, job).filter(|(_, pod)| pod.may_run()));
            equal("job", key, &((noted.active + noted.terminating) as usize), &open.count())?;
        }
        for (key, cron) in &state.workloads[WorkloadKind::CronJob] {
            let active = state.jobs_of(key, cron).into_iter().filter(|(_, job)| job.run.finished_at_ms.is_none());
            equal("cronjob", key, &cron.noted_jobs().len(), &active.count())?;
        }
        for (key, budget) in &state.budgets {
            equal("budget", key, &budget.noted(), &budget_state(state, key, budget))?;
        }
        for (key, claim) in &state.claims {
            if let Some(volume) = claim.volume.as_ref().and_then(|name| state.volumes.get(name)) {
                equal(
                    "claim",
                    key,
                    &claim.noted().size_bytes.unwrap_or(claim.spec.request_bytes),
                    &volume.size_bytes(),
                )?;
            }
        }
        for (key, pod) in &state.pods {
            equal("pod", key, &pod.noted().former.len(), &state.former_copies(key).count())?;
        }
        for (name, node) in &state.nodes {
            equal("node", name, &node.noted().len(), &state.former_pods_on(name).count())?;
        }
        Ok(())
    }
}

fn equal<T: PartialEq + std::fmt::Debug>(
    kind: &str,
    name: &impl std::fmt::Display,
    noted: &T,
    now: &T,
) -> Result<(), String> {
    if noted == now { Ok(()) } else { Err(format!("{kind} {name} has noted {noted:?}, and has {now:?}")) }
}

/// The noted numbers of the replicas of a workload: all, the ready ones and the available ones; and of its held pods.
fn numbers(workload: &Workload) -> [u32; 4] {
    let noted = workload.noted();
    [noted.replicas, noted.ready, noted.available, noted.held]
}

/// The same numbers, counted from the pods of replica sets.
fn replicas(state: &State, sets: &[(&Key, &Arc<Workload>)]) -> [u32; 4] {
    let conditions: [fn(&Pod) -> bool; 4] = [
        is_counted,
        |pod| is_counted(pod) && pod.is_ready(),
        |pod| is_counted(pod) && super::is_available(pod),
        |pod| pod.hold.is_some(),
    ];
    conditions.map(|is_meant| sets.iter().map(|(key, set)| count(state, key, set, is_meant)).sum())
}

fn counted(state: &State, key: &Key, set: &Set) -> SetStatus {
    let members: Vec<_> = state.members(key).map(|(_, pod)| pod).collect();
    let count = |is_counted: &dyn Fn(&Pod) -> bool| members.iter().map(|pod| u32::from(is_counted(pod))).sum();
    SetStatus {
        replicas: count(&|_| true),
        ready: count(&Pod::is_ready),
        available: count(&|pod| pod.is_ready() && pod.is_available),
        current: count(&|pod| pod.deletion.is_none() && pod.revision == set.current_revision),
        updated: count(&|pod| pod.deletion.is_none() && pod.revision == set.update_revision),
        held: count(&|pod| pod.hold.is_some()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key};
    use domain::record::Store;
    use domain::status::Status;
    use domain::{Command, Event, EventLevel};

    const PODS: Selection = Selection::All(Store::Pods);

    fn story(checker: impl Checker + 'static) -> Story {
        let mut story = Story::judged_by(checker);
        story.has_set("web", 2, &["n1"]);
        story.submits("server", Command::RaiseEventLevel { level: EventLevel::NEWEST });
        story
    }

    fn pod(story: &Story, name: &str) -> Record {
        Store::Pods.find(story.state(), &key(name)).expect("the pod is there")
    }

    /// An informer that has listed both pods.
    fn listed() -> Story {
        let mut story = story(ObjectWatches::default());
        let objects = vec![pod(&story, "web-0"), pod(&story, "web-1")];
        story.fact(What::ObjectsListed { selection: PODS, revision: story.state().revision, objects });
        story
    }

    fn gets(story: &mut Story, seen: Seen, name: &str) {
        let object = pod(story, name);
        story.fact(What::ObjectChanged { selection: PODS, revision: object.version(), seen, object });
    }

    fn gets_bookmark(story: &mut Story) {
        story.fact(What::ObjectsBookmarked { selection: PODS, revision: story.state().revision });
    }

    #[test]
    fn a_list_and_the_changes_after_it_give_the_objects() {
        let mut story = listed();
        story.runs("web-0");
        gets(&mut story, Seen::Modified, "web-0");
        story.scales("web", 3);
        gets(&mut story, Seen::Added, "web-2");
        gets_bookmark(&mut story);
        story.holds();
    }

    #[test]
    fn a_missed_or_repeated_change_is_noticed() {
        let mut missed = listed();
        missed.runs("web-0");
        gets_bookmark(&mut missed);
        missed.is_broken("lacks default/web-0");

        let mut twice = listed();
        twice.runs("web-0");
        gets(&mut twice, Seen::Modified, "web-0");
        gets(&mut twice, Seen::Modified, "web-0");
        twice.is_broken(", after ");
    }

    #[test]
    fn a_missed_deletion_is_noticed() {
        let mut story = listed();
        story.scales("web", 1);
        story.is_said_gone("web-1");
        gets_bookmark(&mut story);
        story.is_broken("has an object that is gone");
    }

    #[test]
    fn a_replaced_pod_that_is_shown_as_modified_is_noticed() {
        let mut story = listed();
        story.is_replaced_after_stop("web-0");
        gets(&mut story, Seen::Modified, "web-0");
        story.is_broken("got Modified for default/web-0");
    }

    #[test]
    fn pages_of_two_revisions_are_noticed() {
        let mut story = story(ObjectWatches::default());
        let (revision, first) = (story.state().revision, pod(&story, "web-0"));
        story.runs("web-1");
        story.fact(What::ObjectsListed { selection: PODS, revision, objects: vec![first, pod(&story, "web-1")] });
        story.is_broken("lacks default/web-1");
    }

    #[test]
    fn statuses_follow_reports_holds_and_forced_deletions() {
        let mut story = story(StatusNoted::default());
        story.runs("web-0");
        story.is_force_deleted("web-0");
        story.holds();
    }

    #[test]
    fn a_hold_without_a_note_is_noticed() {
        let mut story = story(StatusNoted::default());
        let (pod, uid) = (key("web-0"), story.uid("web-0"));
        story.plans(vec![Event::PodHeld { pod, uid, node: "n1".into(), heard_at_ms: 0 }]);
        story.is_broken("set default/web has noted");
    }

    #[test]
    fn a_false_note_is_noticed() {
        let mut story = story(StatusNoted::default());
        let status = Status::Set(SetStatus { ready: 2, ..story.state().sets[&key("web")].noted() });
        story.plans(vec![Event::StatusNoted { object: key("web"), status }]);
        story.is_broken("set default/web has noted");
    }
}
