//! Parses the [kept fields](domain::kept) of a template that have an effect on a node.

use domain::id::Name;
use domain::spec::Template;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// A value of another type counts as none.
fn parse<T: DeserializeOwned>(json: Option<&str>) -> Option<T> {
    serde_json::from_str(json?).ok()
}

/// The `terminationMessagePath` of a container.
pub(crate) fn termination_message_path(template: &Template, container: &Name) -> Option<String> {
    parse(template.termination_message_path_json(container))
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
    let config: DnsConfig = parse(template.dns_config_json()).unwrap_or_default();
    config.options.into_iter().map(word).filter(|word| !word.contains(char::is_whitespace)).collect()
}
