//! The Pod Security standards `baseline` and `restricted`, in their latest version. The API rejects the other fields that they
//! forbid, such as `hostIPC`, `procMount` and unsafe sysctls.

use super::Refusal;
use crate::id::Name;
use crate::security::{ALL_CAPABILITIES, CONTAINER_CAPABILITIES};
use crate::spec::{Container, LocalSource, Template};
use crate::state::State;
use serde_json::Value;

/// The labels of a namespace that name a standard.
pub(super) const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
pub(super) const WARN: &str = "pod-security.kubernetes.io/warn";

const APP_ARMOR_ANNOTATION: &str = "container.apparmor.security.beta.kubernetes.io/";
const SE_LINUX_TYPES: [&str; 5] = ["", "container_t", "container_init_t", "container_kvm_t", "container_engine_t"];

/// Whether a container breaks a rule.
type Breaks<'a> = &'a dyn Fn(&Container) -> bool;

/// Checks a pod against the standard that a label of its namespace names.
pub(super) fn check(state: &State, namespace: &Name, label: &str, template: &Template) -> Result<(), Refusal> {
    let named = state.namespaces.get(namespace).and_then(|known| known.meta.labels.get(&label.into()));
    let (level, violations) = match named.map(Name::as_str) {
        None | Some("privileged") => return Ok(()),
        Some("baseline") => ("baseline", baseline(template)),
        // Kubernetes takes an unknown word for the strictest standard.
        Some(_) => ("restricted", [baseline(template), restricted(template)].concat()),
    };
    if violations.is_empty() { Ok(()) } else { Err(Refusal::PodSecurity { level, violations }) }
}

/// The broken rules of a pod, and then those of its containers, with their names.
fn broken(template: &Template, of_pod: &[(&str, bool)], of_containers: &[(&str, Breaks<'_>)]) -> Vec<String> {
    let mut all: Vec<String> =
        of_pod.iter().filter(|(_, is_broken)| *is_broken).map(|(rule, _)| (*rule).to_owned()).collect();
    for (rule, breaks) in of_containers {
        let names: Vec<&str> =
            template.every_container().filter(|one| breaks(one)).map(|one| one.name.as_str()).collect();
        if !names.is_empty() {
            all.push(format!("{rule} (container {})", names.join(" and ")));
        }
    }
    all
}

fn baseline(template: &Template) -> Vec<String> {
    // The setting of the pod counts even where a container overrides it.
    let has = |container: &Container, field: &str, is_forbidden: fn(&Value) -> bool| {
        is_forbidden(&template.security_json(None, field))
            || is_forbidden(&template.security_json(Some(&container.name), field))
    };
    let is_unconfined = |profile: &Value| profile["type"] == "Unconfined";
    let has_own_label = |options: &Value| {
        let text = |field: &str| options[field].as_str().unwrap_or_default();
        !SE_LINUX_TYPES.contains(&text("type")) || !text("user").is_empty() || !text("role").is_empty()
    };
    let is_default = |name: &Name| {
        name.as_str() != "NET_RAW" && CONTAINER_CAPABILITIES.contains(&name.as_str()) || name.as_str() == "MKNOD"
    };
    let has_host_path =
        template.local_volumes.iter().any(|volume| matches!(volume.source, LocalSource::HostPath { .. }));
    let mut annotations = template.annotations.iter().filter(|(key, _)| key.as_str().starts_with(APP_ARMOR_ANNOTATION));
    broken(
        template,
        &[
            ("host namespaces", template.has_node_network || template.asks_for_host_processes()),
            ("hostPath volumes", has_host_path),
            ("forbidden AppArmor profile", annotations.any(|(_, profile)| profile.as_str() == "unconfined")),
            ("probe or lifecycle host", template.has_probe_host()),
        ],
        &[
            ("privileged", &|one| one.security.is_privileged),
            ("non-default capabilities", &|one| !one.security.added_capabilities.iter().all(is_default)),
            ("hostPort", &|one| one.ports.iter().any(|port| port.host_port != 0)),
            ("forbidden AppArmor profile", &|one| has(one, "appArmorProfile", is_unconfined)),
            ("seLinuxOptions", &|one| has(one, "seLinuxOptions", has_own_label)),
            ("seccompProfile Unconfined", &|one| has(one, "seccompProfile", is_unconfined)),
            ("hostProcess", &|one| has(one, "windowsOptions", |options| options["hostProcess"] == true)),
        ],
    )
}

fn restricted(template: &Template) -> Vec<String> {
    let pod = &template.security;
    let has_capabilities = |one: &Container| {
        one.security.dropped_capabilities.iter().all(|name| name.as_str() != ALL_CAPABILITIES)
            || one.security.added_capabilities.iter().any(|name| name.as_str() != "NET_BIND_SERVICE")
    };
    broken(
        template,
        &[("runAsUser=0", pod.run_as_user == Some(0)), ("runAsNonRoot=false", pod.run_as_non_root == Some(false))],
        &[
            ("allowPrivilegeEscalation != false", &|one| one.security.allows_escalation != Some(false)),
            ("unrestricted capabilities", &has_capabilities),
            ("runAsNonRoot != true", &|one| one.security.run_as_non_root.or(pod.run_as_non_root) != Some(true)),
            ("runAsUser=0", &|one| one.security.run_as_user == Some(0)),
            ("no seccompProfile", &|one| template.seccomp_type(&one.name).is_none()),
        ],
    )
}
