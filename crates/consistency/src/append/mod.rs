//! The checker of transactions that append to lists and read them. The method is that of Elle, by Kingsbury and Alvaro.
//!
//! Values are unique, so a list tells which transactions wrote it, and in which order. [`keys`] sorts the appends and reads by key.
//! [`reads`] finds the anomalies that need no graph, and [`final_reads`] the lost writes. [`graph`] derives which transactions must
//! precede which, and [`cycles`] finds the contradictions in that. [`evidence`] puts them into words.

mod anomaly;
pub(crate) mod contention;
mod cycles;
mod evidence;
mod final_reads;
mod graph;
mod keys;
mod lost_update;
mod reads;

use self::anomaly::{Anomaly, Findings};
use self::graph::Graph;
use self::keys::Key;
use crate::empty_reads;
use crate::entry::Kind;
use crate::level::Level;
use crate::verdict::{Conclusion, NO_LEVEL, Verdict, Words, strongest_sentence};

pub(crate) fn judge(words: &Words<'_>, level: Level) -> Verdict {
    let history = words.history;
    let mut findings = Findings::default();
    let mut keys = keys::index(history);
    for key in &mut keys {
        key.order = reads::check(words, key, &mut findings);
        lost_update::check(key, &mut findings);
    }
    let ending = final_reads::check(words, &keys, &mut findings);
    let graph = Graph::of(history, &keys, &ending.lost);
    cycles::search(history, &graph, &mut findings);

    let headline = findings.iter().find(|(anomaly, _)| !anomaly.is_allowed_at(level));
    let mut verdict = match headline {
        Some((anomaly, example)) => {
            let mut verdict = evidence::blame(words, level, anomaly, example);
            let proof = if matches!(anomaly, Anomaly::LostWrite | Anomaly::SplitBrain | Anomaly::LastingHole) {
                ending.proof
            } else {
                history.operations.iter().filter(|one| verdict.blamed.binary_search(&one.began.1).is_ok()).collect()
            };
            empty_reads::cite(history, &mut verdict, proof);
            verdict.is_only_loss =
                findings.iter().all(|(one, _)| one == Anomaly::LostWrite || one.is_allowed_at(level));
            verdict
        }
        None => {
            ending.doubt.or_else(|| lack_of_proof(words, level, &keys, &graph)).unwrap_or_else(|| pass(words, level))
        }
    };
    if let Some(part) = ending.not_covered {
        verdict.add_not_covered(part);
    }
    verdict.evidence.extend(ending.remarks);
    for (anomaly, example) in findings.iter() {
        if headline.is_none_or(|(first, _)| first != anomaly) {
            verdict.evidence.push(evidence::mention(words, level, anomaly, example));
        }
    }
    verdict.anomalies = findings.names();
    if verdict.conclusion != Conclusion::Undecided {
        verdict.strongest_level = Level::ALL.into_iter().rfind(|level| {
            can_show(words, *level) && findings.iter().all(|(anomaly, _)| anomaly.is_allowed_at(*level))
        });
        verdict.evidence.push(match verdict.strongest_level {
            Some(level) => strongest_sentence(level),
            None => NO_LEVEL.to_owned(),
        });
    }
    verdict
}

/// Whether the history has the order in real time, if the level needs it.
fn can_show(words: &Words<'_>, level: Level) -> bool {
    level < Level::StrictSerializable || words.history.has_invocations
}

/// The verdict on a history without a forbidden anomaly, if it could hardly have shown one.
fn lack_of_proof(words: &Words<'_>, level: Level, keys: &[Key<'_>], graph: &Graph) -> Option<Verdict> {
    let acknowledged = || keys.iter().flat_map(Key::acknowledged);
    let reason = if acknowledged().next().is_none() {
        "no append was acknowledged"
    } else if !acknowledged().any(|append| append.is_seen) {
        "no acknowledged append was ever read"
    } else if graph.readers().next().is_none() {
        "no transaction depends on another"
    } else if graph.readers().all(|reader| words.history.operations[reader].is_final) {
        "only the final reads show dependencies, which proves no isolation"
    } else if !can_show(words, level) {
        "the history has no invocations, so it has no order in real time"
    } else {
        return None;
    };
    Some(words.undecided(reason))
}

fn pass(words: &Words<'_>, level: Level) -> Verdict {
    let count = words.history.operations.iter().filter(|one| one.outcome == Kind::Ok).count();
    let sentence = format!("no anomaly that {level} forbids was seen in {count} acknowledged transactions");
    let mut verdict = Verdict::new(Conclusion::Right, sentence);
    verdict.lacks_contention = words.history.has_invocations && !words.history.has_contention();
    if verdict.lacks_contention {
        verdict.add_not_covered(contention::NO_CONTENTION.to_owned());
    }
    verdict
}
