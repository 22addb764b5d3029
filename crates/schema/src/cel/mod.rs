//! The Common Expression Language, as Kubernetes has it in the rules of definitions and in the conditions of webhooks.
//!
//! The library `cel` parses and evaluates expressions. This module adds the check of types, the values and the functions of
//! Kubernetes, an estimate of the cost, and a limit on it. [`validation`](crate::validation) applies rules to objects.
//!
//! Some results have no bound in any schema, so their estimated cost is too high, as in Kubernetes.
//! `'is %d'.format([self])` passes in place of `'is ' + string(self)`, and `!has(self.a) || self.a.all(…)` in place of
//! `self.?a.orValue([]).all(…)`.
//!
//! In an evaluation, a macro counts its whole body for each element, even if it ends early. When a write is compared
//! with the fields that a broken rule reads, a list without keys counts as one field.

mod check;
mod conditions;
mod containers;
mod convert;
pub(crate) mod cost;
mod equality;
mod estimate;
mod functions;
mod program;
mod rewrite;
mod rule;
mod signatures;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use conditions::compile_condition;
pub use conditions::{ConditionError, condition_warnings, matches};
pub(crate) use convert::{convert, convert_root};
pub(crate) use estimate::{Sizes, bound};
pub(crate) use program::{Compiler, Program, isolated};
pub(crate) use rule::{Breach, Operands, Rule, RuleTree, VALIDATIONS};
pub(crate) use types::Type;

/// The result of a part of an evaluation.
type Outcome<T> = Result<T, cel::ExecutionError>;
