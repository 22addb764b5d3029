//! The roles of tokens, and the keys under which the state lists tokens.

use crate::id::Name;

/// What a token is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A person or a program that may do everything.
    Admin,
    /// A person or a program that may look at everything but secrets.
    #[default]
    View,
    /// The agent of the node that the token names.
    Node,
    /// The server that the token names.
    Server,
    /// A new server, which may join once.
    JoinServer,
    /// The agent of the new node that the token names, which may join once.
    JoinNode,
}

impl Role {
    /// Every role.
    pub const ALL: [Self; 6] = [Self::Admin, Self::View, Self::Node, Self::Server, Self::JoinServer, Self::JoinNode];

    /// The word for it in tokens, requests and tables.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::View => "view",
            Self::Node => "node",
            Self::Server => "server",
            Self::JoinServer => "join-server",
            Self::JoinNode => "join-node",
        }
    }

    /// The role with this word.
    #[must_use]
    pub fn of_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.word() == word)
    }

    /// The key of a token with this role, which was made for this name.
    #[must_use]
    pub fn key(self, name: &str) -> Name {
        match self {
            Self::Node => format!("{NODE}{name}").into(),
            Self::Server => format!("{SERVER}{name}").into(),
            Self::Admin | Self::View | Self::JoinServer | Self::JoinNode => name.into(),
        }
    }

    /// Whether a token with this role works only once.
    #[must_use]
    pub const fn works_once(self) -> bool {
        matches!(self, Self::JoinServer | Self::JoinNode)
    }
}

/// The start of the keys of agents' tokens.
const NODE: &str = "node/";
/// The start of the keys of servers' tokens.
const SERVER: &str = "server/";

/// The role of the tokens with this key that servers and launchers sign without asking the state.
#[must_use]
pub fn role_of_key(key: &str) -> Role {
    match key {
        _ if key.starts_with(NODE) => Role::Node,
        _ if key.starts_with(SERVER) => Role::Server,
        _ => Role::Admin,
    }
}

/// Whether the tokens with this key are those of an agent or a server.
#[must_use]
pub fn is_of_process(key: &str) -> bool {
    key.starts_with(NODE) || key.starts_with(SERVER)
}
