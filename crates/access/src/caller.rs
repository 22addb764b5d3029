//! The caller of a server.

use std::fmt;

use domain_types::role::Role;

use crate::rights::{Right, rights_of};
use crate::token::Grant;

/// The caller of a server, once it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// Nobody was asked, because the server is open to everybody. The user is known if the call came from this machine.
    Anybody { user: Option<u32> },
    /// Somebody without a token, on a server that wants one. The user is known if the call came from this machine.
    Unknown { user: Option<u32> },
    /// A program of a user of this machine whom the server trusts.
    User { user: u32 },
    /// The holder of a token.
    Holder(Grant),
    /// A user of the Kubernetes API whose request its roles allow, by the name that events have for it.
    Permitted(String),
}

impl Caller {
    /// Whether the caller has this right.
    #[must_use]
    pub fn may(&self, right: Right) -> bool {
        match self {
            // A trusted user can read the keys of the cluster anyway.
            Self::Anybody { .. } | Self::User { .. } => true,
            Self::Permitted(_) => [Right::Anybody, Right::View, Right::Admin].contains(&right),
            Self::Unknown { .. } => right == Right::Anybody,
            Self::Holder(grant) => right == Right::Anybody || rights_of(grant.role).contains(&right),
        }
    }

    /// Whether the caller may speak for a node. Agents may speak for their own node only.
    #[must_use]
    pub fn may_speak_for_node(&self, node: &str) -> bool {
        match self {
            Self::Holder(grant) if grant.role == Role::Node => grant.name == node,
            _ => self.may(Right::Node),
        }
    }
}

/// The name that events have for the caller: `user/1000`, `token/anna`, `account/shop/db`, `node/n7`, `server/s2`. Empty if nobody was asked.
impl fmt::Display for Caller {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anybody { user: None } | Self::Unknown { user: None } => Ok(()),
            Self::Anybody { user: Some(user) } | Self::Unknown { user: Some(user) } | Self::User { user } => {
                write!(formatter, "user/{user}")
            }
            Self::Permitted(name) => formatter.write_str(name),
            Self::Holder(Grant { role, name, .. }) => match role {
                Role::Node | Role::Server => write!(formatter, "{}", role.key(name)),
                Role::Admin | Role::View | Role::JoinServer | Role::JoinNode => write!(formatter, "token/{name}"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_speak_for_themselves_alone() {
        let holder =
            |role, name: &str| Caller::Holder(Grant { role, name: name.to_owned(), number: 0, expires_at_s: 0 });
        // The caller, its name in events, and whether it may speak for node n7 and node n8.
        let table = [
            (Caller::User { user: 1_000 }, "user/1000", [true; 2]),
            (Caller::Anybody { user: None }, "", [true; 2]),
            (Caller::Unknown { user: Some(1_000) }, "user/1000", [false; 2]),
            (holder(Role::Admin, "anna"), "token/anna", [false; 2]),
            (holder(Role::View, "n7"), "token/n7", [false; 2]),
            (holder(Role::JoinNode, "n7"), "token/n7", [false; 2]),
            (holder(Role::Node, "n7"), "node/n7", [true, false]),
            (holder(Role::Server, "s2"), "server/s2", [false; 2]),
        ];
        for (caller, name, expected) in table {
            let nodes = ["n7", "n8"].map(|node| caller.may_speak_for_node(node));
            assert_eq!((caller.to_string().as_str(), nodes), (name, expected), "{caller:?}");
        }
    }
}
