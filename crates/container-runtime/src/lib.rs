//! Containers on one machine: starts them as plain processes or in sandboxes, keeps their logs, lets commands in, and leaves
//! nothing behind. It knows no pods, claims or servers: [`runtime::RunSpec`] says all there is to say of a container.
//!
//! The program that uses this crate is called *the agent* here. For each container it starts a *shim*, a process that
//! outlives the agent; the next agent adopts the container. Both use the container's directory, which [`container_dir`]
//! describes: read that first. Both, and the container's own first process, run the agent's program, under the [hidden
//! verbs](hidden_verb).
//!
//! From the top down; a module uses others of its own line and of the lines below, and none above:
//!
//! * for the agent: [`sandbox_probe`], [`exec_session`], [`exec`], [`runtime`], [`cleanup`];
//! * processes of their own: `verbs`, `shim`, `container_init`, `exec_init`, `container_exec`;
//! * the data of the shim: `output`, [`attach_sessions`], [`logs`];
//! * the properties of a container: [`container_dir`], [`sandbox`], [`cgroups`], [`privileges`], [`ids`], [`network`];
//! * tools that know no containers: [`processes`], [`marks`], [`mounts`], [`files`], [`streams`], [`terminal`], [`archive`],
//!   [`hostname`], [`open_files`], [`errors`], [`refusal`], `environment`, `mount_namespace`, `spawner`.

pub mod archive;
pub mod attach_sessions;
pub mod cgroups;
pub mod cleanup;
pub mod container_dir;
mod container_exec;
mod container_init;
mod environment;
pub mod errors;
pub mod exec;
mod exec_init;
pub mod exec_session;
pub mod files;
pub mod hostname;
pub mod ids;
mod lock_file;
pub mod logs;
pub mod marks;
mod mount_namespace;
pub mod mounts;
pub mod network;
pub mod open_files;
mod output;
pub mod privileges;
pub mod processes;
pub mod refusal;
pub mod runtime;
pub mod sandbox;
pub mod sandbox_probe;
mod shim;
mod spawner;
pub mod streams;
pub mod terminal;
mod verbs;

pub use verbs::hidden_verb;
