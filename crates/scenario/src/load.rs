//! The load of a scenario: clients that make changes or run a program while the steps are carried out.

use std::path::Path;

use console::shell_word;
use faults::{Selector, Sort};
use serde::Deserialize;

use super::expectation::RESERVED;
use super::file::Reader;
use super::model_load::ModelLoad;
use super::words::Words;
use crate::{At as _, Error};

pub(crate) const LOADS_MAX: usize = 16;
pub(crate) const CLIENTS_MAX: u32 = 64;
/// The default number of clients for `append`. Several are needed, so that transactions overlap even if only one pod's clients reach a primary.
const APPEND_CLIENTS_DEFAULT: u32 = 4;
const APPEND_EVERY_MS_DEFAULT: u64 = 20;
const EVERY_MS_MIN: u64 = 10;
/// A ready-made client needs only a few milliseconds for an operation.
const MODEL_EVERY_MS_MIN: u64 = 1;
const EVERY_MS_MAX: u64 = 3_600_000;
const EVERY_MS_DEFAULT: u64 = 100;
/// The default timeout of a load's program. A program that exceeds it is killed and counts as failed.
const TIMEOUT_MS_DEFAULT: u64 = 10_000;
/// How long the loads run before the first step.
pub const WARM_UP_MS: u64 = 1_000;

/// An entry of the field `load`: a group of clients that do the same work.
#[derive(Clone, Debug)]
pub struct Load {
    /// Its position in the file, such as `line 7: load[0]`.
    pub place: String,
    pub name: String,
    pub clients: u32,
    pub every_ms: u64,
    /// The server or node where the clients are located. A partition that isolates this server or node also isolates the clients.
    pub at: Option<Selector>,
    /// The command that runs for each change, in a load without a model.
    pub program: Option<Vec<String>>,
    pub model: Option<ModelLoad>,
    pub timeout_ms: u64,
}

impl Load {
    /// Returns whether this is the default load, in which each client increments a counter in its own ConfigMap.
    pub const fn is_built_in(&self) -> bool {
        self.program.is_none() && self.model.is_none()
    }

    /// Describes what the load's clients do, where they run, and how often.
    pub fn describe(&self) -> String {
        let what = match &self.model {
            Some(model) => model.describe(),
            None if self.is_built_in() => "changes of ConfigMaps".to_owned(),
            None => "a program beside the cluster".to_owned(),
        };
        let [every, timeout] = [self.every_ms, self.timeout_ms].map(super::writing::time);
        let each = if self.model.is_some() { " in each pod" } else { "" };
        let readers = match &self.model {
            Some(model) if model.readers > 0 => format!(", and {} only for reads", model.readers),
            _ => String::new(),
        };
        format!("{what}; clients{each}: {}{readers}, every {every}, with a timeout of {timeout}", self.clients)
    }

    /// Returns the load's command lines, each with the name of its field.
    pub fn commands(&self) -> Vec<(&'static str, String)> {
        let line =
            |words: &Vec<String>| words.iter().map(|word| shell_word(Path::new(word))).collect::<Vec<_>>().join(" ");
        let program = self.program.iter().map(|words| ("run", line(words)));
        program.chain(self.model.iter().flat_map(ModelLoad::commands)).collect()
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FileLoad {
    pub(crate) name: String,
    clients: Option<String>,
    pub(crate) readers: Option<String>,
    every: Option<String>,
    pub(crate) at: Option<String>,
    run: Option<String>,
    timeout: Option<String>,
    pub(crate) model: Option<String>,
    #[serde(rename = "in")]
    pub(crate) within: Option<String>,
    pub(crate) image: Option<String>,
    pub(crate) keys: Option<String>,
    pub(crate) size: Option<String>,
    pub(crate) settle: Option<String>,
    pub(crate) add: Option<String>,
    pub(crate) read: Option<String>,
    pub(crate) write: Option<String>,
    pub(crate) cas: Option<String>,
    pub(crate) fails_with: Option<Vec<u8>>,
    pub(crate) client: Option<String>,
    pub(crate) recipe: Option<String>,
    pub(crate) port: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<serde_json::Value>,
    pub(crate) certificate: Option<String>,
    pub(crate) isolation: Option<String>,
    pub(crate) before: Option<serde_json::Value>,
    pub(crate) operations: Option<Vec<consistency::Function>>,
    pub(crate) entrance: Option<Words>,
    pub(crate) application: Option<super::entrance::ApplicationPod>,
    pub(crate) then: Option<FileSuccessor>,
}

/// The fields that say where the database of a load is after a step, and how to log in.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileSuccessor {
    after: String,
    #[serde(rename = "in")]
    within: String,
    client: Option<String>,
    port: Option<String>,
    user: Option<String>,
    password: Option<serde_json::Value>,
    entrance: Option<Words>,
}

impl FileLoad {
    /// Returns the name of the step in `then`, and the load that applies after that step.
    pub(crate) fn successor(&self) -> Option<(String, Self)> {
        let FileSuccessor { after, within, client, port, user, password, entrance } = self.then.clone()?;
        Some((after, Self { within: Some(within), client, port, user, password, entrance, then: None, ..self.clone() }))
    }

    /// Validates the fields and builds the load. `dir` is the scenario's directory.
    pub(crate) fn read(self, place: &str, reader: &Reader, former: &[Load], dir: &Path) -> Result<Load, Error> {
        api::name::check_set_name(&self.name).map_err(|error| error.to_string()).at("name")?;
        if RESERVED.contains(&self.name.as_str()) || former.iter().any(|load| load.name == self.name) {
            return Err(format!("name: {:?} is taken", self.name).into());
        }
        let program = self.run.as_ref().map(|text| reader.words(text)).transpose().at("run")?;
        if program.as_ref().is_some_and(Vec::is_empty) {
            return Err("run: expected a program".into());
        }
        let model = ModelLoad::read(&self, program.as_ref(), reader, dir)?;
        let is_append = model.as_ref().is_some_and(|load| load.model == consistency::Model::Append);
        let default = if is_append { APPEND_CLIENTS_DEFAULT } else { 1 };
        let clients = self.clients.as_ref().map_or(Some(default), |text| reader.fill(text).parse().ok());
        let clients = clients
            .filter(|count| (1..=CLIENTS_MAX).contains(count))
            .ok_or(format!("clients: expected 1 to {CLIENTS_MAX}"))?;
        let default_ms = if is_append { APPEND_EVERY_MS_DEFAULT } else { EVERY_MS_DEFAULT };
        let every_ms = reader.time("every", self.every.as_ref())?.unwrap_or(default_ms);
        let least_ms = if model.is_some() { MODEL_EVERY_MS_MIN } else { EVERY_MS_MIN };
        if !(least_ms..=EVERY_MS_MAX).contains(&every_ms) {
            return Err("every: expected 10ms to 1h, or from 1ms for a load with a model".into());
        }
        let at = self.at.map(|text| Selector::parse(&reader.fill(&text), "default")).transpose().at("at")?;
        let sort = at.as_ref().map(|at| match at {
            Selector::Leader => Some(Sort::Server),
            Selector::NodeOf(_) => Some(Sort::Node),
            Selector::Any { count: 1, sort } => Some(*sort),
            _ => at.names().first().and_then(|name| name.process()).map(Sort::of),
        });
        match sort {
            Some(None) => return Err("at: expected one server or one node".into()),
            Some(Some(Sort::Node)) if program.is_none() => {
                return Err("at: the built-in load can be at a server, and only a program at a node".into());
            }
            _ => {}
        }
        let timeout_ms = reader.time("timeout", self.timeout.as_ref())?.unwrap_or(TIMEOUT_MS_DEFAULT);
        Ok(Load { place: place.to_owned(), name: self.name, clients, every_ms, at, program, model, timeout_ms })
    }
}
