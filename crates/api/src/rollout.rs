//! The words of `RolloutStatusReply.state`.

/// Every pod that should have the present template has it, and is ready. No surplus pod is left.
pub const DONE: &str = "Done";
/// The cluster works on it, or waits for a program to become ready.
pub const PROGRESSING: &str = "Progressing";
/// It waits for something that the cluster cannot bring about itself.
pub const STUCK: &str = "Stuck";
