//! The kept fields that have an effect. This module alone knows their paths and their JSON.
//!
//! They got their effect after a release had stored them as kept fields, and they stay there so that the digests of templates stay.
//! A new field with an effect gets a field of its own instead. gRPC stores any JSON here, so a value of another type counts as none.

use crate::affinity::{NodeTerm, Operator, Requirement};
use crate::id::{Key, Name};
use crate::spec::{ClaimSpec, ClassSpec, Exposure, KeptFields, Labels, ServiceSpec, Template, VolumeSpec};
use serde_json::Value;
use std::borrow::Cow;

const ACCOUNT: &str = "serviceAccountName";
/// The deprecated name of [`ACCOUNT`].
const ACCOUNT_ALIAS: &str = "serviceAccount";
const HOSTNAME: &str = "hostname";
/// The flag of a pod that asks for the token of its account.
pub const MOUNTS_TOKEN: &str = "automountServiceAccountToken";
/// The flag of a pod that asks for the variables of services.
pub const LINKS_SERVICES: &str = "enableServiceLinks";
const SPREADS: &str = "topologySpreadConstraints";
/// The end of the path of a token in a projected volume.
const TOKEN_SOURCE: &str = "/serviceAccountToken";

impl Template {
    fn kept_json(&self, path: &str) -> Option<&str> {
        self.kept.iter().find(|(known, _)| known.as_str() == path).map(|(_, json)| json.as_str())
    }

    /// A kept field that is a DNS label.
    fn kept_label(&self, path: &str) -> Option<&str> {
        let text = self.kept_json(path)?.strip_prefix('"')?.strip_suffix('"')?;
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        ((1..=63).contains(&text.len()) && text.bytes().all(is_plain)).then_some(text)
    }

    fn kept_json_of_container(&self, container: &Name, field: &str) -> Option<&str> {
        ["containers", "initContainers"]
            .into_iter()
            .find_map(|list| self.kept_json(&format!("{list}/{container}/{field}")))
    }

    /// The kept fields, without those that Kubernetes fills in or has two names for.
    pub(crate) fn meant_kept(&self) -> impl Iterator<Item = (&Name, Cow<'_, str>)> {
        let own =
            self.kept.iter().filter(|(path, _)| ![ACCOUNT, ACCOUNT_ALIAS, LINKS_SERVICES].contains(&path.as_str()));
        own.map(|(path, json)| {
            if path.as_str().ends_with(TOKEN_SOURCE) {
                (path, json.as_str().replace(r#""expirationSeconds":3600,"#, "").into())
            } else {
                (path, json.as_str().into())
            }
        })
    }

    /// The name of its service account.
    #[must_use]
    pub fn account(&self) -> &str {
        let json = self.kept_json(ACCOUNT).or_else(|| self.kept_json(ACCOUNT_ALIAS));
        json.map_or(crate::DEFAULT_ACCOUNT, |json| json.trim_matches('"'))
    }

    /// The name of its priority class, or empty.
    pub(crate) fn priority_class(&self) -> &str {
        self.kept_json("priorityClassName").map_or("", |json| json.trim_matches('"'))
    }

    /// The name of its runtime class, or empty.
    pub(crate) fn runtime_class(&self) -> &str {
        self.kept_json("runtimeClassName").map_or("", |json| json.trim_matches('"'))
    }

    /// Whether it has `hostPID: true`.
    pub(crate) fn asks_for_host_processes(&self) -> bool {
        self.kept_json("hostPID") == Some("true")
    }

    /// A field of the security context of a container, or else of the pod. Null if it is absent.
    pub(crate) fn security_json(&self, container: Option<&Name>, field: &str) -> Value {
        let path = format!("securityContext/{field}");
        let json = container.map_or_else(|| self.kept_json(&path), |name| self.kept_json_of_container(name, &path));
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// The type of the seccomp profile that applies to a container.
    #[must_use]
    pub fn seccomp_type(&self, container: &Name) -> Option<String> {
        let type_of = |container| Some(self.security_json(container, "seccompProfile")["type"].as_str()?.to_owned());
        type_of(Some(container)).or_else(|| type_of(None))
    }

    /// Whether a probe or a hook names a host. Only the names of localhost are accepted.
    pub(crate) fn has_probe_host(&self) -> bool {
        self.kept.iter().any(|(path, _)| path.as_str().ends_with("/host"))
    }

    /// Whether a probe of a container names a host. `probe` is its field, such as `readinessProbe`.
    #[must_use]
    pub fn probes_localhost(&self, container: &Name, probe: &str) -> bool {
        ["httpGet", "tcpSocket"]
            .iter()
            .any(|action| self.kept_json_of_container(container, &format!("{probe}/{action}/host")).is_some())
    }

    /// The host name that it asks for.
    pub(crate) fn hostname(&self) -> Option<&str> {
        self.kept_label(HOSTNAME)
    }

    /// Sets the host name, which must be a DNS label.
    pub(crate) fn set_hostname(&mut self, hostname: &str) {
        self.kept.insert(HOSTNAME.into(), format!("\"{hostname}\"").into());
    }

    /// The service below whose name its host name stands.
    pub(crate) fn subdomain(&self) -> Option<&str> {
        self.kept_label("subdomain")
    }

    /// Whether it has `automountServiceAccountToken: true`.
    pub(crate) fn asks_for_token(&self) -> bool {
        self.kept_json(MOUNTS_TOKEN) == Some("true")
    }

    /// Whether it has `enableServiceLinks: true`.
    pub(crate) fn asks_for_service_links(&self) -> bool {
        self.kept_json(LINKS_SERVICES) == Some("true")
    }

    /// The `tolerationSeconds` of the toleration at this index.
    pub(crate) fn toleration_seconds(&self, index: usize) -> Option<i64> {
        self.kept_json(&format!("tolerations/{index}/tolerationSeconds"))?.parse().ok()
    }

    /// Its kept fields with other `tolerationSeconds`: one entry for each toleration, in order.
    #[must_use]
    pub fn kept_with_toleration_seconds(&self, all: impl Iterator<Item = Option<i64>>) -> KeptFields {
        let mut kept = self.kept.clone();
        kept.retain(|path, _| !path.as_str().starts_with("tolerations/"));
        for (index, seconds) in all.enumerate() {
            if let Some(seconds) = seconds {
                kept.insert(format!("tolerations/{index}/tolerationSeconds").into(), seconds.to_string().into());
            }
        }
        kept
    }

    /// Whether the end of the log is the message of a container that has failed without writing one.
    #[must_use]
    pub fn falls_back_to_log(&self, container: &Name) -> bool {
        self.kept_json_of_container(container, "terminationMessagePolicy") == Some(r#""FallbackToLogsOnError""#)
    }

    /// The JSON of the `terminationMessagePath` of a container.
    #[must_use]
    pub fn termination_message_path_json(&self, container: &Name) -> Option<&str> {
        self.kept_json_of_container(container, "terminationMessagePath")
    }

    /// The JSON of `imagePullSecrets`.
    pub(crate) fn pull_secrets_json(&self) -> Value {
        value(&self.kept, "imagePullSecrets")
    }

    /// The JSON of `topologySpreadConstraints`.
    pub(crate) fn spreads_json(&self) -> Value {
        value(&self.kept, SPREADS)
    }

    /// Whether one of them may be required. This is asked for each change of a pod, so it parses nothing.
    pub(crate) fn may_require_spread(&self) -> bool {
        self.kept_json(SPREADS).is_some_and(|json| json.contains(crate::spread::REQUIRED))
    }

    /// The JSON of `dnsConfig`.
    #[must_use]
    pub fn dns_config_json(&self) -> Option<&str> {
        self.kept_json("dnsConfig")
    }

    /// The JSON of `schedulerName`.
    #[must_use]
    pub fn scheduler_name_json(&self) -> Option<&str> {
        self.kept_json("schedulerName")
    }

    /// The JSON of each source `serviceAccountToken` of a projected volume.
    pub fn token_sources_json<'a>(&'a self, volume: &Name) -> impl Iterator<Item = &'a str> + use<'a> {
        let prefix = format!("volumes/{volume}/projected/sources/");
        let is_token = move |path: &str| path.starts_with(&prefix) && path.ends_with(TOKEN_SOURCE);
        self.kept.iter().filter(move |(path, _)| is_token(path.as_str())).map(|(_, json)| json.as_str())
    }

    /// Makes the first source of a projected volume a token in the file `token`.
    pub(crate) fn set_token_source(&mut self, volume: &Name, expiration_seconds: u64) {
        self.kept.insert(
            format!("volumes/{volume}/projected/sources/0{TOKEN_SOURCE}").into(),
            format!(r#"{{"expirationSeconds":{expiration_seconds},"path":"token"}}"#).into(),
        );
    }

    /// Removes the kept fields of the volumes whose names begin with `prefix`.
    pub(crate) fn forget_kept_of_volumes(&mut self, prefix: &str) {
        let prefix = format!("volumes/{prefix}");
        self.kept.retain(|path, _| !path.as_str().starts_with(&prefix));
    }
}

impl ServiceSpec {
    /// Whether it has `sessionAffinity: ClientIP`.
    pub(crate) fn has_client_affinity(&self) -> bool {
        value(&self.kept, "sessionAffinity") == "ClientIP"
    }

    /// Whether it is a load balancer with `allocateLoadBalancerNodePorts: false`.
    pub(crate) fn declines_node_ports(&self) -> bool {
        let json = self.kept.get(&"allocateLoadBalancerNodePorts".into());
        self.exposure == Exposure::LoadBalancer && json.is_some_and(|json| json.as_str() == "false")
    }
}

impl ClaimSpec {
    /// Whether its volume is to begin with the data of a snapshot or of another claim. Only a provisioner reads which.
    pub(crate) fn has_data_source(&self) -> bool {
        self.kept.iter().any(|(path, _)| ["dataSource", "dataSourceRef"].contains(&path.as_str()))
    }
}

/// The calls of a node for which a volume can name a secret.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NodeCall {
    Stage,
    Publish,
    Expand,
}

impl NodeCall {
    const ALL: [Self; 3] = [Self::Stage, Self::Publish, Self::Expand];

    const fn secret_path(self) -> &'static str {
        match self {
            Self::Stage => "csi/nodeStageSecretRef",
            Self::Publish => "csi/nodePublishSecretRef",
            Self::Expand => "csi/nodeExpandSecretRef",
        }
    }
}

impl VolumeSpec {
    pub(crate) fn fs_type(&self) -> Name {
        value(&self.kept, "csi/fsType").as_str().unwrap_or_default().into()
    }

    pub(crate) fn mount_options(&self) -> Vec<Name> {
        texts(&value(&self.kept, "mountOptions"))
    }

    pub(crate) fn attributes(&self) -> Labels {
        text_map(&value(&self.kept, "csi/volumeAttributes"))
    }

    pub(crate) fn secret_of(&self, call: NodeCall) -> Option<Key> {
        let reference = value(&self.kept, call.secret_path());
        Some(Key::new(reference["namespace"].as_str()?, reference["name"].as_str()?))
    }

    /// Whether a CSI driver attaches and mounts both with the same arguments, apart from the mount options.
    pub(crate) fn has_source_of(&self, other: &Self) -> bool {
        let is_same = |path: &str| value(&self.kept, path) == value(&other.kept, path);
        self.fs_type() == other.fs_type()
            && self.attributes() == other.attributes()
            && is_same("csi/controllerPublishSecretRef")
            && NodeCall::ALL.into_iter().all(|call| is_same(call.secret_path()))
    }

    /// Whether a node needs this secret for the volume.
    pub(crate) fn names_secret(&self, secret: &Key) -> bool {
        NodeCall::ALL.into_iter().any(|call| self.secret_of(call).as_ref() == Some(secret))
    }
}

impl ClassSpec {
    /// The nodes for which its volumes may be provisioned; empty is all.
    pub(crate) fn allowed_topologies(&self) -> Vec<NodeTerm> {
        let requirement = |one: &Value| Requirement {
            key: one["key"].as_str().unwrap_or_default().into(),
            operator: Operator::In,
            values: texts(&one["values"]),
        };
        let term = |term: &Value| NodeTerm {
            labels: elements(&term["matchLabelExpressions"]).map(requirement).collect(),
            ..NodeTerm::default()
        };
        elements(&value(&self.kept, "allowedTopologies")).map(term).collect()
    }
}

/// Null if the field is absent.
fn value(kept: &KeptFields, path: &str) -> Value {
    let field = kept.iter().find(|(known, _)| known.as_str() == path);
    field.and_then(|(_, json)| serde_json::from_str(json.as_str()).ok()).unwrap_or_default()
}

pub(crate) fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn texts(list: &Value) -> Vec<Name> {
    elements(list).filter_map(Value::as_str).map(Name::new).collect()
}

/// The entries of a map whose values are texts.
pub(crate) fn text_map(map: &Value) -> Labels {
    let entries = map.as_object().into_iter().flatten();
    entries.filter_map(|(key, value)| Some((Name::new(key), Name::new(value.as_str()?)))).collect()
}
