//! A pod that is picked by its labels, and by a command that succeeds for it.

use std::fmt;

use serde::Deserialize;

use super::pods::Pods;
use super::words::Words;

#[derive(Clone, Debug)]
pub(crate) struct PodPick {
    pub(crate) pods: Pods,
    /// A command line for a shell, or the words of a program.
    pub(crate) command: Option<Words>,
    /// The pods in one of which the command runs. `None`: it runs in each candidate.
    pub(crate) askers: Option<Pods>,
    /// The picks whose pods it must not be.
    pub(crate) except: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FilePodPick {
    #[serde(default)]
    selector: String,
    namespace: Option<String>,
    container: Option<String>,
    #[serde(rename = "where")]
    command: Option<Words>,
    #[serde(rename = "in")]
    askers: Option<String>,
    except: Option<Words>,
}

impl PodPick {
    /// `fill` fills in the parameters of a text.
    pub(super) fn read(given: FilePodPick, fill: impl Fn(&str) -> String) -> Result<Self, String> {
        let command = match given.command {
            None if given.askers.is_some() => return Err("`in` needs `where`".to_owned()),
            None => None,
            Some(Words::Text(line)) => Some(Words::Text(fill(&line))),
            Some(Words::List(words)) if words.is_empty() => return Err("where: expected a command".to_owned()),
            Some(Words::List(words)) => Some(Words::List(words.iter().map(|word| fill(word)).collect())),
        };
        let pods = Pods {
            namespace: given.namespace.as_deref().map_or_else(|| "default".to_owned(), &fill),
            selector: fill(&given.selector),
            container: given.container.as_deref().map(&fill),
        };
        let askers =
            given.askers.map(|text| Pods::parse(shlex::split(&fill(&text)).unwrap_or_default())).transpose()?;
        let except = given.except.iter().flat_map(Words::texts).cloned().collect();
        Ok(Self { pods, command, askers, except })
    }
}

impl fmt::Display for PodPick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {}", self.pods)?;
        if !self.except.is_empty() {
            write!(f, ", other than {}", self.except.join(" and "))?;
        }
        match &self.command {
            Some(Words::Text(line)) => write!(f, ", for which `{}` succeeds", line.trim())?,
            Some(Words::List(words)) => write!(f, ", for which `{}` succeeds", words.join(" "))?,
            None => {}
        }
        self.askers.iter().try_for_each(|askers| write!(f, " in a {askers}"))
    }
}
