//! A load with a consistency model. Holdfast generates operations, runs them in pods through the user's commands or a built-in
//! client, and records their history.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

use consistency::{Function, Model};

use super::database::{Database, SecretKey};
use super::entrance::{Address, ApplicationPod};
use super::file::Reader;
use super::load::{CLIENTS_MAX, FileLoad};
use super::pods::Pods;
use super::recipe::RecipeUse;
use super::words::Words;
use crate::{At as _, Error};

/// The label of the pods that are created for the clients of a load. Its value is the name of the load.
pub const CLIENTS_LABEL: &str = "holdfast.dev/load";
const CLIENTS_NAMESPACE: &str = "default";
/// How long the pods of a load may take to run and to answer, unless the scenario has `ready`.
pub const READY_MS_DEFAULT: u64 = 60_000;
pub const SETTLE_MS_DEFAULT: u64 = 30_000;
const KEYS_DEFAULT: u32 = 3;
const LISTS_DEFAULT: u32 = 8;
const KEYS_MAX: u32 = 100;
/// The maximum `size`, in bytes. It stays below the Linux limit of 128 KiB for one argument.
const SIZE_MAX: u64 = 65_536;
pub const PADDING_VARIABLE: &str = "PADDING";

/// The fields that only a load with a consistency model has.
#[derive(Clone, Debug)]
pub struct ModelLoad {
    pub model: Model,
    pub pods: Pods,
    /// The image of pods that are made for the clients.
    pub image: Option<String>,
    pub way: ClientKind,
    /// Extra variables for the load's commands. A recipe's variables are added at run time.
    pub variables: Vec<(&'static str, String)>,
    pub functions: Vec<Function>,
    pub keys: u32,
    /// How many bytes of padding each `add` writes beside its value.
    pub size: Option<RangeInclusive<u64>>,
    /// The number of extra read-only clients in each pod.
    pub readers: u32,
    /// How long the program may take to recover and to make a write visible. `None` if the scenario does not set it.
    pub settle_ms: Option<u64>,
    /// The addresses to which the application's client writes, from the node for clients. Empty if there is no such client.
    pub entrance: Vec<Address>,
    /// The pod of the application's client.
    pub application: ApplicationPod,
    /// The name of a step, and the load that replaces this one after that step has succeeded.
    pub then: Option<(String, Box<Self>)>,
}

/// How an operation is carried out.
#[derive(Clone, Debug)]
pub enum ClientKind {
    /// One command for each operation. An exit code in `fails_with` means that the operation has certainly not happened.
    Commands { lines: BTreeMap<Function, Words>, fails_with: Vec<u8> },
    /// A long-running program that responds to lines of JSON.
    Program(Words),
    /// A ready-made client: a long-running program of Holdfast, in the network of the pod.
    Client(Box<Database>),
    /// The commands or the program of a recipe.
    Recipe(Box<RecipeUse>),
}

impl ModelLoad {
    /// Reads the fields of a load with a model. `program` is the `run` field, split into words.
    pub(crate) fn read(
        given: &FileLoad,
        program: Option<&Vec<String>>,
        reader: &Reader,
        dir: &Path,
    ) -> Result<Option<Self>, Error> {
        let lines = [
            (Function::Add, &given.add),
            (Function::Read, &given.read),
            (Function::Write, &given.write),
            (Function::Cas, &given.cas),
        ];
        let lines: BTreeMap<_, _> = lines
            .into_iter()
            .filter_map(|(function, line)| Some((function, Words::Text(reader.fill(line.as_ref()?)))))
            .collect();
        check_database_fields(given)?;
        let Some(model) = given.model.as_deref().or(given.recipe.as_ref().map(|_| "set")) else {
            let has_place = given.within.is_some() || given.image.is_some() || given.client.is_some();
            let has_others = given.keys.is_some() || given.fails_with.is_some() || given.operations.is_some();
            if given.entrance.is_some() || given.then.is_some() || given.size.is_some() {
                return Err("`entrance`, `then` and `size` need `model`".into());
            }
            if has_place || has_others || given.settle.is_some() || given.readers.is_some() || !lines.is_empty() {
                return Err(
                    "`in`, `image`, `client`, `keys`, `readers`, `settle` and the fields for operations need `model`"
                        .into(),
                );
            }
            return Ok(None);
        };
        let model: Model = reader.fill(model).parse().at("model")?;
        if given.at.is_some() {
            return Err("at: a load with a model runs in pods, which `in` or `image` names".into());
        }
        let has_own_way = !lines.is_empty() || program.is_some() || given.client.is_some();
        let (way, functions) = match &given.recipe {
            Some(_) if model != Model::Set => return Err("recipe: a recipe has the model `set`".into()),
            Some(_)
                if has_own_way || given.fails_with.is_some() || given.operations.is_some() || given.image.is_some() =>
            {
                return Err("recipe: it takes the place of all commands and of `client`, and needs `in`".into());
            }
            Some(named) => (
                ClientKind::Recipe(Box::new(RecipeUse::read(named, given, reader, dir)?)),
                vec![Function::Add, Function::Read],
            ),
            None => read_way(model, given, program, lines, reader)?,
        };
        let keys = match (&given.keys, model) {
            (Some(_), Model::Set) => return Err("keys: a set has none".into()),
            (Some(text), _) => reader.fill(text).parse().ok(),
            (None, Model::Append) => Some(LISTS_DEFAULT),
            (None, _) => Some(KEYS_DEFAULT),
        };
        let keys =
            keys.filter(|keys| (1..=KEYS_MAX).contains(keys)).ok_or(format!("keys: expected 1 to {KEYS_MAX}"))?;
        let readers = given.readers.as_ref().map_or(Some(0), |text| reader.fill(text).parse::<u32>().ok());
        let readers =
            readers.filter(|count| *count <= CLIENTS_MAX).ok_or(format!("readers: expected 0 to {CLIENTS_MAX}"))?;
        let pods = match (&given.within, &given.image) {
            (Some(text), None) => Pods::parse(reader.words(text).at("in")?)?,
            (None, Some(_)) => Pods {
                namespace: CLIENTS_NAMESPACE.to_owned(),
                selector: format!("{CLIENTS_LABEL}={}", given.name),
                container: None,
            },
            _ => return Err("a load with a model needs one of `in` and `image`".into()),
        };
        if (given.entrance.is_some() || given.then.is_some()) && (model != Model::Set || given.within.is_none()) {
            return Err("`entrance` and `then` need `model: set` and `in`".into());
        }
        let entrance = given.entrance.as_ref().map(|entrance| Address::read_all(entrance, &way, reader));
        let entrance = entrance.transpose().at("entrance")?.unwrap_or_default();
        let then = match given.successor() {
            Some((step, next)) => {
                let next = Self::read(&next, program, reader, dir).at("then")?;
                let next = next.expect("invariant: it has the same model");
                if let (ClientKind::Client(old), ClientKind::Client(new)) = (&way, &next.way)
                    && old.target.protocol() != new.target.protocol()
                {
                    return Err("then: client: expected the same protocol".into());
                }
                Some((step, Box::new(next)))
            }
            None => None,
        };
        let size = given.size.as_ref().map(|text| read_size(&reader.fill(text), model, &way)).transpose()?;
        Ok(Some(Self {
            size,
            entrance,
            application: given.application.clone().unwrap_or_default(),
            then,
            model,
            pods,
            image: given.image.as_ref().map(|image| reader.fill(image)),
            way,
            variables: Vec::new(),
            functions,
            keys,
            readers,
            settle_ms: reader.time("settle", given.settle.as_ref())?,
        }))
    }

    /// Returns the namespace and label selector of the pods that host the clients. `None` if the clients have dedicated pods.
    pub fn host_pods(&self) -> Option<(&str, &str)> {
        self.image.is_none().then_some((&self.pods.namespace, &self.pods.selector))
    }

    /// Returns the load as it is at the end of the run: the one in `then`, if there is one.
    pub fn last(&self) -> &Self {
        self.then.as_ref().map_or(self, |(_, next)| next)
    }

    /// Returns whether this load or the one in `then` has an entrance.
    pub fn has_application(&self) -> bool {
        !self.entrance.is_empty() || !self.last().entrance.is_empty()
    }

    /// Returns whether the padding of `size` is known to be written to the database.
    pub fn writes_padding(&self) -> bool {
        self.model == Model::Set && self.way.writes_padding()
    }

    pub fn password(&self) -> Option<&SecretKey> {
        match &self.way {
            ClientKind::Client(database) => database.password.as_ref(),
            ClientKind::Recipe(named) => named.password.as_ref(),
            ClientKind::Commands { .. } | ClientKind::Program(_) => None,
        }
    }

    pub fn recipe(&self) -> Option<&RecipeUse> {
        if let ClientKind::Recipe(named) = &self.way { Some(named) } else { None }
    }

    /// Describes the model and where its clients run.
    pub(crate) fn describe(&self) -> String {
        let model = match self.model {
            Model::Set => "adds of unique numbers to a set, and reads of it".to_owned(),
            Model::Register => format!("operations on registers (keys: {})", self.keys),
            Model::Append => format!("transactions that append to lists and read them (keys at a time: {})", self.keys),
        };
        match &self.image {
            Some(image) => format!("{model}, in a pod of the image {image} on each node"),
            None if self.entrance.is_empty() => format!("{model}, in each {}", self.pods),
            None => {
                let entrance = console::print::some_names(self.entrance.iter().map(Address::place));
                format!("{model}, in each {}, and as an application through {entrance}", self.pods)
            }
        }
    }

    /// Returns the command line or the statements of each operation. Empty for a long-running program.
    pub fn commands(&self) -> Vec<(&'static str, String)> {
        let (lines, fails_with) = match &self.way {
            ClientKind::Commands { lines, fails_with } => (lines, fails_with),
            ClientKind::Program(_) => return Vec::new(),
            ClientKind::Client(database) => return database.statements(),
            ClientKind::Recipe(named) => return named.describe(),
        };
        let mut commands: Vec<_> =
            lines.iter().map(|(function, line)| (function.as_str(), line.texts().join(" "))).collect();
        if !fails_with.is_empty() {
            commands.push(("failsWith", format!("{fails_with:?}")));
        }
        commands
    }
}

impl ClientKind {
    fn writes_padding(&self) -> bool {
        match self {
            Self::Commands { lines, .. } => {
                lines.get(&Function::Add).is_some_and(|line| line.texts().concat().contains(PADDING_VARIABLE))
            }
            Self::Client(_) => true,
            Self::Program(_) | Self::Recipe(_) => false,
        }
    }
}

fn read_size(text: &str, model: Model, way: &ClientKind) -> Result<RangeInclusive<u64>, Error> {
    if model != Model::Set || !(way.writes_padding() || matches!(way, ClientKind::Program(_))) {
        return Err(format!(
            "size: it needs `model: set`, with `client`, `run`, or an `add` that writes ${PADDING_VARIABLE}"
        )
        .into());
    }
    let (least, most) = text.split_once('-').unwrap_or((text, text));
    let size = least.parse().ok().zip(most.parse().ok()).map(|(least, most)| least..=most);
    size.filter(|size| !size.is_empty() && *size.end() <= SIZE_MAX)
        .ok_or_else(|| format!("size: expected up to {SIZE_MAX} bytes, or a range such as 100-9000").into())
}

fn check_database_fields(given: &FileLoad) -> Result<(), Error> {
    if given.application.is_some() && given.within.is_none() {
        return Err("`application` needs `in` and `entrance`".into());
    }
    if given.recipe.is_none() && (given.user.is_some() || given.port.is_some()) {
        return Err("`user` and `port` need `recipe`".into());
    }
    if given.client.is_none() && given.certificate.is_some() {
        return Err("`certificate` needs `client`".into());
    }
    let has_lone_password = given.password.is_some() && given.recipe.is_none();
    if given.client.is_none() && (has_lone_password || given.isolation.is_some() || given.before.is_some()) {
        return Err("`password`, `isolation` and `before` need `client`".into());
    }
    Ok(())
}

/// Refuses the high exit codes, which shells use for signals and for commands that could not start.
pub(crate) fn check_exit_codes(fails_with: &[u8]) -> Result<(), Error> {
    if fails_with.iter().any(|code| !(1..126).contains(code)) {
        return Err("failsWith: expected exit codes from 1 to 125".into());
    }
    Ok(())
}

fn read_way(
    model: Model,
    given: &FileLoad,
    program: Option<&Vec<String>>,
    lines: BTreeMap<Function, Words>,
    reader: &Reader,
) -> Result<(ClientKind, Vec<Function>), Error> {
    let (all, expected) = match model {
        Model::Set => (&[Function::Add, Function::Read][..], "a set needs `add` and `read`"),
        Model::Register => (
            &[Function::Read, Function::Write, Function::Cas][..],
            "a register needs `read` and `write`, and may have `cas`",
        ),
        Model::Append => {
            (&[Function::Txn][..], "transactions need `client` or `run`, and have only the operation `txn`")
        }
    };
    let has_commands = !lines.is_empty() || given.fails_with.is_some();
    let named = given.operations.clone().unwrap_or_else(|| all.to_vec());
    let (way, functions): (_, Vec<Function>) = match (program, &given.client) {
        (_, Some(_)) if has_commands || program.is_some() => {
            return Err("client: it takes the place of the commands, of `failsWith` and of `run`".into());
        }
        (_, Some(url)) => (ClientKind::Client(Box::new(Database::read(url, model, given, reader)?)), named),
        (Some(_), None) if has_commands => {
            return Err(
                "run: the program carries out all operations, so it takes no commands and no `failsWith`".into()
            );
        }
        (Some(words), None) => (ClientKind::Program(Words::List(words.clone())), named),
        (None, None) if given.operations.is_some() => return Err("`operations` needs `run` or `client`".into()),
        (None, None) => {
            let fails_with = given.fails_with.clone().unwrap_or_default();
            check_exit_codes(&fails_with)?;
            if lines.contains_key(&Function::Cas) && fails_with.is_empty() {
                return Err("cas: it needs `failsWith`, with the exit code for a value that differs".into());
            }
            let functions = lines.keys().copied().collect();
            (ClientKind::Commands { lines, fails_with }, functions)
        }
    };
    if all.iter().any(|one| *one != Function::Cas && !functions.contains(one))
        || functions.iter().any(|one| !all.contains(one))
    {
        return Err(expected.into());
    }
    Ok((way, functions))
}

#[cfg(test)]
mod tests {
    use crate::Scenario;

    #[test]
    fn a_load_that_cannot_be_judged_is_refused() {
        for (fields, reason) in [
            ("add: a", "need `model`"),
            ("readers: 1", "need `model`"),
            ("recipe: etcd", "one of `in` and `image`"),
            ("recipe: etcd, in: pods, model: register", "has the model `set`"),
            ("recipe: etcd, in: pods, add: a", "takes the place of all commands"),
            ("recipe: etcd, in: pods, port: 65536", "port: expected"),
            ("model: set, in: pods, run: p, user: root", "need `recipe`"),
            ("model: set, in: pods, run: p, readers: 65", "readers: expected 0 to 64"),
            ("model: queue", "there is no model `queue`"),
            ("model: append, in: pods, read: r", "transactions need `client` or `run`"),
            ("model: append, in: pods, run: p", "needs an expectation with a level"),
            ("client: 'redis://a'", "need `model`"),
            ("model: set, in: pods, run: p, isolation: serializable", "need `client`"),
            ("model: set, in: pods, client: 'redis://a', add: a", "takes the place of the commands"),
            ("model: set, in: pods, client: 'redis://a', isolation: serializable", "RESP has no levels"),
            ("model: set, in: pods, client: 'mysql://u@a/d', isolation: high", "isolation: "),
            ("model: set, in: pods, client: 'redis://a', password: hunter2", "{secret: NAME, key: KEY}"),
            ("model: set, in: pods, client: 'redis://a', before: select 1", "before: expected a list"),
            ("model: set, in: pods, client: 'http://a'", "client: "),
            ("entrance: 'db:1'", "need `model`"),
            ("model: set, in: pods, run: p, entrance: 'db:1'", "entrance: it needs `client` or `recipe`"),
            ("model: register, in: pods, client: 'redis://a', entrance: 'redis://b'", "need `model: set`"),
            ("model: set, in: pods, client: 'redis://a', entrance: 'postgres://b'", "the protocol of `client`"),
            ("model: set, in: pods, client: 'redis://a', entrance: 'redis://localhost'", "the name of a Service"),
            ("recipe: etcd, in: pods, entrance: []", "expected 1 to 64 addresses"),
            ("recipe: etcd, in: pods, entrance: [db:1, 'a;b:1']", "expected HOST:PORT"),
            ("recipe: etcd, in: pods, then: {after: a, in: pods}", "then: after: no step is called \"a\""),
            ("recipe: etcd, in: pods, then: {after: a, in: nodes}", "then: in: expected"),
            (
                "model: set, in: pods, client: 'redis://a', then: {after: a, in: pods, client: 'postgres://a'}",
                "same protocol",
            ),
            ("model: set, in: pods, add: a", "a set needs `add` and `read`"),
            ("model: set, in: pods, add: a, read: r, write: w", "a set needs `add` and `read`"),
            ("model: set, add: a, read: r", "one of `in` and `image`"),
            ("model: set, in: pods, image: i, add: a, read: r", "one of `in` and `image`"),
            ("model: set, in: nodes, add: a, read: r", "in: expected `pods -l"),
            ("model: set, in: pods web-0, add: a, read: r", "in: expected `pods -l"),
            ("model: set, in: pods, add: a, read: r, keys: 2", "a set has none"),
            ("model: set, in: pods, add: a, read: r, at: n1", "at: a load with a model"),
            ("model: set, in: pods, add: a, read: r, failsWith: [137]", "from 1 to 125"),
            ("model: set, in: pods, run: p, read: r", "takes no commands"),
            ("model: register, in: pods, read: r, write: w, cas: c", "it needs `failsWith`"),
            ("model: register, in: pods, read: r, write: w, keys: 0", "keys: expected 1 to 100"),
            ("model: register, in: pods, run: p, operations: [write]", "needs `read` and `write`"),
            ("model: register, in: pods, read: r, write: w, operations: [read]", "`operations` needs `run`"),
        ] {
            let error =
                Scenario::from_text(&format!("{{steps: [], load: [{{name: a, {fields}}}]}}")).unwrap_err().to_string();
            assert!(error.starts_with("line 1: load[0]: ") && error.contains(reason), "{fields}: {error}");
        }
    }
}
