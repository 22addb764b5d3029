//! The type of an object, whether the table or a definition describes it.

use crate::custom::Version;
use crate::normalize::Mismatch;
use crate::table::Message;
use crate::validation::Cause;
use crate::{defaults, validation};
use serde_json::Value;

/// The type of an object.
#[derive(Clone, Copy, Debug)]
pub enum ObjectType<'a> {
    /// A kind of Kubernetes.
    BuiltIn(&'a Message),
    /// One version of a custom resource.
    Custom(&'a Version),
}

impl ObjectType<'_> {
    /// Fills in the defaults of a normalized object. A second call changes nothing.
    ///
    /// # Errors
    /// If the defaults of a custom resource are too large together.
    pub fn fill_defaults(self, object: &mut Value) -> Result<(), Mismatch> {
        match self {
            Self::BuiltIn(_) => defaults::fill(object),
            Self::Custom(version) => version.schema.fill_defaults(object)?,
        }
        Ok(())
    }

    /// Returns the faults of an object that has its defaults, at most 100. `former` is the object that an update replaces.
    #[must_use]
    pub fn validate(self, object: &Value, former: Option<&Value>) -> Vec<Cause> {
        match self {
            Self::BuiltIn(_) => validation::check(object, former),
            Self::Custom(version) => version.validate(object, former),
        }
    }
}

impl<'a> From<&'a Message> for ObjectType<'a> {
    fn from(message: &'a Message) -> Self {
        Self::BuiltIn(message)
    }
}

impl<'a> From<&'a Version> for ObjectType<'a> {
    fn from(version: &'a Version) -> Self {
        Self::Custom(version)
    }
}
