//! Lists what really ran for each image. If a host program stood in for an image, the verdict says little about that image.

use std::collections::BTreeSet;

use serde::Serialize;
use timeline::Timeline;
use timeline::log::Narrative;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImageUse {
    pub(crate) image: String,
    /// The ID of the image, or a description of the local program that replaced it.
    pub(crate) runs: String,
    on_machine: bool,
}

pub(crate) fn collect(timeline: &Timeline, narrative: &Narrative) -> Vec<ImageUse> {
    let mut uses = BTreeSet::new();
    for (_, pod) in timeline.pod_versions() {
        for (container, runs) in pod.started_containers() {
            let on_machine = narrative.stand_ins.contains(runs);
            uses.insert(ImageUse { image: container.image.clone(), runs: runs.to_owned(), on_machine });
        }
    }
    uses.into_iter().collect()
}
