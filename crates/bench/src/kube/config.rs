//! Reads the server and the credentials of the current context of a kubeconfig.

use std::path::Path;

use access::text_file;
use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

const CREDENTIALS: &str = "use a token or a client certificate";
const IMPERSONATION: &str = "use the credentials of that user";
/// Fields of a cluster or a user that must not be ignored, each with its alternative.
const UNSUPPORTED: [(&str, &str); 9] = [
    ("insecure-skip-tls-verify", "give the certificate authority"),
    ("proxy-url", "connect directly, because a proxy would be measured, too"),
    ("exec", "plugins are not run, so use a token or a client certificate"),
    ("auth-provider", CREDENTIALS),
    ("username", CREDENTIALS),
    ("as", IMPERSONATION),
    ("as-uid", IMPERSONATION),
    ("as-groups", IMPERSONATION),
    ("as-user-extra", IMPERSONATION),
];

/// A server, and the credentials for it. Certificates and keys are in PEM.
#[cfg_attr(test, derive(Debug, PartialEq))]
pub(crate) struct Config {
    /// A URL without a slash at its end.
    pub(crate) server: String,
    /// The name in the server's certificate, if it is not the host of the URL.
    pub(crate) server_name: Option<String>,
    pub(crate) authority: Vec<u8>,
    pub(crate) token: Option<String>,
    /// A client certificate and its key.
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl Config {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        Self::parse(&text_file::decode(text_file::read(path)?)?, path.parent().unwrap_or(path))
    }

    /// Relative paths begin at `dir`.
    fn parse(yaml: &str, dir: &Path) -> Result<Self> {
        // An excerpt of the file could show credentials.
        let file: Value = serde_saphyr::from_str_with_options(yaml, serde_saphyr::options! { with_snippet: false })?;
        let context = entry(&file, "context", text(&file, "current-context").context("no current-context")?)?;
        let cluster = entry(&file, "cluster", text(context, "cluster").context("the context has no cluster")?)?;
        let user = entry(&file, "user", text(context, "user").context("the context has no user")?)?;
        for (field, alternative) in UNSUPPORTED {
            ensure!(!is_set(&cluster[field]) && !is_set(&user[field]), "{field} is not supported: {alternative}");
        }
        let server = text(cluster, "server").context("the cluster has no server")?;
        ensure!(server.starts_with("https://"), "invalid server {server:?}: expected https://HOST[:PORT]");
        let authority = data_or_file(cluster, "certificate-authority", dir)?
            .context("the cluster has no certificate-authority, and those of the system are not used")?;
        // As in kubectl, the file wins.
        let token = match text(user, "tokenFile") {
            Some(path) => Some(String::from_utf8(read(dir, path)?).context("invalid tokenFile")?.trim().to_owned()),
            None => text(user, "token").map(str::to_owned),
        };
        let identity = match (data_or_file(user, "client-certificate", dir)?, data_or_file(user, "client-key", dir)?) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => bail!("client-certificate and client-key must be given together"),
        };
        ensure!(token.is_some() || identity.is_some(), "the user has no credentials: {CREDENTIALS}");
        let server_name = text(cluster, "tls-server-name").map(str::to_owned);
        Ok(Self { server: server.trim_end_matches('/').to_owned(), server_name, authority, token, identity })
    }
}

/// The context, the cluster or the user of this name.
fn entry<'a>(file: &'a Value, kind: &str, name: &str) -> Result<&'a Value> {
    let found = file[format!("{kind}s")].as_array().into_iter().flatten().find(|entry| entry["name"] == name);
    found.map(|entry| &entry[kind]).with_context(|| format!("{kind} {name:?} not found"))
}

fn text<'a>(entry: &'a Value, field: &str) -> Option<&'a str> {
    entry[field].as_str().filter(|text| !text.is_empty())
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Bool(true) | Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn data_or_file(entry: &Value, field: &str, dir: &Path) -> Result<Option<Vec<u8>>> {
    let Some(data) = text(entry, &format!("{field}-data")) else {
        return text(entry, field).map(|path| read(dir, path)).transpose();
    };
    let data: String = data.split_whitespace().collect();
    STANDARD.decode(data).map(Some).with_context(|| format!("{field}-data is not base64"))
}

fn read(dir: &Path, path: &str) -> Result<Vec<u8>> {
    let path = dir.join(path);
    text_file::read(&path).with_context(|| format!("reading {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "server: 'https://api:6443/', certificate-authority-data: Q0E=";

    fn kubeconfig(cluster: &str, user: &str) -> String {
        format!(
            "current-context: b\ncontexts: [{{name: a}}, {{name: b, context: {{cluster: c, user: u}}}}]\n\
             clusters: [{{name: c, cluster: {{{cluster}}}}}]\n\
             users: [{{name: other, user: {{exec: {{command: login}}}}}}, {{name: u, user: {{{user}}}}}]\n"
        )
    }

    fn read_beside_files(yaml: &str) -> Result<Config> {
        let dir = tempfile::tempdir().unwrap();
        let yaml = yaml.replace("$DIR", dir.path().to_str().unwrap());
        for (name, text) in [("config", &*yaml), ("ca", "CA"), ("crt", "CRT"), ("key", "KEY"), ("token", "sesame\n")] {
            std::fs::write(dir.path().join(name), format!("\u{feff}{text}")).unwrap();
        }
        Config::read(&dir.path().join("config"))
    }

    #[test]
    fn credentials_come_from_data_and_from_files() {
        let token = || Config {
            server: "https://api:6443".to_owned(),
            server_name: None,
            authority: "CA".into(),
            token: Some("sesame".to_owned()),
            identity: None,
        };
        let certificate = || Config { token: None, identity: Some(("CRT".into(), "KEY".into())), ..token() };
        let named = format!("{CLUSTER}, tls-server-name: inner, insecure-skip-tls-verify: false");
        for (cluster, user, expected) in [
            (CLUSTER, "token: sesame, exec: null, as-user-extra: {}", token()),
            (CLUSTER, "token: old, tokenFile: token", token()),
            (CLUSTER, "client-certificate-data: Q1JU, client-key-data: S0VZ", certificate()),
            (CLUSTER, "client-certificate: ./crt, client-key: '$DIR/key'", certificate()),
            ("server: 'https://api:6443', certificate-authority: ca", "token: sesame", token()),
            (&*named, "token: sesame", Config { server_name: Some("inner".to_owned()), ..token() }),
        ] {
            assert_eq!(read_beside_files(&kubeconfig(cluster, user)).unwrap(), expected, "{cluster}; {user}");
        }
    }

    #[test]
    fn a_refusal_has_the_reason_and_no_credentials() {
        for (yaml, reason) in [
            ("{}".to_owned(), "no current-context"),
            ("current-context: gone".to_owned(), "context \"gone\" not found"),
            (kubeconfig(CLUSTER, "token: sesame, ]"), "line 4"),
            (kubeconfig(CLUSTER, "exec: {command: login}"), "exec is not supported"),
            (kubeconfig(CLUSTER, "token: sesame, as: ann"), "as is not supported"),
            (kubeconfig(CLUSTER, ""), "no credentials"),
            (kubeconfig(CLUSTER, "client-key: key"), "must be given together"),
            (kubeconfig(CLUSTER, "client-key-data: '!'"), "client-key-data is not base64"),
            (kubeconfig(CLUSTER, "tokenFile: gone"), "/gone: "),
            (kubeconfig("insecure-skip-tls-verify: true", ""), "insecure-skip-tls-verify is not supported"),
            (kubeconfig("server: 'http://api'", ""), "expected https://"),
            (kubeconfig("server: 'https://api'", ""), "no certificate-authority"),
        ] {
            let error = format!("{:#}", read_beside_files(&yaml).unwrap_err());
            assert!(error.contains(reason) && !error.contains("sesame"), "{yaml}: {error}");
        }
    }
}
