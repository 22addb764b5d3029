//! A pick that selects a pod by its labels and by a test command.

use std::fmt;

use serde::Deserialize;

use super::Load;
use super::model_load::ClientKind;
use super::pods::Pods;
use super::words::Words;
use crate::Error;

#[derive(Clone, Debug)]
pub struct PodPick {
    pub pods: Pods,
    /// A command line for a shell, or the words of a program.
    pub command: Option<Words>,
    /// If set, the command runs in one of these pods. If `None`, it runs in each candidate pod.
    pub askers: Option<Pods>,
    /// The names of other picks, whose pods this one must avoid.
    pub except: Vec<String>,
    pub role: Option<LoadRole>,
}

/// The role that a pod must have in the database of a load.
#[derive(Clone, Debug)]
pub struct LoadRole {
    load_name: String,
    pub is_primary: bool,
    /// `None` until the loads are read.
    pub load: Option<Box<Load>>,
}

impl LoadRole {
    const fn name(&self) -> &'static str {
        if self.is_primary { "primary" } else { "replica" }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FilePodPick {
    #[serde(default)]
    selector: String,
    namespace: Option<String>,
    container: Option<String>,
    #[serde(rename = "where")]
    command: Option<Words>,
    #[serde(rename = "in")]
    askers: Option<String>,
    except: Option<Words>,
    primary_of: Option<String>,
    replica_of: Option<String>,
}

impl PodPick {
    /// Validates the fields and builds the pick. `fill` substitutes parameters in a string.
    pub(crate) fn read(given: FilePodPick, fill: impl Fn(&str) -> String) -> Result<Self, Error> {
        let names_pods = !given.selector.is_empty() || given.namespace.is_some() || given.container.is_some();
        let role = match (given.primary_of, given.replica_of) {
            (None, None) => None,
            (Some(_), Some(_)) => return Err("expected `primaryOf` or `replicaOf`, not both".into()),
            _ if names_pods || given.command.is_some() => {
                return Err("`primaryOf` and `replicaOf` take the pods of their load, and go only with `except`".into());
            }
            (Some(load_name), None) => Some(LoadRole { load_name, is_primary: true, load: None }),
            (None, Some(load_name)) => Some(LoadRole { load_name, is_primary: false, load: None }),
        };
        let command = match given.command {
            None if given.askers.is_some() => return Err("`in` needs `where`".into()),
            None => None,
            Some(Words::Text(line)) => Some(Words::Text(fill(&line))),
            Some(Words::List(words)) if words.is_empty() => return Err("where: expected a command".into()),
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
        Ok(Self { pods, command, askers, except, role })
    }

    pub(crate) fn link(&mut self, loads: &[Load]) -> Result<(), Error> {
        let Some(role) = &mut self.role else { return Ok(()) };
        let load = loads.iter().find(|load| load.name == role.load_name);
        let model = load.and_then(|load| load.model.as_ref()).filter(|model| match &model.way {
            ClientKind::Client(database) => database.target.is_localhost(),
            ClientKind::Recipe(_) => true,
            ClientKind::Commands { .. } | ClientKind::Program(_) => false,
        });
        let expected = "a load with a `recipe`, or with a `client` that connects to its own pod";
        let model = model.ok_or_else(|| format!("{}Of: {:?} must name {expected}", role.name(), role.load_name))?;
        self.pods = model.pods.clone();
        role.load = load.cloned().map(Box::new);
        Ok(())
    }
}

impl fmt::Display for PodPick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {}", self.pods)?;
        if !self.except.is_empty() {
            write!(f, ", other than {}", self.except.join(" and "))?;
        }
        if let Some(role) = &self.role {
            write!(f, ", which is a {} for the load {}", role.name(), role.load_name)?;
        }
        match &self.command {
            Some(Words::Text(line)) => write!(f, ", for which `{}` succeeds", line.trim())?,
            Some(Words::List(words)) => write!(f, ", for which `{}` succeeds", words.join(" "))?,
            None => {}
        }
        self.askers.iter().try_for_each(|askers| write!(f, " in a {askers}"))
    }
}
