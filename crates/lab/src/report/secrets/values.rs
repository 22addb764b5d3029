//! Gathers the values of the Secrets and ConfigMaps of a run.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cli::targets::Targets;
use cli::verb::Verb;
use client::Resource;
use domain::Event;
use domain::config::{ConfigKind, ConfigSpec};
use domain::id::Key;
use serde_json::Value;
use trace::facts::Trace;
use trace::kept::{NamedFiles, Run, SecretValue};
use trace::spans::short;

use super::{KEYWORDS, VALUE_BYTES_MIN};
use crate::scenario::{Scenario, Step, without_dots};

const LITERAL: &str = "--from-literal";
/// The Secrets of this type have the name of their namespace among their values.
const ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";

/// The name of a setting with a password ends so, in any case.
const PASSWORD_ENDINGS: [&str; 7] = ["pass", "password", "passwd", "pwd", "pw", "token", "masterauth"];

/// Each version of each Secret or ConfigMap.
fn versions(trace: &Trace, wanted: ConfigKind) -> impl Iterator<Item = (&Key, &ConfigSpec)> {
    let applied = trace.events().filter_map(|(_, event)| match event {
        Event::ConfigApplied { kind, config, spec, .. } => Some((*kind, config, &**spec)),
        _ => None,
    });
    let present = trace.log.start.configs.iter().map(|((kind, key), config)| (*kind, key, &*config.spec));
    present.chain(applied).filter(move |(kind, ..)| *kind == wanted).map(|(_, key, spec)| (key, spec))
}

pub(crate) fn values_in_log(trace: &Trace) -> BTreeSet<SecretValue> {
    let mut values = BTreeSet::new();
    for (secret, spec) in versions(trace, ConfigKind::Secret) {
        for (key, blob) in spec.data.iter().chain(&spec.binary_data) {
            if (spec.type_name.as_str(), key.as_str()) != (ACCOUNT_TOKEN, "namespace") {
                let secret = short(&secret.to_string()).to_owned();
                values.insert(SecretValue { secret, key: key.to_string(), bytes: blob.0.to_vec() });
            }
        }
    }
    values
}

/// The values of all Secrets within a document, at any depth.
pub(crate) fn values_in_manifest(document: &Value) -> Vec<SecretValue> {
    match document {
        Value::Object(_) if document["kind"] == "Secret" => {
            values_in_data(document["metadata"]["name"].as_str().unwrap_or_default(), document)
        }
        Value::Object(fields) => fields.values().flat_map(values_in_manifest).collect(),
        Value::Array(items) => items.iter().flat_map(values_in_manifest).collect(),
        _ => Vec::new(),
    }
}

fn values_in_data(secret: &str, object: &Value) -> Vec<SecretValue> {
    let mut values = Vec::new();
    for field in ["data", "stringData"] {
        for (key, value) in object[field].as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let decoded = STANDARD.decode(text.replace(['\n', '\r'], "")).ok().filter(|_| field == "data");
            values.push(SecretValue {
                secret: secret.to_owned(),
                key: key.clone(),
                bytes: decoded.unwrap_or(text.into_bytes()),
            });
        }
    }
    values
}

/// The values that a step gives to a Secret. If it has failed or never ran, the log does not have them.
fn values_in_step(step: &Step, run: &Run) -> Vec<SecretValue> {
    let is_secret =
        |word: &String| Resource::of_word(word.split('/').next().unwrap_or_default()) == Some(Resource::Secret);
    if !step.words.iter().any(is_secret) {
        return Vec::new();
    }
    let secret = format!("of line {}", step.place.line);
    let value = |key: &str, text: &str| SecretValue { secret: secret.clone(), key: key.to_owned(), bytes: text.into() };
    let files = |named: &str| {
        run.inputs
            .files
            .iter()
            .filter(|file| file.named == named)
            .flat_map(|file| file.texts.values())
            .collect::<Vec<_>>()
    };
    let mut values = Vec::new();
    let apart = step.words.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    for (flag, given) in apart.chain(step.words.iter().filter_map(|word| word.split_once('='))) {
        let (key, rest) = given.split_once('=').unwrap_or((given, given));
        let of_patch = |text: &str| {
            api::manifest::parse_value("", text).map(|patch| values_in_data(&secret, &patch)).unwrap_or_default()
        };
        match flag {
            LITERAL => values.push(value(key, rest)),
            "--from-file" => values.extend(files(rest).into_iter().map(|text| value(key, text))),
            "--from-env-file" => {
                values.extend(
                    files(given).into_iter().flat_map(|text| variables_in(text)).map(|(key, text)| value(key, text)),
                );
            }
            "-p" | "--patch" => values.extend(of_patch(given)),
            "--patch-file" => values.extend(files(given).into_iter().flat_map(|text| of_patch(text))),
            _ => {}
        }
    }
    values
}

fn variables_in(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| line.split_once('='))
}

/// The values that the kustomizations of a directory give to Secrets. If they were not applied, the log does not have them.
fn values_of_generators(files: &NamedFiles) -> Vec<SecretValue> {
    let mut values = Vec::new();
    for (path, text) in &files.texts {
        let path = Path::new(path);
        if !cli::kustomize::FILE_NAMES.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        let beside = |name: &str| files.texts.get(without_dots(&path.with_file_name(name)).to_str()?);
        let fields = api::manifest::parse_value("", text).unwrap_or_default();
        for generator in fields["secretGenerator"].as_array().into_iter().flatten() {
            let list = |field: &str| generator[field].as_array().into_iter().flatten().filter_map(Value::as_str);
            let literals = list("literals").filter_map(|literal| literal.split_once('='));
            let literals = literals.map(|(key, text)| (key, text.trim_matches(['"', '\''])));
            let variables =
                list("envs").chain(generator["env"].as_str()).filter_map(beside).flat_map(|text| variables_in(text));
            let whole = list("files").map(|file| file.split_once('=').unwrap_or((file, file)));
            let whole = whole.filter_map(|(key, file)| Some((key, beside(file)?.as_str())));
            values.extend(literals.chain(variables).chain(whole).map(|(key, text)| SecretValue {
                secret: generator["name"].as_str().unwrap_or_default().to_owned(),
                key: key.to_owned(),
                bytes: text.into(),
            }));
        }
    }
    values
}

/// The passwords in the text of a file or of settings: those of URLs, and the words after names such as `requirepass`.
pub(crate) fn passwords_in(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        let is_between = |one: char| one.is_whitespace() || "=:,;\"'".contains(one);
        let words: Vec<&str> = line.split(is_between).filter(|word| !word.is_empty()).collect();
        let is_name = |word: &str| PASSWORD_ENDINGS.iter().any(|ending| word.to_ascii_lowercase().ends_with(ending));
        found.extend(words.windows(2).filter(|pair| is_name(pair[0])).map(|pair| pair[1]));
        let authorities = line.split("://").skip(1).filter_map(|rest| rest.split(['/', ' ']).next());
        found.extend(authorities.filter_map(|authority| Some(authority.rsplit_once('@')?.0.split_once(':')?.1)));
    }
    // A template, a variable or a path is none.
    found
        .retain(|word| word.len() >= VALUE_BYTES_MIN && !KEYWORDS.contains(word) && !word.starts_with(['{', '$', '/']));
    found
}

/// The passwords that a step gives to Helm. If it has failed, no Secret has them.
fn values_for_helm(step: &Step, run: &Run) -> Vec<SecretValue> {
    if step.words[0] != "helm" {
        return Vec::new();
    }
    let settings = step.words.iter().filter(|word| word.contains('='));
    let is_named = |file: &&NamedFiles| step.words.iter().any(|word| word.ends_with(&file.named));
    // A directory is a chart, whose defaults are public.
    let files = run.inputs.files.iter().filter(is_named).filter_map(|file| file.texts.get(""));
    let secret = format!("of line {}", step.place.line);
    let value = |text: &str| SecretValue { secret: secret.clone(), key: "helm-values".to_owned(), bytes: text.into() };
    settings.chain(files).flat_map(|text| passwords_in(text)).map(value).collect()
}

/// The values of all Secrets that a run has seen, or was to make.
pub(crate) fn secret_values(run: &Run, trace: &Trace, scenario: &Scenario) -> BTreeSet<SecretValue> {
    let mut values = values_in_log(trace);
    values.extend(run.inputs.earlier_secrets.iter().cloned());
    values.extend(run.inputs.manifests.iter().chain(&scenario.apply).flat_map(values_in_manifest));
    for text in run.inputs.files.iter().flat_map(|file| file.texts.values()) {
        // A template is no YAML yet. The log has its values.
        values.extend(api::manifest::parse_values("", text).unwrap_or_default().iter().flat_map(values_in_manifest));
    }
    let mut known: BTreeSet<Vec<u8>> = values.iter().map(|value| value.bytes.clone()).collect();
    let of_steps = scenario
        .setup
        .iter()
        .chain(&scenario.steps)
        .chain(&scenario.actions)
        .flat_map(|step| [values_in_step(step, run), values_for_helm(step, run)].concat());
    let generated = run.inputs.files.iter().flat_map(values_of_generators);
    values.extend(of_steps.chain(generated).filter(|value| known.insert(value.bytes.clone())));
    let parts = |value: &SecretValue| {
        let passwords = passwords_in(str::from_utf8(&value.bytes).unwrap_or_default()).into_iter();
        passwords.map(|text| SecretValue { bytes: text.into(), ..value.clone() }).collect::<Vec<_>>()
    };
    let parts: Vec<_> = values.iter().flat_map(parts).filter(|value| known.insert(value.bytes.clone())).collect();
    values.extend(parts);
    values
}

/// The values of all ConfigMaps, and those that steps assign to a ConfigMap or a Secret.
pub(crate) fn config_values(trace: &Trace, scenario: &Scenario) -> Vec<Vec<u8>> {
    // The maps of the built-in load have only its counters.
    let is_of_load = |key: &Key, spec: &ConfigSpec| {
        key.name.as_str().starts_with("load-")
            && !scenario.loads.is_empty()
            && spec.data.keys().all(|key| ["count", "at"].contains(&key.as_str()))
    };
    let maps = versions(trace, ConfigKind::ConfigMap).filter(|(key, spec)| !is_of_load(key, spec));
    let in_log =
        maps.flat_map(|(_, spec)| spec.data.values().chain(spec.binary_data.values())).map(|blob| blob.0.to_vec());
    let steps = scenario.steps.iter().chain(&scenario.setup).chain(&scenario.actions);
    in_log
        .chain(steps.flat_map(|step| (0..step.words.len()).filter_map(|index| Some(assigned(step, index)?.1.into()))))
        .collect()
}

/// If a word of a step gives a secret or a config map its content: the part before the content, and the content.
pub(super) fn assigned(step: &Step, index: usize) -> Option<(&str, &str)> {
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
    fn the_passwords_of_files_and_of_helm_count_as_values() {
        let text = r##"
apply:
- {apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {conf: "port 6379\nrequirepass in-a-file\n# the password comes later"}}
- {apiVersion: v1, kind: Secret, metadata: {name: b}, stringData: {url: 'db://user:in-a-url@db:5432/base'}}
steps:
- {do: 'helm install db chart --set auth.usePassword=true,auth.rootPassword=for-helm --set=image.tag=stable'}
"##;
        let scenario = crate::scenario::parse(text, "data").unwrap();
        let values = secret_values(&Run::default(), &Trace::default(), &scenario);
        let short = values.iter().map(|value| str::from_utf8(&value.bytes).unwrap()).filter(|text| text.len() < 20);
        assert_eq!(short.collect::<Vec<_>>(), ["in-a-file", "in-a-url", "for-helm"]);
    }
}
