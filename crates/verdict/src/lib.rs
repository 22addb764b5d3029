//! Judges runs that are over. [`judge`] gives the [`Judgement`] of one [timeline](timeline::Timeline), and [`Cases`] sums up many. No other
//! crate can make or change a conclusion: `check` and the searches write scenarios and read judgements, and reports render them.
//!
//! [`evaluation`] decides the expectations. [`evidence`] says how much a client history proves, and `diagnosis` why a program has failed.

pub mod account_hits;
mod cases;
mod diagnosis;
pub mod end_state;
pub mod evaluation;
pub mod evidence;
mod judgement;
pub mod kills;
mod measures;
pub mod notes;
pub mod recovery;
pub mod testing;

pub use self::cases::{Case, Cases, Status};
pub use self::judgement::{Conclusion, FailureKind, Judgement, PROMISES, check_run, judge};
pub use self::measures::Measures;
