//! The objects of the cluster as the Kubernetes API shows and takes them. An object is made from its record alone, so one `resourceVersion`
//! has one content. This crate knows neither HTTP nor a clock.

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
mod similar_pods;
mod spelling;
mod stored_kinds;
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
