//! Writes the scenarios of a check: for its stage, for each row, and for all events together.

use std::collections::BTreeSet;
use std::path::Path;

use console::error::CliError;
use faults::ProcessName;
use local_cluster::{HOST_PROGRAMS_VARIABLE, boolean_variable, shell_word};
use scenario::database::SecretKey;
use scenario::expectation::{
    ANSWERED, KUBERNETES_ACCEPTS, LOGIN_KEPT, NO_JOB_FAILS, RECOVERS, SETTLED, STAYS_UP, UPDATED,
};
use scenario::planned::{PlannedStep, Time, optional};
use scenario::yaml::{Fields, Yaml};
use scenario::{recipe, writing};
use serde_json::{Value, json};
use timeline::source::{Source, dir_of};

use super::Job;
use super::discovery::Target;
use super::events::{Event, TriedEvent};
use super::flags::NamedEntrance;
use super::release::seen_from;
use super::stages::Stages;
use crate::local::disks::CLASS_FIELD;
use crate::save::ABOUT_CHECK;

pub(super) const LOAD: &str = "writes";
/// The pick of a replica other than the main pick, so a step must resolve that one first.
pub(super) const REPLICA: &str = "replica";
/// The pick of the main pick's node.
pub(super) const NODE: &str = "node";
pub(super) const SEED: u64 = 1;
/// How long the load writes before an event.
pub(super) const WRITING_MS: u64 = 3_000;
/// A program may end some seconds after its start.
pub(super) const REST_MS: u64 = 5_000;
/// The Secret for a password that no other one has.
pub(super) const OWN_SECRET: &str = "holdfast-check";
/// The same for the release after an upgrade.
const NEXT_SECRET: &str = "holdfast-check-next";
const OWN_KEY: &str = "password";

/// The pick of the pod that most events hit.
pub(super) const fn main_pick(target: &Target) -> &'static str {
    if target.primaries.is_some() { "primary" } else { "victim" }
}

/// A command whose words have no spaces.
pub(super) fn command_in(namespace: &str, line: &str) -> PlannedStep {
    PlannedStep::command(&if namespace == "default" { line.to_owned() } else { format!("{line} -n {namespace}") })
}

/// The step that puts the password into the Secret `secret`, unless it is in one.
pub(super) fn password_step(target: &Target, secret: &str) -> Option<PlannedStep> {
    let password = target.login.password.as_ref().filter(|password| password.secret.is_none())?;
    let literal = format!("--from-literal={OWN_KEY}={}", password.value);
    Some(PlannedStep::from_words(["create", "secret", "generic", secret, &literal, "-n", &target.pods.namespace]))
}

/// The step that makes the Secret which the clients need after the upgrade, if they need one.
pub(super) fn next_password_step(next: &Target) -> Option<PlannedStep> {
    password_step(next, NEXT_SECRET)
}

pub(super) fn upgrade_step(job: &Job) -> PlannedStep {
    let mut step = optional(job.release.upgrade(&job.dir, job.args.timeout_ms));
    step.name = Some(Event::UPGRADE.to_string().into());
    step
}

/// The scenario that only installs a release.
pub(super) fn of_installation(job: &Job, release: &Stages) -> Source {
    let path = job.dir.join("installation.yaml");
    source(&path, &installation(job, release, dir_of(&path), &[]))
}

fn source(path: &Path, fields: &Fields) -> Source {
    Source { path: path.to_owned(), text: writing::to_text(&[], fields), ..Source::default() }
}

/// `later` are the steps of `setup` after the installation.
fn installation(job: &Job, release: &Stages, dir: &Path, later: &[PlannedStep]) -> Fields {
    let flags = &job.args.cluster;
    let registries = flags.registries.options();
    let mut cluster = json!({"servers": 1, "nodes": flags.nodes, "pull": flags.pull, "profile": job.profile.name()});
    if !job.protocols.is_empty() && job.args.database.entrance != Some(NamedEntrance::None) {
        cluster["nodes"] = (flags.nodes + 1).into();
        cluster["client-node"] = ProcessName::Node(flags.nodes + 1).to_string().into();
    }
    // The start of the cluster refuses an invalid value.
    if flags.host_programs || !flags.pull && matches!(boolean_variable(HOST_PROGRAMS_VARIABLE), Ok(Some(true))) {
        cluster["host-programs"] = true.into();
    }
    if !flags.show.is_empty() {
        cluster["show"] = flags.show.iter().map(|shown| seen_from(dir, shown)).collect();
    }
    if flags.lost_and_found {
        cluster["lost-and-found"] = true.into();
    }
    for (field, values) in [("registry-mirror", registries.mirrors), ("insecure-registry", registries.insecure)] {
        if !values.is_empty() {
            cluster[field] = values.into();
        }
    }
    if let Some(class) = job.class.as_ref().filter(|class| class.value != super::STANDARD_CLASS) {
        cluster[CLASS_FIELD] = class.value.as_str().into();
    }
    if job.allows_privileged {
        cluster["allow-privileged"] = true.into();
    }
    let mut fields = Yaml::from(json!({"cluster": cluster, "steps": []})).into_fields();
    let setup = [&release.installation(dir, job.args.timeout_ms), later].concat();
    fields.extend((!setup.is_empty()).then(|| ("setup".to_owned(), writing::steps(&setup))));
    fields.extend(release.applied(dir).map(|path| ("apply".to_owned(), json!([path]).into())));
    fields.extend(job.args.timeout_ms.map(|ms| ("ready".to_owned(), writing::time(ms).into())));
    fields
}

pub(super) struct ScenarioBuilder<'a> {
    pub(super) job: &'a Job,
    pub(super) release: &'a Stages,
    pub(super) target: &'a Target,
    /// The target after the upgrade, for the release before it.
    pub(super) next: Option<&'a Target>,
}

impl ScenarioBuilder<'_> {
    /// It has all picks. A stage ignores its steps, but keeps the files that they name.
    pub(super) fn of_stage(&self) -> Result<Source, CliError> {
        let mut picks = BTreeSet::from([main_pick(self.target), NODE]);
        picks.extend(self.target.has_replica().then_some(REPLICA));
        let upgrade = self.next.iter().map(|_| upgrade_step(self.job));
        let fields = self.fields(&self.job.dir, "", &picks, &upgrade.collect::<Vec<_>>())?;
        Ok(source(&self.job.dir.join("installation.yaml"), &fields))
    }

    pub(super) fn of_event(&self, tried: &TriedEvent) -> Result<Source, CliError> {
        let about = format!("One event of `holdfast check`: {}.", tried.event.title(self.target));
        self.of_events(&self.job.dir.join(format!("{}.yaml", tried.event)), &about, std::slice::from_ref(tried))
    }

    pub(super) fn of_all(&self, path: &Path, tried: &[TriedEvent]) -> Result<Source, CliError> {
        self.of_events(path, ABOUT_CHECK, tried)
    }

    fn of_events(&self, path: &Path, about: &str, tried: &[TriedEvent]) -> Result<Source, CliError> {
        let mut steps = Vec::new();
        for one in tried {
            let mut own = one.steps.clone();
            if steps.is_empty() {
                own[0].at = Some(Time::from_ms(WRITING_MS));
            } else {
                own[0].after = Some(Time::from_ms(REST_MS));
                own[0].when = Some(RECOVERS.to_owned().into());
                own[0].within = Some(Time::from_ms(self.job.recovery_ms(self.target)));
            }
            steps.extend(own);
        }
        let picks = tried.iter().flat_map(|one| one.picks.iter().copied()).collect();
        let mut fields = self.fields(dir_of(path), about, &picks, &steps)?;
        let mut expectations = Vec::new();
        expectations
            .extend(self.target.pods.protocol.as_ref().map(|_| json!({"always": LOAD, "is": "acknowledged-kept"})));
        expectations.push(json!({"end": RECOVERS}));
        expectations.extend(tried.iter().flat_map(|one| self.expectations(one.event)));
        fields.insert("expect".to_owned(), json!(expectations).into());
        Ok(source(path, &fields))
    }

    /// Those of an event, besides those of every event.
    fn expectations(&self, event: Event) -> Vec<Value> {
        let has_load = self.target.pods.protocol.is_some();
        let mut all = Vec::new();
        if [Event::NO_FAULT, Event::UPGRADE].contains(&event) {
            all.push(json!({"always": NO_JOB_FAILS}));
        }
        if event == Event::NO_FAULT {
            all.push(json!({"always": STAYS_UP}));
            all.extend(has_load.then(|| json!({"always": LOAD, "is": ANSWERED})));
        }
        if let Some(next) = self.next.filter(|_| event == Event::UPGRADE) {
            let updated = format!("{UPDATED} {}", next.pods.as_words());
            all.extend([json!({"succeeds": event}), json!({"always": KUBERNETES_ACCEPTS}), json!({"end": updated})]);
            all.extend((has_load && next.login.password.is_some()).then(|| json!({"always": LOAD, "is": LOGIN_KEPT})));
        }
        all
    }

    /// The field `then` of the load `first`, unless the upgrade leaves the pods, the login and the entrance as they are.
    fn successor(&self, first: &Value, dir: &Path) -> Result<Option<Value>, CliError> {
        let Some(next) = self.next.map(|next| load(next, NEXT_SECRET, dir)).transpose()?.flatten() else {
            return Ok(None);
        };
        let mut then = json!({"after": Event::UPGRADE});
        for field in
            ["in", "client", "port", "user", "password", "entrance"].into_iter().filter(|field| !next[field].is_null())
        {
            then[field] = next[field].clone();
        }
        // An upgrade may renew the certificate.
        Ok((next != *first || first["certificate"].is_string()).then_some(then))
    }

    fn fields(
        &self,
        dir: &Path,
        about: &str,
        picks: &BTreeSet<&str>,
        steps: &[PlannedStep],
    ) -> Result<Fields, CliError> {
        let mut later = self.target.waits.clone();
        later.extend(password_step(self.target, OWN_SECRET));
        later.extend(self.next.and_then(next_password_step));
        let mut fields = installation(self.job, self.release, dir, &later);
        let mut others = json!({"about": about, "seed": SEED, "recovery": SETTLED, "rest": writing::time(REST_MS)});
        if self.target.operator.is_some() {
            others["ready"] = writing::time(self.job.patience_ms(self.target)).into();
        }
        for name in picks {
            others["pick"][name] = self.pick(name);
        }
        if let Some(mut load) = load(self.target, OWN_SECRET, dir)? {
            // The scenario of the episode without a fault has no such step.
            let has_upgrade = steps.iter().any(|step| step.name == upgrade_step(self.job).name);
            if let Some(then) = self.successor(&load, dir)?.filter(|_| has_upgrade) {
                load["then"] = then;
            }
            others["load"] = json!([load]);
        }
        fields.extend(Yaml::from(others).into_fields());
        fields.insert("steps".to_owned(), writing::steps(steps));
        // With this expectation, a stage waits until the recovery is decided.
        fields.insert("expect".to_owned(), json!([{"end": RECOVERS}]).into());
        Ok(fields)
    }

    fn pick(&self, name: &str) -> Value {
        let pods = &self.target.pods;
        let main = main_pick(self.target);
        if name == NODE {
            return format!("node of pod/{}/{{{main}}}", pods.namespace).into();
        }
        let command = self.job.args.database.primary.as_ref();
        if command.is_none() && self.target.primaries.is_some() {
            return json!({"pod": {if name == REPLICA { "replicaOf" } else { "primaryOf" }: LOAD}});
        }
        let mut pod = json!({"selector": pods.labels, "namespace": pods.namespace});
        if let Some(command) = command {
            pod["where"] =
                if name == REPLICA { format!("! sh -c {}", shell_word(command.as_ref())) } else { command.clone() }
                    .into();
            if let Some(container) = pods.container() {
                pod["container"] = container.into();
            }
        }
        if name == REPLICA {
            pod["except"] = json!([main]);
        }
        json!({"pod": pod})
    }
}

/// `own_secret` has the password if no other Secret does.
fn load(target: &Target, own_secret: &str, dir: &Path) -> Result<Option<Value>, CliError> {
    let Target { pods, login, .. } = target;
    let Some((protocol, port)) = &pods.protocol else { return Ok(None) };
    let mut place = pods.as_words();
    place.extend(pods.container().map(|name| format!(" -c {name}")));
    let [user, _, database] = login.values();
    let mut load = if protocol.recipe.is_some() {
        let is_built_in = recipe::built_in(protocol.name.as_ref()).is_some();
        let named = if is_built_in { protocol.name.clone() } else { seen_from(dir, &protocol.name) };
        // An operation may have to start a program first.
        let mut load = json!({"recipe": named, "port": port, "every": "250ms", "timeout": "20s"});
        if let Some(user) = user {
            load["user"] = user.into();
        }
        load
    } else {
        let url = db_clients::Target::in_own_pod(&protocol.name, user, *port, database).map_err(CliError::usage)?;
        // In a partition, a client of a sharded database mostly waits for other shards. Several keep their own shard busy.
        let (clients, every) = if target.is_sharded { (3, "250ms") } else { (1, "50ms") };
        json!({"model": "set", "client": url, "clients": clients, "every": every, "timeout": "4s"})
    };
    load["name"] = LOAD.into();
    load["in"] = place.into();
    if let Some((secret, _)) = &target.certificate {
        load["certificate"] = secret.as_str().into();
    }
    if let Some(password) = &login.password {
        let own = SecretKey { secret: own_secret.to_owned(), key: OWN_KEY.to_owned() };
        let SecretKey { secret, key } = password.secret.clone().unwrap_or(own);
        load["password"] = json!({"secret": secret, "key": key});
    }
    if let Some(entrance) = &target.entrance {
        let mut addresses: Vec<String> = entrance.addresses(target)?.iter().map(ToString::to_string).collect();
        load["entrance"] = if addresses.len() == 1 { addresses.remove(0).into() } else { addresses.into() };
        if target.application.words().is_some() {
            load["application"] = serde_json::to_value(&target.application)?;
        }
    }
    Ok(Some(load))
}
