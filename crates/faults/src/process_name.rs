//! The names of the servers and agents of a local or simulated cluster.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Error;

/// The name of a process of the cluster: `s1` is server 1, `n1` the agent of node 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum ProcessName {
    /// A server, by its id.
    Server(u64),
    /// The agent of a node, by the number in its name.
    Node(u64),
}

impl ProcessName {
    /// The number of a node in the addresses of its pods.
    pub fn node_number(self) -> Option<u8> {
        match self {
            Self::Node(number) => number.try_into().ok(),
            Self::Server(_) => None,
        }
    }
}

impl fmt::Display for ProcessName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(id) => write!(f, "s{id}"),
            Self::Node(number) => write!(f, "n{number}"),
        }
    }
}

impl FromStr for ProcessName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let number =
            |rest: &str| rest.parse().ok().filter(|&number: &u64| number != 0 && !rest.starts_with(['0', '+']));
        let name = match text.split_at_checked(1) {
            Some(("s", rest)) => number(rest).map(Self::Server),
            Some(("n", rest)) => number(rest).map(Self::Node),
            _ => None,
        };
        name.ok_or_else(|| Error::InvalidName {
            text: text.to_owned(),
            expected: "a server (s1, s2, …) or a node (n1, n2, …)",
        })
    }
}

impl TryFrom<String> for ProcessName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<ProcessName> for String {
    fn from(name: ProcessName) -> Self {
        name.to_string()
    }
}
