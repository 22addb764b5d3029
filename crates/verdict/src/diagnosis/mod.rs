//! Names the causes of a failure, and what usually prevents them. `symptoms.rs` reads a kept run, `rules.rs` has the table that
//! interprets it, and `manifests.rs` finds the place of a setting or of the data.

mod manifests;
mod rules;
mod symptoms;

use std::collections::BTreeSet;

use timeline::Timeline;

use self::symptoms::Symptoms;
pub(super) use self::symptoms::shared_volume;
use super::FailureKind;
use super::evaluation::Finding;

/// A sentence for each cause.
pub(super) fn causes(timeline: &Timeline, findings: &[Finding], failures: &BTreeSet<FailureKind>) -> Vec<String> {
    let judged = findings.iter().filter_map(|one| Some((!one.is_wrong(), one.history.as_ref()?)));
    let Some((_, judged)) = judged.min_by_key(|(is_right, _)| *is_right).filter(|_| !failures.is_empty()) else {
        return Vec::new();
    };
    let Some(history) = timeline.facts.histories.iter().find(|history| history.load == judged.load) else {
        return Vec::new();
    };
    rules::apply(&Symptoms::of(timeline, history, &judged.verdict, failures))
}
