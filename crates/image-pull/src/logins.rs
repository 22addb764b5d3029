//! The logins that Docker and Podman have stored for the user, in their files and with credential helpers, and those in the secrets of
//! a pod.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper::header::HeaderValue;
use serde::Deserialize;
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
/// The user by which a helper marks an identity token.
const TOKEN_USER: &str = "<token>";

/// Logins, in the order in which they are tried.
#[derive(Debug, Default)]
pub struct Logins(Vec<Login>);

#[derive(Debug)]
pub(crate) struct Login {
    registry: String,
    /// It is for the repositories below this path; for all, if that is empty.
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
}

/// `config.json` of Docker, or `auth.json` of Podman.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ConfigFile {
    auths: Option<BTreeMap<String, Entry>>,
    creds_store: Option<String>,
    cred_helpers: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    username: String,
    password: String,
    identitytoken: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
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
            // The longer of two paths comes first.
            for (key, entry) in file.auths.into_iter().flatten().rev() {
                let Some((registry, below)) = scope_of(&key).filter(|(registry, _)| registries.contains(registry))
                else {
                    continue;
                };
                let source = path.display().to_string();
                match entry.secret() {
                    Ok(secret) => logins.extend(secret.map(|secret| Login { registry, path: below, secret, source })),
                    Err(_) => warn(
                        &format!("the login for {registry} in {source}"),
                        "its field auth is not base64".to_owned(),
                    ),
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
            let entries = serde_json::from_str::<ConfigFile>(json).ok().and_then(|file| file.auths);
            let entries = entries.or_else(|| serde_json::from_str(json).ok()).unwrap_or_default();
            let login = |(key, entry): (String, Entry)| {
                let ((registry, path), secret) = (scope_of_secret(&key)?, entry.secret().ok()??);
                Some(Login { registry, path, secret, source: format!("secret {name}") })
            };
            let count = logins.len();
            // The longer of two paths comes first.
            logins.extend(entries.into_iter().rev().filter_map(login));
            if logins.len() == count {
                warnings.push(format!("secret {name} of imagePullSecrets is missing, or has no login"));
            }
        }
        (Self(logins), warnings)
    }

    /// Adds logins that are tried after these.
    pub fn append(&mut self, mut others: Self) {
        self.0.append(&mut others.0);
    }

    pub(crate) fn matching<'a>(&'a self, registry: &'a str, repository: &'a str) -> impl Iterator<Item = &'a Login> {
        self.0.iter().filter(move |login| {
            is_registry(&login.registry, registry) && Path::new(repository).starts_with(&login.path)
        })
    }
}

impl Login {
    /// The header `Authorization` for a password.
    pub(crate) fn basic(&self) -> Option<HeaderValue> {
        let Secret::Password(pair) = &self.secret else { return None };
        let mut value = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(pair))).ok()?;
        value.set_sensitive(true);
        Some(value)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl ConfigFile {
    fn helper_for(&self, registry: &str) -> Option<&str> {
        let is_for_it = |key: &str| scope_of(key).is_some_and(|(named, _)| named == registry);
        let own = self.cred_helpers.iter().flatten().find(|(key, _)| is_for_it(key)).map(|(_, helper)| helper);
        own.or(self.creds_store.as_ref()).map(String::as_str).filter(|helper| !helper.is_empty())
    }
}

impl Entry {
    /// `None` for the empty entry that Docker writes beside a helper.
    fn secret(self) -> Result<Option<Secret>, base64::DecodeError> {
        Ok(if !self.identitytoken.is_empty() {
            Some(Secret::IdentityToken(self.identitytoken))
        } else if !self.auth.is_empty() {
            Some(Secret::Password(BASE64_STANDARD.decode(self.auth.trim())?))
        } else {
            (!self.username.is_empty()).then(|| Secret::Password(format!("{}:{}", self.username, self.password).into()))
        })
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
    match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(ConfigFile::default()),
        Err(error) => Err(error.to_string()),
        Ok(bytes) if bytes.trim_ascii().is_empty() => Ok(ConfigFile::default()),
        // The parser's own words could quote a password.
        Ok(bytes) => {
            serde_json::from_slice(&bytes).map_err(|error| format!("line {} is not as Docker writes it", error.line()))
        }
    }
}

/// The registry and the path of a key. The path of a URL is that of the API, and names no repositories.
fn scope_of(key: &str) -> Option<(String, String)> {
    let of_url = key.strip_prefix("https://").or_else(|| key.strip_prefix("http://"));
    let rest = of_url.unwrap_or(key);
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    Some((parse_host(host).ok()?, if of_url.is_some() { "" } else { path }.to_owned()))
}

/// The same in a secret, where the parts of a host may be `*`.
fn scope_of_secret(key: &str) -> Option<(String, String)> {
    let (registry, path) = scope_of(&key.replace('*', "x"))?;
    let host = key.rsplit("://").next()?.split('/').next()?;
    Some((if host.contains('*') { host.to_ascii_lowercase() } else { registry }, path))
}

fn is_registry(pattern: &str, registry: &str) -> bool {
    let fits = |(wanted, part): (&str, &str)| match wanted.split_once('*') {
        Some((before, after)) => {
            !part.contains(':') && part.strip_prefix(before).is_some_and(|rest| rest.ends_with(after))
        }
        None => wanted == part,
    };
    pattern.split('.').count() == registry.split('.').count() && pattern.split('.').zip(registry.split('.')).all(fits)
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
        (status, said) if status.success() => match serde_json::from_str(&said) {
            Ok(HelperAnswer { secret, .. }) if secret.is_empty() => Ok(None),
            Ok(HelperAnswer { username, secret }) if username == TOKEN_USER => Ok(Some(Secret::IdentityToken(secret))),
            Ok(HelperAnswer { username, secret }) => Ok(Some(Secret::Password(format!("{username}:{secret}").into()))),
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
        std::fs::write(&files[0], json!({"auths": auths}).to_string()).unwrap();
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
        assert!(warnings[1].ends_with("broken.json is left out: line 1 is not as Docker writes it"), "{warnings:?}");
    }
}
