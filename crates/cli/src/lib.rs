//! The verbs for objects and clusters, and for servers and agents. A verb sends its requests and prints the result. All
//! decisions about objects are made by the servers, which the crate `client` finds and calls.
//!
//! * `verb.rs` lists the verbs for objects and clusters, and `globals.rs` has the options that all verbs take.
//! * `commands/` has a file for each verb, with its flags and the function that executes it.
//! * `kubeconfig/` keeps the token in the kubeconfig of a local cluster, and edits the kubeconfigs of the user.
//! * `output/` has the tables and the other forms of output.
//! * `past/` serves the past, which the crate `trace` reads, to the verbs.

mod any_object;
mod assertion;
pub mod assignments;
pub mod commands;
mod conflicts;
pub mod daemon;
mod deletion;
pub mod deployments;
pub mod differences;
mod exports;
mod fault_objects;
pub mod globals;
pub mod helmignore;
pub mod kinds;
mod kubeconfig;
pub mod kubernetes_api;
mod kubernetes_apply;
pub mod kustomize;
pub mod local;
pub mod local_files;
pub mod local_images;
pub mod manifests;
mod merge;
mod object_events;
pub mod options;
pub mod output;
pub mod past;
pub mod privileged;
pub mod profile;
pub mod registry_flags;
mod request_id;
mod served;
mod stored_object;
mod stuck_claims;
pub mod targets;
pub mod verb;
