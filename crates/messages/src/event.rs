//! Tells routine events from those that users want to see.

use crate::v1;

impl v1::Event {
    /// Whether it only records a consequence of other events: a changed status, or a new namespace and its built-in objects.
    #[must_use]
    pub fn is_note(&self) -> bool {
        matches!(self.r#type.as_str(), "NamespaceCreated" | "AccountCreated" | "BuiltInApplied" | "StatusNoted")
    }

    /// Whether it is a note, or about a lease or a posted event. Programs write those every few seconds.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        self.is_note() || matches!(self.kind.as_str(), "Lease" | "Event")
    }
}
