//! `claims`: a claim and its volume are bound only to each other, fit when they are bound, stay bound, and are deleted
//! only for a valid reason. Storage is removed only after its volume was released for removal. `surplus-claims`: a pod that
//! leaves after a scale-down takes its claims with it if its set says so, however it leaves.

use super::ownership::is_collected;
use super::{Checker, Committed, Step, owner, sets_of_claim};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::{ClassName, Key, VolumeName};
use domain::object::{Claim, Volume, VolumePhase};
use domain::spec::{Reclaim, Retention};
use domain::{Event, State};
use std::collections::BTreeSet;

/// The sets that a batch removes, each with whether a planner decided that.
type RemovedSets<'a> = BTreeSet<(&'a Key, bool)>;

/// See the module.
#[derive(Debug, Default)]
pub struct Claims {
    judged_count: u64,
    /// Volumes whose storage was to be removed at some time.
    given_up: BTreeSet<VolumeName>,
    /// Those of a log that is lost. An agent may still carry out its order.
    given_up_before_loss: BTreeSet<VolumeName>,
}

impl Checker for Claims {
    fn name(&self) -> &'static str {
        "claims"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        if let What::WentBack { .. } = &fact.what {
            self.given_up_before_loss.clone_from(&self.given_up);
        }
        let What::StorageRemoved { volume } = &fact.what else { return Ok(()) };
        self.judged_count += 1;
        match scene.log.state().volumes.get(volume) {
            _ if self.given_up_before_loss.contains(volume) => Ok(()),
            Some(record) if record.phase != VolumePhase::Deleting && !is_left_to_provisioner(record) => {
                Err(format!("the storage of volume {volume} was removed, and it is {:?}", record.phase))
            }
            None if !self.given_up.contains(volume) => {
                Err(format!("the storage of volume {volume} was removed, and nobody had given it up"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        let removed = committed.steps().filter_map(|step| match step.event {
            Event::SetRemoved { set } => Some((set, step.is_planned)),
            _ => None,
        });
        let removed: RemovedSets<'_> = removed.collect();
        for step in committed.steps() {
            self.judge(committed, &removed, step)?;
        }
        Ok(())
    }
}

impl Checker for ClaimsFit {
    fn name(&self) -> &'static str {
        "claims-fit"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let Event::ClaimBound { claim, volume } = step.event else { continue };
            let (Some(record), Some(found)) = (step.before.claims.get(claim), step.before.volumes.get(volume)) else {
                continue;
            };
            self.judged_count += 1;
            judge_fit(step.before, claim, record, volume, found)
                .map_err(|why| format!("claim {claim} was bound to volume {volume}, {why}"))?;
        }
        Ok(())
    }
}

/// `claims-fit`: a claim gets the size, class and access modes that it asks for.
#[derive(Debug, Default)]
pub struct ClaimsFit {
    judged_count: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub struct SurplusClaims {
    judged_count: u64,
}

impl Checker for SurplusClaims {
    fn name(&self) -> &'static str {
        "surplus-claims"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let (Event::PodRemoved { pod: key, uid, .. } | Event::PodEnded { pod: key, uid, .. }) = step.event else {
                continue;
            };
            let Some(pod) = step.before.pod(key, *uid) else { continue };
            let Some((set_key, set)) = owner(step.before, key, pod) else { continue };
            if set.spec.keeps(pod.ordinal) || set.spec.retention.when_scaled == Retention::Retain {
                continue;
            }
            self.judged_count += 1;
            let mut claims = set.spec.claim_templates.iter().map(|template| set_key.claim(&template.name, pod.ordinal));
            let stays = |claim: &Key| {
                let claim = step.before.claims.get(claim);
                claim.is_some_and(|claim| claim.deleting_at_ms.is_none() && claim.meta.owners().is_empty())
            };
            if let Some(claim) = claims.find(stays) {
                return Err(format!("pod {key} is gone after a scale-down, and its claim {claim} stays"));
            }
        }
        Ok(())
    }
}

impl Claims {
    fn judge(&mut self, committed: &Committed<'_>, removed: &RemovedSets<'_>, step: Step<'_>) -> Result<(), String> {
        match step.event {
            Event::ClaimBound { claim, volume } => {
                self.judged_count += 1;
                judge_bind(step.before, claim, volume)
                    .map_err(|why| format!("claim {claim} was bound to volume {volume}, {why}"))
            }
            Event::ClaimDeletionRequested { claim } => {
                self.judged_count += 1;
                judge_deletion(committed, removed, step, claim)
            }
            Event::ClaimRemoved { claim } => {
                self.judged_count += 1;
                judge_end(step.before, claim)
            }
            Event::ClaimUpdated { claim, spec, .. } => match step.before.claims.get(claim) {
                Some(record) if spec.request_bytes < record.spec.request_bytes => Err(format!("claim {claim} shrank")),
                Some(_) | None => Ok(()),
            },
            Event::VolumeUpdated { volume, spec, .. } => match step.before.volumes.get(volume) {
                Some(record) if spec.capacity_bytes < record.spec.capacity_bytes => {
                    Err(format!("volume {volume} shrank"))
                }
                Some(_) | None => Ok(()),
            },
            Event::VolumeDeletionRequested { volume } => {
                self.judged_count += 1;
                self.given_up.insert(volume.clone());
                judge_giving_up(step, volume)
            }
            Event::VolumeReleased { volume }
                if step.after.volumes.get(volume).is_some_and(|record| is_left_to_provisioner(record)) =>
            {
                self.judged_count += 1;
                self.given_up.insert(volume.clone());
                // A volume that came too late for its claim is released at once.
                let was_bound = step.before.volumes[volume].claim.is_some();
                if was_bound { judge_giving_up(step, volume) } else { Ok(()) }
            }
            Event::VolumeRemoved { volume } => judge_removal(step.before, volume),
            _ => Ok(()),
        }
    }
}

/// Whether the provisioner of a CSI driver is to delete the storage of a volume.
fn is_left_to_provisioner(volume: &Volume) -> bool {
    volume.is_csi() && volume.phase == VolumePhase::Released && volume.spec.reclaim == Reclaim::Delete
}

/// Checks that the claim and the volume were both free, and not reserved for others.
fn judge_bind(state: &State, key: &Key, name: &VolumeName) -> Result<(), String> {
    let Some(claim) = state.claims.get(key) else { return Err("and is not there".to_owned()) };
    let Some(volume) = state.volumes.get(name) else { return Err("which is not there".to_owned()) };
    if let Some(other) = &claim.volume {
        return Err(format!("and has volume {other}"));
    }
    if let Some((other, _)) = &volume.claim {
        return Err(format!("which claim {other} has, or had"));
    }
    if volume.phase != VolumePhase::Available {
        return Err(format!("which is {:?}", volume.phase));
    }
    Ok(())
}

fn judge_fit(state: &State, key: &Key, claim: &Claim, name: &VolumeName, volume: &Volume) -> Result<(), String> {
    if let Some(reserved) = &volume.spec.claim
        && reserved != key
    {
        return Err(format!("which is kept for claim {reserved}"));
    }
    if volume.spec.capacity_bytes < claim.spec.request_bytes {
        return Err("which is too small".to_owned());
    }
    if !volume.spec.access.cover(claim.spec.access) {
        return Err("which cannot be used that way".to_owned());
    }
    let wanted = claim.spec.class.clone().or_else(|| default_class(state)).unwrap_or_default();
    if volume.spec.class != wanted {
        return Err(format!("whose class is {:?}, not {wanted:?}", volume.spec.class));
    }
    match &claim.spec.volume {
        Some(named) if named.as_str() != name.as_str() => Err(format!("and asks for {named}")),
        Some(_) => Ok(()),
        None => {
            let is_selected =
                claim.spec.selector.iter().all(|(label, value)| volume.meta.labels.get(label) == Some(value));
            if is_selected { Ok(()) } else { Err("which does not have the labels that it asks for".to_owned()) }
        }
    }
}

fn default_class(state: &State) -> Option<ClassName> {
    state.classes.iter().find(|(_, class)| class.spec.is_default).map(|(name, _)| name.clone())
}

/// Checks that a person deleted the claim, that the retention policy of its set demands the deletion, or that its owners or its
/// namespace are gone or going.
fn judge_deletion(
    committed: &Committed<'_>,
    removed: &RemovedSets<'_>,
    step: Step<'_>,
    claim: &Key,
) -> Result<(), String> {
    let owners =
        || sets_of_claim(step.before, claim).filter(|(_, set, ordinal)| set.incarnations.contains_key(ordinal));
    let is_scaled_away = owners()
        .any(|(_, set, ordinal)| !set.spec.keeps(ordinal) && set.spec.retention.when_scaled == Retention::Delete);
    let removes = |key: &Key| removed.contains(&(key, step.is_planned));
    if step.is_planned {
        let goes_with_set =
            owners().any(|(key, set, _)| removes(key) && set.spec.retention.when_deleted == Retention::Delete);
        let is_collected =
            step.before.claims.get(claim).is_some_and(|record| is_collected(step.before, claim, &record.meta));
        let has_reason = is_scaled_away || goes_with_set || is_collected;
        return if has_reason { Ok(()) } else { Err(format!("claim {claim} was asked to go, by nobody")) };
    }
    if is_scaled_away {
        return Ok(());
    }
    if let Some(node) = committed.agent() {
        return Err(format!("claim {claim} was asked to go by the agent of {node}"));
    }
    match owners().find(|(key, ..)| removes(key)) {
        Some((set, record, _)) if record.spec.retention.when_deleted == Retention::Retain => {
            Err(format!("claim {claim} was asked to go with its set {set}, which retains claims"))
        }
        Some(_) | None => Ok(()),
    }
}

fn judge_end(state: &State, key: &Key) -> Result<(), String> {
    let Some(claim) = state.claims.get(key) else { return Ok(()) };
    if claim.deleting_at_ms.is_none() {
        return Err(format!("claim {key} was removed, and nobody had asked it to go"));
    }
    if !claim.finalizers.is_empty() {
        return Err(format!("claim {key} was removed, and its finalizers keep it: {:?}", claim.finalizers));
    }
    match state.users(key).find(|(_, pod)| pod.binding.is_some()) {
        Some((pod, _)) => Err(format!("claim {key} was removed while pod {pod} uses it")),
        None => Ok(()),
    }
}

/// Checks that storage is not released for removal while its volume has the policy `Retain` or a claim, or before a claim has released it.
fn judge_giving_up(step: Step<'_>, name: &VolumeName) -> Result<(), String> {
    let Some(volume) = step.before.volumes.get(name) else { return Ok(()) };
    if volume.spec.reclaim == Reclaim::Retain {
        return Err(format!("volume {name} is to be retained, and its storage is to be removed"));
    }
    if volume.claim.is_none() {
        return Err(format!("the storage of volume {name} is to be removed, and no claim has released it"));
    }
    let holder =
        volume.claim.as_ref().filter(|(claim, uid)| step.before.claims.get(claim).is_some_and(|c| c.meta.uid == *uid));
    match holder {
        Some((claim, _)) => Err(format!("volume {name} is to be removed while claim {claim} has it")),
        None => Ok(()),
    }
}

fn judge_removal(state: &State, name: &VolumeName) -> Result<(), String> {
    match state.volumes.get(name) {
        Some(volume) if volume.phase == VolumePhase::Bound => {
            Err(format!("volume {name} was removed while it is bound"))
        }
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key};
    use domain::Command;
    use domain::spec::{ClaimRetention, Labels};

    fn story() -> Story {
        let mut story = Story::judged_by(Claims::default());
        story.has_ordered_set("web", 2, &["n1", "n2"]);
        story
    }

    #[test]
    fn claims_are_bound_retained_and_given_up_as_people_say() {
        let mut story = story();
        let volume = story.volume("web-1");
        story.scales("web", 1);
        story.is_said_gone("web-1");
        story.submits("user", Command::DeleteClaim { claim: key("www-web-1") });
        story.fact(What::StorageRemoved { volume });
        story.changes("web", |spec| {
            spec.retention = ClaimRetention { when_deleted: Retention::Delete, when_scaled: Retention::Delete };
        });
        story.scales("web", 0);
        story.is_said_gone("web-0");
        story.holds();
    }

    #[test]
    fn a_claim_that_goes_for_no_reason_is_noticed() {
        let mut planned = story();
        planned.plans(vec![Event::ClaimDeletionRequested { claim: key("www-web-0") }]);
        planned.is_broken("by nobody");

        let mut retained = story();
        let ask = Event::ClaimDeletionRequested { claim: key("www-web-0") };
        retained.commits("user", vec![ask, Event::SetRemoved { set: key("web") }]);
        retained.is_broken("retains claims");
    }

    #[test]
    fn a_surplus_pod_takes_its_claim_with_it() {
        let story = || {
            let mut story = Story::judged_by(SurplusClaims::default());
            story.has_ordered_set("web", 3, &["n1", "n2", "n3"]);
            story.changes("web", |spec| spec.retention.when_scaled = Retention::Delete);
            // The scale-down waits for web-0.
            story.says("web-0", domain::object::Phase::Running, false);
            story.scales("web", 2);
            story
        };
        let mut by_hand = story();
        by_hand.is_replaced_after_stop("web-2");
        by_hand.holds();
        let mut given_up = story();
        given_up.is_force_deleted("web-2");
        given_up.holds();

        let mut kept = story();
        let (pod, uid) = (key("web-2"), kept.uid("web-2"));
        kept.plans(vec![Event::PodRemoved { pod, uid, cause: domain::event::RemovalCause::Stopped }]);
        kept.is_broken("claim default/www-web-2 stays");
    }

    #[test]
    fn a_claim_in_use_stays() {
        let mut story = story();
        story.submits("user", Command::DeleteClaim { claim: key("www-web-0") });
        story.plans(vec![Event::ClaimRemoved { claim: key("www-web-0") }]);
        story.is_broken("while pod default/web-0 uses it");
    }

    #[test]
    fn one_claim_has_one_volume_and_the_other_way_round() {
        let mut story = story();
        let volume = story.volume("web-1");
        story.plans(vec![Event::ClaimBound { claim: key("www-web-0"), volume }]);
        story.is_broken("and has volume");
    }

    #[test]
    fn storage_that_nobody_gave_up_stays() {
        let mut story = story();
        let volume = story.volume("web-0");
        story.fact(What::StorageRemoved { volume });
        story.is_broken("it is Bound");
    }

    #[test]
    fn volumes_do_not_shrink() {
        let mut story = story();
        let volume = story.volume("web-0");
        let spec = domain::spec::VolumeSpec { capacity_bytes: 1, ..story.state().volumes[&volume].spec.clone() };
        story.commits(
            "user",
            vec![Event::VolumeUpdated { volume, labels: Labels::new(), annotations: Labels::new(), spec }],
        );
        story.is_broken("shrank");
    }

    #[test]
    fn a_claim_gets_what_it_asks_for() {
        let mut story = Story::judged_by(ClaimsFit::default());
        story.has_ordered_set("web", 1, &["n1"]);
        story.holds();
        let claim = Claim { spec: story.state().claims[&key("www-web-0")].spec.clone(), ..Claim::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        let spec =
            domain::spec::VolumeSpec { access: claim.spec.access, class: "standard".into(), ..Default::default() };
        story.commits(
            "user",
            vec![
                Event::ClaimCreated {
                    claim: key("mine"),
                    labels: labels.clone(),
                    spec: claim.spec,
                    annotations: annotations.clone(),
                },
                Event::VolumeCreated { volume: "small".into(), labels, spec, annotations },
                Event::ClaimBound { claim: key("mine"), volume: "small".into() },
            ],
        );
        story.is_broken("too small");
    }
}
