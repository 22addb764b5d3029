//! The progress of the rollout of a set.

use domain::id::Key;
use domain::object::{Pod, Set};
use domain::spec::UpdateStrategy;
use domain::{ObjectKind, State};

use crate::convert::{set_to_wire, why_to_wire};
use crate::v1::RolloutStatusReply;

/// The progress of the rollout of the current template. It is not done while the set has a surplus pod, or one on a silent node.
#[must_use]
pub fn rollout_of(state: &State, key: &Key, set: &Set) -> RolloutStatusReply {
    let first = match set.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } => Some(partition),
        // Under `OnDelete`, a pod keeps its template until it is replaced for another reason.
        UpdateStrategy::OnDelete => None,
    };
    let is_serving =
        |pod: &Pod| pod.is_ready() && pod.is_available && pod.deletion.is_none() && !state.is_on_silent_node(pod);
    let member = |ordinal| state.pods.get(&key.pod(ordinal)).filter(|pod| pod.owner == Some(set.meta.uid));
    let pods = || set.spec.kept().map(|ordinal| (ordinal, member(ordinal)));
    let target_count = pods().filter(|(ordinal, _)| first.is_some_and(|first| first <= *ordinal)).count();
    let is_updated = |pod: &Pod| pod.revision == set.update_revision && is_serving(pod);
    let updated_count = pods()
        .filter(|(ordinal, _)| first.is_some_and(|first| first <= *ordinal))
        .filter(|(_, pod)| pod.is_some_and(|pod| is_updated(pod)))
        .count();
    let surplus_count = state.members(key).filter(|(_, pod)| !set.spec.keeps(pod.ordinal)).count();
    // The planner of a busy leader may choose the revision of a new template in a later batch.
    let is_targeted = set.template(&set.update_revision).is_some_and(|target| target.means_same(&set.spec.template));
    let done = is_targeted
        && updated_count == target_count
        && surplus_count == 0
        && pods().all(|(_, pod)| pod.is_some_and(|pod| is_serving(pod)));
    let explanation = domain::explain(state, ObjectKind::StatefulSet, key).unwrap_or_default();
    let blocking = explanation.blocking.filter(|_| !done);
    let blocked_by = blocking.map(|(kind, key)| format!("{}/{}", kind.as_str().to_lowercase(), key.name));
    let revision = &set.update_revision;
    let mut message = match first {
        Some(_) => format!("{updated_count} of {target_count} pods have revision {revision} and are Ready"),
        None => format!(
            "the update strategy is OnDelete: a pod gets revision {revision} when it is deleted and created again"
        ),
    };
    if surplus_count > 0 {
        message = format!("{message}; surplus pods: {surplus_count}");
    }
    if !done {
        message = format!("{message}; {}", explanation.sentence);
    }
    let why = if done { None } else { domain::why::obstacle(state, key, set) };
    let progress = match (done, &why) {
        (true, _) => crate::rollout::DONE,
        (false, None) => crate::rollout::PROGRESSING,
        (false, Some(_)) => crate::rollout::STUCK,
    };
    RolloutStatusReply {
        revision: state.revision.0,
        state: progress.to_owned(),
        why: why.map(|why| {
            let crate::v1::WhyReply { reason, sentence, blocked_by, since_ms, exits, .. } =
                why_to_wire(&why, state.revision);
            crate::v1::RolloutObstacle { reason, sentence, blocked_by, since_ms, exits }
        }),
        done,
        message,
        blocked_by: blocked_by.unwrap_or_default(),
        object: Some(set_to_wire(state, key, set)),
    }
}
