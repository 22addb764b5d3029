//! Calculates when other schedulers would have started a second copy of a pod, from their timeouts and the recorded node outages.

use console::duration;
use scenario::{At as _, Error};
use serde::{Deserialize, Serialize};
use timeline::Timeline;
use timeline::facts::seconds;
use timeline::spans::{Copy, Silence};

use super::relative;

const BUILT_IN: [&str; 3] = [
    include_str!("../../../cluster-config/policies/kubernetes.yaml"),
    include_str!("../../../cluster-config/policies/nomad.yaml"),
    include_str!("../../../cluster-config/policies/swarm.yaml"),
];
/// The maximum number of rules in a file.
const RULES_MAX: usize = 100;
pub const COLUMNS: [&str; 5] = ["Rule", "Replaces after", "Second copy", "Two at once", "Away"];

/// How a scheduler treats the pods of a silent node.
#[derive(Clone, Debug)]
pub struct Rule {
    pub name: String,
    /// How long a node must be silent before the scheduler replaces its pods. `None` if it never does.
    pub replaces_after_ms: Option<u64>,
    pub source: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct FileRule {
    name: String,
    lost_after: String,
    replace: bool,
    source: String,
}

/// Reads a file of rules.
pub fn parse(text: &str) -> Result<Vec<Rule>, Error> {
    let examples = [("", "[{name: Mine, lostAfter: 30s, replace: true, source: my notes}]")];
    let rules: Vec<FileRule> = api::manifest::settings::parse_with_examples(text, &examples)?;
    if RULES_MAX < rules.len() {
        return Err(format!("a file has at most {RULES_MAX} rules").into());
    }
    let rule = |(index, rule): (usize, FileRule)| {
        let lost_after_ms = duration::parse_ms(&rule.lost_after).at(format_args!("[{index}]: lostAfter"))?;
        Ok(Rule { name: rule.name, replaces_after_ms: rule.replace.then_some(lost_after_ms), source: rule.source })
    };
    rules.into_iter().enumerate().map(rule).collect()
}

pub fn built_in() -> Vec<Rule> {
    BUILT_IN.iter().flat_map(|text| parse(text).expect("invariant: the built-in rules are valid")).collect()
}

/// What each rule would have decided for one pod while its node was silent.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    pod: String,
    node: String,
    since_ms: i64,
    silent_ms: u64,
    /// How long the pod kept running during the silence.
    ran_ms: u64,
    pub decisions: Vec<Decision>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    pub rule: String,
    /// The source of the rule. `None` for what really happened in the run.
    pub source: Option<String>,
    replaces_after_ms: Option<u64>,
    second_copy_ms: Option<i64>,
    pub two_at_once_ms: u64,
    /// How long the pod had no copy on a reachable node.
    pub away_ms: u64,
}

impl Rule {
    /// Holdfast's own rule, when nobody intervenes.
    pub fn own() -> Self {
        Self { name: "Holdfast, nobody intervenes".to_owned(), replaces_after_ms: None, source: String::new() }
    }

    /// Applies the rule to a silence that begins at `since_ms`, during which the first copy runs for `ran_ms`.
    pub fn decide(&self, since_ms: i64, silent_ms: u64, ran_ms: u64) -> Decision {
        let after_ms = self.replaces_after_ms.filter(|after_ms| *after_ms < silent_ms);
        Decision {
            rule: self.name.clone(),
            source: Some(self.source.clone()),
            replaces_after_ms: self.replaces_after_ms,
            second_copy_ms: after_ms.map(|after_ms| since_ms + after_ms.cast_signed()),
            two_at_once_ms: after_ms.map_or(0, |after_ms| ran_ms.saturating_sub(after_ms)),
            away_ms: after_ms.unwrap_or(silent_ms),
        }
    }
}

impl Decision {
    /// Returns the cells for [`COLUMNS`].
    pub fn cells(&self) -> Vec<String> {
        let about = if self.source.is_some() { "about " } else { "" };
        let never = if self.source.is_some() { "never" } else { "a restart, removal or force-delete" };
        vec![
            self.rule.clone(),
            self.replaces_after_ms.map_or_else(|| never.to_owned(), duration::format_ms),
            self.second_copy_ms
                .map_or_else(|| "none".to_owned(), |at_ms| format!("{about}{}", super::html::time(at_ms))),
            seconds(self.two_at_once_ms),
            seconds(self.away_ms),
        ]
    }
}

impl Comparison {
    pub fn heading(&self) -> String {
        let Self { pod, node, .. } = self;
        let ran = if self.ran_ms < self.silent_ms {
            format!("ran there for {} of that", seconds(self.ran_ms))
        } else {
            "kept running there".to_owned()
        };
        format!(
            "{node} was silent for {} after its last heartbeat at {}; {pod} {ran}",
            seconds(self.silent_ms),
            super::html::time(self.since_ms)
        )
    }
}

/// Returns one comparison for each pod that was running on a node when the node went silent.
pub fn compare(timeline: &Timeline, rules: &[Rule]) -> Vec<Comparison> {
    let copies = timeline.facts.copies();
    let comparison = |silence: &Silence, first: &Copy| {
        let (since_ms, silent_ms) =
            (relative(timeline, silence.span.start), silence.span.end.saturating_sub(silence.span.start));
        // The container may have been restarted meanwhile.
        let last_ms = copies
            .iter()
            .filter(|copy| copy.uid == first.uid && copy.span.start < silence.span.end)
            .map(|copy| copy.span.end)
            .max();
        let last_ms = last_ms.unwrap_or(first.span.end);
        let ran_ms = (last_ms - silence.span.start).min(silent_ms);
        let second = copies
            .iter()
            .find(|copy| copy.pod == first.pod && copy.uid != first.uid && silence.span.contains(&copy.span.start));
        let real = Decision {
            rule: "Holdfast, as it happened".to_owned(),
            source: None,
            replaces_after_ms: None,
            second_copy_ms: second.map(|copy| relative(timeline, copy.span.start)),
            two_at_once_ms: second.map_or(0, |copy| last_ms.saturating_sub(copy.span.start)),
            away_ms: second.map_or(silent_ms, |copy| copy.span.start - silence.span.start),
        };
        let own = Rule::own();
        let decisions = std::iter::once(real)
            .chain([&own].into_iter().chain(rules).map(|rule| rule.decide(since_ms, silent_ms, ran_ms)));
        Comparison {
            pod: first.pod.clone(),
            node: silence.node.clone(),
            since_ms,
            silent_ms,
            ran_ms,
            decisions: decisions.collect(),
        }
    };
    let mut all = Vec::new();
    for silence in &timeline.log().scheduler_facts().silences {
        let there = copies.iter().filter(|copy| copy.node == silence.node && copy.span.contains(&silence.span.start));
        all.extend(there.map(|first| comparison(silence, first)));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_copies_write_from_the_replacement_until_the_first_one_ends() {
        let rules = built_in();
        let rule = |name: &str| rules.iter().find(|rule| rule.name.starts_with(name)).unwrap();
        for (name, silent_ms, ran_ms, expected) in [
            ("Nomad, no disconnect", 26_400, 26_400, (Some(28_600), 1_400, 25_000)),
            ("Nomad, no disconnect", 26_400, 9_000, (Some(28_600), 0, 25_000)),
            ("Nomad, no disconnect", 25_000, 25_000, (None, 0, 25_000)),
            ("Swarm", 26_400, 26_400, (Some(23_600), 6_400, 20_000)),
            ("Kubernetes, Deployment", 400_000, 400_000, (Some(353_600), 50_000, 350_000)),
            ("Kubernetes, StatefulSet", 9_000_000, 9_000_000, (None, 0, 9_000_000)),
        ] {
            let decision = rule(name).decide(3_600, silent_ms, ran_ms);
            assert_eq!((decision.second_copy_ms, decision.two_at_once_ms, decision.away_ms), expected, "{name}");
        }
        assert!(rules.iter().all(|rule| rule.source.starts_with("https://")));
        assert!(parse("[{name: a, lostAfter: 5s, replace: true}]").unwrap_err().to_string().contains("source"));
    }
}
