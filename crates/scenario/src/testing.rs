//! Test helpers, also used by the crates that depend on this one.

use crate::planned::PlannedStep;
use crate::source::Values;
use crate::writing;
use crate::yaml::Yaml;

const VALID: &str = "invariant: a test has valid steps";

/// Reads a list of steps. They may have the parameters `cut`, `file` and `reboot`.
pub fn steps(text: &str) -> Vec<PlannedStep> {
    let mut values = Values::default();
    for (name, value) in [("cut", "30s"), ("reboot", "restart --new-boot"), ("file", "a b")] {
        values.add(name.to_owned(), value.to_owned()).expect(VALID);
    }
    Yaml::parse(text).expect(VALID).items().iter().map(|step| PlannedStep::read(step, &values, &values)).collect()
}

/// Asserts that the steps equal those in the YAML of `expected`.
#[track_caller]
pub fn assert_steps(found: &[PlannedStep], expected: &str) {
    assert_eq!(writing::steps(found), Yaml::parse(expected).expect(VALID));
}
