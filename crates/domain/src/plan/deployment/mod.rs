//! Deployments: one replica set for each template, and the numbers of their pods. Never touches a pod.

mod history;
mod scaling;

use super::replica_set::with_controller;
use super::rosters::Rosters;
use super::turn::CALL_WORK;
use crate::draft::Draft;
use crate::event::Event;
use crate::extra::Owner;
use crate::id::Key;
use crate::names::in_namespace;
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::WorkloadKind;
use crate::workload::{Census, Workload};

/// A deployment with its replica sets.
struct Family<'a> {
    state: &'a State,
    key: &'a Key,
    deployment: &'a Workload,
    /// The oldest first.
    members: Vec<Member<'a>>,
}

/// A replica set of a deployment.
struct Member<'a> {
    key: &'a Key,
    set: &'a Workload,
    census: Census,
    /// Whether it is the first one with the template of the deployment.
    is_newest: bool,
}

/// Takes the next step for a deployment. Its events wake it again.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let (state, rosters) = draft.with_rosters();
    let Some(deployment) =
        state.workloads[WorkloadKind::Deployment].get(key).filter(|deployment| !deployment.meta.is_deleting())
    else {
        return;
    };
    if state.is_ending(&key.namespace) {
        return;
    }
    let family = Family::of(state, rosters, key, deployment);
    let steps = [Family::ownership, Family::renew_newest, Family::resize, Family::roll_out, Family::forget_old];
    let events = steps.into_iter().map(|step| step(&family)).find(|events| !events.is_empty()).unwrap_or_default();
    let pods: u64 = family.members.iter().map(|member| u64::from(member.census.held) + 1).sum();
    draft.count_work(CALL_WORK * pods);
    draft.record_all(events);
}

impl<'a> Family<'a> {
    fn of(state: &'a State, rosters: &mut Rosters, key: &'a Key, deployment: &'a Workload) -> Self {
        let sets = state.replica_sets_of(key, deployment);
        let newest = sets.iter().position(|(_, set)| set.has_template_of(deployment));
        let members = sets.into_iter().enumerate();
        let members = members.map(|(at, (key, set))| Member {
            key,
            set,
            census: rosters.census(state, key, set),
            is_newest: newest == Some(at),
        });
        Self { state, key, deployment, members: members.collect() }
    }

    fn newest(&self) -> Option<&Member<'a>> {
        self.members.iter().find(|member| member.is_newest)
    }

    fn old(&self) -> impl Iterator<Item = &Member<'a>> {
        self.members.iter().filter(|member| !member.is_newest)
    }

    fn as_owner(&self) -> Owner {
        Owner::controller(ObjectKind::Deployment, &self.key.name, self.deployment.meta.uid)
    }

    /// Releases the replica sets that its selector no longer matches, and adopts those that it matches and nobody manages.
    fn ownership(&self) -> Vec<Event> {
        let is_selected = |set: &Workload| self.deployment.spec.selects(&set.meta.labels);
        let strays = self.members.iter().filter(|member| !is_selected(member.set) && !member.set.meta.is_deleting());
        let found = in_namespace(&self.state.workloads[WorkloadKind::ReplicaSet], &self.key.namespace)
            .filter(|(_, set)| set.meta.controller().is_none() && !set.meta.is_deleting() && is_selected(set));
        let released = strays.map(|member| with_controller(ObjectKind::ReplicaSet, member.key, &member.set.meta, None));
        released
            .chain(
                found.map(|(key, set)| with_controller(ObjectKind::ReplicaSet, key, &set.meta, Some(self.as_owner()))),
            )
            .collect()
    }
}
