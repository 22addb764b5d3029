//! Resolves the password and the recipe of a load. Also connects to single servers, to test a login or to ask for their role.

use std::time::Duration;

use anyhow::Context as _;
use consistency::Function;
use console::error::CliError;
use db_clients::{Certificate, Settings};
use scenario::Load;
use scenario::database::{CERTIFICATE_KEYS, Database, SecretKey};
use scenario::entrance::Address;
use scenario::model_load::{ClientKind, ModelLoad};
use scenario::pods::Pods;
use scenario::recipe::{PASSWORD_VARIABLE, Recipe, RecipeUse};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::adapter::Adapter;
use super::application::TRIAL_VALUES;
use super::recorder::{Answer, Request, Response};
use crate::containers::{Container, EnvChanges};
use crate::{Cluster, now_ms};

/// How long a program may take to start and to ask its server.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// How many characters of a load's name go into its table's name. PostgreSQL truncates names at 63 bytes.
const NAME_CHARS_MAX: usize = 30;
static NO_CHANGES: EnvChanges = EnvChanges::new();

#[derive(Clone, Debug)]
pub struct Probe {
    /// The load, with the commands of its recipe filled in.
    pub(super) model: ModelLoad,
    /// The Secret with the password.
    pub(super) secret: Option<SecretKey>,
    /// `None` unless the load has a ready-made client.
    pub(super) settings: Option<Settings>,
    pub(super) recipe: Option<Recipe>,
}

/// The table and the password that a client in another cluster needs to read the same data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Access {
    table: Option<String>,
    password: Option<String>,
}

/// The reason why a server has not answered.
#[derive(Debug)]
pub struct Refusal {
    pub reason: String,
    /// Whether another attempt is useless, because the server has rejected the login or cannot be tested.
    pub is_final: bool,
    /// Whether the failure is due to the client, which lacks something that the server requires.
    pub is_of_client: bool,
    /// Whether a healthy server rejected the request because of its role.
    pub is_of_replica: bool,
}

impl Refusal {
    /// Creates a transient refusal, for which a retry may succeed.
    pub(crate) fn passing(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_final: false, is_of_client: false, is_of_replica: false }
    }

    pub fn lasting(reason: impl Into<String>) -> Self {
        Self { is_final: true, ..Self::passing(reason) }
    }
}

impl Probe {
    /// Reads the password from its Secret.
    pub(crate) async fn open(load: &Load, cluster: &dyn Cluster) -> Result<Self, CliError> {
        let model = load.model.as_ref().expect("invariant: only a load with a model has a database");
        let mut password = None;
        if let Some(key) = model.password() {
            let value = cluster.secret_value(&model.pods.namespace, key).await;
            password = Some(value.map_err(|error| CliError::refused(format!("password: {error}")))?);
        }
        Self::new(load, password)?.with_present_certificate(cluster).await
    }

    /// Reads the client certificate from its Secret, if the load names one.
    pub(super) async fn with_present_certificate(self, cluster: &dyn Cluster) -> Result<Self, CliError> {
        let ClientKind::Client(database) = &self.model.way else { return Ok(self) };
        let Some(secret) = &database.certificate else { return Ok(self) };
        let read = async |key: &str| {
            let key = SecretKey { secret: secret.clone(), key: key.to_owned() };
            cluster
                .secret_value(&self.model.pods.namespace, &key)
                .await
                .map_err(|error| CliError::refused(format!("certificate: {error}")))
        };
        let certificate =
            Certificate { chain: read(CERTIFICATE_KEYS[0]).await?, key: read(CERTIFICATE_KEYS[1]).await? };
        Ok(self.with_certificate(Some(certificate)))
    }

    pub fn with_certificate(mut self, certificate: Option<Certificate>) -> Self {
        if let Some(settings) = &mut self.settings {
            settings.certificate = certificate;
        }
        self
    }

    pub fn new(load: &Load, password: Option<String>) -> Result<Self, CliError> {
        let model = load.model.clone().expect("invariant: only a load with a model has a database");
        let secret = model.password().cloned();
        Ok(match &model.way {
            ClientKind::Client(database) => {
                Self { settings: Some(settings(database, load, password)), recipe: None, model, secret }
            }
            ClientKind::Recipe(named) => {
                let recipe =
                    Recipe::open(&named.path).map_err(|error| CliError::refused(format!("recipe: {error}")))?;
                let variables = variables_of(named, &recipe, password);
                Self {
                    model: ModelLoad { way: way_of(&recipe), variables, ..model },
                    settings: None,
                    recipe: Some(recipe),
                    secret,
                }
            }
            ClientKind::Commands { .. } | ClientKind::Program(_) => {
                Self { model, secret, settings: None, recipe: None }
            }
        })
    }

    /// A copy with another password. `None` if the password is the same.
    pub(super) fn with_password(&self, password: &str) -> Option<Self> {
        let mut probe = self.clone();
        if let Some(settings) = &mut probe.settings {
            settings.password = Some(password.to_owned());
        }
        for (_, value) in probe.model.variables.iter_mut().filter(|(name, _)| *name == PASSWORD_VARIABLE) {
            password.clone_into(value);
        }
        let old = self.settings.as_ref().map(|settings| settings.password.as_deref());
        (old.is_some_and(|old| old != Some(password)) || probe.model.variables != self.model.variables).then_some(probe)
    }

    pub fn access(&self) -> Access {
        let of_recipe = self.model.variables.iter().find(|(name, _)| *name == PASSWORD_VARIABLE);
        let of_client = self.settings.as_ref().and_then(|settings| settings.password.clone());
        Access {
            table: self.settings.as_ref().map(|settings| settings.table.clone()),
            password: of_client.or_else(|| Some(of_recipe?.1.clone())),
        }
    }

    pub fn with_access(&self, access: &Access) -> Self {
        let with_password = access.password.as_ref().and_then(|password| self.with_password(password));
        let mut probe = with_password.unwrap_or_else(|| self.clone());
        if let Some((settings, table)) = probe.settings.as_mut().zip(access.table.as_ref()) {
            settings.table.clone_from(table);
        }
        probe
    }

    pub const fn pods(&self) -> &Pods {
        &self.model.pods
    }

    /// Reads the set without recording the read. If `has_table` is false, a ready-made client only logs in.
    pub async fn read_set(&self, container: &Container, has_table: bool) -> Result<Vec<Value>, Refusal> {
        let mut adapter = self.adapter(container, ANSWER_WITHIN);
        let response = match self.settings.is_some() && !has_table {
            true => adapter.call("status").await,
            false => adapter.perform(&Request::new(Function::Read, Value::Null, Value::Null)).await,
        };
        adapter.close().await;
        let values = self.value_of(response)?;
        let is_of_load = |value: &&Value| value.as_u64().is_none_or(|value| !TRIAL_VALUES.contains(&value));
        Ok(values.as_array().into_iter().flatten().filter(is_of_load).cloned().collect())
    }

    /// Returns a probe that reaches the same data with `next`, the settings in the load's `then` field. The probe has no password yet.
    pub(super) fn handed_to(&self, load: &Load, next: &ModelLoad) -> Result<Self, CliError> {
        let mut probe = Self::new(&Load { model: Some(next.clone()), ..load.clone() }, None)?;
        if let Some((new, old)) = probe.settings.as_mut().zip(self.settings.as_ref()) {
            new.table.clone_from(&old.table);
        }
        Ok(probe)
    }

    /// Returns a probe that reaches the same data through an address of the entrance.
    pub(super) fn through(&self, address: &Address) -> Self {
        let mut probe = self.clone();
        match (address, &mut probe.settings) {
            (Address::Url(target), Some(settings)) => (settings.target, settings.reconnects) = (target.clone(), true),
            (Address::Host { name, port }, None) => {
                probe.model.variables.retain(|(variable, _)| *variable != "PORT");
                probe.model.variables.extend([("POD_IP", name.clone()), ("PORT", port.to_string())]);
            }
            _ => unreachable!("invariant: ready-made clients have URLs, and recipes have hosts"),
        }
        probe
    }

    pub(super) fn adapter<'a>(&'a self, container: &'a Container, timeout: Duration) -> Adapter<'a> {
        let env = self.recipe.as_ref().map_or(&NO_CHANGES, |recipe| &recipe.env);
        Adapter::new(&self.model, self.settings.as_ref(), env, container, timeout)
    }

    /// Logs in at the server of a container. A ready-made client returns its status, and a recipe reads the data.
    pub(crate) async fn greet(&self, container: &Container) -> Result<Value, Refusal> {
        let mut adapter = self.adapter(container, ANSWER_WITHIN);
        let read = Request::new(Function::Read, Value::Null, Value::Null);
        let response =
            if self.settings.is_some() { adapter.call("status").await } else { adapter.perform(&read).await };
        self.value_of(response)
    }

    pub(super) fn value_of(&self, response: Response) -> Result<Value, Refusal> {
        let reason = match response.answer {
            Answer::Done(value) => return Ok(value),
            Answer::Failed(reason) | Answer::Unknown(reason) | Answer::Silent(reason) => reason,
        };
        let denied = self.recipe.as_ref().and_then(|recipe| recipe.denied.as_ref());
        let is_denied = response.is_denied || denied.is_some_and(|pattern| pattern.0.is_match(&reason));
        Err(Refusal {
            reason: self.without_password(reason),
            is_final: is_denied || response.is_unsupported,
            is_of_client: response.is_unsupported,
            is_of_replica: response.role.is_some(),
        })
    }

    pub(crate) async fn is_primary(&self, container: &Container) -> anyhow::Result<bool> {
        let Some(recipe) = &self.recipe else {
            let status = self.greet(container).await.map_err(|refusal| anyhow::anyhow!(refusal.reason))?;
            return Ok(status["primary"] == true);
        };
        let command = recipe.primary.as_ref().context("the recipe has no field `primary`")?;
        let output = container.run_with_env(command, &self.model.variables, &recipe.env, ANSWER_WITHIN).await?;
        let Some(pattern) = &recipe.primary_prints else { return Ok(output.code == 0) };
        anyhow::ensure!(output.code == 0, self.without_password(output.reason()));
        Ok(pattern.0.is_match(&output.printed))
    }

    pub(super) fn without_password(&self, text: String) -> String {
        match self.model.variables.iter().find(|(name, value)| *name == PASSWORD_VARIABLE && !value.is_empty()) {
            Some((_, password)) => text.replace(password, "***"),
            None => text,
        }
    }
}

fn variables_of(named: &RecipeUse, recipe: &Recipe, password: Option<String>) -> Vec<(&'static str, String)> {
    vec![
        ("PORT", named.port.unwrap_or(recipe.port).to_string()),
        ("DB_USER", named.user.clone().unwrap_or_default()),
        (PASSWORD_VARIABLE, password.unwrap_or_default()),
    ]
}

fn way_of(recipe: &Recipe) -> ClientKind {
    if let Some(program) = &recipe.run {
        return ClientKind::Program(program.clone());
    }
    let commands = [(Function::Add, &recipe.add), (Function::Read, &recipe.read)];
    let lines = commands.into_iter().filter_map(|(function, command)| Some((function, command.clone()?))).collect();
    ClientKind::Commands { lines, fails_with: recipe.fails_with.clone() }
}

/// Builds the settings that all clients of one run share. The cluster fills in the rest for each container.
fn settings(database: &Database, load: &Load, password: Option<String>) -> Settings {
    let name: String = load.name.replace(['-', '.'], "_").chars().take(NAME_CHARS_MAX).collect();
    Settings {
        target: database.target.clone(),
        password,
        certificate: None,
        data: database.data,
        isolation: database.isolation,
        before: database.before.clone(),
        table: format!("holdfast_{name}_{}", now_ms()),
        localhost: Vec::new(),
        hosts: "/etc/hosts".into(),
        resolv_conf: "/etc/resolv.conf".into(),
        // Half of the timeout, so that the client can report a failed connection as a definite failure.
        connect_timeout_ms: load.timeout_ms / 2,
        reconnects: false,
        tunnels: None,
    }
}
