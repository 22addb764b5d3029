//! The types of Kubernetes as data. `kubernetes.txt` has the table, and `generate.py` makes it. The functions here walk a value
//! of JSON along its type, which is a type of the table or the schema of a custom resource.

#[cfg(test)]
mod arbitrary;
pub mod cel;
mod conform;
pub mod custom;
pub mod defaults;
pub mod json_path;
mod kinds;
pub mod managed;
mod normalize;
mod object_type;
pub mod openapi;
pub mod protobuf;
mod scalar;
pub mod size;
mod table;
pub mod validation;

pub use conform::conform;
pub use kinds::has_rules;
pub use normalize::{Mismatch, check, normalize};
pub use object_type::ObjectType;
pub use table::{Message, PatchStrategy};

pub use domain_types::quantity;
