//! Conversions between the messages of users (`v1`) and the objects of the domain. They refuse only what the domain cannot hold,
//! or what is beyond a limit of Holdfast. So a caller must also apply the rules of Kubernetes, which `schema::validation` has for
//! both APIs: see [`broken_rules`](crate::manifest::broken_rules). The domain has the rules that depend on other objects.

mod affinity;
mod bare_pod;
mod budget;
mod check;
mod command;
mod config;
mod env;
mod event;
mod findings;
mod local_volume;
mod meta;
mod node;
mod owners;
mod pod;
mod probe;
mod record;
mod rollout;
mod security;
mod service;
mod set;
mod storage;
mod template;
mod template_out;
mod why;
mod workload;

pub use bare_pod::{pod_from_wire, tolerations_of};
pub use budget::{budget_from_wire, budget_to_wire};
pub use check::FieldError;
pub use command::{Desired, command_from_wire, object_from_wire};
pub use config::{config_map_from_wire, config_map_to_wire, secret_from_wire, secret_to_wire};
pub use event::{events_to_wire, sentence};
pub use findings::findings;
pub use messages::object::LAST_APPLIED;
pub use meta::{DEFAULT_NAMESPACE, finalizers_of, marks_of, namespace_of};
pub use node::node_to_wire;
pub use owners::{owners_from_wire, reference_to_wire, template_meta_from_wire};
pub use pod::{address_text, pod_to_wire, pod_without_spec_to_wire};
pub use record::record_to_wire;
pub use rollout::rollout_of;
pub(crate) use security::capability_name;
pub use service::{endpoints_to_wire, service_from_wire, service_to_wire};
pub(crate) use set::revision_to_wire;
pub use set::{REPLICAS_MAX, replicas_from_wire, set_from_wire, set_onto, set_revisions_to_wire, set_to_wire};
pub use storage::{
    access_to_wire, attachment_to_wire, claim_from_wire, claim_onto, claim_to_wire, class_from_wire, class_to_wire,
    drops_claim, volume_from_wire, volume_onto, volume_to_wire,
};
pub use template_out::template_to_wire;
pub use why::{problem_to_wire, why_to_wire};
pub use workload::{
    workload_from_wire, workload_selector_from_wire, workload_selector_to_wire, workload_template_from_wire,
};
