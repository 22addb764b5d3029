//! The numbers of pods that the replica sets of a deployment get.

use super::{Family, Member};
use crate::event::Event;
use crate::workload::ANNOTATION_DESIRED;
use std::cmp::Reverse;

impl Member<'_> {
    const fn replicas(&self) -> u32 {
        self.set.spec.replicas
    }

    /// The places that its pods take, or are about to take.
    fn occupied(&self) -> u32 {
        self.replicas().max(self.census.replicas + self.census.blocking)
    }

    /// Its available pods that stay.
    fn available(&self) -> u32 {
        self.census.available.min(self.replicas())
    }
}

impl Family<'_> {
    /// The held pods with claims that the other replica sets have.
    fn held_elsewhere(&self, member: &Member<'_>) -> u32 {
        self.members.iter().filter(|other| other.key != member.key).map(|other| other.census.held_with_claims).sum()
    }

    /// Scales a replica set, but not up beyond the room that the others leave.
    fn scale(&self, member: &Member<'_>, wanted: u32) -> Option<Event> {
        let spec = &self.deployment.spec;
        let mut others = self.members.iter().filter(|other| other.key != member.key);
        let room = match spec.rollout.rolling {
            Some(_) => spec.total_max().saturating_sub(others.map(Member::occupied).sum()),
            None if others.any(|other| 0 < other.replicas() || 0 < other.census.unended) => 0,
            None => spec.replicas,
        };
        // Not even a surge gives the place of a held pod with a claim to another replica set.
        let room = match self.held_elsewhere(member) {
            _ if self.state.silent_place_keeper(self.key, spec).is_some() => 0,
            0 => room,
            held => room.min(spec.replicas.saturating_sub(held)),
        };
        let replicas = wanted.min(room.max(member.replicas()));
        let is_current = member.set.number(ANNOTATION_DESIRED) == Some(spec.replicas.into());
        (replicas != member.replicas() || 0 < replicas && !is_current).then(|| Event::ReplicaSetScaled {
            set: member.key.clone(),
            replicas,
            desired: spec.replicas,
            total_max: spec.total_max(),
            deployment: self.key.name.clone(),
            deployment_uid: self.deployment.meta.uid,
        })
    }

    /// Follows a change of the replicas, without advancing the rollout. Several replica sets share it by their sizes.
    pub(super) fn resize(&self) -> Vec<Event> {
        let spec = &self.deployment.spec;
        let mut active: Vec<_> = self.members.iter().filter(|member| 0 < member.replicas()).collect();
        let is_resized =
            active.iter().any(|member| member.set.number(ANNOTATION_DESIRED) != Some(spec.replicas.into()));
        if active.len() <= 1 {
            let only = active.first().copied().or_else(|| self.newest()).or_else(|| self.members.last());
            // With `Recreate`, a pod of an old template would only be deleted again.
            let may_grow =
                |only: &Member<'_>| spec.rollout.is_paused || only.is_newest || spec.rollout.rolling.is_some();
            let only = only.filter(|only| (is_resized || spec.rollout.is_paused) && may_grow(only));
            return only.and_then(|only| self.scale(only, spec.replicas)).into_iter().collect();
        }
        if !is_resized {
            return Vec::new();
        }
        let (total, allowed) =
            (active.iter().map(|member| u64::from(member.replicas())).sum::<u64>(), spec.total_max());
        // The shares with the largest fractions are rounded up.
        let fraction = |member: &Member<'_>| u64::from(member.replicas()) * u64::from(allowed) % total;
        active.sort_by_key(|member| Reverse((fraction(member), member.replicas(), member.set.meta.uid)));
        let share = |member: &Member<'_>| {
            u32::try_from(u64::from(member.replicas()) * u64::from(allowed) / total).unwrap_or(allowed)
        };
        let rest = allowed - active.iter().map(|member| share(member)).sum::<u32>();
        let mut room = allowed.saturating_sub(self.members.iter().map(Member::occupied).sum());
        let scale = |(at, member): (usize, &Member<'_>)| {
            let wanted = (share(member) + u32::from(at < rest as usize)).min(member.replicas().saturating_add(room));
            room -= wanted.saturating_sub(member.replicas());
            self.scale(member, wanted)
        };
        active.into_iter().enumerate().filter_map(scale).collect()
    }

    /// The next step from the old replica sets to the newest.
    pub(super) fn roll_out(&self) -> Vec<Event> {
        let spec = &self.deployment.spec;
        if spec.rollout.is_paused {
            return Vec::new();
        }
        let Some(newest) = self.newest() else { return self.create_newest() };
        match (self.scale(newest, spec.replicas), spec.rollout.rolling) {
            (Some(event), _) => vec![event],
            (None, Some(_)) => self.shrink_old(newest),
            (None, None) => self.old().filter_map(|old| self.scale(old, 0)).collect(),
        }
    }

    /// Takes from the old replica sets the pods that are not available, or else as many as may be missing.
    fn shrink_old(&self, newest: &Member<'_>) -> Vec<Event> {
        let needed = self.deployment.spec.available_min();
        let old_total: u32 = self.old().map(Member::replicas).sum();
        let spare = (old_total + newest.available()).saturating_sub(needed);
        let take = |mut left: u32, from: fn(&Member<'_>) -> u32| -> Vec<Event> {
            let shrink = |old: &Member<'_>| {
                let taken = from(old).min(left);
                left -= taken;
                self.scale(old, old.replicas() - taken).filter(|_| 0 < taken)
            };
            self.old().filter_map(shrink).collect()
        };
        let unavailable = take(spare, |old| old.replicas() - old.available());
        if !unavailable.is_empty() {
            return unavailable;
        }
        take(self.members.iter().map(Member::available).sum::<u32>().saturating_sub(needed), |old| old.available())
    }
}
