//! Gathers the values of the Secrets and ConfigMaps of a run.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use scenario::{Scenario, Step, without_dots};
use serde_json::{Value, json};
use timeline::log::ConfigVersion;
use timeline::spans::short;
use timeline::{NamedFiles, ObjectKind, SecretValue, Snapshot, Timeline};

use super::config_files::passwords_in_config;
use super::containers::{self, COMMAND_KEY};
use super::helm;
use super::names::{OpenTexts, is_name};
use super::passwords::{
    is_password_name, is_placeholder, is_searchable, leaves, passwords_in, passwords_in_command,
    passwords_in_connection_string, passwords_in_script, passwords_in_setting, passwords_in_urls, redis_passwords,
};
use super::private_keys::{PRIVATE_KEY, private_keys_in};
use super::urls::tokens_in_urls;

const LITERAL: &str = "--from-literal";
/// The key under which `--public` names the passwords of configuration files.
const CONFIG_KEY: &str = "config-files";

/// The values of all Secrets that a run saw or was meant to create, and the passwords in its steps.
#[derive(Debug)]
pub struct RunSecrets {
    pub hidden: BTreeSet<SecretValue>,
    /// The values that need no hiding: public keys, and names that appear openly elsewhere.
    pub readable: BTreeSet<SecretValue>,
}

impl RunSecrets {
    pub fn gather(timeline: &Timeline, scenario: &Scenario, public_keys: &[String]) -> Self {
        // A template cannot be parsed as YAML. Its rendered values are in the log.
        let texts = timeline.inputs.files.iter().flat_map(|file| file.texts.values());
        let in_files: Vec<Value> =
            texts.flat_map(|text| api::manifest::parse_values("", text).unwrap_or_default()).collect();
        let manifests: Vec<&Value> = timeline.inputs.manifests.iter().chain(&scenario.apply).chain(&in_files).collect();
        let mut stored = values_in_log(timeline);
        stored.extend(timeline.inputs.earlier_secrets.iter().cloned());
        // A template may parse as valid YAML. Its `{{…}}` expressions are not secrets and must not be redacted.
        let is_expression = |value: &SecretValue| value.bytes.starts_with(b"{{") && value.bytes.ends_with(b"}}");
        stored.extend(manifests.iter().copied().flat_map(values_in_manifest).filter(|value| !is_expression(value)));

        let of_step =
            |step| [values_in_step(step, timeline), helm::passwords(step, timeline), passwords_in_flags(step)].concat();
        let mut further: Vec<SecretValue> = scenario.all_steps().flat_map(of_step).collect();
        further.extend(timeline.inputs.files.iter().flat_map(values_of_generators));
        further.extend(scenario.all_steps().flat_map(|step| passwords_for_container(step, &manifests)));
        let mut passwords: Vec<SecretValue> = stored.iter().chain(&further).flat_map(passwords_within).collect();
        passwords.extend(passwords_in_config_maps(timeline, &manifests));
        let mut of_charts: Vec<_> =
            scenario.all_steps().flat_map(|step| helm::parts_of_secrets(step, timeline, &stored)).collect();
        of_charts.retain(|part| stored.iter().all(|value| value.bytes != part.bytes));

        let open = OpenTexts::new(timeline, scenario);
        let mut of_files = secrets_in_files(timeline, &manifests, &open);
        // Drop private keys that a Secret already contains, so that a single `--public` key is enough for such a file.
        of_files.retain(|found| {
            let line = String::from_utf8_lossy(&found.bytes);
            let has_it = |value: &SecretValue| {
                String::from_utf8_lossy(&value.bytes).contains(&*line) || STANDARD.encode(&value.bytes) == line
            };
            found.key != PRIVATE_KEY || !stored.iter().chain(&further).any(has_it)
        });
        of_files.extend(passwords_of_programs(timeline, scenario, &manifests, &open));
        let (mut readable, mut values): (BTreeSet<_>, BTreeSet<_>) =
            stored.into_iter().partition(|value| open.have_name(value));
        for list in [&mut further, &mut of_charts] {
            readable.extend(list.extract_if(.., |value| open.have_name(value)));
        }
        // List a value only under its Secret's key, so that a single `--public` key is enough for it.
        let mut known: BTreeSet<Vec<u8>> = values.iter().map(|value| value.bytes.clone()).collect();
        let is_new = |value: &SecretValue| {
            known.insert(value.bytes.clone())
                || is_password_name(&value.key) && !value.key.starts_with(helm::PART_PREFIX)
        };
        let in_charts = scenario.all_steps().flat_map(|step| helm::passwords_in_chart(step, timeline));
        values.extend(
            further.into_iter().chain(passwords).chain(of_charts).chain(in_charts).chain(of_files).filter(is_new),
        );
        let (public, hidden): (BTreeSet<_>, _) = values.into_iter().partition(|value| public_keys.contains(&value.key));
        readable.extend(public);
        Self { hidden, readable }
    }
}

fn passwords_within(value: &SecretValue) -> Vec<SecretValue> {
    let passwords = passwords_in(str::from_utf8(&value.bytes).unwrap_or_default()).into_iter();
    passwords.map(|text| SecretValue { bytes: text.into(), ..value.clone() }).collect()
}

/// Returns the values, and the passwords inside them, to redact during a run. Names are left out, because it is not known
/// until the run ends which of them are harmless.
pub fn credentials_among(values: Vec<SecretValue>) -> Vec<SecretValue> {
    let passwords: Vec<_> = values.iter().flat_map(passwords_within).collect();
    values.into_iter().filter(|value| !is_name(value)).chain(passwords).collect()
}

/// Returns the passwords and tokens in the command line of Holdfast itself.
pub fn passwords_in_arguments(words: &[String]) -> Vec<SecretValue> {
    let tokens = words.iter().flat_map(|word| tokens_in_urls(without_flag(word))).map(str::to_owned);
    let value = |text: String| SecretValue { secret: String::new(), key: "argument".to_owned(), bytes: text.into() };
    passwords_in_command(words).into_iter().chain(tokens).map(value).collect()
}

/// Returns the value of `--flag=value`, or else the word itself.
fn without_flag(word: &str) -> &str {
    word.split_once('=').filter(|(flag, _)| flag.starts_with('-')).map_or(word, |(_, given)| given)
}

/// Returns the private keys and the passwords of configuration files: in the files of a scenario, in their strings, and in ConfigMaps.
fn secrets_in_files(timeline: &Timeline, documents: &[&Value], open: &OpenTexts<'_>) -> Vec<SecretValue> {
    let mut values = Vec::new();
    let mut search = |name: &str, text: &str| {
        let value = |key: &str, text: &str| SecretValue {
            secret: format!("in {name}"),
            key: key.to_owned(),
            bytes: text.into(),
        };
        values.extend(private_keys_in(text).into_iter().map(|line| value(PRIVATE_KEY, line)));
        let mut passwords = passwords_in_config(name, text);
        passwords.retain(|word| !(helm::is_plain_word(word) && open.have_in_names(word)));
        values.extend(passwords.iter().map(|word| value(CONFIG_KEY, word)));
    };
    search("the scenario", &timeline.source.text);
    for files in &timeline.inputs.files {
        for (below, text) in &files.texts {
            search(format!("{}/{below}", files.named).trim_end_matches('/'), text);
        }
    }
    for (path, text) in documents.iter().filter(|one| one["kind"] != "Secret").flat_map(|one| leaves("", one)) {
        search(&path, &text);
    }
    for (key, bytes) in timeline.log().config_versions(ObjectKind::ConfigMap).iter().flat_map(|version| &version.data) {
        search(key, &String::from_utf8_lossy(bytes));
    }
    values
}

/// Returns the passwords of containers, and those in the commands of loads. A plain word that is also a name is skipped: replacing
/// `postgres` would rename an image.
fn passwords_of_programs(
    timeline: &Timeline,
    scenario: &Scenario,
    manifests: &[&Value],
    open: &OpenTexts<'_>,
) -> Vec<SecretValue> {
    let mut values = containers::passwords_in_log(timeline);
    values.extend(manifests.iter().copied().flat_map(containers::passwords_in_document));
    for load in &scenario.loads {
        let passwords = load.commands().into_iter().flat_map(|(_, line)| passwords_in_script(&line));
        values.extend(passwords.map(|text| SecretValue {
            secret: format!("of the load {}", load.name),
            key: COMMAND_KEY.to_owned(),
            bytes: text.into(),
        }));
    }
    values.retain(|value| {
        let word = String::from_utf8_lossy(&value.bytes);
        !(helm::is_plain_word(&word) && open.have_in_names(&word))
    });
    values
}

/// Returns every possible (flag, value) pair: each two adjacent words, and each word split at its first `=`.
pub(super) fn flags(words: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let apart = words.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    apart.chain(words.iter().filter_map(|word| word.split_once('=')))
}

pub(super) fn value_of_step(step: &Step, key: &str, text: &str) -> SecretValue {
    SecretValue { secret: format!("of line {}", step.place.line), key: key.to_owned(), bytes: text.into() }
}

/// Returns the values of each version of each Secret.
pub fn values_in_log(timeline: &Timeline) -> BTreeSet<SecretValue> {
    let mut values = BTreeSet::new();
    for ConfigVersion { key: secret, secret_type, data, binary_data } in
        timeline.log().config_versions(ObjectKind::Secret)
    {
        for (key, bytes) in data.into_iter().chain(binary_data).filter(|(key, _)| !is_namespace(&secret_type, key)) {
            values.insert(SecretValue { secret: short(&secret.to_string()).to_owned(), key, bytes: bytes.to_vec() });
        }
    }
    values
}

/// Returns the values of all Secrets, and those passwords of containers that are not plain words. A plain word may also be a name.
pub fn values_in_objects(objects: &Snapshot) -> Vec<SecretValue> {
    let mut values = containers::passwords_in_objects(objects);
    values.retain(|value| !helm::is_plain_word(&String::from_utf8_lossy(&value.bytes)));
    for secret in objects.all_json(|kind| kind == ObjectKind::Secret) {
        let secret_type = secret["type"].as_str().unwrap_or_default();
        values.extend(values_in_manifest(&secret).into_iter().filter(|value| !is_namespace(secret_type, &value.key)));
    }
    values
}

/// Returns whether this is the `namespace` key of a service account token Secret, whose value is not secret.
fn is_namespace(secret_type: &str, key: &str) -> bool {
    (secret_type, key) == ("kubernetes.io/service-account-token", "namespace")
}

/// Returns the values of all Secrets within a document, at any depth.
pub fn values_in_manifest(document: &Value) -> Vec<SecretValue> {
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
        // The field should be a map. If it is a string, the error will quote it.
        if let Some(text) = object[field].as_str() {
            values.push(SecretValue { secret: secret.to_owned(), key: field.to_owned(), bytes: text.into() });
        }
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

/// Returns the values that a step passes to a Secret. They are missing from the log if the step failed or never ran.
fn values_in_step(step: &Step, timeline: &Timeline) -> Vec<SecretValue> {
    if !step.names_secret() {
        return Vec::new();
    }
    let value = |key: &str, text: &str| value_of_step(step, key, text);
    let files = |named: &str| {
        timeline
            .inputs
            .files
            .iter()
            .filter(|file| file.named == named)
            .flat_map(|file| file.texts.values())
            .collect::<Vec<_>>()
    };
    let mut values = Vec::new();
    for (flag, given) in flags(&step.words) {
        let (key, rest) = given.split_once('=').unwrap_or((given, given));
        let of_patch = |text: &str| values_in_patch(&format!("of line {}", step.place.line), text);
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

/// Returns the values in a merge patch or a JSON patch of a Secret.
fn values_in_patch(secret: &str, text: &str) -> Vec<SecretValue> {
    let as_merge_patch = |operation: &Value| {
        let path = operation["path"].as_str().unwrap_or_default().trim_start_matches('/');
        path.rsplitn(2, '/').fold(operation["value"].clone(), |value, name| json!({name: value}))
    };
    match api::manifest::parse_value("", text).unwrap_or_default() {
        Value::Array(operations) => {
            operations.iter().flat_map(|one| values_in_data(secret, &as_merge_patch(one))).collect()
        }
        patch => values_in_data(secret, &patch),
    }
}

fn variables_in(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| line.split_once('='))
}

/// Returns the Secret values in a directory's kustomizations. They are missing from the log if the kustomization was never applied.
fn values_of_generators(files: &NamedFiles) -> Vec<SecretValue> {
    let mut values = Vec::new();
    for (path, text) in &files.texts {
        let path = Path::new(path);
        if !scenario::KUSTOMIZATION_FILES.iter().any(|name| path.ends_with(name)) {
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

/// Returns the name of the flag and its value, if this word of a step is the value of a flag such as `--docker-password`.
fn password_of_flag(step: &Step, index: usize) -> Option<(&str, &str)> {
    let (before, word) = (&step.words[..index], step.words[index].as_str());
    let is_login = step.words.iter().take(3).eq(["helm", "registry", "login"].iter());
    let is_flag = |(flag, _): &(&str, &str)| {
        flag.starts_with("--") && !flag.contains('=') && is_password_name(flag) || is_login && *flag == "-p"
    };
    let (flag, value) =
        [before.last().map(|flag| (flag.as_str(), word)), word.split_once('=')].into_iter().flatten().find(is_flag)?;
    // After `--`, the flag belongs to the container's command, where it may be a boolean flag without a value.
    let is_doubtful = before.iter().any(|word| word == "--") && (value.starts_with('-') || is_placeholder(value));
    (!is_doubtful && !value.is_empty()).then(|| (flag.trim_start_matches('-'), value))
}

/// Returns the passwords of flags, of variables such as `--env=DB_PASSWORD=…`, and of URLs.
fn passwords_in_flags(step: &Step) -> Vec<SecretValue> {
    let of_flags = (0..step.words.len()).filter_map(|index| password_of_flag(step, index));
    let mut values: Vec<_> = of_flags.map(|(flag, password)| value_of_step(step, flag, password)).collect();
    let has_variables = step.words[0] != "helm" && !step.names_secret();
    for word in step.words.iter().take_while(|word| *word != "--") {
        let given = without_flag(word);
        values.extend(tokens_in_urls(given).into_iter().map(|token| value_of_step(step, "url", token)));
        let (key, passwords) = match given.split_once('=') {
            Some((name, value)) if has_variables && is_password_name(name) => (name, passwords_in_setting(name, value)),
            Some((_, value)) if has_variables => {
                ("url", [passwords_in_urls(given), passwords_in_connection_string(value)].concat())
            }
            Some(_) | None => ("url", passwords_in_urls(given)),
        };
        values.extend(passwords.iter().map(|password| value_of_step(step, key, password)));
    }
    values
}

/// Returns the passwords in the command that a step runs in a container. A plain word that the manifests also have is skipped: replacing
/// `postgres` would rename an image.
fn passwords_for_container(step: &Step, manifests: &[&Value]) -> Vec<SecretValue> {
    let Some(start) = step.words.iter().position(|word| word == "--") else { return Vec::new() };
    let is_open = |word: &str| {
        word.chars().all(char::is_lowercase) && manifests.iter().any(|manifest| manifest.to_string().contains(word))
    };
    let found = passwords_in_command(&step.words[start..]);
    found.iter().filter(|word| !is_open(word)).map(|password| value_of_step(step, COMMAND_KEY, password)).collect()
}

/// Returns the Redis passwords in ConfigMaps. Other passwords are not detected, because in a script any word may follow `password`.
fn passwords_in_config_maps(timeline: &Timeline, manifests: &[&Value]) -> Vec<SecretValue> {
    let mut values = Vec::new();
    let mut add = |map: &str, key: &str, text: &str| {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        for password in lines.flat_map(redis_passwords).filter(|password| is_searchable(password)) {
            values.push(SecretValue {
                secret: format!("in the ConfigMap {map}"),
                key: key.to_owned(),
                bytes: password.into(),
            });
        }
    };
    for version in timeline.log().config_versions(ObjectKind::ConfigMap) {
        for (key, bytes) in &version.data {
            add(version.key.name.as_str(), key, &String::from_utf8_lossy(bytes));
        }
    }
    for map in manifests.iter().filter(|manifest| manifest["kind"] == "ConfigMap") {
        for (key, text) in map["data"].as_object().into_iter().flatten() {
            add(map["metadata"]["name"].as_str().unwrap_or_default(), key, text.as_str().unwrap_or_default());
        }
    }
    values
}

/// Returns the values of all ConfigMaps, and those that steps assign to a ConfigMap or a Secret.
pub fn config_values(timeline: &Timeline, scenario: &Scenario) -> Vec<Vec<u8>> {
    // The ConfigMaps of the built-in load contain only counters.
    let is_of_load = |map: &ConfigVersion| {
        map.key.name.as_str().starts_with("load-")
            && !scenario.loads.is_empty()
            && map.data.keys().all(|key| ["count", "at"].contains(&key.as_str()))
    };
    let maps = timeline.log().config_versions(ObjectKind::ConfigMap).into_iter().filter(|map| !is_of_load(map));
    let in_log =
        maps.flat_map(|map| map.data.into_values().chain(map.binary_data.into_values())).map(|bytes| bytes.to_vec());
    let steps = scenario.all_steps();
    in_log
        .chain(steps.flat_map(|step| (0..step.words.len()).filter_map(|index| Some(assigned(step, index)?.1.into()))))
        .collect()
}

/// Splits a word of a step into its prefix and its content, if it holds a password or the content of a Secret or a ConfigMap.
pub(super) fn assigned(step: &Step, index: usize) -> Option<(&str, &str)> {
    let word = &step.words[index];
    let former = index.checked_sub(1).map_or("", |index| &step.words[index]);
    let start = if former == LITERAL {
        word.find('=').map_or(0, |at| at + 1)
    } else if word.starts_with(LITERAL) {
        word.match_indices('=').take(2).last()?.0 + 1
    } else if !step.action.patches_config() {
        word.len() - password_of_flag(step, index)?.1.len()
    } else if ["-p", "--patch"].contains(&former) {
        0
    } else {
        word.len() - word.strip_prefix("--patch=").or(word.strip_prefix("-p"))?.len()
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
        let scenario = Scenario::from_text(text).unwrap();
        let values = RunSecrets::gather(&Timeline::default(), &scenario, &[]).hidden;
        let short = values.iter().map(|value| str::from_utf8(&value.bytes).unwrap()).filter(|text| text.len() < 20);
        assert_eq!(short.collect::<Vec<_>>(), ["in-a-file", "in-a-url", "for-helm"]);
    }
}
