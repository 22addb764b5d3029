//! What ran for each image of a run. A verdict on a program of the machine says little about the image.

use std::collections::BTreeSet;

use domain::images::PULL_ADVICE;
use serde::Serialize;
use trace::facts::Trace;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ImageUse {
    pub(super) image: String,
    /// The id of the image, or the description of the program in its place.
    pub(super) runs: String,
    on_machine: bool,
}

pub(super) fn of(trace: &Trace) -> Vec<ImageUse> {
    let mut uses = BTreeSet::new();
    for (_, state) in trace.states() {
        for (container, status) in state.pods.values().flat_map(|pod| pod.started_containers()) {
            let (image, runs) = (container.image.to_string(), status.runs.to_string());
            uses.insert(ImageUse { image, runs, on_machine: status.runs_on_machine() });
        }
    }
    uses.into_iter().collect()
}

/// The note for a run in which programs of the machine have taken the place of images.
pub(super) fn note(uses: &[ImageUse]) -> Option<String> {
    let images: BTreeSet<&str> = uses.iter().filter(|one| one.on_machine).map(|one| one.image.as_str()).collect();
    let names = Vec::from_iter(images).join(", ");
    (!names.is_empty()).then(|| format!("programs of this machine ran in place of {names}; {PULL_ADVICE}"))
}
