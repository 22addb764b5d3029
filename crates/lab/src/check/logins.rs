//! Finds the possible logins of a database in the variables, the arguments and the mounted files of its container, and of the init
//! containers of its pod, and in the Secrets of its owner.

mod requirepass;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use api::v1;
use console::error::CliError;
use runner::objects::{Config, Objects};
use scenario::database::SecretKey;
use scenario::recipe::LoginRule;
use scenario::words::Words;
use timeline::{ObjectKind, Pod};

use super::flags::DatabaseFlags;

/// Further logins are not tried, because a server may block a host that keeps failing.
const LOGINS_MAX: usize = 12;
/// By convention, `NAME_FILE` names a file with the value of `NAME`.
const FILE_SUFFIX: &str = "_FILE";
const HELM_RELEASE: &str = "helm.sh/release.v1";

/// A part of a login.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) value: String,
    /// Where it comes from, in words.
    pub(super) source: String,
    pub(super) secret: Option<SecretKey>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Login {
    pub(super) user: Option<Setting>,
    pub(super) password: Option<Setting>,
    pub(super) database: Option<Setting>,
}

impl Setting {
    fn plain(value: &str, source: impl Into<String>) -> Self {
        Self { value: value.to_owned(), source: source.into(), secret: None }
    }

    fn of_secret(secret: &str, key: &str, value: String) -> Self {
        let source = format!("the key {key} of the Secret {secret}");
        Self { value, source, secret: Some(SecretKey { secret: secret.to_owned(), key: key.to_owned() }) }
    }

    fn through(self, variable: &str) -> Self {
        Self { source: format!("{variable}, from {}", self.source), ..self }
    }
}

impl Login {
    /// `echo` adds a newline to the value of a Secret. Some servers get it, and the entry points of others remove it.
    fn with_and_without_line_ends(self) -> [Self; 2] {
        let Self { user, password, database } = self.clone();
        let [user, password, database] = [user, password, database].map(|part| part.map(without_line_end));
        [self, Self { user, password, database }]
    }

    /// Splits a user of the form `NAME:PASSWORD`, as `ETCDCTL_USER` has it, unless there is another password.
    fn split_user(self) -> Self {
        let Some(Setting { value, source, .. }) = &self.user else { return self };
        match value.split_once(':') {
            Some((user, password)) if self.password.is_none() => Self {
                user: Some(Setting::plain(user, source)),
                password: Some(Setting::plain(password, source)),
                database: self.database.clone(),
            },
            _ => self,
        }
    }

    pub(super) fn values(&self) -> [Option<&str>; 3] {
        [&self.user, &self.password, &self.database].map(|part| part.as_ref().map(|setting| setting.value.as_str()))
    }

    /// Without the password itself.
    pub(super) fn describe(&self) -> String {
        let user =
            self.user.as_ref().map_or_else(|| "the default user".to_owned(), |user| format!("the user {}", user.value));
        match &self.password {
            Some(password) => format!("{user}, with the password of {}", password.source),
            None => format!("{user}, without a password"),
        }
    }
}

/// The settings that one container gets.
struct Environment<'a> {
    objects: &'a Objects,
    namespace: &'a str,
    variables: BTreeMap<String, Setting>,
    /// Its command and its arguments.
    words: Vec<&'a str>,
    /// The files of its mounted Secrets and ConfigMaps.
    files: BTreeMap<PathBuf, Setting>,
}

/// The logins in the order in which they are tried: those of the rules, those of the owner, `requirepass`, other passwords, and no password.
pub(super) fn candidates(
    objects: &Objects,
    pod: &Pod,
    container: &str,
    rules: &[LoginRule],
    flags: &DatabaseFlags,
) -> Result<Vec<Login>, CliError> {
    let own = pod.spec.containers.iter().filter(|one| one.name == container);
    // An init container often writes the password into the configuration of the server.
    let containers = own.chain(&pod.spec.init_containers);
    let environments: Vec<_> = containers.map(|container| Environment::new(objects, pod, container)).collect();
    let given = |value: &Option<String>, flag| value.as_deref().map(|value| Setting::plain(value, flag));
    let given_password = match &flags.password_secret {
        Some(SecretKey { secret, key }) => {
            let missing = || CliError {
                details: secret_keys(objects, pod.namespace()),
                ..CliError::usage(format!("--password-secret: there is no key {key:?} in a Secret {secret:?}"))
            };
            let value = objects.texts(ObjectKind::Secret, pod.namespace(), secret).remove(key).ok_or_else(missing)?;
            Some(Setting::of_secret(secret, key, value).through("--password-secret"))
        }
        None => given(&flags.password, "--password"),
    };
    let of_rule = |rule: &LoginRule, environment: &Environment<'_>| {
        let found = Login {
            user: rule.user.as_ref().and_then(|entries| environment.first(entries)),
            password: environment.first(&rule.password),
            database: rule.database.as_ref().and_then(|entries| environment.first(entries)),
        };
        let Login { user, password, database } = found.split_user();
        let user = given(&flags.user, "--user").or(user);
        let database = given(&flags.database_name, "--database").or(database);
        (user.is_some() || rule.user.is_none()).then_some(Login { user, password, database })
    };
    let mut accounts = Vec::new();
    for (index, environment) in environments.iter().enumerate() {
        let logins = rules.iter().filter_map(|rule| of_rule(rule, environment));
        // Without a password, an init container adds only the defaults of the rules.
        accounts.extend(logins.filter(|login| index == 0 || login.password.is_some()));
    }
    if accounts.is_empty() {
        let database = given(&flags.database_name, "--database");
        accounts.push(Login { user: given(&flags.user, "--user"), password: None, database });
    }
    let with = |password: Option<&Setting>| -> Vec<Login> {
        accounts.iter().map(|account| Login { password: password.cloned(), ..account.clone() }).collect()
    };
    if given_password.is_some() {
        return Ok(unique(with(given_password.as_ref()).into_iter().flat_map(Login::with_and_without_line_ends)));
    }
    let by_rules = accounts.iter().filter(|login| login.password.is_some()).cloned();
    let of_owner = owned_logins(objects, pod).filter(|_| !rules.is_empty()).map(|login| Login {
        user: given(&flags.user, "--user").or(login.user).or_else(|| accounts[0].user.clone()),
        database: given(&flags.database_name, "--database").or(login.database).or_else(|| accounts[0].database.clone()),
        password: login.password,
    });
    let mut others = Vec::new();
    if !rules.is_empty() {
        others.extend(environments.iter().flat_map(Environment::required_passwords));
        others.extend(environments.iter().flat_map(Environment::passwords).cloned());
    }
    let others = others.iter().flat_map(|password| with(Some(password)));
    let without_password = unique(with(None).into_iter());
    let mut all = unique(by_rules.chain(of_owner).chain(others).flat_map(Login::with_and_without_line_ends));
    all.truncate(LOGINS_MAX.saturating_sub(without_password.len()));
    all.extend(without_password);
    Ok(all)
}

/// Those in the Secrets that belong to the same custom object as the pod.
fn owned_logins<'a>(objects: &'a Objects, pod: &'a Pod) -> impl Iterator<Item = Login> {
    let owner = objects.top_owner(pod).map(|owner| &owner.metadata.uid);
    let is_owned = move |secret: &&Config| {
        owner.is_some()
            && secret.metadata.namespace == pod.namespace()
            && objects.top_owner_of(&secret.metadata).map(|own| &own.metadata.uid) == owner
    };
    objects.secrets().filter(is_owned).flat_map(|secret| {
        let data = secret.texts();
        let setting = |key: &str| Some(Setting::of_secret(&secret.metadata.name, key, data.get(key)?.clone()));
        let login = |key: &String| Login {
            user: setting("username").or_else(|| setting("user")),
            password: setting(key),
            // CloudNativePG has a star there for its superuser.
            database: setting("dbname").or_else(|| setting("database")).filter(|database| database.value != "*"),
        };
        data.keys().filter(|key| key.to_lowercase().ends_with("password")).map(login).collect::<Vec<_>>()
    })
}

fn unique(logins: impl Iterator<Item = Login>) -> Vec<Login> {
    let mut unique: Vec<Login> = Vec::new();
    for login in logins {
        if unique.iter().all(|earlier| earlier.values() != login.values()) {
            unique.push(login);
        }
    }
    unique
}

/// A line for each Secret of a namespace, with its keys.
pub(super) fn secret_keys(objects: &Objects, in_namespace: &str) -> Vec<String> {
    let secrets = objects.secrets().filter(|one| one.metadata.namespace == in_namespace && one.r#type != HELM_RELEASE);
    let line = |secret: &Config| {
        format!("the Secret {} has the keys {}", secret.metadata.name, Vec::from_iter(secret.keys()).join(", "))
    };
    let lines: Vec<String> = secrets.map(line).collect();
    if lines.is_empty() { vec![format!("the namespace {in_namespace} has no Secret")] } else { lines }
}

impl<'a> Environment<'a> {
    fn new(objects: &'a Objects, pod: &'a Pod, container: &'a v1::Container) -> Self {
        let words = container.command.iter().chain(&container.args).map(String::as_str).collect();
        let mut environment =
            Self { objects, namespace: pod.namespace(), variables: BTreeMap::new(), words, files: BTreeMap::new() };
        for source in &container.env_from {
            let secret = source.secret_ref.iter().map(|secret| (ObjectKind::Secret, &secret.name));
            for (kind, name) in secret.chain(source.config_map_ref.iter().map(|map| (ObjectKind::ConfigMap, &map.name)))
            {
                for (key, setting) in environment.settings(kind, name) {
                    let variable = format!("{}{key}", source.prefix);
                    environment.variables.insert(variable.clone(), setting.through(&variable));
                }
            }
        }
        for v1::EnvVar { name, value, value_from } in &container.env {
            let referenced = value_from.as_ref().and_then(|source| environment.referenced(source));
            let aliased =
                value.strip_prefix("$(").and_then(|rest| environment.variables.get(rest.strip_suffix(')')?)).cloned();
            let setting = match referenced.or(aliased) {
                Some(setting) => setting.through(name),
                None => Setting::plain(value, name),
            };
            environment.variables.insert(name.clone(), setting);
        }
        for mount in &container.volume_mounts {
            let volumes = pod.spec.volumes.iter().filter(|volume| volume.name == mount.name);
            volumes.for_each(|volume| environment.mount(volume, mount));
        }
        environment
    }

    /// The values of a Secret or a ConfigMap, by their keys.
    fn settings(&self, kind: ObjectKind, object: &str) -> BTreeMap<String, Setting> {
        let setting = |(key, value): (String, String)| match kind {
            ObjectKind::Secret => (key.clone(), Setting::of_secret(object, &key, value)),
            _ => (key, Setting::plain(&value, format!("the ConfigMap {object}"))),
        };
        self.objects.texts(kind, self.namespace, object).into_iter().map(setting).collect()
    }

    /// The value that the field `valueFrom` of a variable refers to.
    fn referenced(&self, source: &v1::EnvVarSource) -> Option<Setting> {
        match (&source.secret_key_ref, &source.config_map_key_ref) {
            (Some(secret), _) => self.settings(ObjectKind::Secret, &secret.name).remove(&secret.key),
            (None, Some(map)) => self.settings(ObjectKind::ConfigMap, &map.name).remove(&map.key),
            (None, None) => None,
        }
    }

    fn mount(&mut self, volume: &v1::Volume, mount: &v1::VolumeMount) {
        let mut sources = Vec::new();
        sources.extend(volume.secret.iter().map(|one| (ObjectKind::Secret, &one.secret_name, &one.items)));
        sources.extend(volume.config_map.iter().map(|one| (ObjectKind::ConfigMap, &one.name, &one.items)));
        for source in volume.projected.iter().flat_map(|projected| &projected.sources) {
            sources.extend(source.secret.iter().map(|one| (ObjectKind::Secret, &one.name, &one.items)));
            sources.extend(source.config_map.iter().map(|one| (ObjectKind::ConfigMap, &one.name, &one.items)));
        }
        for (kind, name, items) in sources {
            for (key, setting) in self.settings(kind, name) {
                let renamed = items.iter().find(|item| item.key == key).map(|item| &item.path);
                let Some(path) = renamed.or(items.is_empty().then_some(&key)) else { continue };
                if let Ok(below) = Path::new(path).strip_prefix(&mount.sub_path) {
                    self.files.insert(Path::new(&mount.mount_path).join(below), setting);
                }
            }
        }
    }

    /// The first entry of a field of a rule that has a value.
    fn first(&self, entries: &Words) -> Option<Setting> {
        let setting = |entry: &String| {
            let Some(variable) = entry.strip_prefix('$') else { return Some(Setting::plain(entry, "the default")) };
            let file_variable = format!("{variable}{FILE_SUFFIX}");
            let of_file = self.variables.get(&file_variable).and_then(|path| self.files.get(Path::new(&path.value)));
            let of_file = of_file.cloned().map(|setting| without_line_end(setting).through(&file_variable));
            of_file.or_else(|| self.variables.get(variable).cloned()).filter(|setting| !setting.value.is_empty())
        };
        entries.texts().iter().find_map(setting)
    }

    /// The values of Secrets whose keys, variables or files are named like passwords.
    fn passwords(&self) -> impl Iterator<Item = &Setting> {
        let variables = self.variables.iter().map(|(name, setting)| (name.as_str(), setting));
        let files = self.files.iter().filter_map(|(path, setting)| Some((path.file_name()?.to_str()?, setting)));
        variables.chain(files).filter_map(|(name, setting)| {
            let names = [name, &setting.secret.as_ref()?.key];
            let is_password = names.iter().any(|name| name.to_lowercase().contains("pass"));
            (is_password && !setting.value.is_empty()).then_some(setting)
        })
    }

    /// The values of Redis's `requirepass`, in the arguments, the variables and the files.
    fn required_passwords(&self) -> Vec<Setting> {
        let of_arguments = requirepass::in_arguments(&self.words).into_iter().map(|value| (value, "the command"));
        let of_settings = self.variables.values().chain(self.files.values()).flat_map(|setting| {
            requirepass::in_text(&setting.value).into_iter().map(|value| (value, setting.source.as_str()))
        });
        let setting = |(value, source): (String, &str)| {
            self.referenced_by(&value)
                .cloned()
                .unwrap_or_else(|| Setting::plain(&value, source))
                .through(requirepass::NAME)
        };
        of_arguments.chain(of_settings).map(setting).filter(|setting| !setting.value.is_empty()).collect()
    }

    /// The setting for which a word such as `$NAME`, `${NAME}`, `$(NAME)` or `$(cat FILE)` stands.
    fn referenced_by(&self, word: &str) -> Option<&Setting> {
        let inner = word.strip_prefix('$')?.trim_matches(['(', ')', '{', '}']);
        let Some(file) = inner.strip_prefix("cat ").or_else(|| inner.strip_prefix('<')) else {
            return self.variables.get(inner);
        };
        let file = file.trim().trim_matches(['"', '\'']);
        let path = self.referenced_by(file).map_or(file, |setting| &setting.value);
        self.files.get(Path::new(path))
    }
}

/// Entry points read a file as a shell does. The result is then no value of a Secret any more.
fn without_line_end(setting: Setting) -> Setting {
    match setting.value.trim_end_matches(['\r', '\n']) {
        whole if whole == setting.value => setting,
        shorter => Setting::plain(shorter, setting.source.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::protocols;

    /// The Secret `s` has `one` under `password`, `two` under `PGPASSWORD`, and `three` with a newline under `line`.
    fn logins(container: &str, flags: &DatabaseFlags) -> Result<Vec<String>, CliError> {
        logins_with_init(container, "image: none", flags)
    }

    fn logins_with_init(container: &str, init: &str, flags: &DatabaseFlags) -> Result<Vec<String>, CliError> {
        let objects = Objects::from_yaml(&format!(
            "
- {{kind: Secret, metadata: {{namespace: a, name: s}}, data: {{password: b25l, PGPASSWORD: dHdv, line: dGhyZWUK}}}}
- {{kind: ConfigMap, metadata: {{namespace: a, name: m}}, data: {{DB: shop}}}}
- {{kind: ConfigMap, metadata: {{namespace: a, name: c}}, data: {{redis.conf: requirepass four}}}}
- kind: Pod
  metadata: {{namespace: a}}
  spec:
    containers: [{{name: db, {container}}}]
    initContainers: [{{name: init, {init}}}]
    volumes:
    - {{name: config, configMap: {{name: c}}}}
    - {{name: whole, secret: {{secretName: s}}}}
    - {{name: part, projected: {{sources: [{{secret: {{name: s, items: [{{key: line, path: x/y}}]}}}}]}}}}"
        ));
        let rules = &protocols::candidates(flags)?[0].logins;
        let all = candidates(&objects, &objects.pods[0], "db", rules, flags)?;
        for login in &all {
            assert!(
                ["one", "two", "three", "four"].iter().all(|password| !login.describe().contains(password)),
                "{login:?}"
            );
        }
        Ok(all.iter().map(|login| login.values().map(Option::unwrap_or_default).join(":")).collect())
    }

    fn of(protocol: &str) -> DatabaseFlags {
        DatabaseFlags { protocol: Some(protocol.into()), ..DatabaseFlags::default() }
    }

    #[test]
    fn a_login_is_found_wherever_a_container_can_get_it() {
        let of_secret = "valueFrom: {secretKeyRef: {name: s, key: password}}";
        for (protocol, container, expected) in [
            (
                "postgresql",
                "env: [{name: POSTGRES_USER, value: app}, {name: POSTGRES_PASSWORD, value: p}]".into(),
                "app:p:postgres",
            ),
            (
                "postgresql",
                "envFrom: [{secretRef: {name: s}}, {prefix: POSTGRES_, configMapRef: {name: m}}]".into(),
                "postgres:two:shop",
            ),
            ("mysql", format!("env: [{{name: MYSQL_ROOT_PASSWORD, {of_secret}}}]"), "root:one:holdfast"),
            ("redis", format!("env: [{{name: A, {of_secret}}}, {{name: AUTH, value: $(A)}}]"), ":one:"),
            (
                "redis",
                "env: [{name: AUTH_FILE, value: /s/PGPASSWORD}], volumeMounts: [{name: whole, mountPath: /s/}]".into(),
                ":two:",
            ),
            (
                "redis",
                "env: [{name: AUTH_FILE, value: /p}], volumeMounts: [{name: part, mountPath: /p, subPath: x/y}]".into(),
                ":three:",
            ),
            ("redis", "volumeMounts: [{name: whole, mountPath: /s}]".into(), ":two:"),
            ("redis", "env: [{name: REDIS_PASSWORD, value: ''}]".into(), "::"),
            ("zookeeper", "volumeMounts: [{name: whole, mountPath: /s}]".to_owned(), "::"),
        ] {
            let all = logins(&container, &of(protocol)).unwrap();
            assert_eq!(all[0], expected, "{container}");
            assert!(all.last().unwrap().contains("::"), "no login without a password: {all:?}");
        }
    }

    #[test]
    fn a_password_of_a_flag_is_the_only_one_that_is_tried() {
        let container = "volumeMounts: [{name: whole, mountPath: /s}]";
        let flags = DatabaseFlags { user: Some("u".into()), password: Some("p".into()), ..of("postgresql") };
        assert_eq!(logins(container, &flags).unwrap(), ["u:p:postgres"]);
        let password_secret = Some(SecretKey { secret: "s".into(), key: "pasword".into() });
        let error = logins(container, &DatabaseFlags { password_secret, ..of("redis") }).unwrap_err();
        assert_eq!(error.details, ["the Secret s has the keys PGPASSWORD, line, password"]);
    }

    #[test]
    fn requirepass_is_found_in_a_container_and_in_an_init_container() {
        let variable = "env: [{name: WORD, valueFrom: {secretKeyRef: {name: s, key: line}}}]";
        let mount = "volumeMounts: [{name: part, mountPath: /s}]";
        for (container, expected) in [
            ("args: [--requirepass, four]".to_owned(), &[":four:"][..]),
            ("env: [{name: REDIS_ARGS, value: --requirepass four --save 1}]".into(), &[":four:"]),
            ("volumeMounts: [{name: config, mountPath: /etc}]".into(), &[":four:"]),
            (format!("args: [--requirepass, $(WORD)], {variable}"), &[":three\n:", ":three:"]),
            (format!("command: [sh, -c, 'echo \"requirepass ${{WORD}}\" > a'], {variable}"), &[":three\n:", ":three:"]),
            (format!("args: ['redis --requirepass \"$(cat /s/x/y)\"'], {mount}"), &[":three\n:", ":three:"]),
        ] {
            let expected = [expected, &["::"]].concat();
            assert_eq!(logins(&container, &of("redis")).unwrap(), expected, "{container}");
            assert_eq!(logins_with_init("image: db", &container, &of("redis")).unwrap(), expected, "{container}");
        }
    }

    #[test]
    fn the_secrets_of_an_init_container_are_tried_after_those_of_the_server() {
        let init = "env: [{name: DB_PASS, valueFrom: {secretKeyRef: {name: s, key: line}}}]";
        let all = logins_with_init("env: [{name: AUTH, value: four}]", init, &of("redis")).unwrap();
        assert_eq!(all, [":four:", ":three\n:", ":three:", "::"]);
        let init = "env: [{name: MYSQL_USER, value: app}, {name: MYSQL_PASSWORD, value: four}]";
        assert_eq!(logins_with_init("image: db", init, &of("mysql")).unwrap()[0], "app:four:holdfast");
    }

    #[test]
    fn a_secret_of_the_owner_has_a_whole_login() {
        let objects = Objects::from_yaml(
            "
- {apiVersion: a.b/v1, kind: Store, metadata: {uid: s}}
- {kind: Secret, metadata: {name: other}, data: {password: dHdv}}
- {kind: Secret, metadata: {name: app, ownerReferences: [{uid: s}]}, data: {username: YXBw, password: b25l, dbname: c2hvcA==}}
- {kind: Pod, metadata: {ownerReferences: [{uid: s}]}, spec: {containers: [{name: db}]}}",
        );
        let flags = of("postgresql");
        let rules = &protocols::candidates(&flags).unwrap()[0].logins;
        let all = candidates(&objects, &objects.pods[0], "db", rules, &flags).unwrap();
        let passwords: Vec<_> = all.iter().map(Login::values).filter(|[_, password, _]| password.is_some()).collect();
        assert_eq!(passwords, [[Some("app"), Some("one"), Some("shop")]]);
    }

    #[test]
    fn a_named_secret_is_also_tried_without_its_newline() {
        let password_secret = Some(SecretKey { secret: "s".into(), key: "line".into() });
        let flags = DatabaseFlags { password_secret, ..of("redis") };
        assert_eq!(logins("image: db", &flags).unwrap(), [":three\n:", ":three:"]);
    }

    #[test]
    fn the_user_of_etcdctl_may_contain_the_password() {
        assert_eq!(
            logins("env: [{name: ETCDCTL_USER, value: 'app:four'}]", &of("etcd")).unwrap(),
            ["app:four:", "root::", "app::"]
        );
    }
}
