//! A deterministic simulator for the cores, and the checkers that judge its histories.
//!
//! Everything in a run follows from its seed. The checkers know nothing of the world: they read a history, and that of
//! a real cluster serves them as well.

pub mod chance;
pub mod checker;
pub mod digest;
pub mod elections;
pub mod focus;
pub mod generate;
pub mod history;
pub mod judge;
pub mod log;
#[cfg(feature = "mutants")]
pub mod proof;
pub mod recording;
mod rivals;
mod run;
pub mod scenario;
pub mod scene;
mod shrink;
pub mod timeline;
mod world;

pub use run::{Judged, judged, judged_by, judged_quiet, judged_twice, run, twice};
pub use shrink::{shrink, shrink_list};
pub use world::{Ended, SETS, Witness, World};
