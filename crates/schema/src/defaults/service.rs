//! The defaults of a service, and the fields that an update keeps or drops.

use super::edit::{Edit, EditOption};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const AFFINITY_SECONDS: u32 = 3 * 3600;

/// Tells whether a field applies to a spec.
type Applies = fn(&Value) -> bool;

/// The fields that apply only to some types of service.
const TYPE_DEPENDENT: [(&str, Applies); 9] = [
    ("clusterIP", has_cluster_ip),
    ("clusterIPs", has_cluster_ip),
    ("ipFamilies", has_cluster_ip),
    ("ipFamilyPolicy", has_cluster_ip),
    ("internalTrafficPolicy", has_cluster_ip),
    ("externalTrafficPolicy", is_external),
    ("allocateLoadBalancerNodePorts", is_load_balancer),
    ("loadBalancerClass", is_load_balancer),
    ("healthCheckNodePort", has_health_check),
];

fn has_cluster_ip(spec: &Value) -> bool {
    spec["type"] != "ExternalName"
}

fn is_load_balancer(spec: &Value) -> bool {
    spec["type"] == "LoadBalancer"
}

fn has_node_ports(spec: &Value) -> bool {
    spec["type"] == "NodePort" || is_load_balancer(spec)
}

fn is_external(spec: &Value) -> bool {
    has_node_ports(spec) || (has_cluster_ip(spec) && spec.has("externalIPs"))
}

fn has_health_check(spec: &Value) -> bool {
    is_load_balancer(spec) && spec["externalTrafficPolicy"] == "Local"
}

pub(crate) fn of_spec(spec: &mut Value) {
    spec.or("type", "ClusterIP");
    spec.or("sessionAffinity", "None");
    if spec["sessionAffinity"] == "None" {
        spec.unset("sessionAffinityConfig");
    } else if spec["sessionAffinity"] == "ClientIP" {
        let client = spec.child("sessionAffinityConfig").and_then(|config| config.child("clientIP"));
        client.then(|client| client.or("timeoutSeconds", AFFINITY_SECONDS));
    }
    for port in spec.each("ports") {
        port.or("protocol", "TCP");
        if !port.has("targetPort") || port["targetPort"] == 0 || port["targetPort"] == "" {
            port.set("targetPort", port["port"].as_i64().unwrap_or_default());
        }
    }
    if is_external(spec) {
        spec.or("externalTrafficPolicy", "Cluster");
    }
    if is_load_balancer(spec) {
        spec.or("allocateLoadBalancerNodePorts", true);
    }
    if has_cluster_ip(spec) {
        spec.or("internalTrafficPolicy", "Cluster");
    }
}

pub(super) fn assign_addresses(spec: &mut Value) {
    spec.mirror_first("clusterIP", "clusterIPs");
    if !has_cluster_ip(spec) {
        return;
    }
    // The endpoints of a headless service without a selector come from the user, and may be of either family.
    let is_unmanaged = spec["clusterIP"] == "None" && !spec.has("selector");
    spec.or("ipFamilyPolicy", if is_unmanaged { "RequireDualStack" } else { "SingleStack" });
    if is_unmanaged && spec["ipFamilyPolicy"] != "SingleStack" {
        spec.or("ipFamilies", ["IPv4", "IPv6"]);
    }
    spec.or("ipFamilies", ["IPv4"]);
}

pub(super) fn after_update(spec: &mut Value, former: &Value) {
    // A client that knows only `clusterIP` sends the old list back.
    if spec.has("clusterIP") && spec["clusterIP"] != former["clusterIP"] && spec["clusterIPs"] == former["clusterIPs"] {
        spec.unset("clusterIPs");
    }
    for (name, applies) in TYPE_DEPENDENT {
        if applies(former) && !applies(spec) && spec[name] == former[name] {
            spec.unset(name);
        }
    }
    if has_cluster_ip(former) && has_cluster_ip(spec) && !spec.has("clusterIP") {
        keep(spec, former, "clusterIP");
        keep(spec, former, "clusterIPs");
    }
    if has_cluster_ip(spec) {
        keep(spec, former, "ipFamilyPolicy");
    }
    // A change to one family releases the second one.
    if spec["ipFamilyPolicy"] == "SingleStack"
        && former["ipFamilyPolicy"] != "SingleStack"
        && spec["ipFamilies"] == former["ipFamilies"]
        && let Some(Value::Array(families)) = spec.get_mut("ipFamilies")
    {
        families.truncate(1);
    }
    if has_health_check(former) && has_health_check(spec) {
        keep(spec, former, "healthCheckNodePort");
    }
    if has_node_ports(former) {
        if has_node_ports(spec) {
            keep_node_ports(spec, former);
        } else if node_ports(spec).is_subset(&node_ports(former)) {
            for port in spec.each("ports") {
                port.unset("nodePort");
            }
        }
    }
    of_spec(spec);
}

fn keep(spec: &mut Value, former: &Value, name: &str) {
    if former.has(name) {
        spec.or(name, former[name].clone());
    }
}

fn ports(spec: &Value) -> impl Iterator<Item = &Value> {
    spec["ports"].as_array().into_iter().flatten()
}

fn node_ports(spec: &Value) -> BTreeSet<i64> {
    ports(spec).filter_map(|port| port["nodePort"].as_i64()).collect()
}

/// Gives each port the node port that its name had, unless the update assigns that number to another port.
fn keep_node_ports(spec: &mut Value, former: &Value) {
    let taken = node_ports(spec);
    let by_name: BTreeMap<_, _> =
        ports(former).filter_map(|port| Some((port["name"].as_str(), port["nodePort"].as_i64()?))).collect();
    for port in spec.each("ports") {
        if let Some(number) = by_name.get(&port["name"].as_str()).copied().filter(|number| !taken.contains(number)) {
            port.or("nodePort", number);
        }
    }
}
