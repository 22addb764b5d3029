//! The types of Kubernetes as data. `kubernetes.txt` has the table, and `generate.py` makes it. The functions here walk a value
//! of JSON along its type.

mod conform;
pub mod defaults;
pub mod openapi;
pub mod protobuf;
mod table;
pub mod validation;

pub use conform::conform;
pub use table::Message;
