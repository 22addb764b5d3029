//! Limits the [size](crate::footprint) of all objects, because every server has them in its memory. At the quota, clients can
//! neither create nor enlarge an object, and cron jobs make no jobs. Everything else goes on: deletions, exits, the changes of nodes,
//! agents and planners.

use crate::footprint;
use domain::change::Change;
use domain::id::{Key, Revision};
use domain::record::{Store, StoreExt as _, store_of};
use domain::workload::WorkloadKind;
use domain::{Command, Draft, ObjectKind, Outcome, Rejection, Request, State};
use std::collections::VecDeque;

/// The quota of one leader.
#[derive(Debug)]
pub(crate) struct Quota {
    max_bytes: u64,
    /// `None` until a request needs it.
    usage: Option<Usage>,
}

#[derive(Debug)]
struct Usage {
    /// The size of the objects in the draft, as far as it is known.
    bytes: i64,
    /// The revision of the draft that was measured.
    measured_at: Revision,
    /// The parts of `bytes` that stand for batches in flight, by the revisions after these.
    estimates: VecDeque<(Revision, i64)>,
}

impl Quota {
    pub(crate) const fn new(max_bytes: u64) -> Self {
        Self { max_bytes, usage: None }
    }

    /// Decides the request of a client, unless it would enlarge objects that have reached the quota.
    pub(crate) fn submit(&mut self, draft: &mut Draft, request: &Request, at_ms: u64) -> Result<Outcome, Rejection> {
        let Some((store, key)) = target(&request.command) else {
            return draft.submit(request, at_ms);
        };
        let usage = self.usage.get_or_insert_with(|| Usage::of(draft.state()));
        let before = store.find(draft.state(), &key);
        let used_bytes = u64::try_from(usage.bytes).unwrap_or(0);
        if used_bytes >= self.max_bytes {
            let mut trial = Draft::new(draft.state().clone());
            trial.submit(request, at_ms)?;
            if footprint::enlarges(before.as_ref(), store.find(trial.state(), &key).as_ref()) {
                return Err(Rejection::QuotaExceeded { used_bytes, quota_bytes: self.max_bytes });
            }
        }
        let outcome = draft.submit(request, at_ms)?;
        let growth = footprint::requested_growth(before.as_ref(), store.find(draft.state(), &key).as_ref());
        if growth > 0 {
            usage.bytes += growth;
            usage.estimates.push_back((draft.state().revision, growth));
        }
        Ok(outcome)
    }

    /// Tells the planners whether the quota is reached. Only cron jobs add objects without end, so nothing is measured without them.
    pub(crate) fn inform(&mut self, draft: &mut Draft) {
        if !draft.state().workloads[WorkloadKind::CronJob].is_empty() {
            let usage = self.usage.get_or_insert_with(|| Usage::of(draft.state()));
            draft.set_full(u64::try_from(usage.bytes).is_ok_and(|used_bytes| used_bytes >= self.max_bytes));
        }
    }

    /// Counts the changes of the batch that ends at a revision; `None` if they are not known.
    pub(crate) fn note_applied(&mut self, revision: Revision, changes: Option<&[Change]>) {
        let Some(usage) = self.usage.as_mut().filter(|usage| usage.measured_at < revision) else { return };
        let Some(changes) = changes else { return self.forget() };
        if let Some(&(_, estimate)) = usage.estimates.front().filter(|(of_batch, _)| *of_batch == revision) {
            usage.bytes -= estimate;
            usage.estimates.pop_front();
        }
        for Change { before, after, .. } in changes {
            usage.bytes += footprint::growth(before.as_ref(), after.as_ref());
        }
    }

    /// Makes the next request measure the objects again.
    pub(crate) fn forget(&mut self) {
        self.usage = None;
    }
}

impl Usage {
    fn of(state: &State) -> Self {
        Self { bytes: footprint::total(state), measured_at: state.revision, estimates: VecDeque::new() }
    }
}

/// The object that a command may create or enlarge. Nodes are left out, so that they can always be drained.
fn target(command: &Command) -> Option<(Store, Key)> {
    Some(match command {
        Command::ApplySet { set, .. } | Command::ScaleSet { set, .. } | Command::UndoRollout { set, .. } => {
            (Store::Sets, set.clone())
        }
        Command::ApplyPod { pod, .. } | Command::MarkPod { pod, .. } => (Store::Pods, pod.clone()),
        Command::ApplyClaim { claim, .. } => (Store::Claims, claim.clone()),
        Command::ApplyVolume { volume, .. } => (Store::Volumes, Key::cluster_wide(volume.shared())),
        Command::ApplyClass { class, .. } => (Store::Classes, Key::cluster_wide(class.shared())),
        Command::ApplyService { service, .. } => (Store::Services, service.clone()),
        Command::ApplyBudget { budget, .. } => (Store::Budgets, budget.clone()),
        Command::ApplyConfig { kind, config, .. } => (Store::Configs(*kind), config.clone()),
        Command::Put { kind, object, .. } if *kind != ObjectKind::Node => (store_of(*kind)?, object.clone()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestCluster, request, set_of};
    use domain::Batch;
    use domain::change::Pending;
    use domain::config::{ConfigKind, ConfigSpec};
    use domain::extra::Propagation;
    use domain::workload::WorkloadSpec;
    use std::sync::Arc;

    const MIB: usize = 1 << 20;

    /// A leader whose batches stay in flight until they are committed together.
    struct Leader {
        quota: Quota,
        draft: Draft,
        committed: State,
        in_flight: Vec<Batch>,
    }

    impl Leader {
        /// Its cluster has the set `load-0` with ten running pods on the node `node-00000`.
        fn new(max_bytes: usize) -> Self {
            let TestCluster { draft, follower, .. } = TestCluster::of(10);
            Self { quota: Quota::new(max_bytes as u64), draft, committed: follower, in_flight: Vec::new() }
        }

        fn is_taken(&mut self, command: Command) -> bool {
            match self.quota.submit(&mut self.draft, &request(command), self.committed.at_ms) {
                Ok(Outcome::Committed(batch)) => self.in_flight.push(batch),
                Err(Rejection::QuotaExceeded { .. }) => return false,
                other => panic!("{other:?}"),
            }
            true
        }

        /// Commits all batches, and compares the running count with a new one.
        fn commit(&mut self) {
            for batch in self.in_flight.drain(..) {
                let pending = Pending::of(&self.committed, &batch).unwrap();
                assert!(self.committed.apply_batch(&batch));
                self.quota.note_applied(self.committed.revision, Some(&pending.into_changes(&self.committed)));
            }
            assert_eq!(self.quota.usage.as_ref().unwrap().bytes, footprint::total(&self.committed));
        }
    }

    fn map(name: usize, bytes: usize) -> Command {
        let spec =
            Arc::new(ConfigSpec { data: [("a".into(), vec![0_u8; bytes].into())].into(), ..ConfigSpec::default() });
        let (labels, annotations) = Default::default();
        let config = Key::new("default", &format!("map-{name}"));
        Command::ApplyConfig { kind: ConfigKind::ConfigMap, config, labels, annotations, spec }
    }

    fn scale(replicas: u32) -> Command {
        Command::ScaleSet { set: Key::new("default", "load-0"), replicas, current: None, force_unready: false }
    }

    fn delete(kind: ObjectKind, name: &str, propagation: Propagation) -> Command {
        Command::Delete { kind, object: Key::new("default", name), propagation, grace_ms: None, force: true }
    }

    #[test]
    fn writes_in_flight_count_and_a_deletion_makes_room() {
        let mut leader = Leader::new(3 * MIB);
        assert_eq!([0, 1, 2, 3].map(|name| leader.is_taken(map(name, MIB))), [true, true, true, false]);
        leader.commit();
        assert!(!leader.is_taken(map(3, 1)) && !leader.is_taken(map(0, MIB + 1)));
        assert!(leader.is_taken(delete(ObjectKind::ConfigMap, "map-0", Propagation::Unsaid)));
        leader.commit();
        assert!(leader.is_taken(map(3, MIB)));
        leader.commit();
    }

    #[test]
    fn the_pods_of_a_set_count_before_they_are_created() {
        let mut leader = Leader::new(2 * MIB);
        assert_eq!([1, 2].map(|number| leader.is_taken(set_of(number, 2_000))), [true, false]);
        leader.commit();
        assert!(!leader.is_taken(set_of(2, 1)));
    }

    #[test]
    fn the_pods_of_a_job_count_before_they_are_created() {
        let mut leader = Leader::new(2 * MIB);
        leader.draft.submit(&request(Command::RaiseEventLevel { level: domain::EventLevel::NEWEST }), 0).unwrap();
        leader.committed = leader.draft.state().clone();
        let is_taken = |name: &str| {
            let Command::ApplySet { spec: set, labels, annotations, .. } = set_of(1, 0) else { unreachable!() };
            let spec = WorkloadSpec { replicas: 5_000, template: set.template, ..WorkloadSpec::default() };
            let (kind, object) = (WorkloadKind::Job, Key::new("default", name));
            let apply = Command::ApplyWorkload { kind, workload: object.clone(), labels, annotations, spec };
            leader.is_taken(Command::Put { kind: ObjectKind::Job, object, commands: vec![apply] })
        };
        assert_eq!(["first", "second"].map(is_taken), [true, false]);
    }

    #[test]
    fn the_annotations_that_revisions_keep_count() {
        let mut leader = Leader::new(4 * MIB);
        leader.draft.submit(&request(Command::RaiseEventLevel { level: domain::EventLevel::NEWEST }), 0).unwrap();
        leader.committed = leader.draft.state().clone();
        let is_taken = |number: u32| {
            let mut command = set_of(1, 0);
            let Command::ApplySet { annotations, spec, .. } = &mut command else { panic!("{command:?}") };
            annotations.insert("note".into(), "x".repeat(MIB).into());
            Arc::make_mut(&mut spec.template).annotations.insert("version".into(), number.to_string().into());
            let is_taken = leader.is_taken(command);
            leader.commit();
            is_taken
        };
        assert_eq!([0, 1, 2, 3].map(is_taken), [true, true, true, false]);
    }

    #[test]
    fn a_cluster_beyond_its_quota_can_shrink() {
        let mut leader = Leader::new(1);
        assert!(!leader.is_taken(scale(11)) && !leader.is_taken(map(0, 1)));
        for command in [
            scale(9),
            Command::CordonNode { node: "node-00000".into() },
            delete(ObjectKind::Pod, "load-0-1", Propagation::Foreground),
            delete(ObjectKind::StatefulSet, "load-0", Propagation::Background),
        ] {
            assert!(leader.is_taken(command.clone()), "{command:?}");
            leader.commit();
        }
    }
}
