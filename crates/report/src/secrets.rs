//! The secrets of a run. A report hides the values of Secrets everywhere, and those of ConfigMaps in the commands of steps, in their
//! output, and in messages.

mod helm;
pub(crate) mod markup;
mod names;
mod urls;
mod values;

use std::collections::BTreeSet;
use std::path::Path;

use console::shell_word;
use scenario::Step;
pub use timeline::secrets::passwords::{hide_passwords, is_password_name};
pub use timeline::secrets::private_keys::{PRIVATE_KEY, private_keys_in};
pub use timeline::secrets::{Found, HIDDEN, KEYWORDS, Secrets, VALUE_BYTES_MIN, core};
use timeline::secrets::{config_files, containers, passwords, private_keys};
use verdict::evaluation::Finding;

pub use self::helm::{PART_PREFIX, settings as helm_settings, strings_in};
use self::values::assigned;
pub use self::values::{
    RunSecrets, config_values, credentials_among, passwords_in_arguments, values_in_log, values_in_manifest,
    values_in_objects,
};

/// Returns the values to redact: the run's secrets, and its ConfigMap values except those in `secrets.readable`.
pub(crate) fn with_config_values(secrets: &RunSecrets, config_values: &[Vec<u8>]) -> Secrets {
    let hidden = || secrets.hidden.iter().map(|value| &value.bytes);
    let readable = secrets.readable.iter().map(|value| value.bytes.clone());
    let readable: BTreeSet<Vec<u8>> = readable.filter(|bytes| hidden().all(|other| other != bytes)).collect();
    let mut all = Secrets::new(
        config_values.iter().filter(|bytes| !readable.contains(*bytes)).chain(hidden()).map(Vec::as_slice),
    );
    all.readable = readable;
    all
}

/// Hides the values in the texts of a finding.
pub(crate) fn hide_in(secrets: &Secrets, mut finding: Finding) -> Finding {
    for text in finding.not_covered.iter_mut().chain(&mut finding.details).chain([&mut finding.text]) {
        *text = secrets.hide(text);
    }
    let is_of_history = finding.history.is_some();
    let of_history = finding.history.iter_mut().map(|judged| &mut judged.verdict).flat_map(|verdict| {
        let proof = verdict.proof.iter_mut().map(|step| &mut step.text);
        let cycle = verdict.cycle.iter_mut().flat_map(|step| step.operations.iter_mut().chain([&mut step.sentence]));
        verdict
            .evidence
            .iter_mut()
            .chain(&mut verdict.not_covered)
            .chain([&mut verdict.sentence])
            .chain(proof)
            .chain(cycle)
    });
    for text in of_history.chain([&mut finding.seen, &mut finding.sentence]).chain(&mut finding.undecided_reason) {
        // In a consistency verdict, only quoted text comes from the database, so redact from the first quote on.
        let start = if is_of_history { text.find('"').unwrap_or(text.len()) } else { 0 };
        text.replace_range(start.., &secrets.hide(&text[start..]));
    }
    finding
}

/// Returns a step's command line with secrets redacted.
pub(crate) fn command_line(secrets: &Secrets, step: &Step) -> String {
    let word = |(index, word): (usize, &String)| match assigned(step, index) {
        Some((before, value)) if !secrets.readable.contains(value.as_bytes()) => format!("{before}{HIDDEN}"),
        Some(_) | None => secrets.hide(&shell_word(Path::new(word))),
    };
    step.words.iter().enumerate().map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use scenario::Scenario;

    use super::*;

    #[test]
    fn redacts_values_in_steps() {
        let text = r#"
steps:
- {do: "create secret generic a --from-literal=pin=42 --from-literal \"word=it's long\""}
- {do: [patch, cm/a, -p, '{"data": {"x": "1"}}']}
- {do: [patch, secret, a, '--patch={"data": {}}']}
- {do: [exec, web-0, --, login, "it's long"]}
- {do: [patch, sts/a, -p, '{}']}
"#;
        let scenario = Scenario::from_text(text).unwrap();
        let values = config_values(&timeline::Timeline::default(), &scenario);
        let secrets = Secrets::new(values.iter().map(Vec::as_slice));
        let shown: Vec<String> =
            scenario.steps.iter().map(|step| command_line(&secrets, step).replace(HIDDEN, "…")).collect();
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
