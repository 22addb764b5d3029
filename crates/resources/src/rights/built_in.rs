//! The roles that bindings can name in every cluster. They are no objects, and cannot be changed.

use super::{AUTHENTICATED, UNAUTHENTICATED};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// The role that allows everything.
pub(super) const ALL: &str = "cluster-admin";
const BASIC: &str = "system:basic-user";
const PUBLIC: &str = "system:public-info-viewer";

const READ: &str = "get list watch";
const WRITE: &str = "create delete deletecollection patch update";
const CORE: &str = "configmaps persistentvolumeclaims pods replicationcontrollers replicationcontrollers/scale serviceaccounts services";
const APPS: &str =
    "daemonsets deployments deployments/scale replicasets replicasets/scale statefulsets statefulsets/scale";
const STREAMS: &str = "pods/attach pods/exec pods/portforward pods/proxy services/proxy";

/// Each rule: its role, its verbs, its group and its resources.
const RULES: &[(&str, &str, &str, &[&str])] = &[
    (ALL, "*", "*", &["*"]),
    (BASIC, "create", "authentication.k8s.io", &["selfsubjectreviews"]),
    (BASIC, "create", "authorization.k8s.io", &["selfsubjectaccessreviews selfsubjectrulesreviews"]),
    ("system:auth-delegator", "create", "authentication.k8s.io", &["tokenreviews"]),
    ("system:auth-delegator", "create", "authorization.k8s.io", &["subjectaccessreviews"]),
    ("view", READ, "", &[CORE, "endpoints events limitranges namespaces pods/log resourcequotas"]),
    ("view", READ, "", &["namespaces/status persistentvolumeclaims/status pods/status replicationcontrollers/status"]),
    ("view", READ, "", &["resourcequotas/status services/status"]),
    (
        "view",
        READ,
        "apps",
        &[APPS, "controllerrevisions daemonsets/status deployments/status replicasets/status statefulsets/status"],
    ),
    ("view", READ, "autoscaling", &["horizontalpodautoscalers horizontalpodautoscalers/status"]),
    ("view", READ, "batch", &["cronjobs cronjobs/status jobs jobs/status"]),
    ("view", READ, "discovery.k8s.io", &["endpointslices"]),
    ("view", READ, "events.k8s.io", &["events"]),
    ("view", READ, "networking.k8s.io", &["ingresses ingresses/status networkpolicies"]),
    ("view", READ, "policy", &["poddisruptionbudgets poddisruptionbudgets/status"]),
    ("edit", READ, "", &[STREAMS, "secrets"]),
    ("edit", READ, "coordination.k8s.io", &["leases"]),
    ("edit", "create", "", &["pods/eviction serviceaccounts/token"]),
    ("edit", "impersonate", "", &["serviceaccounts"]),
    ("edit", WRITE, "", &[CORE, STREAMS, "events secrets"]),
    ("edit", WRITE, "apps", &[APPS, "deployments/rollback"]),
    ("edit", WRITE, "autoscaling", &["horizontalpodautoscalers"]),
    ("edit", WRITE, "batch", &["cronjobs jobs"]),
    ("edit", WRITE, "coordination.k8s.io", &["leases"]),
    ("edit", WRITE, "events.k8s.io", &["events"]),
    ("edit", WRITE, "networking.k8s.io", &["ingresses networkpolicies"]),
    ("edit", WRITE, "policy", &["poddisruptionbudgets"]),
    ("admin", "create", "authorization.k8s.io", &["localsubjectaccessreviews"]),
    ("admin", READ, super::GROUP, &["rolebindings roles"]),
    ("admin", WRITE, super::GROUP, &["rolebindings roles"]),
];

static ROLES: LazyLock<BTreeMap<&str, Arc<Value>>> = LazyLock::new(|| {
    let words = |texts: &[&str]| texts.iter().flat_map(|text| text.split(' ')).collect::<Value>();
    let discovery = "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/";
    let public = "/healthz /livez /readyz /version /version/";
    let mut rules: BTreeMap<&str, Vec<Value>> = [(ALL, "*", "*"), (BASIC, "get", discovery), (PUBLIC, "get", public)]
        .map(|(role, verb, paths)| (role, vec![json!({"verbs": [verb], "nonResourceURLs": words(&[paths])})]))
        .into();
    for (role, verbs, group, resources) in RULES {
        rules
            .entry(role)
            .or_default()
            .push(json!({"verbs": words(&[verbs]), "apiGroups": [group], "resources": words(resources)}));
    }
    let role = |(name, rules): (&'static str, Vec<Value>)| {
        let mut role = json!({"rules": rules});
        if ["admin", "edit", "view"].contains(&name) {
            let selector = json!({"matchLabels": {format!("{}/aggregate-to-{name}", super::GROUP): "true"}});
            role["aggregationRule"] = json!({"clusterRoleSelectors": [selector]});
        }
        (name, Arc::new(role))
    };
    rules.into_iter().map(role).collect()
});

/// Whether every cluster has a `ClusterRole` of this name.
pub(crate) fn is_built_in(name: &str) -> bool {
    ROLES.contains_key(name)
}

pub(super) fn role(name: &str) -> Option<Arc<Value>> {
    ROLES.get(name).cloned()
}

/// Programs that let the API server check their own callers bind this role, and end if they may not look for its config map.
pub(super) fn namespaced_role(namespace: &str, name: &str) -> Option<Arc<Value>> {
    ((namespace, name) == ("kube-system", "extension-apiserver-authentication-reader")).then(|| {
        Arc::new(json!({"rules": [{"verbs": ["get", "list", "watch"], "apiGroups": [""], "resources": ["configmaps"],
            "resourceNames": ["extension-apiserver-authentication"]}]}))
    })
}

/// The role whose rights another one has, too.
pub(super) fn part_of(name: &str) -> Option<&'static str> {
    match name {
        "admin" => Some("edit"),
        "edit" => Some("view"),
        _ => None,
    }
}

/// The roles that the members of some groups have without a binding.
pub(super) fn of_groups(groups: &[String]) -> Vec<Arc<Value>> {
    let bound = [(AUTHENTICATED, BASIC), (UNAUTHENTICATED, PUBLIC), ("system:masters", ALL)].into_iter();
    bound.filter(|(group, _)| groups.iter().any(|own| own == group)).filter_map(|(_, name)| role(name)).collect()
}
