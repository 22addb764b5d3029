//! The node shell: pods, volumes, names, tunnels; drives agent-core, and runs containers with container-runtime.

pub mod config;
mod containers;
pub mod environment;
mod http_probe;
pub mod image;
mod joining;
pub mod layout;
mod local_volume;
mod machine;
mod membership;
mod milestones;
mod names;
mod node;
mod node_context;
pub mod pod_cleanup;
mod pod_names;
mod pods;
pub mod ports;
mod privacy;
mod privileges;
pub mod probe;
mod run_spec;
mod server_addresses;
mod service_proxy;
mod session;
mod simulated;
mod tunnel;
mod user_dirs;
pub mod volume;
pub mod workload;

pub use config::{AgentConfig, AgentError, RuntimeChoice, SHUTDOWN_GRACE_MS_DEFAULT};
pub use joining::{has_token, join};
pub use node::run;
pub use service_proxy::ServiceProxy;
pub use simulated::run_simulated;
