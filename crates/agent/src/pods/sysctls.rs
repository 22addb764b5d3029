//! The sysctls of a pod. The agent sets those of its network; each sandbox sets that of its shared memory.

use std::collections::BTreeMap;
use std::fs;
use std::io;

use agent_core::Failure;
use container_runtime::ids::SubordinateIds;
use domain::agent::AssignedPod;
use domain::security::Sysctl;
use pod_network::node::PodNamespace;

use super::run_spec::failure;
use crate::node_context::NodeContext;

/// The reason of Kubernetes for a pod whose node does not allow its sysctls.
const REASON_FORBIDDEN: &str = "SysctlForbidden";
/// Its value has the numbers of groups, which are others inside of a sandbox.
const GROUP_RANGE: &str = "net/ipv4/ping_group_range";

/// Checks that a pod has the namespaces for its sysctls, and sets those of its network.
pub(super) fn set(context: &NodeContext, pod: &AssignedPod, network: Option<&PodNamespace>) -> Result<(), Failure> {
    for sysctl @ Sysctl { name, value } in &pod.template.security.sysctls {
        let forbidden = |reason: &str| failure(REASON_FORBIDDEN, format!("sysctl {name} {reason}"));
        let path = sysctl.path().ok_or_else(|| forbidden("is not safe"))?;
        if !sysctl.is_of_network() {
            context
                .sandbox
                .ok_or_else(|| forbidden("needs a sandbox, and containers of this node are plain processes"))?;
            continue;
        }
        let network = network.filter(|_| !pod.template.has_node_network);
        let network = network.ok_or_else(|| forbidden("needs a network for each pod (holdfast up --network=pods)"))?;
        let is_mapped = path == GROUP_RANGE && !rustix::process::geteuid().is_root();
        let outside = is_mapped
            .then(|| groups_outside(value.as_str(), context.runtime.subordinate_ids(context.sandbox)))
            .flatten();
        // The kernel ignores an empty write.
        let line = format!("{}\n", outside.as_deref().unwrap_or(value.as_str()));
        let failed = |error: io::Error| {
            failure("StartFailed", format!("setting sysctl {name} to {:?}: {error}", value.as_str()))
        };
        network.within(|| fs::write(format!("/proc/sys/{path}"), line)).map_err(failed)?;
    }
    Ok(())
}

/// The paths below `/proc/sys` that a sandbox of the pod writes, with their values.
pub(super) fn of_sandbox(pod: &AssignedPod) -> BTreeMap<String, String> {
    let own = pod.template.security.sysctls.iter().filter(|sysctl| !sysctl.is_of_network());
    own.filter_map(|sysctl| Some((sysctl.path()?, sysctl.value.to_string()))).collect()
}

/// A range of the groups of a sandbox, as an ordinary user knows them; `None` if the text is no range with any group.
fn groups_outside(range: &str, ids: Option<SubordinateIds>) -> Option<String> {
    let mut numbers = range.split_whitespace().map(|number| number.parse::<u32>().ok());
    let (first, last) = (numbers.next()??, numbers.next()??);
    let own = rustix::process::getegid().as_raw();
    let outside = |group: u32| ids.and_then(|ids| ids.group_outside(group.min(ids.highest()))).unwrap_or(own);
    let [low, high] = [outside(first).min(outside(last)), outside(first).max(outside(last))];
    Some(if first <= last { format!("{low} {high}") } else { format!("{} {own}", outside(1)) })
}
