//! Recipes: the commands of a load for one kind of database, which use the programs in its image. docs/reference/recipes.md has
//! the format.

pub mod expansion;

use std::path::{Path, PathBuf};

use api::manifest::settings;
use container_runtime::exec_session::EnvChanges;
use regex_lite::Regex;
use serde::{Deserialize, Deserializer};
use timeline::server::Hazard;

use super::database::SecretKey;
use super::file::Reader;
use super::load::FileLoad;
use super::words::Words;
use crate::{At as _, Error};

const FILE_MIB_MAX: u64 = 1;
const SETTINGS_MAX: usize = 16;
const VALUE: &str = "VALUE";
pub const PASSWORD_VARIABLE: &str = "DB_PASSWORD";

const EXAMPLES: &settings::Examples = &[
    ("", "{port: 6379, run: ./client}"),
    ("port", "6379"),
    ("logins", "[{password: $DB_PASSWORD}]"),
    ("logins.*.user", "[$DB_USER, root]"),
    ("logins.*.password", "$DB_PASSWORD"),
    ("logins.*.database", "$DB_NAME"),
    ("denied", "authentication failed"),
    ("env", "{HOME: /tmp}"),
    ("env.*", "/tmp"),
    ("add", "redis-cli sadd all $VALUE"),
    ("read", "redis-cli smembers all"),
    ("failsWith", "[1]"),
    ("run", "./client"),
    ("primary", "redis-cli role"),
    ("primaryPrints", "master"),
    ("idle", "[redis-cli, subscribe, nothing]"),
    ("settings", "[{name: sync, read: cat /etc/sync, safe: always, against: power-loss}]"),
    ("settings.*.name", "sync"),
    ("settings.*.read", "cat /etc/sync"),
    ("settings.*.safe", "always"),
    ("settings.*.against", "power-loss"),
];

/// The name and the text of each built-in recipe.
pub const BUILT_IN: [(&str, &str); 3] = [
    ("etcd", include_str!("../../../cluster-config/recipes/etcd.yaml")),
    ("mongodb", include_str!("../../../cluster-config/recipes/mongodb.yaml")),
    ("zookeeper", include_str!("../../../cluster-config/recipes/zookeeper.yaml")),
];

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Recipe {
    pub port: u16,
    #[serde(default)]
    pub logins: Vec<LoginRule>,
    /// Matches the error of a rejected login.
    pub denied: Option<Pattern>,
    /// The variables of all commands. A value may refer to another variable, as in `$(DB_PASSWORD)`.
    #[serde(default)]
    pub env: EnvChanges,
    pub add: Option<Words>,
    pub read: Option<Words>,
    #[serde(default)]
    pub fails_with: Vec<u8>,
    pub run: Option<Words>,
    /// A command that succeeds when run in the primary pod.
    pub primary: Option<Words>,
    /// A pattern for the output that the `primary` command prints in the primary pod.
    pub primary_prints: Option<Pattern>,
    /// A command that never ends. It keeps the pod of the application running, if the image has no shell.
    pub idle: Option<Words>,
    #[serde(default)]
    pub settings: Vec<Setting>,
}

/// A setting of the database that may explain a loss.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setting {
    pub name: String,
    /// A command that prints its value.
    pub read: Words,
    pub safe: String,
    pub against: Hazard,
}

/// Where to find a login in a container. Each field takes its first entry that has a value: `$NAME` is a variable, and any other
/// word is a literal.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoginRule {
    pub user: Option<Words>,
    pub password: Words,
    pub database: Option<Words>,
}

#[derive(Clone, Debug)]
pub struct Pattern(pub Regex);

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Regex::new(&String::deserialize(deserializer)?).map(Self).map_err(serde::de::Error::custom)
    }
}

impl Recipe {
    /// Reads the built-in recipe with this name, or else a file.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let text = match built_in(path) {
            Some(text) => Ok(text.to_owned()),
            None => std::fs::File::open(path).and_then(|file| settings::read_text(file, FILE_MIB_MAX)),
        };
        text.map_err(Error::ReadRecipe).and_then(|text| Self::parse(&text)).at(path.display())
    }

    fn parse(text: &str) -> Result<Self, Error> {
        let recipe: Self = settings::parse_with_examples(text, EXAMPLES)?;
        match (&recipe.add, &recipe.read, &recipe.run) {
            (Some(_), Some(_), None) => {}
            (None, None, Some(_)) if recipe.fails_with.is_empty() => {}
            _ => return Err("expected `add` and `read`, with an optional `failsWith`, or else `run`".into()),
        }
        let commands = [&recipe.add, &recipe.read, &recipe.run, &recipe.primary, &recipe.idle];
        let reads = recipe.settings.iter().map(|setting| &setting.read);
        if commands.into_iter().flatten().chain(reads).any(|command| command.texts().is_empty()) {
            return Err("a command is an empty list".into());
        }
        if recipe.settings.len() > SETTINGS_MAX || recipe.settings.iter().any(|setting| setting.name.is_empty()) {
            return Err(
                format!("{}: expected at most {SETTINGS_MAX}, each with a name", place_of("settings", text)).into()
            );
        }
        if recipe.primary.is_none() && recipe.primary_prints.is_some() {
            return Err("`primaryPrints` needs `primary`".into());
        }
        super::model_load::check_exit_codes(&recipe.fails_with)?;
        recipe.check_variables().map_err(|(field, reason)| format!("{}: {reason}", place_of(field, text)))?;
        Ok(recipe)
    }

    /// Returns whether the recipe writes to the address in `POD_IP`, so that it can also write to an entrance.
    pub fn takes_address(&self) -> bool {
        let texts = self.add.iter().chain(&self.run).flat_map(Words::texts);
        texts.chain(self.env.values().flatten()).any(|text| text.contains("POD_IP"))
    }

    /// Checks the variables of the commands. The error is the field and the reason.
    fn check_variables(&self) -> Result<(), (&'static str, String)> {
        if let Some(add) = &self.add {
            expansion::check_expands(add, VALUE).map_err(|reason| ("add", reason.to_string()))?;
        }
        for (field, command) in [("read", &self.read), ("run", &self.run), ("primary", &self.primary)] {
            if command.as_ref().is_some_and(|command| expansion::needs(command, VALUE)) {
                return Err((field, format!("only `add` gets ${VALUE}")));
            }
        }
        let commands = [("add", &self.add), ("read", &self.read), ("run", &self.run), ("primary", &self.primary)];
        let commands = commands.into_iter().filter_map(|(field, command)| Some((field, command.as_ref()?)));
        let password = format!("$({PASSWORD_VARIABLE})");
        for (field, command) in commands.chain(self.settings.iter().map(|setting| ("settings", &setting.read))) {
            if matches!(command, Words::List(words) if words.iter().any(|word| word.contains(&password))) {
                let cure = format!("pass it in a variable of the client, as in `env: {{NAME: {password}}}`");
                return Err((field, format!("every user of the machine could read {password} in a list: {cure}")));
            }
        }
        // `HOLDFAST_` names are reserved: the runtime uses those variables to find a container's processes.
        let is_invalid =
            |name: &&String| name.is_empty() || name.contains(['=', '*', '\0']) || name.starts_with("HOLDFAST_");
        match self.env.keys().find(is_invalid) {
            Some(name) => {
                Err(("env", format!("invalid name {name:?}: expected one variable, not beginning with HOLDFAST_")))
            }
            None => Ok(()),
        }
    }
}

/// Returns the position of a top-level field of a recipe, with its line number if it begins a line.
fn place_of(field: &str, text: &str) -> String {
    let index = text.lines().position(|line| line.strip_prefix(field).is_some_and(|rest| rest.starts_with(':')));
    index.map_or_else(|| field.to_owned(), |index| format!("line {}: {field}", index + 1))
}

pub fn built_in(name: &Path) -> Option<&'static str> {
    BUILT_IN.iter().find(|(known, _)| name == Path::new(known)).map(|(_, text)| *text)
}

/// The fields of a load that uses a recipe. The recipe is read only at run time, so a saved run can be judged without the recipe.
#[derive(Clone, Debug)]
pub struct RecipeUse {
    /// The name or the path of the recipe, as written in the scenario.
    pub named: String,
    /// The name of a built-in recipe, or the path of a file.
    pub path: PathBuf,
    pub port: Option<u16>,
    pub user: Option<String>,
    pub password: Option<SecretKey>,
}

impl RecipeUse {
    pub(crate) fn read(named: &str, given: &FileLoad, reader: &Reader, dir: &Path) -> Result<Self, Error> {
        let named = reader.fill(named);
        let port = given.port.as_ref().map(|text| reader.fill(text).parse()).transpose();
        Ok(Self {
            path: if built_in(named.as_ref()).is_some() { named.clone().into() } else { dir.join(&named) },
            named,
            port: port.map_err(|_| "port: expected a number up to 65535")?,
            user: given.user.as_ref().map(|user| reader.fill(user)),
            password: SecretKey::read(given, reader)?,
        })
    }

    /// Returns the recipe's name and, for a built-in recipe, its text.
    pub(crate) fn describe(&self) -> Vec<(&'static str, String)> {
        let text = built_in(&self.path).map(|text| ("its commands", text.to_owned()));
        [("recipe", self.named.clone())].into_iter().chain(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_recipes_are_valid() {
        for (name, _) in BUILT_IN {
            assert!(Recipe::open(name.as_ref()).unwrap().primary.is_some());
        }
    }

    #[test]
    fn type_error_has_path_and_example() {
        use crate::examples::tests::check_every_field;
        assert!(check_every_field::<Recipe>(EXAMPLES) > 15);
    }

    #[test]
    fn an_incomplete_recipe_is_refused() {
        for (fields, reason) in [
            ("add: a", "expected `add` and `read`"),
            ("add: a, read: r, run: p", "or else `run`"),
            ("run: p, failsWith: [1]", "or else `run`"),
            ("add: a, read: r, failsWith: [137]", "from 1 to 125"),
            ("run: []", "empty list"),
            ("run: p, settings: [{name: a, read: [], safe: b, against: crash}]", "empty list"),
            ("run: p, settings: [{name: a, read: r, safe: b, against: fire}]", "against"),
            ("run: p, primaryPrints: x", "needs `primary`"),
            ("run: p, denied: '('", "line 1: denied: "),
            ("run: p, write: w", "write"),
            ("run: [p, '--password=$(DB_PASSWORD)']", "run: every user of the machine could read"),
            ("run: p, env: {'A_*': null}", "env: invalid name"),
            ("run: p, env: {HOLDFAST_A: b}", "env: invalid name"),
        ] {
            let error = Recipe::parse(&format!("{{port: 1, {fields}}}")).unwrap_err().to_string();
            assert!(error.contains(reason), "{fields}: {error}");
        }
    }

    #[test]
    fn a_value_that_cannot_expand_is_refused_with_its_place() {
        for (fields, expected) in [
            ("read: get\nadd: put '$VALUE'", "line 3: add: $VALUE does not expand in single quotes"),
            ("add: put 'key-$VALUE' $VALUE\nread: get", "line 2: add: $VALUE does not expand in single quotes"),
            ("add: [put, key-$VALUE, $(VALUE)]\nread: get", "line 2: add: $VALUE does not expand in a list"),
            ("add: put $(VALUE)\nread: get", "line 2: add: a shell would run $(VALUE)"),
            ("add: put $VALUE\nread: get $VALUE", "line 3: read: only `add` gets $VALUE"),
            ("run: [client, $(VALUE)]", "line 2: run: only `add` gets $VALUE"),
        ] {
            let error = Recipe::parse(&format!("port: 1\n{fields}")).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{fields}: {error}");
        }
        assert!(Recipe::parse("port: 1\nrun: while read VALUE; do put $VALUE; done").is_ok());
    }
}
