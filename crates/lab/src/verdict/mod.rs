//! Judges runs that are over. [`judge`] gives the [`Judgement`] of one run, and [`Cases`] sums up many. No other module can make or
//! change a conclusion: `check` and the searches write scenarios and read judgements, and reports render them.
//!
//! `evaluation.rs` decides the expectations, and `checks.rs` asks the checkers of Holdfast. `evidence/` says how much a client history
//! proves, and `diagnosis/` why a program has failed.

pub(crate) mod account_hits;
mod cases;
pub(crate) mod causes;
pub(crate) mod checks;
mod diagnosis;
pub(crate) mod end_state;
pub(crate) mod evaluation;
pub(crate) mod evidence;
mod judgement;
pub(crate) mod kills;
pub(crate) mod notes;
pub(crate) mod recovery;
pub(crate) mod step_writes;
pub(crate) mod waiting;

pub(crate) use self::cases::{Case, Cases, Status};
#[cfg(test)]
pub(crate) use self::judgement::tests;
pub(crate) use self::judgement::{Conclusion, FailureKind, Judgement, PROMISES, judge};
