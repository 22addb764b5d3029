//! Converts a stored cluster that has the network `netns`, which versions up to 0.6.0 offered, to the network `pods`.
//!
//! Each node had a network namespace without a name, which ends with its last process, and a link to a bridge on the machine.
//! The bridge outlives a cluster that has crashed.

use std::io;

use pod_network::netlink::Netlink;

use crate::layout::{ClusterFile, Layout};
use crate::network_choice::NetworkChoice;
use crate::stop;
use crate::up::UpOptions;

/// Announces the conversion, if the next start makes one.
pub(crate) fn announce(layout: &Layout, options: &UpOptions, progress: &mut impl FnMut(&str)) -> anyhow::Result<()> {
    if ClusterFile::read(layout)?.is_some_and(|file| file.netns_range.is_some()) {
        let network = options.network.unwrap_or(NetworkChoice::Pods).argument();
        progress(&format!(
            "the network netns was removed: the cluster starts with the network {network}, and its pods restart with new addresses"
        ));
    }
    Ok(())
}

/// Ends the pods and removes the links of such a cluster. Returns its network from now on, or `None` for any other cluster.
/// The agents must have ended.
pub(crate) fn convert(layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<Option<NetworkChoice>> {
    if file.netns_range.is_none() {
        return Ok(None);
    }
    stop::end_nodes(layout, file)?;
    file.netns_range = None;
    Ok(Some(NetworkChoice::Pods))
}

/// Removes the bridge and the links of such a cluster from the machine.
pub(crate) fn remove_links(file: &ClusterFile) -> io::Result<()> {
    if file.netns_range.is_none() {
        return Ok(());
    }
    let bridge = format!("hf{}", file.cluster_id.get(..6).unwrap_or(&file.cluster_id));
    let netlink = Netlink::open()?;
    for node in file.nodes.keys() {
        netlink.remove_link(&format!("{bridge}{node}"))?;
    }
    netlink.remove_link(&bridge)
}
