//! The tables with the evidence for the loads.

use console::print::some_names;
use verdict::evidence::{Evidence, FaultEvidence, PodEvidence, Writes};

use super::{escape, table};

pub(super) fn tables(all: &[Evidence]) -> String {
    let mark = |text: &str, is_there: bool| {
        if is_there { escape(text) } else { format!("<b class=unknown>{}</b>", escape(text)) }
    };
    let of_pod = |pod: &PodEvidence| {
        let cell =
            |fact: Option<bool>| fact.map_or_else(|| "–".to_owned(), |is| mark(if is { "yes" } else { "no" }, is));
        vec![escape(&pod.pod), cell(pod.has_answered), cell(pod.is_back), cell(pod.is_read)]
    };
    let of_fault = |fault: &FaultEvidence| {
        vec![
            escape(&fault.name()),
            mark(&fault.effect.to_string(), fault.effect.is_certain()),
            escape(&some_names(&fault.pods)),
        ]
    };
    let of_load = |evidence: &Evidence| {
        let Writes { before, during, after, .. } = evidence.writes;
        let pods =
            table(&["Pod", "Answered before", "Back afterwards", "Read in the end"], evidence.pods.iter().map(of_pod));
        let load = escape(&evidence.load);
        format!(
            "<p>Acknowledged writes of {load}: {before} before the faults, {during} during them, {after} after them.</p>{pods}"
        )
    };
    // The faults are the same for every load, so take them from the first.
    let faults = all.first().map(|first| &first.faults).filter(|faults| !faults.is_empty());
    all.iter()
        .map(of_load)
        .chain(faults.map(|all| table(&["Fault", "Effect", "Pods"], all.iter().map(of_fault))))
        .collect()
}
