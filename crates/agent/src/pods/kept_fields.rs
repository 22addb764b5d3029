//! The fields of a template that are stored as JSON among its kept fields, and have an effect.

use domain::id::Name;
use domain::spec::Template;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// A value of another type counts as none: earlier releases stored any JSON.
fn read<T: DeserializeOwned>(template: &Template, path: &str) -> Option<T> {
    serde_json::from_str(template.kept.get(&Name::new(path))?.as_str()).ok()
}

/// A field of a container that has a text.
pub(crate) fn of_container(template: &Template, container: &Name, field: &str) -> Option<String> {
    ["containers", "initContainers"].into_iter().find_map(|list| read(template, &format!("{list}/{container}/{field}")))
}

/// The options of `dnsConfig`, as `/etc/resolv.conf` has them.
pub(crate) fn resolver_options(template: &Template) -> Vec<String> {
    #[derive(Default, Deserialize)]
    struct DnsConfig {
        options: Vec<ResolverOption>,
    }
    #[derive(Deserialize)]
    struct ResolverOption {
        name: String,
        #[serde(default)]
        value: serde_json::Value,
    }
    let word = |ResolverOption { name, value }| match value {
        serde_json::Value::Null => name,
        serde_json::Value::String(text) if text.is_empty() => name,
        serde_json::Value::String(text) => format!("{name}:{text}"),
        number => format!("{name}:{number}"),
    };
    let config: DnsConfig = read(template, "dnsConfig").unwrap_or_default();
    config.options.into_iter().map(word).filter(|word| !word.contains(char::is_whitespace)).collect()
}
