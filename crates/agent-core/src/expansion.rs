//! References to variables, in the form `$(NAME)`.

use crate::value_sources::VARIABLES_BYTES_MAX;
use domain::spec::{EnvValue, EnvVar, Probe, ProbeAction};
use std::collections::BTreeMap;

/// Expands `$(NAME)` as Kubernetes does in `env`, `command` and `args`. `None` if the result has more than `bytes_max`
/// bytes.
#[must_use]
pub fn expand(text: &str, env: &BTreeMap<String, String>, bytes_max: usize) -> Option<String> {
    let mut expanded = String::with_capacity(text.len().min(bytes_max));
    let mut push = |part: &str| {
        expanded.push_str(part);
        (expanded.len() <= bytes_max).then_some(())
    };
    // The next closing parenthesis. It is looked for once, and not again for each `$(` before it.
    let mut close = text.find(')');
    let mut at = 0;
    while let Some(dollar) = text[at..].find('$').map(|found| at + found) {
        push(&text[at..dollar])?;
        at = dollar + 1;
        if text[at..].starts_with('$') {
            push("$")?;
            at += 1;
            continue;
        }
        if close.is_some_and(|close| close < at) {
            close = text[at..].find(')').map(|found| at + found);
        }
        match close.filter(|_| text[at..].starts_with('(')) {
            Some(close) => {
                // An unknown name is often a command for a shell, such as `$(kill -0 $$)`. Nothing in it is replaced.
                push(env.get(&text[at + 1..close]).map_or(&text[dollar..=close], String::as_str))?;
                at = close + 1;
            }
            None => push("$")?,
        }
    }
    push(&text[at..])?;
    Some(expanded)
}

/// Expands the command of a probe as a kubelet does: with each `value` as it is written, and with nothing for a `valueFrom`.
/// `None` if no program could be started with so long a command.
pub(crate) fn expand_probe(probe: &Probe, env: &[EnvVar]) -> Option<Probe> {
    let ProbeAction::Exec(argv) = &probe.action else { return Some(probe.clone()) };
    let written = |variable: &EnvVar| match &variable.value {
        EnvValue::Text(text) => (variable.name.to_string(), text.clone()),
        EnvValue::Field(_) | EnvValue::Key { .. } | EnvValue::Resource { .. } => {
            (variable.name.to_string(), String::new())
        }
    };
    let env = env.iter().map(written).collect();
    let mut room = VARIABLES_BYTES_MAX;
    let argv = argv.iter().map(|word| expand(word, &env, room).inspect(|word| room -= word.len()));
    Some(Probe { action: ProbeAction::Exec(argv.collect::<Option<_>>()?), ..probe.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_full_of_open_references_takes_no_longer_than_another() {
        let (env, open) = (BTreeMap::new(), "$(".repeat(1 << 20));
        // With a search for the end of each, this would take minutes.
        for text in [open.clone(), format!("{open})")] {
            assert_eq!(expand(&text, &env, usize::MAX), Some(text));
        }
    }

    #[test]
    fn a_probe_gets_the_values_as_they_are_written() {
        let text = |text: &str| EnvValue::Text(text.to_owned());
        let env = [
            ("PORT", text("6379")),
            ("URL", text("db:$(PORT)")),
            ("POD", EnvValue::Field("metadata.name".to_owned())),
            ("LONG", text(&"x".repeat(VARIABLES_BYTES_MAX))),
        ];
        let env = env.map(|(name, value)| EnvVar { name: name.into(), value });
        let probe = |line: &str| Probe {
            action: ProbeAction::Exec(line.split(' ').map(str::to_owned).collect()),
            ..Probe::default()
        };
        for (line, expected) in [
            ("ping -p $(PORT)", Some("ping -p 6379")),
            ("$(URL) <$(POD)>", Some("db:$(PORT) <>")),
            ("$(hostname) $PORT $$(PORT)", Some("$(hostname) $PORT $(PORT)")),
            ("echo $(LONG)", None),
        ] {
            assert_eq!(expand_probe(&probe(line), &env), expected.map(probe), "{line}");
        }
    }
}
