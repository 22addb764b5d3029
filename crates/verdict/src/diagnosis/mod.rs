//! Explains why a run has failed, and suggests a fix. `symptoms.rs` collects facts from the timeline, `rules.rs` maps them to
//! causes, and `manifests.rs` locates the setting or the volume to change.

mod manifests;
mod rules;
mod symptoms;

use std::collections::BTreeSet;

use timeline::Timeline;

use self::symptoms::Symptoms;
pub(super) use self::symptoms::shared_volume;
use super::FailureKind;
use super::evaluation::Finding;

/// Returns a sentence for each cause.
pub(super) fn causes(timeline: &Timeline, findings: &[Finding], failures: &BTreeSet<FailureKind>) -> Vec<String> {
    let judged = findings.iter().filter_map(|one| Some((!one.is_wrong(), one.history.as_ref()?)));
    let Some((_, judged)) = judged.min_by_key(|(is_right, _)| *is_right).filter(|_| !failures.is_empty()) else {
        return Vec::new();
    };
    let Some(history) = timeline.facts.histories.iter().find(|history| history.load == judged.load) else {
        return Vec::new();
    };
    rules::apply(&Symptoms::collect(timeline, history, &judged.verdict, failures))
}
