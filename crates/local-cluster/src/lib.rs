//! Runs a whole cluster on one machine, with a process for every server and agent, and injects faults into it.
//!
//! All connections between these processes pass through proxies, which can cut or delay them. The library does not
//! speak gRPC and prints nothing: the caller asks the servers whether they are ready, and shows the notices of the
//! launcher.
//!
//! * [`up()`], [`up_detached`] and [`down()`] start and end a cluster.
//! * [`Recovery`] continues a cluster from one server, after most of them have lost their data.
//! * [`running_clusters`] finds those that run.
//! * [`control`] has the requests that a running launcher answers: its state, faults, more servers.
//! * [`kubeconfig`] has the file for Kubernetes clients.
//! * [`layout`] has the files of the data directory.
//! * [`process`] has the command lines of servers and agents.

mod access;
mod active_faults;
pub mod control;
mod damage;
mod data_loss;
mod elf;
mod held_port;
pub mod kubeconfig;
mod launcher;
pub mod layout;
pub mod link;
mod neighbours;
mod netns;
mod network_choice;
mod new_cluster;
mod node_options;
mod pod_networks;
pub mod process;
mod procfs;
pub mod record;
mod recovery;
mod running;
mod stable_port;
mod stop;
mod subvolume_owner;
#[cfg(test)]
mod tests;
mod up;

use console::refusal::{DESCRIBE_NODES, LIST_FAULTS, LIST_PODS};

pub use console::refusal::Refused;
pub use console::shell_word;
pub use container_runtime::processes::Identity;

pub use active_faults::{Begun, Faults};
pub use control::{Control, ProcessState, ProcessStatus, Request, Response, Status};
pub use data_loss::last_state;
pub use held_port::HeldPort;
pub use launcher::power_loss::can_lose_power;
pub use layout::{ClusterFile, Layout, NodeRecord};
pub use network_choice::NetworkChoice;
pub use node_options::{CLIENT_NODE_KEY, HOST_PROGRAMS_VARIABLE, NodeOptions, boolean_variable};
pub use recovery::Recovery;
pub use running::{RunningCluster, running_clusters};
pub use stop::{Stopped, down};
pub use subvolume_owner::subvolume_owner;
pub use up::{
    AGENTS_DEFAULT, AGENTS_MAX, HISTORY_BYTES_DEFAULT, Notice, Running, SERVERS_DEFAULT, SERVERS_MAX, UpOptions,
    is_running, last_lines, launch, status_when_ready, up, up_detached,
};
