//! The types of Kubernetes as data. `kubernetes.txt` has the table, and `generate.py` makes it. The functions here walk a value
//! of JSON along its type.

#[cfg(test)]
mod arbitrary;
mod conform;
pub mod defaults;
pub mod managed;
mod normalize;
pub mod openapi;
pub mod protobuf;
mod quantity;
mod scalar;
mod table;
pub mod validation;

pub use conform::conform;
pub use normalize::{Mismatch, check, normalize};
pub use table::{Message, PatchStrategy};
