//! The logins that Docker and Podman have stored for the user, in their files and with credential helpers, and those in the secrets of
//! a pod.
//!
//! A token is never sent as a password: an `identitytoken` goes to the token service, and a `registrytoken` is the
//! bearer token.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use hyper::header::HeaderValue;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::error::excerpt;
use crate::reference::{DOCKER_HUB, Reference, parse_host};
use crate::settings::Settings;

/// The name under which Docker keeps the login of `docker.io`.
const DOCKER_HUB_KEY: &str = "https://index.docker.io/v1/";
const HELPER_TIME_MAX: Duration = Duration::from_secs(10);
const HELPER_BYTES_MAX: u64 = 1 << 20;
/// The answer of a helper that has no login for a registry.
const HELPER_HAS_NONE: &str = "credentials not found";
/// The user name that marks an identity token.
const TOKEN_USER: &str = "<token>";
/// Docker's login by a browser stores OAuth tokens under keys with these endings. They are not for the registry.
const OAUTH_KEYS: [&str; 2] = ["/v1/access-token", "/v1/refresh-token"];

/// Logins, in the order in which they are tried.
#[derive(Debug, Default)]
pub struct Logins(Vec<Login>);

#[derive(Debug)]
pub(crate) struct Login {
    registry: String,
    /// It is for the repositories whose path, with a slash at its end, begins with this.
    path: String,
    pub(crate) secret: Secret,
    /// The file or the helper that has it.
    pub(crate) source: String,
}

pub(crate) enum Secret {
    /// `USER:PASSWORD`.
    Password(Vec<u8>),
    /// A refresh token of OAuth.
    IdentityToken(String),
    /// A bearer token for the registry itself.
    RegistryToken(String),
}

/// `config.json` of Docker, or `auth.json` of Podman.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ConfigFile {
    auths: Option<BTreeMap<String, GoStruct<Entry>>>,
    #[serde(rename = "credsstore")]
    creds_store: Option<String>,
    #[serde(rename = "credhelpers")]
    cred_helpers: Option<BTreeMap<String, String>>,
}

/// An object as Go reads it into a struct: the case of its fields does not matter, and `null` is the same as nothing.
struct GoStruct<T>(T);

impl<'de, T: DeserializeOwned> Deserialize<'de> for GoStruct<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Option::<Map<String, Value>>::deserialize(deserializer)?.into_iter().flatten();
        let fields = fields.filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_lowercase(), value));
        serde_json::from_value(fields.collect()).map(Self).map_err(D::Error::custom)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    username: String,
    password: String,
    identitytoken: String,
    registrytoken: String,
}

#[derive(Deserialize)]
struct HelperAnswer {
    username: String,
    secret: String,
}

impl Logins {
    /// Those of this user for the registries and mirrors of these images, and a warning for each source that has failed.
    pub async fn of_user(settings: &Settings, references: &[Reference]) -> (Self, Vec<String>) {
        // An image without origins fails when it is pulled.
        let origins = references.iter().flat_map(|reference| settings.origins(reference).unwrap_or_default());
        let registries = origins.filter(|origin| settings.allows(&origin.base)).map(|origin| origin.name).collect();
        Self::of_files(&files_of_user(), &registries).await
    }

    /// The same for these files, which need not exist. Their helpers are asked only about `registries`.
    pub async fn of_files(files: &[PathBuf], registries: &BTreeSet<String>) -> (Self, Vec<String>) {
        let (mut logins, mut warnings) = (Vec::new(), Vec::new());
        let mut warn = |source: &str, reason: String| warnings.push(format!("{source} is left out: {reason}"));
        for path in files {
            let file = read(path).unwrap_or_else(|reason| {
                warn(&path.display().to_string(), reason);
                ConfigFile::default()
            });
            for (registry, helper) in
                registries.iter().filter_map(|registry| Some((registry, file.helper_for(registry)?)))
            {
                let source = format!("docker-credential-{helper}");
                match ask_helper(&source, registry).await {
                    Ok(Some(secret)) => {
                        logins.push(Login { registry: registry.clone(), path: String::new(), secret, source })
                    }
                    Ok(None) => {}
                    Err(reason) => warn(&format!("the login for {registry} from {source}"), reason),
                }
            }
            let mut entries: Vec<_> = file.auths.into_iter().flatten().collect();
            // The longer of two paths comes first, and then the key that Docker prefers.
            entries
                .sort_by_cached_key(|(key, _)| (Reverse(scope_in_file(key)), key != DOCKER_HUB_KEY, key.contains('/')));
            for (key, GoStruct(entry)) in entries {
                let Some((registry, below)) = scope_in_file(&key).filter(|(registry, _)| registries.contains(registry))
                else {
                    continue;
                };
                let source = path.display().to_string();
                match entry.token().map_or_else(|| entry.password(), |token| Ok(Some(token))) {
                    Ok(secret) => logins.extend(secret.map(|secret| Login { registry, path: below, secret, source })),
                    Err(reason) => warn(&format!("the login for {registry} in {source}"), reason.to_owned()),
                }
            }
        }
        (Self(logins), warnings)
    }

    /// Those in secrets of Kubernetes, each given as its name and its JSON, and a warning for each that has none.
    #[must_use]
    pub fn of_secrets(secrets: &[(String, String)]) -> (Self, Vec<String>) {
        let (mut logins, mut warnings) = (Vec::new(), Vec::new());
        for (name, json) in secrets {
            // The older type of secret has the entries at its top.
            let entries = serde_json::from_str::<GoStruct<ConfigFile>>(json).ok().and_then(|file| file.0.auths);
            let entries = entries.or_else(|| serde_json::from_str(json).ok()).unwrap_or_default();
            let count = logins.len();
            for (key, GoStruct(entry)) in entries {
                let Some((registry, path)) = scope_in_secret(&key) else { continue };
                let source = format!("secret {name}");
                let password = entry.password().unwrap_or_else(|reason| {
                    warnings.push(format!("the login for {registry} in {source} is left out: {reason}"));
                    None
                });
                // The kubelet reads only the password, so that comes first.
                for secret in password.into_iter().chain(entry.token()) {
                    logins.push(Login {
                        registry: registry.clone(),
                        path: path.clone(),
                        secret,
                        source: source.clone(),
                    });
                }
            }
            if logins.len() == count {
                warnings.push(format!("secret {name} of imagePullSecrets is missing, or has no login"));
            }
        }
        // The most specific key of all secrets comes first.
        logins.sort_by(|one, other| (&other.registry, &other.path).cmp(&(&one.registry, &one.path)));
        (Self(logins), warnings)
    }

    /// Adds logins that are tried after these.
    pub fn append(&mut self, mut others: Self) {
        self.0.append(&mut others.0);
    }

    pub(crate) fn matching<'a>(&'a self, registry: &'a str, repository: &'a str) -> impl Iterator<Item = &'a Login> {
        self.0.iter().filter(move |login| {
            is_registry(&login.registry, registry) && format!("{repository}/").starts_with(&login.path)
        })
    }
}

impl Login {
    /// The header `Authorization` for a password.
    pub(crate) fn basic(&self) -> Option<HeaderValue> {
        let Secret::Password(pair) = &self.secret else { return None };
        sensitive_header(format!("Basic {}", BASE64_STANDARD.encode(pair)))
    }

    /// The header `Authorization` for a token of the registry.
    pub(crate) fn bearer(&self) -> Option<HeaderValue> {
        let Secret::RegistryToken(token) = &self.secret else { return None };
        sensitive_header(format!("Bearer {token}"))
    }
}

fn sensitive_header(text: String) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

impl Secret {
    /// Reads `USER:PASSWORD`.
    fn from_pair(pair: Vec<u8>) -> Self {
        match str::from_utf8(&pair).ok().and_then(|pair| pair.split_once(':')) {
            Some((TOKEN_USER, token)) => Self::IdentityToken(token.to_owned()),
            Some(_) | None => Self::Password(pair),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl ConfigFile {
    fn helper_for(&self, registry: &str) -> Option<&str> {
        let is_for_it = |key: &str| scope_in_file(key).is_some_and(|(named, _)| named == registry);
        let own = self.cred_helpers.iter().flatten().find(|(key, _)| is_for_it(key)).map(|(_, helper)| helper);
        own.or(self.creds_store.as_ref()).map(String::as_str).filter(|helper| !helper.is_empty())
    }
}

impl Entry {
    fn token(&self) -> Option<Secret> {
        if !self.registrytoken.is_empty() {
            return Some(Secret::RegistryToken(self.registrytoken.clone()));
        }
        (!self.identitytoken.is_empty()).then(|| Secret::IdentityToken(self.identitytoken.clone()))
    }

    /// `None` for the empty entry that Docker writes beside a helper, and for the user name that it writes beside a token.
    fn password(&self) -> Result<Option<Secret>, &'static str> {
        const INVALID: &str = "its field auth is not base64 of USER:PASSWORD";
        let pair = if self.auth.is_empty() {
            format!("{}:{}", self.username, self.password).into_bytes()
        } else {
            let encoded = self.auth.trim().replace(['\r', '\n'], "");
            BASE64_STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).map_err(|_| INVALID)?
        };
        let colon = pair.iter().position(|byte| *byte == b':').ok_or(INVALID)?;
        let is_empty = colon + 1 == pair.len() && (colon == 0 || self.token().is_some());
        Ok((!is_empty).then(|| Secret::from_pair(pair)))
    }
}

fn files_of_user() -> Vec<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let in_home = |dir| Some(variable("HOME")?.join(dir));
    let docker = variable("DOCKER_CONFIG").or_else(|| in_home(".docker")).map(|dir| dir.join("config.json"));
    let podman = match variable("REGISTRY_AUTH_FILE") {
        Some(file) => vec![file],
        None => {
            let dirs = [variable("XDG_RUNTIME_DIR"), variable("XDG_CONFIG_HOME").or_else(|| in_home(".config"))];
            dirs.into_iter().flatten().map(|dir| dir.join("containers/auth.json")).collect()
        }
    };
    docker.into_iter().chain(podman).collect()
}

fn read(path: &Path) -> Result<ConfigFile, String> {
    match access::text_file::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(ConfigFile::default()),
        Err(error) => Err(error.to_string()),
        Ok(bytes) if bytes.trim_ascii().is_empty() => Ok(ConfigFile::default()),
        // The parser's own words could quote a password.
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(GoStruct(file)) => Ok(file),
            Err(error) if error.is_data() => Err("a field is not as Docker writes it".to_owned()),
            Err(error) => Err(format!("line {} is not as Docker writes it", error.line())),
        },
    }
}

/// The host of a key, and its path without the version of the API. `None` if its entry is no login.
fn split_key(key: &str) -> Option<(&str, &str)> {
    if OAUTH_KEYS.iter().any(|ending| key.ends_with(ending)) {
        return None;
    }
    let rest = key.strip_prefix("https://").or_else(|| key.strip_prefix("http://")).unwrap_or(key);
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (first, below) = path.split_once('/').unwrap_or((path, ""));
    Some((host, if ["v1", "v2"].contains(&first) { below } else { path }))
}

/// The registry and the path of a key in a file. Docker ignores the path of a URL, and Podman compares other paths by whole names.
fn scope_in_file(key: &str) -> Option<(String, String)> {
    let (host, path) = split_key(key)?;
    let is_for_all = path.is_empty() || key.contains("://");
    Some((parse_host(host).ok()?, if is_for_all { String::new() } else { format!("{}/", path.trim_end_matches('/')) }))
}

/// The registry and the path of a key in a secret. For the kubelet, a host may have `*`, and each path is a prefix.
fn scope_in_secret(key: &str) -> Option<(String, String)> {
    let (host, path) = split_key(key)?;
    let registry = parse_host(&host.replace('*', "x")).ok()?;
    Some((if host.contains('*') { host.to_ascii_lowercase() } else { registry }, path.to_owned()))
}

fn is_registry(pattern: &str, registry: &str) -> bool {
    let [(wanted, wanted_port), (host, port)] =
        [pattern, registry].map(|text| text.rsplit_once(':').unwrap_or((text, "")));
    wanted_port == port
        && wanted.split('.').count() == host.split('.').count()
        && wanted.split('.').zip(host.split('.')).all(|(wanted, label)| matches_label(wanted, label))
}

fn matches_label(pattern: &str, label: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == label };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(inner) = label.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else { return false };
    middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

async fn ask_helper(program: &str, registry: &str) -> Result<Option<Secret>, String> {
    if program.contains('/') {
        return Err("the name of a helper has no slash".to_owned());
    }
    let ask = async {
        let mut command = tokio::process::Command::new(program);
        let mut child = command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let (mut input, output) = child.stdin.take().zip(child.stdout.take()).expect("invariant: both are pipes");
        match input.write_all(if registry == DOCKER_HUB { DOCKER_HUB_KEY } else { registry }.as_bytes()).await {
            // The helper has ended without reading, and its output says why.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
            written => written?,
        }
        drop(input);
        let mut said = String::new();
        output.take(HELPER_BYTES_MAX).read_to_string(&mut said).await?;
        io::Result::Ok((child.wait().await?, said))
    };
    let answered = tokio::time::timeout(HELPER_TIME_MAX, ask)
        .await
        .map_err(|_| format!("it has not answered within {HELPER_TIME_MAX:?}"))?;
    match answered.map_err(|error| format!("running it: {error}"))? {
        (status, said) if status.success() => match serde_json::from_str(&said).map(|GoStruct(answer)| answer) {
            Ok(HelperAnswer { secret, .. }) if secret.is_empty() => Ok(None),
            Ok(HelperAnswer { username, secret }) => Ok(Some(Secret::from_pair(format!("{username}:{secret}").into()))),
            Err(_) => Err("its answer has no Username and Secret".to_owned()),
        },
        (_, said) if said.contains(HELPER_HAS_NONE) => Ok(None),
        (status, said) => Err(format!("it has failed ({status}): {}", excerpt(&said))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_login_counts_for_its_registry_and_its_path_alone() {
        let dir = tempfile::tempdir().unwrap();
        let auths = json!({
            "https://index.docker.io/v1/": {"auth": BASE64_STANDARD.encode("hub:1")},
            "db.example": {"username": "all", "password": "2"},
            "db.example/team": {"username": "team", "password": "3"},
            "db.example:5000": {},
            "broken.example": {"auth": "secret!"},
        });
        let files = ["config.json", "broken.json", "missing.json"].map(|name| dir.path().join(name));
        std::fs::write(&files[0], format!("\u{feff}{}", json!({"auths": auths}))).unwrap();
        std::fs::write(&files[1], r#"{"auths": "secret"}"#).unwrap();
        let registries = ["docker.io", "db.example", "db.example:5000", "broken.example"].map(String::from).into();
        let (logins, warnings) = Logins::of_files(&files, &registries).await;
        for (registry, repository, expected) in [
            ("docker.io", "library/redis", &["hub:1"][..]),
            ("db.example", "team/db", &["team:3", "all:2"]),
            ("db.example", "teams/db", &["all:2"]),
            ("db.example:5000", "db", &[]),
        ] {
            let found: Vec<_> = logins.matching(registry, repository).filter_map(Login::basic).collect();
            let expected: Vec<_> =
                expected.iter().map(|pair| format!("Basic {}", BASE64_STANDARD.encode(pair))).collect();
            assert_eq!(found, expected, "{registry}/{repository}");
        }
        assert!(warnings.len() == 2 && !format!("{warnings:?} {logins:?}").contains("secret!"), "{warnings:?}");
        assert!(warnings[1].ends_with("broken.json is left out: a field is not as Docker writes it"), "{warnings:?}");
    }

    /// The logins that are tried for `db.example:5000/team/db`.
    fn tried(logins: &Logins) -> String {
        let text = |login: &Login| match &login.secret {
            Secret::Password(pair) => String::from_utf8_lossy(pair).into_owned(),
            Secret::IdentityToken(token) => format!("identity {token}"),
            Secret::RegistryToken(token) => format!("bearer {token}"),
        };
        logins.matching("db.example:5000", "team/db").map(text).collect::<Vec<_>>().join(", ")
    }

    /// The logins that are tried if the entries are in a file, and if they are in a secret.
    async fn tried_with(auths: Value) -> [String; 2] {
        let json = json!({"auths": auths}).to_string();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &json).unwrap();
        let of_file = Logins::of_files(&[file.path().to_owned()], &["db.example:5000".to_owned()].into()).await;
        [tried(&of_file.0), tried(&Logins::of_secrets(&[("login".to_owned(), json)]).0)]
    }

    #[tokio::test]
    async fn keys_are_read_as_docker_and_the_kubelet_read_them() {
        for (key, expected) in [
            ("db.example:5000/v1/", [true, true]),
            ("db.example:5000/v2/team", [true, true]),
            ("https://db.example:5000/v1/", [true, true]),
            ("https://db.example:5000/v1/access-token", [false, false]),
            ("https://db.example:5000/v1/refresh-token", [false, false]),
            ("https://db.example:5000/other", [true, false]),
            ("db.example:5000/te", [false, true]),
            ("*.e*m*e:5000", [false, true]),
            ("*.e*z*e:5000", [false, false]),
            ("db.*", [false, false]),
            ("*:5000", [false, false]),
        ] {
            let tried = tried_with(json!({key: {"username": "a", "password": "b"}})).await;
            assert_eq!(tried.map(|logins| logins == "a:b"), expected, "{key}");
        }
    }

    #[tokio::test]
    async fn entries_are_read_as_docker_and_the_kubelet_read_them() {
        for (entry, expected) in [
            (json!({"auth": "YTpiYw"}), ["a:bc"; 2]),
            (json!({"auth": "YTpi\r\nYw==\n", "username": "other"}), ["a:bc"; 2]),
            (json!({"Username": "a", "PASSWORD": "b", "auth": null}), ["a:b"; 2]),
            (json!({"auth": BASE64_STANDARD.encode("token")}), [""; 2]),
            (json!({"username": "<token>", "password": "t"}), ["identity t"; 2]),
            (json!({"auth": "YTo=", "identityToken": "t"}), ["identity t"; 2]),
            (json!({"auth": "YTpi", "identitytoken": "t"}), ["identity t", "a:b, identity t"]),
            (json!({"registrytoken": "t"}), ["bearer t"; 2]),
            (json!(null), [""; 2]),
        ] {
            assert_eq!(tried_with(json!({"db.example:5000": entry})).await, expected, "{entry}");
        }
    }

    #[test]
    fn the_most_specific_key_of_all_secrets_is_tried_first() {
        let secrets = [("*.example:5000", "1"), ("db.example:5000", "2"), ("db.example:5000/team", "3")]
            .map(|(key, name)| (name.to_owned(), json!({key: {"username": "a", "password": name}}).to_string()));
        assert_eq!(tried(&Logins::of_secrets(&secrets).0), "a:3, a:2, a:1");
    }
}
