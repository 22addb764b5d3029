//! The compiled rules of a definition, and the verdict of one rule on one value.

use super::containers::Record;
use super::equality::equal;
use super::program::{Program, RunError};
use cel::common::types::CelOptional;
use cel::common::value::Val;
use std::collections::BTreeMap;

/// The keyword of a schema that has its rules.
pub(crate) const VALIDATIONS: &str = "x-kubernetes-validations";
/// The longest result of a `messageExpression` that is shown.
const MESSAGE_BYTES_MAX: usize = 5 << 10;

/// The rules of a schema and of its parts. Parts without rules are left out.
#[derive(Debug, Default)]
pub(crate) struct RuleTree {
    pub(crate) rules: Vec<Rule>,
    pub(crate) properties: BTreeMap<String, Self>,
    /// The rules for the elements of a list, or for the values of a map.
    pub(crate) members: Option<Box<Self>>,
}

impl RuleTree {
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.properties.is_empty() && self.members.is_none()
    }
}

#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) source: String,
    pub(crate) program: Program,
    /// Whether it reads `oldSelf`.
    pub(crate) is_transition: bool,
    pub(crate) is_old_optional: bool,
    pub(crate) message: Option<String>,
    pub(crate) message_program: Option<Program>,
    pub(crate) reason: String,
    /// The path of the reported field, from the checked value on.
    pub(crate) field_path: Option<String>,
}

/// The values of `self` and `oldSelf`.
pub(crate) struct Operands {
    pub(crate) new: Box<dyn Val>,
    pub(crate) old: Option<Box<dyn Val>>,
}

/// How a value fails a rule, with the message.
pub(crate) enum Breach {
    False(String),
    Error(String),
}

impl Rule {
    /// Checks a value. A stored value may go on breaking the rule until a field changes that the rule reads.
    pub(crate) fn check(&self, operands: &Operands) -> Option<Breach> {
        let result = self.run(&self.program, operands);
        if matches!(result, Ok(cel::Value::Bool(true))) || !self.is_transition && self.is_former_breach(operands) {
            return None;
        }
        let shown = self.message.as_ref().unwrap_or(&self.source);
        let prefix = if self.message.is_some() { "" } else { "failed rule: " };
        Some(match result {
            Ok(_) => Breach::False(
                self.computed_message(operands).unwrap_or_else(|| format!("{prefix}{shown:.MESSAGE_BYTES_MAX$}")),
            ),
            Err(error) => Breach::Error(format!("{error} evaluating rule: {shown:.MESSAGE_BYTES_MAX$}")),
        })
    }

    fn run(&self, program: &Program, operands: &Operands) -> Result<cel::Value, RunError> {
        let new = ("self", operands.new.as_ref() as &dyn Val);
        match &operands.old {
            old if self.is_old_optional => program.run([new, ("oldSelf", &CelOptional::from(old.clone()))]),
            Some(old) => program.run([new, ("oldSelf", old.as_ref())]),
            None => program.run([new]),
        }
    }

    fn computed_message(&self, operands: &Operands) -> Option<String> {
        let program = self.message_program.as_ref().filter(|program| self.is_transition || !program.uses("oldSelf"))?;
        let Ok(cel::Value::String(text)) = self.run(program, operands) else { return None };
        let text = text.trim();
        ((1..=MESSAGE_BYTES_MAX).contains(&text.len()) && !text.contains('\n')).then(|| text.to_owned())
    }

    fn is_former_breach(&self, operands: &Operands) -> bool {
        let Some(old) = &operands.old else { return false };
        let is_unchanged = self.program.reads.iter().all(|path| {
            match [&operands.new, old].map(|root| select(root.as_ref(), &path[1..])) {
                [Ok(new), Ok(old)] => equal(new, old),
                [new, old] => new.err() == old.err(),
            }
        });
        // Sets are equal in any order, and a rule may depend on that.
        is_unchanged && !matches!(self.program.run([("self", old.as_ref() as &dyn Val)]), Ok(cel::Value::Bool(true)))
    }
}

/// The value at a path, or the index of the first name that is absent.
fn select<'a>(mut value: &'a dyn Val, path: &[String]) -> Result<&'a dyn Val, usize> {
    for (index, name) in path.iter().enumerate() {
        let Some(record) = value.downcast_ref::<Record>() else { break };
        value = record.select(name).ok_or(index)?;
    }
    Ok(value)
}
