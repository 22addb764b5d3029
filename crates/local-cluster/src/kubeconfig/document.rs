//! The content of a kubeconfig. Changes keep all fields that Holdfast does not set; comments are lost, as with kubectl.

use std::fmt;

use access::authority::SERVER_NAME;
use anyhow::bail;
use api::manifest;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

const CURRENT_CONTEXT: &str = "current-context";
const AUTHORITY_DATA: &str = "certificate-authority-data";

/// A list of named entries, and the field of an entry that has its settings.
#[derive(Clone, Copy)]
struct Section {
    list: &'static str,
    field: &'static str,
}

const CLUSTERS: Section = Section { list: "clusters", field: "cluster" };
const CONTEXTS: Section = Section { list: "contexts", field: "context" };
const USERS: Section = Section { list: "users", field: "user" };

/// The means with which a client checks the servers, and they check the client.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    /// The certificates of the authorities in PEM form, encoded in base64.
    pub authority_data: String,
    /// The bearer token.
    pub token: String,
}

/// Without the token, which must not get into logs.
impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// A kubeconfig. Each context of Holdfast has a cluster entry of the same name.
#[derive(Clone, PartialEq, Eq)]
pub struct Kubeconfig(Map<String, Value>);

/// Without the content, which has secrets.
impl fmt::Debug for Kubeconfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Kubeconfig").finish_non_exhaustive()
    }
}

impl Default for Kubeconfig {
    fn default() -> Self {
        Self(Map::from_iter([("apiVersion".to_owned(), json!("v1")), ("kind".to_owned(), json!("Config"))]))
    }
}

impl Kubeconfig {
    /// Reads YAML or JSON. An empty text is an empty kubeconfig. `name` stands in errors.
    pub fn parse(name: &str, text: &str) -> anyhow::Result<Self> {
        let values = match manifest::parse_values(name, text) {
            Ok(values) => values,
            Err(errors) => bail!("{}", errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")),
        };
        let fields = match values.as_slice() {
            [] => return Ok(Self::default()),
            [Value::Object(fields)] if fields.get("kind").is_none_or(|kind| kind == "Config") => fields,
            _ => bail!("{name} is not a kubeconfig: expected one object of the kind Config"),
        };
        for Section { list, .. } in [CLUSTERS, CONTEXTS, USERS] {
            if fields.get(list).is_some_and(|entries| !entries.is_array() && !entries.is_null()) {
                bail!("{name} is not a kubeconfig: expected a list in \"{list}\"");
            }
        }
        Ok(Self(fields.clone()))
    }

    /// The text of the file.
    pub fn to_yaml(&self) -> anyhow::Result<String> {
        Ok(manifest::to_yaml(&self.0)?)
    }

    /// Adds or updates a context with its cluster and its user. `address` is `host:port`. The namespace of the context is kept.
    pub fn set_context(&mut self, name: &str, user: &str, address: &str, credentials: &Credentials) {
        let cluster = self.settings_mut(CLUSTERS, name);
        cluster["server"] = json!(format!("https://{address}"));
        cluster["tls-server-name"] = json!(SERVER_NAME);
        cluster[AUTHORITY_DATA] = json!(credentials.authority_data);
        self.settings_mut(USERS, user)["token"] = json!(credentials.token);
        let context = self.settings_mut(CONTEXTS, name);
        context["cluster"] = json!(name);
        context["user"] = json!(user);
    }

    /// Removes the context, the cluster and the user of this name. If the context was selected, none is afterwards.
    pub fn remove(&mut self, name: &str) {
        for section in [CLUSTERS, CONTEXTS, USERS] {
            if let Some(Value::Array(entries)) = self.0.get_mut(section.list) {
                entries.retain(|entry| entry["name"] != name);
            }
        }
        if self.current_context() == Some(name) {
            self.select("");
        }
    }

    /// The names of all contexts.
    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        self.entries(CONTEXTS).filter_map(|entry| entry["name"].as_str())
    }

    /// The names of all contexts, clusters and users.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        [CLUSTERS, CONTEXTS, USERS]
            .into_iter()
            .flat_map(|section| self.entries(section))
            .filter_map(|entry| entry["name"].as_str())
    }

    /// The context that clients use by default.
    pub fn current_context(&self) -> Option<&str> {
        self.0.get(CURRENT_CONTEXT)?.as_str().filter(|name| !name.is_empty())
    }

    /// Makes a context the current one.
    pub fn select(&mut self, name: &str) {
        self.0.insert(CURRENT_CONTEXT.to_owned(), json!(name));
    }

    /// The credentials in the cluster and the user of this name.
    pub fn credentials(&self, name: &str) -> Option<Credentials> {
        let text = |section: Section, key: &str| {
            let entry = self.entries(section).find(|entry| entry["name"] == name)?;
            entry[section.field][key].as_str().map(str::to_owned)
        };
        Some(Credentials { authority_data: text(CLUSTERS, AUTHORITY_DATA)?, token: text(USERS, "token")? })
    }

    fn entries(&self, section: Section) -> impl Iterator<Item = &Value> {
        self.0.get(section.list).and_then(Value::as_array).into_iter().flatten()
    }

    /// The settings of an entry, which is added if it is missing. They are always an object.
    fn settings_mut(&mut self, section: Section, name: &str) -> &mut Value {
        let list = self.0.entry(section.list).or_insert(Value::Null);
        if list.is_null() {
            *list = json!([]);
        }
        let entries = list.as_array_mut().expect("invariant: parse accepts only lists and null");
        let index = entries.iter().position(|entry| entry["name"] == name).unwrap_or_else(|| {
            entries.push(json!({ "name": name }));
            entries.len() - 1
        });
        let settings = &mut entries[index][section.field];
        if !settings.is_object() {
            *settings = json!({});
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: &str = r#"
apiVersion: v1
kind: Config
current-context: work
preferences: {colors: true}
extensions: [{name: x, extension: {"on": "no", count: 3, id: "0123", day: "2026-01-02", empty: "", lines: "a\nb\n"}}]
clusters: [{name: work, cluster: {server: "https://work.example:6443", proxy-url: "socks5://localhost:1080"}}]
contexts: [{name: work, context: {cluster: work, user: work}}]
users: [{name: work, user: {exec: {command: login, args: ["--id", "1e3", "true", "$(HOME)"], env: null}}}]
"#;

    fn credentials(token: &str) -> Credentials {
        Credentials { authority_data: "Q0E=".repeat(200), token: token.to_owned() }
    }

    #[test]
    fn adding_and_removing_a_context_keeps_all_other_fields() {
        let original = Kubeconfig::parse("config", OTHER).unwrap();
        let mut config = original.clone();
        config.set_context("ours", "ours", "127.0.0.1:1", &credentials("a"));
        let mut config = Kubeconfig::parse("config", &config.to_yaml().unwrap()).unwrap();
        assert_eq!(config.contexts().collect::<Vec<_>>(), ["work", "ours"]);
        assert_eq!(config.credentials("ours"), Some(credentials("a")));
        config.remove("ours");
        assert_eq!(config.0, original.0);
    }

    #[test]
    fn booleans_of_old_yaml_stay_booleans() {
        let text = "clusters: [{name: 'no', cluster: {insecure-skip-tls-verify: Off}}]\nusers: [{user: {exec: {provideClusterInfo: yes}}}]";
        let config = Kubeconfig::parse("config", text).unwrap().0;
        assert_eq!(config["clusters"], json!([{"name": "no", "cluster": {"insecure-skip-tls-verify": false}}]));
        assert_eq!(config["users"][0]["user"]["exec"]["provideClusterInfo"], true);
    }

    #[test]
    fn an_update_keeps_the_namespace_and_a_removal_ends_the_selection() {
        let text = "current-context: ours\ncontexts: [{name: ours, context: {namespace: blue}}]\nusers: [{name: ours}]";
        let mut config = Kubeconfig::parse("config", text).unwrap();
        config.set_context("ours", "ours", "127.0.0.1:1", &credentials("a"));
        config.set_context("ours", "ours", "127.0.0.1:2", &credentials("b"));
        let context = json!({"cluster": "ours", "user": "ours", "namespace": "blue"});
        assert_eq!(config.0["contexts"], json!([{"name": "ours", "context": context}]));
        assert_eq!(config.0["clusters"][0]["cluster"]["server"], "https://127.0.0.1:2");
        assert_eq!(config.credentials("ours"), Some(credentials("b")));
        config.remove("ours");
        assert_eq!(config.current_context(), None);
    }

    #[test]
    fn empty_files_are_accepted_and_other_documents_are_refused() {
        for text in ["", "# nothing\n", "{}", "clusters: null\nusers: []\ncontexts: [null, 3]"] {
            let mut config = Kubeconfig::parse("config", text).unwrap();
            config.set_context("ours", "ours", "127.0.0.1:1", &credentials("a"));
            assert_eq!(config.contexts().collect::<Vec<_>>(), ["ours"], "{text}");
        }
        for text in ["text", "[1]", "kind: Pod", "clusters: {a: b}", "a: [", "a: 1\n---\nb: 2"] {
            assert!(Kubeconfig::parse("config", text).is_err(), "{text}");
        }
    }
}
