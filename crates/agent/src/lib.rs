//! The node shell: pods, volumes, names, tunnels; drives agent-core, and runs containers with container-runtime.

mod abilities;
pub mod config;
pub mod confinement;
mod csi;
pub mod layout;
mod machine;
mod monitor;
mod network;
mod node;
mod node_context;
mod pods;
mod privacy;
pub mod privileged;
pub mod probe;
mod pull;
mod session;
mod simulated;
mod tunnel;
pub mod volume;
pub mod workload;

pub use agent_core::{REASON_CONFIG, REASON_EVICTED};
pub use config::{AgentConfig, AgentError, RuntimeChoice, SHUTDOWN_GRACE_MS_DEFAULT};
pub use machine::SHARED_NETWORK;
pub use monitor::Monitor;
pub use network::ports;
pub use network::service_proxy::ServiceProxy;
pub use node::run;
pub use pods::IMAGE_PREFIX;
pub use pods::cleanup::{remains_of_node, remove_cgroups_of_node};
pub use pods::machine_view::dir_to_show;
pub use pods::milestones::is_restarting;
pub use pods::{environment, fake_clock, image, used_images};
pub use pull::{PullOptions, child as pull_child};
pub use session::joining::{has_token, join};
pub use simulated::run_simulated;
