//! Distinguishes harmless Secret values, such as the user name `postgres`, from credentials. Redacting a name that is public
//! anyway would only make the report unreadable.

use std::cell::OnceCell;

use scenario::Scenario;
use serde_json::Value;
use timeline::{ObjectKind, SecretValue, Timeline};

use super::helm::{self, PART_PREFIX};
use super::passwords::{is_password_name, leaves};

/// A key with one of these endings, in any case, holds a name. Any other key may hold a password.
const NAME_ENDINGS: [&str; 10] =
    ["user", "name", "port", "database", "db", "schema", "host", "namespace", "type", "provider"];
/// Well-known user names, which need no redaction.
const USUAL_NAMES: [&str; 5] = ["admin", "root", "user", "guest", "postgres"];
const CREDENTIAL_WORDS: [&str; 9] = ["pass", "pwd", "token", "secret", "key", "credential", "salt", "cookie", "licen"];

/// Returns whether a key, or the last name of a path, says that its value is a credential.
pub(super) fn is_credential_key(key: &str) -> bool {
    let name = key.rsplit('.').next().unwrap_or(key).to_ascii_lowercase();
    // These product names contain `key` but do not indicate a credential.
    let name = ["valkey", "keydb", "keycloak"].iter().fold(name, |name, program| name.replace(program, ""));
    is_password_name(&name) || CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
}

/// Returns whether a value is a word under a key such as `username`.
pub(super) fn is_name(value: &SecretValue) -> bool {
    let key = value.key.to_ascii_lowercase();
    as_word(value).is_some() && NAME_ENDINGS.iter().any(|ending| key.ends_with(ending))
}

/// Returns the value as text if it is a single word and its key does not indicate a credential.
fn as_word(value: &SecretValue) -> Option<&str> {
    let text = str::from_utf8(&value.bytes).unwrap_or_default().trim();
    let is_word = !text.is_empty() && text.chars().all(|one| one.is_alphanumeric() || "._-@".contains(one));
    (is_word && !is_credential_key(&value.key)).then_some(text)
}

/// The texts of a run outside of its Secrets. They are gathered on first use.
pub(super) struct OpenTexts<'a> {
    timeline: &'a Timeline,
    scenario: &'a Scenario,
    manifests: OnceCell<String>,
    commands: OnceCell<String>,
    names: OnceCell<String>,
}

impl<'a> OpenTexts<'a> {
    pub(super) const fn new(timeline: &'a Timeline, scenario: &'a Scenario) -> Self {
        Self { timeline, scenario, manifests: OnceCell::new(), commands: OnceCell::new(), names: OnceCell::new() }
    }

    /// Returns whether a value is a name that also appears outside of Secrets.
    pub(super) fn have_name(&self, value: &SecretValue) -> bool {
        let Some(text) = as_word(value) else { return false };
        let is_in_manifests = || self.manifests.get_or_init(|| self.gather_manifests()).contains(text);
        if is_name(value) {
            return USUAL_NAMES.contains(&text)
                || is_in_manifests()
                || self.commands.get_or_init(|| self.gather_commands()).contains(text);
        }
        value.key.starts_with(PART_PREFIX) && is_in_manifests()
    }

    /// Returns whether a word occurs in the name of an object, an image or a field. Replacing it would rename those, too.
    pub(super) fn have_in_names(&self, word: &str) -> bool {
        let names = || {
            let is_name = |path: &str| [".name", ".image", ".mountPath"].iter().any(|end| path.ends_with(end));
            let fields = self.objects().into_iter().flat_map(|object| leaves("", &object));
            let names =
                fields.map(|(path, text)| if is_name(&path) { format!("{path} {text}\n") } else { path + "\n" });
            names.chain(["password secret".to_owned()]).collect()
        };
        self.names.get_or_init(names).contains(word)
    }

    /// Returns the applied manifests, and the workloads and services that a chart or an operator has made.
    fn objects(&self) -> Vec<Value> {
        let mut objects: Vec<Value> =
            self.timeline.inputs.manifests.iter().chain(&self.scenario.apply).cloned().collect();
        objects.retain(|object| object["kind"] != "Secret");
        let kinds = [ObjectKind::StatefulSet, ObjectKind::Deployment, ObjectKind::Pod, ObjectKind::Service];
        for snapshot in [self.timeline.first_objects(), self.timeline.last_objects()] {
            objects.extend(snapshot.all_json(|kind| kinds.contains(&kind)));
        }
        objects
    }

    fn gather_manifests(&self) -> String {
        let objects = self.objects();
        let fields = ["/metadata/name", "/metadata/namespace", "/metadata/labels", "/spec", "/data"];
        let parts = objects.iter().flat_map(|object| fields.into_iter().filter_map(|field| object.pointer(field)));
        let texts = parts.flat_map(|part| leaves("", part)).map(|(_, text)| text);
        // A manifest without a namespace is in `default`.
        texts.chain(["default".to_owned()]).collect::<Vec<_>>().join("\n")
    }

    /// Returns the text of the scenario's `about`, `load`, `pick` and `expect`, its chart values, and the steps that name no Secret.
    fn gather_commands(&self) -> String {
        let file = api::manifest::parse_value("", &self.timeline.source.text).unwrap_or_default();
        let fields = ["about", "load", "pick", "expect"].into_iter().flat_map(|field| leaves("", &file[field]));
        let settings = self.scenario.all_steps().flat_map(|step| helm::settings(step, self.timeline));
        let steps = self.scenario.all_steps().filter(|step| !step.names_secret()).map(|step| step.words.join(" "));
        fields.chain(settings).map(|(_, text)| text).chain(steps).collect::<Vec<_>>().join("\n")
    }
}
