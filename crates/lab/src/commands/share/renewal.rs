//! Gives the Secrets in the files of a scenario new values. The same old value gets the same new one wherever it stands, so a
//! password in a client's command still fits.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use report::secrets::{Found, KEYWORDS, Secrets, VALUE_BYTES_MIN, core, values_in_manifest};
use scenario::writing;
use scenario::yaml::Yaml;
use serde_json::Value;
use timeline::SecretValue;
use timeline::source::Source;

/// A shorter value is hexadecimal by chance.
const HEX_CHARS_MIN: usize = 16;

pub(super) struct Renewal<'a> {
    values: &'a BTreeSet<SecretValue>,
    secrets: Secrets,
    /// Its keys are random and are not kept, so a new value tells only the length of the old one.
    hasher: RandomState,
}

/// The parameters of a scenario that are a part of a one-word value, such as `{word}` in `user:{word}`.
pub(super) fn parameters_within(source: &Source, values: &BTreeSet<SecretValue>) -> Vec<SecretValue> {
    let file = api::manifest::parse_value("", &source.text).unwrap_or_default();
    // Only a parameter that a Secret of the file has can be meant.
    let templates: Vec<String> =
        values_in_manifest(&file).iter().map(|value| String::from_utf8_lossy(&value.bytes).into_owned()).collect();
    let declared =
        file["with"].as_object().into_iter().flatten().filter_map(|(name, value)| Some((name, value.as_str()?)));
    let mut found = Vec::new();
    for (name, text) in declared.chain(source.with.iter().map(|(name, value)| (name, value.as_str()))) {
        let is_used = templates
            .iter()
            .any(|template| template.contains(&format!("{{{name}}}")) && !template.contains(char::is_whitespace));
        let within =
            values.iter().find(|value| String::from_utf8_lossy(&value.bytes).contains(text)).filter(|_| is_used);
        found.extend(within.map(|value| SecretValue { bytes: text.into(), ..value.clone() }));
    }
    found
}

impl<'a> Renewal<'a> {
    pub(super) fn new(values: &'a BTreeSet<SecretValue>) -> Self {
        Self {
            values,
            secrets: Secrets::new(values.iter().map(|value| value.bytes.as_slice())),
            hasher: RandomState::new(),
        }
    }

    /// A word of the same length that needs no quotes anywhere. A number stays a number, and a key in hexadecimal stays one.
    fn fresh_word(&self, old: &[u8]) -> String {
        let (first, others) = match old {
            _ if old.iter().all(u8::is_ascii_digit) => ("123456789", "0123456789"),
            _ if old.len() >= HEX_CHARS_MIN && old.iter().all(u8::is_ascii_hexdigit) => ("abcdef", "0123456789abcdef"),
            // Without these letters, no word is a boolean or null in YAML.
            _ => ("abcdeghjkmpqrs", "abcdefghijklmnopqrstuvwxyz0123456789"),
        };
        let seed = self.hasher.hash_one(old);
        let word = |attempt: u32| {
            let character = |index: usize| {
                let alphabet = if index == 0 { first } else { others }.as_bytes();
                char::from(alphabet[self.hasher.hash_one((seed, attempt, index)) as usize % alphabet.len()])
            };
            (0..old.len()).map(character).collect::<String>()
        };
        (0..).map(word).find(|new| old.is_empty() || new.as_bytes() != old).expect("invariant: the attempts do not end")
    }

    /// The new value. White space and quotes around it stay, as they do where the value is replaced in a text.
    fn fresh(&self, old: &[u8]) -> Vec<u8> {
        let core = core(old);
        [&old[..core.start], self.fresh_word(&old[core.clone()]).as_bytes(), &old[core.end..]].concat()
    }

    /// Replaces the values in a text.
    pub(super) fn text(&self, text: &str) -> String {
        let mut text = self.secrets.replace(text, |found, spelled| match found {
            Found::Text(old) => self.fresh_word(old.as_bytes()),
            Found::Base64(old) => STANDARD.encode(self.fresh(old)),
            Found::Piece => self.fresh_word(spelled.as_bytes()),
        });
        for value in self.short_values() {
            let [old, new] = [value.bytes.clone(), self.fresh(&value.bytes)]
                .map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            text = text.replace(&format!("{}={old}", value.key), &format!("{}={new}", value.key));
            text = text.replace(&format!("--{} {old}", value.key), &format!("--{} {new}", value.key));
        }
        text
    }

    /// The values that are replaced only where they are assigned.
    fn short_values(&self) -> impl Iterator<Item = &SecretValue> {
        self.values.iter().filter(|value| (1..VALUE_BYTES_MIN).contains(&value.bytes.trim_ascii().len()))
    }

    /// Replaces the values in a file. If its Secrets still have an old one then, it is written anew, without its comments.
    pub(super) fn file(&self, text: &str) -> Result<String, serde_json::Error> {
        let text = self.text(text);
        let mut documents = api::manifest::parse_values("", &text).unwrap_or_default();
        let replaced = documents.clone();
        documents.iter_mut().for_each(|document| self.renew_secrets(document));
        if documents == replaced {
            return Ok(text);
        }
        Ok(documents.iter().map(api::manifest::to_yaml).collect::<Result<Vec<_>, _>>()?.join("---\n"))
    }

    /// Replaces the values in a scenario. If it has to be written anew, its other values keep their spelling.
    pub(super) fn scenario(&self, text: &str) -> Result<String, String> {
        let text = self.text(text);
        let old = api::manifest::parse_value("", &text).unwrap_or_default();
        let mut new = old.clone();
        self.renew_secrets(&mut new);
        if new == old {
            return Ok(text);
        }
        let mut scenario = Yaml::parse(&text).map_err(|error| error.to_string())?;
        scenario.update(&old, &new);
        Ok(writing::to_text(&[], &scenario.into_fields()))
    }

    fn renew_secrets(&self, document: &mut Value) {
        if document["kind"] != "Secret" {
            match document {
                Value::Object(fields) => fields.values_mut().for_each(|field| self.renew_secrets(field)),
                Value::Array(items) => items.iter_mut().for_each(|item| self.renew_secrets(item)),
                _ => {}
            }
            return;
        }
        for old in values_in_manifest(document) {
            if self.values.iter().all(|value| value.bytes != old.bytes)
                || KEYWORDS.iter().any(|word| word.as_bytes() == old.bytes)
            {
                continue;
            }
            let new = self.fresh(&old.bytes);
            for (field, text) in
                [("data", STANDARD.encode(&new)), ("stringData", String::from_utf8_lossy(&new).into_owned())]
            {
                if let Some(value) = document.get_mut(field).and_then(|data| data.get_mut(&old.key)) {
                    *value = text.into();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_value_gets_the_same_new_one() {
        let file = "
kind: Secret
metadata: {name: db}
data: {word: cEBzcyB3MHJk}
stringData: {pin: '42', key: 00112233445566778899aabbccddeeff}
---
kind: Pod
command: [login, 'p@ss w0rd', 'db://u:p%40ss%20w0rd@db', 42]
";
        let read = |text: &str| api::manifest::parse_values("", text).unwrap();
        let values: BTreeSet<_> = values_in_manifest(&read(file)[0]).into_iter().collect();
        let renewed = read(&Renewal::new(&values).file(file).unwrap());
        let new = values_in_manifest(&renewed[0]);
        let text =
            |key: &str| String::from_utf8(new.iter().find(|value| value.key == key).unwrap().bytes.clone()).unwrap();
        assert!(new.len() == 3 && new.iter().all(|value| !values.contains(value)), "{renewed:?}");
        let word = text("word");
        assert_eq!(renewed[1]["command"], serde_json::json!(["login", word, format!("db://u:{word}@db"), 42]));
        assert!(text("pin").parse::<u8>().is_ok() && u128::from_str_radix(&text("key"), 16).is_ok(), "{renewed:?}");
    }

    #[test]
    fn a_scenario_with_a_short_secret_keeps_the_spelling_of_its_steps() {
        let text = "apply: [{kind: Secret, metadata: {name: a}, stringData: {pin: XY}}]\nsteps: [{do: [a, 1.10], prints: 0644}]";
        let values = values_in_manifest(&api::manifest::parse_value("", text).unwrap()).into_iter().collect();
        let renewed = Renewal::new(&values).scenario(text).unwrap();
        assert!(!renewed.contains("XY") && renewed.contains("{do: [a, 1.10], prints: 0644}"), "{renewed}");
    }
}
