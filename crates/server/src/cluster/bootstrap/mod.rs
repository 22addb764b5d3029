//! The first start of a server: alone, as one of the initial members of a group, or as a new member of a running one.

pub(crate) mod group;
pub(crate) mod member_id;
pub(crate) mod single;
