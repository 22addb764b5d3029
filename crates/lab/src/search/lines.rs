//! Sorts log lines into kinds, and finds the events of an episode that are worth a second fault.

use std::collections::{BTreeMap, BTreeSet};

use report::secrets::Secrets;
use runner::observations::{Observation, Seen};

use super::candidates::Event;

/// A shorter piece between two numbers is a month, a unit or the name of a pod.
const LETTERS_MIN: usize = 4;
const KIND_CHARS_MAX: usize = 100;
/// A kind that one pod prints more often in an episode comes from clients or from retries.
const REPEATS_MAX: usize = 4;
/// Lines of one pod that are closer than this mark the same moment.
const BURST_MS: u64 = 300;

/// A regular expression for the lines that differ from this one only in their numbers. `None` if it has hardly any words.
pub(super) fn kind_of(line: &str) -> Option<String> {
    let mut pieces = vec![String::new()];
    let mut length = 0;
    for word in line.split_inclusive(|char: char| !char.is_alphanumeric()) {
        if word.contains(|char: char| char.is_numeric() || char.is_control()) {
            pieces.push(String::new());
            continue;
        }
        length += word.len();
        if length > KIND_CHARS_MAX {
            break;
        }
        pieces.last_mut()?.push_str(word);
    }
    pieces.retain(|piece| {
        piece.split(|char: char| !char.is_alphabetic()).any(|word| word.len() >= LETTERS_MIN)
            || piece.trim().contains(' ')
    });
    let pieces = pieces.iter().map(|piece| piece.trim_matches(|char: char| !char.is_alphabetic()));
    let pieces: Vec<String> = pieces.filter(|piece| piece.len() >= LETTERS_MIN).map(regex_lite::escape).collect();
    (!pieces.is_empty()).then(|| pieces.join(".*"))
}

pub(super) fn event_of(observation: &Observation) -> Option<Event> {
    match &observation.what {
        Seen::Line(line) => kind_of(line).map(Event::Line),
        Seen::Start => Some(Event::Start),
        Seen::Role(role) => Some(Event::Role(role.clone())),
    }
}

/// The kinds of lines of a cluster without faults.
#[derive(Clone, Debug, Default)]
pub(super) struct Usual {
    at_start: BTreeSet<Event>,
    under_load: BTreeSet<Event>,
}

impl Usual {
    /// The cluster had started by `quiet_ms`.
    pub(super) fn of(observations: &[Observation], quiet_ms: u64) -> Self {
        let mut usual = Self::default();
        for observation in observations.iter().filter(|observation| matches!(observation.what, Seen::Line(_))) {
            let kinds = if observation.at_ms < quiet_ms { &mut usual.at_start } else { &mut usual.under_load };
            kinds.extend(event_of(observation));
        }
        usual
    }

    pub(super) fn is_news(&self, observation: &Observation) -> bool {
        event_of(observation).is_some_and(|event| !self.under_load.contains(&event))
    }

    /// The events of an episode, each with its first time. Restarts and changes of role come first, then the lines that follow such a
    /// change, and last those that every start prints.
    pub(super) fn anchors(&self, observations: &[Observation], secrets: &Secrets) -> Vec<(Event, u64)> {
        let events: Vec<(Event, &Observation)> =
            observations.iter().filter_map(|one| Some((event_of(one)?, one))).collect();
        let mut counts = BTreeMap::<(&Event, &str), usize>::new();
        events.iter().for_each(|(event, one)| *counts.entry((event, &one.pod)).or_default() += 1);
        let mut known: BTreeSet<&Event> = self.under_load.iter().collect();
        known.extend(counts.iter().filter(|(_, count)| **count > REPEATS_MAX).map(|((event, _), _)| *event));
        let moved_ms = events.iter().find(|(event, _)| matches!(event, Event::Role(_))).map_or(0, |(_, one)| one.at_ms);
        let mut last_ms = BTreeMap::new();
        let (mut seen, mut taken, mut ranked) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        // A line may fall into a burst by chance, so its first time in each pod counts.
        let firsts = events.iter().filter(|(event, one)| !known.contains(event) && seen.insert((event, &one.pod)));
        for (event, Observation { at_ms, pod, what }) in firsts {
            // An anchor is printed and shared.
            if matches!(what, Seen::Line(line) if secrets.hide(line) != *line) {
                continue;
            }
            let is_line = matches!(event, Event::Line(_));
            if is_line && last_ms.get(pod).is_some_and(|last_ms| *at_ms < *last_ms + BURST_MS) {
                continue;
            }
            last_ms.extend(is_line.then_some((pod, *at_ms)));
            if taken.insert(event) {
                ranked.push(((is_line, self.at_start.contains(event), *at_ms < moved_ms), (event.clone(), *at_ms)));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, anchor)| anchor).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(in crate::search) fn line(at_ms: u64, pod: &str, text: &str) -> Observation {
        Observation { at_ms, pod: pod.to_owned(), what: Seen::Line(text.to_owned()) }
    }

    #[test]
    fn a_kind_has_the_words_of_a_line() {
        for (line, kind) in [
            ("db-0 is away", Some("is away")),
            ("1:M 03 Jan 2027 02:00:01.5 * Saved 17 keys (a.b)", Some(r"Saved.*keys \(a\.b")),
            ("12:00:01 ok 7", None),
        ] {
            assert_eq!(kind_of(line).as_deref(), kind);
        }
    }

    proptest! {
        #[test]
        fn a_kind_matches_its_line(line in r"([a-zé]{1,6}|[ -~\t]){0,60}") {
            prop_assert!(kind_of(&line).is_none_or(|kind| regex_lite::Regex::new(&kind).unwrap().is_match(&line)));
        }
    }

    #[test]
    fn lines_of_the_quiet_cluster_of_clients_and_of_one_burst_are_no_anchors() {
        let usual = Usual::of(&[line(0, "a", "listening"), line(9, "a", "served 1")], 5);
        let mut seen = vec![line(0, "a", "listening"), line(1_000, "a", "served 2"), line(2_000, "a", "peer lost")];
        seen.extend(vec![line(3_000, "a", "request refused"); 5]);
        seen.push(Observation { what: Seen::Role("leader".into()), ..line(4_000, "b", "") });
        seen.extend([
            line(5_000, "b", "truncating"),
            line(5_010, "b", "truncated"),
            line(5_020, "b", "flushing"),
            line(6_000, "a", "truncating"),
            line(6_010, "a", "truncated"),
            line(7_000, "a", "flushing"),
            line(9_000, "b", "login with sword-7"),
        ]);
        assert_eq!(
            usual.anchors(&seen, &Secrets::new([&b"sword-7"[..]])).iter().map(|(_, at_ms)| *at_ms).collect::<Vec<_>>(),
            [4_000, 5_000, 7_000, 2_000, 0]
        );
    }
}
