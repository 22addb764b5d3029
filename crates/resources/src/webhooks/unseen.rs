//! Warnings about the requests that a webhook would see in Kubernetes, and does not see here.

use super::{Hook, Webhooks, lists};
use crate::json::{elements, text};
use crate::metadata::selects;
use crate::resource::Resource;
use domain::State;
use domain::id::Name;
use domain::spec::Labels;
use serde_json::Value;

/// The kinds of which Holdfast itself makes objects.
const MADE_HERE: [&str; 5] = ["pods", "persistentvolumeclaims", "persistentvolumes", "replicasets", "jobs"];
/// The resources of a rule that match a `TokenRequest`.
const TOKEN_REQUESTS: [&str; 4] = ["serviceaccounts/token", "serviceaccounts/*", "*/token", "*/*"];

impl Webhooks {
    /// A warning for each hook whose rules and selectors match a request for the token of an account in this namespace.
    #[must_use]
    pub fn warn_of_token(&self, state: &State, accounts: &Resource, namespace: &Name) -> Vec<String> {
        let of_namespace = state.namespaces.get(namespace).map(|namespace| &namespace.meta.labels);
        let matches = |hook: &Hook| {
            hook.version_for(accounts, "token", Some("CREATE")).is_some()
                && of_namespace.is_none_or(|labels| selects(&hook.spec()["namespaceSelector"], labels))
                && selects(&hook.spec()["objectSelector"], &Labels::new())
        };
        let hooks = self.with_rule_for(state, accounts, "token").into_iter().filter(matches);
        let warning = |hook: Hook| {
            format!("webhook {} was not called: webhooks do not see requests for tokens", hook.spec()["name"])
        };
        hooks.map(warning).collect()
    }
}

/// The warnings for one hook of a configuration that is written.
pub(crate) fn warnings(hook: &Value) -> Vec<String> {
    let rules = || elements(&hook["rules"]).iter();
    let creations = || rules().filter(|rule| lists(rule, "operations", "CREATE"));
    let sees_own = creations().any(|rule| MADE_HERE.iter().any(|plural| lists(rule, "resources", plural)));
    let sees_tokens = creations()
        .filter(|rule| lists(rule, "apiGroups", ""))
        .any(|rule| elements(&rule["resources"]).iter().any(|name| TOKEN_REQUESTS.contains(&text(name))));
    let table = [
        (sees_own, "sees only the writes of clients, and not the pods, claims and other objects that Holdfast makes"),
        (sees_tokens, "is not called for serviceaccounts/token"),
        (rules().any(|rule| elements(&rule["operations"]).contains(&"CONNECT".into())), "is not called for CONNECT"),
    ];
    let name = &hook["name"];
    let of_rules = table.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| format!("webhook {name} {text}"));
    let of_conditions = schema::cel::condition_warnings(elements(&hook["matchConditions"]));
    of_rules.chain(of_conditions.into_iter().map(|text| format!("webhook {name}: {text}"))).collect()
}
