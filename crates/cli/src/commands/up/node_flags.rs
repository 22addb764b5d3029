//! The flags of `up` about the profile, images, addresses and zones. The launcher has them, too, and the cluster remembers them.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use faults::ProcessName;
use local_cluster::NodeOptions;

use crate::profile::ProfileName;
use crate::registry_flags::RegistryFlags;

#[derive(Debug, Args)]
pub(crate) struct NodeFlags {
    /// How closely the cluster follows Kubernetes [default: as at the last start, or quick].
    #[arg(long, value_enum)]
    profile: Option<ProfileName>,
    /// Give new volumes a directory lost+found, as the disks of most clouds have [default: as at the last start, or false].
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    lost_and_found: Option<bool>,
    /// Pull images from their registries; never run a host program in place of an image [default: as at the last start,
    /// or false].
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pull: Option<bool>,
    /// Run programs of this machine in place of images that are not loaded, whatever their tags say.
    /// HOLDFAST_HOST_PROGRAMS=true does the same [default: as at the last start, or false].
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    host_programs: Option<bool>,
    /// Directory that pods without an image see, besides the machine's programs; can be repeated. An empty value names none
    /// [default: as at the last start, or none].
    #[arg(long, value_name = "DIR")]
    show: Vec<OsString>,
    #[command(flatten)]
    registries: RegistryFlags,
    /// Addresses of pods, nodes and services [default: as at the last start; private with a new --pull, loopback without].
    #[arg(long, value_enum, value_name = "KIND")]
    pod_addresses: Option<PodAddresses>,
    /// Zones to assign to the nodes round-robin, in the label topology.kubernetes.io/zone [default: as at the last
    /// start, or none].
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = zone)]
    zones: Vec<String>,
    /// Keep this node for the clients of loads: it gets a taint that repels other pods [default: as at the last start, or
    /// none].
    #[arg(long, value_name = "NODE", value_parser = node)]
    client_node: Option<ProcessName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum PodAddresses {
    /// Addresses in 127.0.0.0/8, which the host can reach, too.
    Loopback,
    /// Addresses in 10.0.0.0/8, for programs that treat every loopback address as their own. Needs --network=pods.
    Private,
}

impl NodeFlags {
    pub(crate) fn options(&self) -> NodeOptions {
        let shown = self.show.iter().filter(|dir| !dir.is_empty()).map(PathBuf::from);
        NodeOptions {
            pulls: self.pull,
            has_host_programs: self.host_programs,
            shown: (!self.show.is_empty()).then(|| shown.collect()),
            registries: self.registries.options(),
            has_private_addresses: self.pod_addresses.map(|kind| kind == PodAddresses::Private),
            zones: self.zones.clone(),
            client_node: self.client_node,
            profile: self.profile.map(Into::into),
            adds_lost_and_found: self.lost_and_found,
        }
    }

    /// Each flag, and whether it is given.
    pub(super) const fn given(&self) -> [(&'static str, bool); 9] {
        [
            ("--profile", self.profile.is_some()),
            ("--lost-and-found", self.lost_and_found.is_some()),
            ("--pull", self.pull.is_some()),
            ("--host-programs", self.host_programs.is_some()),
            ("--show", !self.show.is_empty()),
            ("the flags for registries", self.registries.are_given()),
            ("--pod-addresses", self.pod_addresses.is_some()),
            ("--zones", !self.zones.is_empty()),
            ("--client-node", self.client_node.is_some()),
        ]
    }
}

fn node(text: &str) -> Result<ProcessName, String> {
    let node = text.parse().ok().filter(|name| matches!(name, ProcessName::Node(_)));
    node.ok_or_else(|| "expected a node, such as n4".to_owned())
}

fn zone(text: &str) -> Result<String, String> {
    api::name::check_label(text).map(|()| text.to_owned()).map_err(|error| error.to_string())
}
