//! The rules for pods and pod templates, apart from their containers.

use super::field::Field;
use super::metadata::{check_annotations, check_labels};
use super::syntax::{IP, LABEL, LABEL_VALUE, POSITIVE, QUALIFIED, RELATIVE_PATH, SUBDOMAIN};
use super::{container, selector, storage};
use std::collections::BTreeSet;

pub(super) const EFFECTS: &[&str] = &["NoSchedule", "PreferNoSchedule", "NoExecute"];
const NAMESERVERS_MAX: usize = 3;

/// `claims` are the names of claim templates, which containers can mount like volumes.
pub(crate) fn check_template(template: &Field<'_>, claims: &[&str]) {
    // Kubernetes' paths leave out `metadata` here.
    let metadata = template.with(&template.value["metadata"]);
    check_labels(&metadata.at("labels"));
    check_annotations(&metadata.at("annotations"));
    check_spec(&template.at("spec"), claims);
}

pub(crate) fn check_spec(spec: &Field<'_>, claims: &[&str]) {
    let volumes = spec.at("volumes");
    volumes.items().for_each(|volume| check_volume(&volume));
    volumes.unique_by("name");
    let names = volumes.elements().filter_map(|volume| volume["name"].as_str());
    container::check_all(spec, &names.chain(claims.iter().copied()).collect());
    spec.at("ephemeralContainers").forbid("ephemeral containers cannot be set here");
    spec.at("restartPolicy").one_of(&["Always", "OnFailure", "Never"]);
    spec.at("preemptionPolicy").one_of(&["PreemptLowerPriority", "Never"]);
    spec.at("activeDeadlineSeconds").within(POSITIVE);
    for name in ["serviceAccountName", "nodeName", "priorityClassName", "runtimeClassName"] {
        spec.at(name).is(SUBDOMAIN);
    }
    spec.at("hostname").is(LABEL);
    spec.at("subdomain").is(LABEL);
    check_labels(&spec.at("nodeSelector"));
    check_dns(spec);
    check_tolerations(&spec.at("tolerations"));
    check_spread(&spec.at("topologySpreadConstraints"));
    for gate in spec.at("readinessGates").items() {
        gate.at("conditionType").is_even_if_absent(QUALIFIED);
    }
    if spec.value["hostPID"] == true && spec.value["shareProcessNamespace"] == true {
        let field = spec.at("securityContext").at("shareProcessNamespace");
        field.with(&true.into()).invalid("cannot be combined with hostPID");
    }
}

fn check_volume(volume: &Field<'_>) {
    volume.at("name").require_as(LABEL);
    volume.exactly_one(volume.entries().map(|(name, _)| name).filter(|name| *name != "name"), "volume source");
    for (source, name) in [
        ("configMap", "name"),
        ("secret", "secretName"),
        ("persistentVolumeClaim", "claimName"),
        ("hostPath", "path"),
        ("ephemeral", "volumeClaimTemplate"),
    ] {
        if volume.has(source) {
            volume.at(source).at(name).require();
        }
    }
    for source in ["configMap", "secret", "downwardAPI", "projected"] {
        volume.at(source).at("defaultMode").within(0..=0o777);
    }
    for item in ["configMap", "secret"].into_iter().flat_map(|source| volume.at(source).at("items").items()) {
        item.at("key").require();
        item.at("path").require_as(RELATIVE_PATH);
        item.at("mode").within(0..=0o777);
    }
    let template = volume.at("ephemeral").at("volumeClaimTemplate");
    if template.is_set() {
        storage::check_claim(&template.at("spec"));
    }
}

fn check_dns(spec: &Field<'_>) {
    spec.at("dnsPolicy").one_of(&["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"]);
    let config = spec.at("dnsConfig");
    let servers = config.at("nameservers");
    if spec.value["dnsPolicy"] == "None" && config.require().is_some() {
        servers.require();
    }
    if servers.count() > NAMESERVERS_MAX {
        servers.invalid(&format!("must have at most {NAMESERVERS_MAX} items"));
    }
    servers.items().for_each(|server| server.is(IP));
    for option in config.at("options").items().filter(|option| !option.has("name")) {
        option.missing("an option needs a name");
    }
}

pub(super) fn check_tolerations(tolerations: &Field<'_>) {
    for toleration in tolerations.items() {
        toleration.at("key").is(QUALIFIED);
        toleration.at("effect").one_of(EFFECTS);
        let operator = toleration.at("operator");
        if !toleration.has("key") && operator.text() != "Exists" {
            operator.invalid("must be \"Exists\" if there is no key");
        }
        // Kubernetes reports a bad value at the operator.
        let value = toleration.renamed("value", "operator");
        match operator.text() {
            "" | "Equal" => value.is(LABEL_VALUE),
            "Exists" if value.is_set() => value.invalid("\"Exists\" takes no value"),
            _ => operator.one_of(&["Equal", "Exists"]),
        }
        if toleration.has("tolerationSeconds") && toleration.value["effect"] != "NoExecute" {
            toleration.at("effect").invalid("must be \"NoExecute\" with tolerationSeconds");
        }
    }
}

fn check_spread(constraints: &Field<'_>) {
    let mut seen = BTreeSet::new();
    // Kubernetes reports the earlier of two equal constraints.
    for constraint in constraints.items().collect::<Vec<_>>().iter().rev() {
        constraint.at("maxSkew").within_even_if_absent(POSITIVE);
        constraint.at("minDomains").at_least(1);
        let key = constraint.at("topologyKey");
        key.require();
        let action = constraint.at("whenUnsatisfiable");
        let actions = ["DoNotSchedule", "ScheduleAnyway"];
        if !actions.contains(&action.text()) {
            action.unsupported(&actions);
        }
        if !seen.insert((key.text(), action.text())) {
            constraint.renamed("topologyKey", "{topologyKey, whenUnsatisfiable}").duplicate();
        }
        selector::check(&constraint.at("labelSelector"));
    }
}
