//! The targets of a command, before a cluster has resolved them.

use std::fmt;
use std::ops::Deref;

use crate::selectors::SomePods;
use crate::{Endpoint, Error, ProcessName, Selector};

pub(crate) const ACCOUNT_PREFIX: &str = "account/";

/// One target. Each verb refuses the sorts that it does not take, so any text is a target at first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// An empty namespace stands for that of the command.
    Selector(Selector),
    /// `NAME` or `NAMESPACE/NAME` of a service account.
    Account(String),
    /// The ID of an active fault.
    Fault(u64),
    /// A text such as `pod/{primary}`, whose pick or parameter a scenario has yet to fill in.
    Template(String),
    Invalid(String),
}

impl Target {
    /// A pod in the namespace of the command.
    pub fn pod(name: &str) -> Self {
        Self::Selector(Selector::Named(Endpoint::Pod { namespace: String::new(), name: name.to_owned() }))
    }

    /// The node of a pod in the namespace of the command.
    pub fn node_of(pod: &str) -> Self {
        Self::Selector(Selector::NodeOf(Endpoint::Pod { namespace: String::new(), name: pod.to_owned() }))
    }

    /// The pod that a pick of the scenario stands for.
    pub fn picked_pod(pick: &str) -> Self {
        Self::Template(format!("pod/{{{pick}}}"))
    }

    pub fn node_of_pick(pick: &str) -> Self {
        Self::Template(format!("node of {}", Self::picked_pod(pick)))
    }

    /// The service account `NAMESPACE/NAME`, for a command in the default namespace.
    pub fn account(account: &str) -> Self {
        Self::Account(account.strip_prefix("default/").unwrap_or(account).to_owned())
    }

    /// The selector that it is in a command with this namespace.
    pub fn selector(&self, namespace: &str) -> Result<Selector, Error> {
        let Self::Selector(mut selector) = self.clone() else { return Selector::parse(&self.to_string(), namespace) };
        if let Selector::Named(Endpoint::Pod { namespace: own, .. })
        | Selector::NodeOf(Endpoint::Pod { namespace: own, .. })
        | Selector::Pods(SomePods { namespace: own, .. }) = &mut selector
            && own.is_empty()
        {
            namespace.clone_into(own);
        }
        Ok(selector)
    }
}

impl From<&str> for Target {
    fn from(text: &str) -> Self {
        if text.contains('{') {
            return Self::Template(text.to_owned());
        }
        if let Some(account) = text.strip_prefix(ACCOUNT_PREFIX) {
            return Self::Account(account.to_owned());
        }
        let target = text.parse().map(Self::Fault).or_else(|_| Selector::parse(text, "").map(Self::Selector));
        target.unwrap_or_else(|_| Self::Invalid(text.to_owned()))
    }
}

impl From<ProcessName> for Target {
    fn from(name: ProcessName) -> Self {
        Self::Selector(Selector::Named(name.into()))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pod = |namespace: &str, name: &str| match namespace {
            "" => format!("pod/{name}"),
            _ => format!("pod/{namespace}/{name}"),
        };
        match self {
            Self::Selector(Selector::Named(Endpoint::Pod { namespace, name })) => f.write_str(&pod(namespace, name)),
            Self::Selector(Selector::NodeOf(Endpoint::Pod { namespace, name })) => {
                write!(f, "node of {}", pod(namespace, name))
            }
            Self::Selector(selector) => selector.fmt(f),
            Self::Account(account) => write!(f, "{ACCOUNT_PREFIX}{account}"),
            Self::Fault(id) => id.fmt(f),
            Self::Template(text) | Self::Invalid(text) => f.write_str(text),
        }
    }
}

/// The targets in one argument, which has commas between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Targets(pub Vec<Target>);

impl Deref for Targets {
    type Target = [Target];

    fn deref(&self) -> &[Target] {
        &self.0
    }
}

impl From<&str> for Targets {
    fn from(text: &str) -> Self {
        Self(text.split(',').map(Target::from).collect())
    }
}

impl From<Target> for Targets {
    fn from(target: Target) -> Self {
        Self(vec![target])
    }
}

pub(crate) fn joined(targets: &[Target]) -> String {
    targets.iter().map(Target::to_string).collect::<Vec<_>>().join(",")
}
