//! Shows people the fields that an event has changed. Passwords are hidden as in reports.

use std::collections::BTreeMap;

use api::v1;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use client::{Client, Object, Resource, objects, reason};
use console::error::CliError;
use serde::Serialize;
use serde_json::Value;
use timeline::fields::whole_changed_fields;
use timeline::secrets::passwords::{hide_passwords, is_password_name, passwords_in_setting};
use timeline::secrets::{HIDDEN, KEYWORDS, Secrets, VALUE_BYTES_MAX, config_files, containers, private_keys};

use crate::commands::diff::hunks;
use crate::past::view::View;

/// A summary names so many fields, and has the length of a longer value in its place.
const SUMMARY_FIELDS_MAX: usize = 3;
const SUMMARY_VALUE_BYTES_MAX: usize = 100;

/// The change of an event's object by the batch of that event.
#[derive(Debug, Default)]
pub struct Difference {
    pub(crate) batch_revision: u64,
    /// Whether the object was there before and after.
    pub(crate) is_update: bool,
    pub(crate) fields: Vec<Field>,
    /// The part of a path that names the only container.
    only_container: Option<String>,
    /// The server's reason if it cannot show the object.
    pub(crate) unavailable: String,
}

/// A value is `None` if the field is not there.
#[derive(Debug, Serialize)]
pub(crate) struct Field {
    path: String,
    before: Option<String>,
    after: Option<String>,
}

/// Asks a cluster for differences.
#[derive(Debug)]
pub struct Differences<'a> {
    view: &'a View,
    /// Whether long values are wanted, too.
    is_whole: bool,
    /// The values of the cluster's Secrets, once they are needed.
    secrets: Option<Secrets>,
}

impl<'a> Differences<'a> {
    pub const fn new(view: &'a View, is_whole: bool) -> Self {
        Self { view, is_whole, secrets: None }
    }

    /// Those of the events with these revisions, which must rise.
    pub async fn of(&mut self, revisions: &[u64]) -> Result<BTreeMap<u64, Difference>, CliError> {
        let mut differences = BTreeMap::new();
        while differences.len() < revisions.len() {
            let page = self.view.client.diff_page(&revisions[differences.len()..]).await?;
            let secrets = match self.secrets.take() {
                Some(secrets) => secrets,
                None => {
                    let present = if self.view.secret_values.is_none() {
                        values_of_secrets(&self.view.client).await?
                    } else {
                        Vec::new()
                    };
                    let values = self.view.secret_values.as_ref().unwrap_or(&present).iter();
                    Secrets::new(values.map(Vec::as_slice).filter(|value| value.len() <= VALUE_BYTES_MAX))
                }
            };
            for difference in page {
                differences.insert(difference.revision, Difference::new(difference, &secrets, self.is_whole)?);
            }
            self.secrets = Some(secrets);
        }
        Ok(differences)
    }
}

/// They may have been copied into other objects. A caller who may not read them must not learn where they stand.
async fn values_of_secrets(client: &Client) -> Result<Vec<Vec<u8>>, CliError> {
    let (mut pages, mut values) = (objects::Pages::new(client, Resource::Secret, "", ""), Vec::new());
    loop {
        let page = match pages.next().await {
            Ok(Some((_, page))) => page,
            Err(error) if error.reason() != reason::ROLE => return Err(error.into()),
            Ok(None) | Err(_) => return Ok(values),
        };
        for object in page {
            let Object::Secret(secret) = object else { continue };
            values.extend(secret.data.values().filter_map(|text| BASE64_STANDARD.decode(text).ok()));
        }
    }
}

impl Difference {
    fn new(sent: v1::Difference, secrets: &Secrets, is_whole: bool) -> Result<Self, CliError> {
        let parse = |json: &str| if json.is_empty() { Ok(Value::Null) } else { serde_json::from_str(json) };
        let (mut before, mut after) = (parse(&sent.before)?, parse(&sent.after)?);
        let is_secret =
            [&before, &after].iter().any(|object| object["apiVersion"] == "v1" && object["kind"] == "Secret");
        if is_secret {
            // The values of a Secret all look the same.
            for (side, object) in [&mut before, &mut after].into_iter().enumerate() {
                for key in &sent.secret_keys {
                    object
                        .get_mut("data")
                        .and_then(|data| data.get_mut(key))
                        .into_iter()
                        .for_each(|value| *value = side.into());
                }
            }
        }
        let in_containers: Vec<_> = [&before, &after].into_iter().flat_map(containers::passwords_in_document).collect();
        let of_containers = Secrets::new(in_containers.iter().map(|value| value.bytes.as_slice()));
        let field = |change: timeline::fields::FieldChange| {
            let hide = |text: &str| match is_secret && change.path.starts_with("data.") {
                true => HIDDEN.to_owned(),
                false if change.path.starts_with("binaryData.") => format!("({} bytes in base64)", text.len()),
                false if !is_whole && (SUMMARY_VALUE_BYTES_MAX < text.len() || text.contains('\n')) => {
                    format!("({} bytes)", text.len())
                }
                false => secrets.hide_outside_of_names(&of_containers.hide(&without_passwords(&change.path, text))),
            };
            let hidden = change.map_values(hide);
            Field { path: change.path, before: hidden.before, after: hidden.after }
        };
        let containers = after.pointer("/spec/template/spec/containers").or(after.pointer("/spec/containers"));
        let only_container = match containers.and_then(Value::as_array).map(Vec::as_slice) {
            Some([only]) => only["name"].as_str().map(|name| format!("containers[{name}].")),
            _ => None,
        };
        Ok(Self {
            batch_revision: sent.batch_revision,
            is_update: !before.is_null() && !after.is_null(),
            fields: whole_changed_fields(&before, &after).into_iter().map(field).collect(),
            only_container,
            unavailable: sent.unavailable,
        })
    }

    /// The first fields with short names, in one line. The status counts only if nothing else has changed.
    pub(crate) fn summary(&self) -> String {
        let (of_status, others): (Vec<_>, Vec<_>) = self.fields.iter().partition(|one| one.path.starts_with("status."));
        let fields = if others.is_empty() { of_status } else { others };
        let brief = |field: &&Field| {
            let prefixes =
                ["spec.template.spec.", "spec.", "metadata."].into_iter().chain(self.only_container.as_deref());
            let name = prefixes.fold(field.path.as_str(), |rest, prefix| rest.strip_prefix(prefix).unwrap_or(rest));
            let name = name.strip_suffix("].value").map_or_else(|| name.to_owned(), |list| format!("{list}]"));
            let [before, mut after] = [&field.before, &field.after].map(|value| quoted(value.as_deref()));
            if let Some(((old, _), (new, tag))) = before.rsplit_once(':').zip(after.rsplit_once(':'))
                && name.ends_with("image")
                && old == new
            {
                after = tag;
            }
            format!("{name}: {before} → {after}")
        };
        let mut parts: Vec<_> = fields.iter().take(SUMMARY_FIELDS_MAX).map(brief).collect();
        parts.extend(
            (SUMMARY_FIELDS_MAX < fields.len()).then(|| format!("and {} more", fields.len() - SUMMARY_FIELDS_MAX)),
        );
        parts.join(", ")
    }

    /// Every field in a line of its own. One with several lines has a diff of them.
    pub fn whole(&self) -> String {
        match self.unavailable.as_str() {
            "" => {}
            reason::COMPACTED => return "the server no longer keeps the state of that time\n".to_owned(),
            _ => return "only an admin may see this object\n".to_owned(),
        }
        let lines = |Field { path, before, after }: &Field| {
            let [old, new] = [before, after].map(|value| value.as_deref().unwrap_or_default());
            if !old.contains('\n') && !new.contains('\n') {
                return format!("{path}: {} → {}\n", quoted(before.as_deref()), quoted(after.as_deref()));
            }
            match hunks(old, new) {
                lines if lines.is_empty() => format!("{path}: only hidden values or the ends of lines differ\n"),
                lines => lines.lines().fold(format!("{path}:\n"), |text, line| text + "  " + line + "\n"),
            }
        };
        self.fields.iter().map(lines).collect()
    }
}

fn quoted(value: Option<&str>) -> &str {
    match value {
        None => "none",
        Some("") => "\"\"",
        Some(text) => text,
    }
}

/// Hides the passwords that the name of a field, or the words around them, give away.
fn without_passwords(path: &str, text: &str) -> String {
    let name = path.strip_suffix("].value").unwrap_or(path);
    if is_password_name(name) && !text.is_empty() && !KEYWORDS.contains(&text) {
        return HIDDEN.to_owned();
    }
    let mut found = passwords_in_setting(name, text);
    found.extend(config_files::passwords_in_config(name, text));
    found.extend(private_keys::private_keys_in(text).into_iter().map(str::to_owned));
    Secrets::new(found.iter().map(String::as_bytes)).hide(&hide_passwords(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(before: &str, after: &str, secret_keys: &[&str]) -> Difference {
        let [before, after] = [before, after].map(|yaml| api::manifest::parse_value("", yaml).unwrap().to_string());
        let secret_keys = secret_keys.iter().map(ToString::to_string).collect();
        let sent = v1::Difference { before, after, secret_keys, ..v1::Difference::default() };
        Difference::new(sent, &Secrets::new([b"of-a-secret-7".as_slice()]), true).unwrap()
    }

    fn set(container: &str) -> String {
        format!("spec: {{template: {{spec: {{containers: [{{name: main, {container}}}]}}}}}}")
    }

    #[test]
    fn a_summary_names_the_first_fields_and_no_password() {
        let variable = |name: &str, value: &str| set(&format!("env: [{{name: {name}, value: '{value}'}}]"));
        for (before, after, expected) in [
            (set("image: 'nginx-slim:0.8'"), set("image: 'nginx-slim:0.7'"), "image: nginx-slim:0.8 → 0.7"),
            (set("image: 'a:1'"), set("image: 'b:1'"), "image: a:1 → b:1"),
            (variable("MODE", ""), variable("MODE", "fast"), r#"env[MODE]: "" → fast"#),
            (variable("DB_PASSWORD", "ab"), variable("DB_PASSWORD", "cd"), "env[DB_PASSWORD]: * → *"),
            (
                variable("URL", "db://u:sesame@a"),
                variable("URL", "db://u:sesame@b"),
                "env[URL]: db://u:*@a → db://u:*@b",
            ),
            (variable("X", "1"), variable("X", "of-a-secret-7"), "env[X]: 1 → *"),
            (set("args: [--requirepass, sesame]"), set("args: []"), r#"args: ["--requirepass","*"] → none"#),
            (
                "{spec: {replicas: 1}, status: {a: 1}}".into(),
                "{spec: {replicas: 2}, status: {a: 2}}".into(),
                "replicas: 1 → 2",
            ),
            ("spec: {}".into(), "spec: {ingress: [{}]}".into(), "ingress[0]: none → {}"),
            (
                "spec: {a: {}}".into(),
                "spec: {a: {b: 1}, c: [{name: e, emptyDir: {}}]}".into(),
                "a.b: none → 1, c[e].emptyDir: none → {}",
            ),
            (
                "spec: {c: [{name: a}, {name: b}]}".into(),
                "spec: {c: [{name: b}, {name: a}]}".into(),
                "c: [a, b] → [b, a]",
            ),
            ("status: {a: 1}".into(), "status: {a: 2}".into(), "status.a: 1 → 2"),
            (
                "data: {}".into(),
                "data: {a: 1, b: 2, c: 3, d: 4}".into(),
                "data.a: none → 1, data.b: none → 2, data.c: none → 3, and 1 more",
            ),
        ] {
            assert_eq!(difference(&before, &after, &[]).summary().replace(HIDDEN, "*"), expected);
        }
    }

    #[test]
    fn the_whole_difference_has_the_lines_of_a_file_without_its_passwords() {
        let file =
            |port: u32, password: &str| format!(r#"data: {{redis.conf: "port {port}\nrequirepass {password}\n"}}"#);
        let whole = |after: String| difference(&file(1, "old"), &after, &[]).whole().replace(HIDDEN, "*");
        assert_eq!(
            whole(file(2, "new")),
            "data.redis.conf:\n  @@ -1,2 +1,2 @@\n  -port 1\n  +port 2\n   requirepass *\n"
        );
        assert_eq!(whole(file(1, "new")), "data.redis.conf: only hidden values or the ends of lines differ\n");
    }

    #[test]
    fn the_change_of_a_secret_names_its_keys() {
        let secret = |data: &str| format!("{{apiVersion: v1, kind: Secret, data: {{{data}}}}}");
        let changed = difference(&secret("a: x, b: x, c: x"), &secret("a: x, b: x, d: x"), &["b", "c", "d"]);
        assert_eq!(changed.summary().replace(HIDDEN, "*"), "data.b: * → *, data.c: * → none, data.d: none → *");
    }
}
