//! The objects of the cluster as the Kubernetes API shows and takes them. An object is made from its record alone, so one `resourceVersion`
//! has one content. This crate knows neither HTTP nor a clock.
//!
//! Objects differ from those of Kubernetes in these rare cases, besides those of `docs/reference/differences.md`:
//!
//! * The protection finalizer of a claim or a volume is always last, and cannot be removed.
//! * A terminating namespace has only the conditions that are true. They name at most 10 finalizers, of the first 100
//!   objects of each kind.
//! * With readiness gates, `ContainersReady` has the start of the pod as its time.
//! * The Endpoints `kubernetes` have the address of their service, not those of the servers, because the agent of each
//!   node answers there.
//! * Each `VolumeAttachment` has a new name, `csi-VOLUME-REVISION` with two numbers, because the late write of a
//!   deposed attacher must not reach the next attachment.
//! * A read-only claim is stored as read-only mounts, so the two cannot be told apart. A CSI volume is therefore
//!   published read-only if its claim is `ReadOnlyMany`, or if all mounts of the pod are read-only. On CephFS,
//!   `fsGroup` skips the volumes that a pod only reads.
//! * The CRD formats `email`, `uri` and `creditcard` are checked only approximately.
//! * With `holdfast patch` or a kustomization, changing the type of `updateStrategy` also removes the fields of the old
//!   type. A `holdfast patch` that removes `replicas` from a set leaves the number unchanged.

pub mod changes;
mod columns;
mod custom;
mod daemon_set;
pub mod discovery;
mod endpoints;
mod events;
mod filter;
mod job;
mod json;
mod metadata;
mod migration;
mod objects;
mod parsed;
mod pod;
mod posted;
mod resize;
mod resource;
pub mod rights;
pub mod secrets;
mod similar_pods;
mod spelling;
mod stored_kinds;
pub mod table;
#[cfg(test)]
mod tests;
mod view;
pub mod webhooks;
mod workload;
pub mod write;

pub use columns::selector as selector_text;
pub use custom::Definitions;
pub use endpoints::replaced_by_selector;
pub use events::Notice;
pub use filter::Filter;
pub use json::to_text;
pub use migration::{migration, with_spelled_owners};
pub use resource::{Item, Resource};
pub use view::{Form, RowObject, View};

/// The minor version of Kubernetes whose API this is.
const MINOR_VERSION: u32 = 35;

/// The version as Kubernetes writes it, for a version of Holdfast.
fn git_version(own: &str) -> String {
    format!("v1.{MINOR_VERSION}.0+holdfast.{own}")
}
