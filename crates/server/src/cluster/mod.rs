//! The other servers: how this one becomes a member of their group, and its connections to them.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod joining;
pub(crate) mod membership;
pub(crate) mod peers;
