//! The protocols that a check knows: those of the ready-made clients, and those of recipes.

use std::path::Path;

use console::error::CliError;
use scenario::recipe::{self, LoginRule, Recipe};
use serde::Deserialize;

use super::flags::DatabaseFlags;

/// The value of `--protocol` for a check without a load.
pub(super) const NONE: &str = "none";

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Protocol {
    /// The scheme of a URL, the name of a built-in recipe, or the path of another one.
    pub(super) name: String,
    pub(super) port: u16,
    /// The names that charts give its port, which may then have any number.
    #[serde(default)]
    pub(super) port_names: Vec<String>,
    pub(super) logins: Vec<LoginRule>,
    #[serde(skip)]
    pub(super) recipe: Option<Recipe>,
}

impl Protocol {
    fn of_recipe(path: &Path) -> Result<Self, scenario::Error> {
        let recipe = Recipe::open(path)?;
        let name = path.display().to_string();
        Ok(Self {
            port_names: vec![name.clone()],
            name,
            port: recipe.port,
            logins: recipe.logins.clone(),
            recipe: Some(recipe),
        })
    }

    pub(super) fn knows_roles(&self) -> bool {
        self.recipe.as_ref().is_none_or(|recipe| recipe.primary.is_some())
    }
}

pub(super) fn built_in() -> Vec<Protocol> {
    let mut all: Vec<Protocol> =
        serde_saphyr::from_str(include_str!("protocols.yaml")).expect("invariant: a test reads it");
    all.extend(
        recipe::BUILT_IN.map(|(name, _)| Protocol::of_recipe(name.as_ref()).expect("invariant: a test reads it")),
    );
    all
}

/// The one that the flags name, or else all.
pub(super) fn candidates(flags: &DatabaseFlags) -> Result<Vec<Protocol>, CliError> {
    if let Some(path) = &flags.recipe {
        return Ok(vec![Protocol::of_recipe(path).map_err(|error| CliError::usage(format!("--recipe: {error}")))?]);
    }
    let all = built_in();
    let name = match flags.protocol.as_deref() {
        None => return Ok(all),
        Some(NONE) => return Ok(Vec::new()),
        Some("postgres") => "postgresql",
        Some("mariadb") => "mysql",
        Some("valkey") => "redis",
        Some(name) => name,
    };
    let names: Vec<&str> = all.iter().map(|protocol| protocol.name.as_str()).collect();
    let unknown = || CliError::usage(format!("invalid --protocol {name:?}: expected {} or {NONE}", names.join(", ")));
    Ok(vec![all.iter().find(|protocol| protocol.name == name).ok_or_else(unknown)?.clone()])
}
