//! A group of pods that a scenario selects by labels.

use std::fmt;

use clap::Parser;

use crate::Error;

/// The placeholder for a picked pod until the pick is resolved.
pub(crate) const UNKNOWN_POD: &str = "picked-pod";

/// The pods that match a label selector, and the container to use in each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    pub namespace: String,
    /// A label selector. An empty one selects all pods.
    pub selector: String,
    /// `None` means the first container.
    pub container: Option<String>,
}

/// The value of a field `in`.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
struct In {
    #[arg(short = 'l', long, default_value = "")]
    selector: String,
    #[arg(short, long, default_value = "default")]
    namespace: String,
    #[arg(short, long)]
    container: Option<String>,
}

impl Pods {
    /// Parses the words of a field `in`.
    pub(crate) fn parse(words: Vec<String>) -> Result<Self, Error> {
        let is_of_pods = words.first().is_some_and(|kind| ["pods", "pod", "po"].contains(&kind.as_str()));
        match In::try_parse_from(words) {
            Ok(In { selector, namespace, container }) if is_of_pods => Ok(Self { namespace, selector, container }),
            _ => Err("in: expected `pods -l LABELS`, which may have `-n NAMESPACE` and `-c CONTAINER`".into()),
        }
    }

    /// Parses the words of a step's field `hits`.
    pub(crate) fn parse_hits(words: Vec<String>) -> Result<Self, Error> {
        let pods = Self::parse(words).ok().filter(|pods| pods.container.is_none());
        let pods = pods.ok_or("expected `pods -l LABELS`, which may have `-n NAMESPACE`")?;
        api::selector::Selector::parse(&pods.selector).map_err(|error| error.to_string())?;
        Ok(pods)
    }
}

impl fmt::Display for Pods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod in the namespace {:?}", self.namespace)?;
        if !self.selector.is_empty() {
            write!(f, " with the labels {}", self.selector)?;
        }
        self.container.iter().try_for_each(|name| write!(f, " with a container {name:?}"))
    }
}
