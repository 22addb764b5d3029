//! Keeps the values of secrets and config maps out of a report. They can get there only by the texts of the scenario, by the
//! output of its commands, and by messages that quote either, so only those are searched.

mod spelling;

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine as _;
use cli::past::trace::Trace;
use cli::targets::Targets;
use cli::verb::Verb;
use client::Resource;
use domain::Event;
use domain::config::ConfigSpec;
use local_cluster::shell_word;

use self::spelling::Plain;
use crate::scenario::evaluation::Finding;
use crate::scenario::{Scenario, Step};

const HIDDEN: &str = "‹hidden›";
const LITERAL: &str = "--from-literal";
/// A shorter value is hidden only where it is assigned, because such letters are part of any text.
const VALUE_BYTES_MIN: usize = 4;
/// A longer value is searched line by line, and in base64.
const VALUE_BYTES_MAX: usize = 4_096;

#[derive(Debug)]
pub(super) struct Secrets {
    /// The values as they are, and as messages and command lines quote them.
    values: BTreeSet<String>,
    /// Their [`Plain`] forms, which are the same in every other spelling.
    plain: BTreeSet<String>,
}

impl Secrets {
    pub(super) fn of(trace: &Trace, scenario: &Scenario) -> Self {
        let applied = trace.events().filter_map(|(_, event)| match event {
            Event::ConfigApplied { config, spec, .. } => Some((config, spec)),
            _ => None,
        });
        let present = trace.log.start.configs.iter().map(|((_, key), config)| (key, &config.spec));
        // The maps of the built-in load have only its counters.
        let is_of_load = |name: &str, spec: &ConfigSpec| {
            name.starts_with("load-")
                && !scenario.loads.is_empty()
                && spec.data.keys().all(|key| ["count", "at"].contains(&key.as_str()))
        };
        let mut values = BTreeSet::new();
        for (_, spec) in present.chain(applied).filter(|(key, spec)| !is_of_load(key.name.as_str(), spec)) {
            for blob in spec.data.values().chain(spec.binary_data.values()) {
                let text = String::from_utf8_lossy(&blob.0);
                values.extend(text.lines().map(|line| line.trim().to_owned()));
                values.insert(base64::engine::general_purpose::STANDARD.encode(&blob.0));
                values.extend((text.len() <= VALUE_BYTES_MAX).then(|| text.into_owned()));
            }
        }
        // A step that has failed has left nothing in the log.
        values.extend(
            scenario
                .steps
                .iter()
                .chain(&scenario.setup)
                .flat_map(|step| (0..step.words.len()).filter_map(|index| Some(assigned(step, index)?.1.to_owned()))),
        );
        Self::of_values(values)
    }

    fn of_values(mut values: BTreeSet<String>) -> Self {
        values.retain(|value| value.len() >= VALUE_BYTES_MIN);
        let plain = values.iter().map(|value| Plain::of(value).text.trim().to_owned());
        let plain = plain.filter(|value| value.len() >= VALUE_BYTES_MIN).collect();
        let quoted = |value: &String| [value.replace('\'', r"'\''"), value.escape_debug().to_string(), value.clone()];
        Self { values: values.iter().flat_map(quoted).collect(), plain }
    }

    pub(super) fn hide(&self, text: &str) -> String {
        let plain = Plain::of(text);
        let exact = self.values.iter().flat_map(|value| text.match_indices(value).map(|(at, _)| at..at + value.len()));
        let mut places: Vec<_> = exact.chain(self.plain.iter().flat_map(|value| plain.places_of(value))).collect();
        places.sort_by_key(|place| place.start);
        let mut hidden = String::new();
        let mut end = 0;
        for place in places {
            // Values that overlap become one mark.
            if place.start >= end {
                hidden.extend([&text[end..place.start], HIDDEN]);
            }
            end = end.max(place.end);
        }
        hidden + &text[end..]
    }

    pub(super) fn hide_in(&self, mut finding: Finding) -> Finding {
        finding.text = self.hide(&finding.text);
        let is_of_history = finding.history.is_some();
        let of_history = finding.history.iter_mut().map(|judged| &mut judged.verdict);
        let of_history = of_history.flat_map(|verdict| verdict.evidence.iter_mut().chain([&mut verdict.sentence]));
        for text in of_history.chain([&mut finding.seen, &mut finding.sentence]) {
            // The verdict on a history has the words of programs only in quotes.
            let start = if is_of_history { text.find('"').unwrap_or(text.len()) } else { 0 };
            text.replace_range(start.., &self.hide(&text[start..]));
        }
        finding
    }

    /// The command line of a step.
    pub(super) fn command(&self, step: &Step) -> String {
        let word = |(index, word): (usize, &String)| match assigned(step, index) {
            Some((before, _)) => format!("{before}{HIDDEN}"),
            None => self.hide(&shell_word(Path::new(word))),
        };
        step.words.iter().enumerate().map(word).collect::<Vec<_>>().join(" ")
    }
}

/// If a word of a step gives a secret or a config map its content: the part before the content, and the content.
fn assigned(step: &Step, index: usize) -> Option<(&str, &str)> {
    let word = &step.words[index];
    let former = index.checked_sub(1).map_or("", |index| &step.words[index]);
    let start = match step.command.cluster_verb() {
        _ if former == LITERAL => word.find('=').map_or(0, |at| at + 1),
        _ if word.starts_with(LITERAL) => word.match_indices('=').take(2).last()?.0 + 1,
        Some(Verb::Patch(args))
            if matches!(Targets::parse_one(&args.target), Ok((Resource::Secret | Resource::ConfigMap, _))) =>
        {
            if ["-p", "--patch"].contains(&former) {
                0
            } else {
                word.len() - word.strip_prefix("--patch=").or(word.strip_prefix("-p"))?.len()
            }
        }
        _ => return None,
    };
    Some(word.split_at(start)).filter(|(_, value)| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_value_in_an_output_shows_it() {
        let table = [
            ("sword&fish", r#"{"word":"sword\u0026fish"}"#, r#"{"word":"…"}"#),
            ("a<b>c", r#""{\"word\":\"a\\u003cb\\u003ec\"}\n""#, r#""{\"word\":\"…\"}\n""#),
            (r#"say "a\b" twice"#, r#""say \\\"a\\\\b\\\" twice""#, r#""…""#),
            ("it's mine", "word: 'it''s mine'", "word: '…'"),
            ("a long sentence", "word: a long\n    sentence\nnext: 1", "word: …\nnext: 1"),
            ("a long  sentence", "word: \"a long\\\n  \\ sentence\"", "word: \"…\""),
            ("ab\ncd\te", r"ab\ncd\te.", "…."),
            ("grüß 🔑 dich", r"gr\xfc\u00df \ud83d\udd11 dich, gr\u{fc}ß \U0001F511 dich", "…, …"),
            ("esc\u{1b}ape", r"esc\eape esc\u001bape", "… …"),
            ("a/b/c", r"a\/b\/c", "…"),
            ("sword&fish", r"sword fish \u00 \u{ \ud83d \", r"sword fish \u00 \u{ \ud83d \"),
        ];
        for (value, output, expected) in table {
            let secrets = Secrets::of_values([value.to_owned()].into());
            assert_eq!(secrets.hide(output).replace(HIDDEN, "…"), expected, "{value}");
        }
        let nested = Secrets::of_values(["sword", "sword&fish"].map(str::to_owned).into());
        assert_eq!(nested.hide(r"sword\u0026fish"), HIDDEN, "one value is a part of the other");
    }

    #[test]
    fn no_way_of_writing_a_value_in_a_step_shows_it() {
        let text = r#"
steps:
- {do: "create secret generic a --from-literal=pin=42 --from-literal \"word=it's long\""}
- {do: [patch, cm/a, -p, '{"data": {"x": "1"}}']}
- {do: [patch, secret, a, '--patch={"data": {}}']}
- {do: [exec, web-0, --, login, "it's long"]}
- {do: [patch, sts/a, -p, '{}']}
"#;
        let scenario = crate::scenario::parse(text, "data").unwrap();
        let secrets = Secrets::of(&Trace::default(), &scenario);
        let shown: Vec<String> = scenario.steps.iter().map(|step| secrets.command(step).replace(HIDDEN, "…")).collect();
        let expected = [
            "create secret generic a --from-literal=pin=… --from-literal word=…",
            "patch cm/a -p …",
            "patch secret a --patch=…",
            "exec web-0 -- login '…'",
            "patch sts/a -p '{}'",
        ];
        assert_eq!(shown, expected);
    }
}
