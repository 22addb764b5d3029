//! The decisions of Holdfast: objects, commands, events, the state and its planners. This crate uses no clock, no
//! randomness and no files: times and random numbers are arguments.

pub mod access;
pub mod address;
pub mod agent;
mod applied;
mod apply;
mod budget;
pub mod command;
pub mod config;
mod continuation;
mod decide;
mod draft;
pub mod driver;
pub mod event;
pub mod id;
mod labels;
mod level;
pub mod names;
pub mod object;
mod object_kind;
mod plan;
mod requests;
pub mod roll_call;
pub mod security;
mod server;
pub mod small_map;
pub mod spec;
mod state;
mod subject;
pub mod why;

pub use applied::AppliedBatch;
pub use apply::{ANNOTATION_CHANGE_CAUSE, LABEL_POD_INDEX, LABEL_POD_NAME, LABEL_REVISION};
pub use budget::{BudgetState, budget_state};
pub use command::{Command, Rejection, Request};
pub use draft::{Draft, Outcome};
pub use event::{Batch, Event, revisions_of};
pub use id::uid_text;
pub use level::EventLevel;
pub use names::Names;
pub use object_kind::ObjectKind;
pub use plan::{Assignments, Touch, Touched, assignment};
pub use requests::{REQUESTS_MAX, Requests};
pub use server::{SERVERS_MAX, changes_members};
pub use state::{PodIndex, State, packed};
pub use subject::subjects;
pub use why::{Explanation, Problem, Reason, explain, problems, storage_refusal};
