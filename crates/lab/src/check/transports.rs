//! The ways in which a ready-made client may have to connect: with TLS, and with a certificate of the release.

use db_clients::Certificate;
use runner::objects::{Config, Objects};
use scenario::database::CERTIFICATE_KEYS;

use super::protocols::Protocol;

/// Further Secrets with a certificate are not tried.
const CERTIFICATES_MAX: usize = 4;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    /// The scheme of the URL, or the name of the recipe.
    pub(super) protocol: String,
    /// With the name of its Secret.
    pub(super) certificate: Option<(String, Certificate)>,
}

impl Transport {
    /// Empty for the plain one.
    pub(super) fn words(&self, plain: &Protocol) -> String {
        match &self.certificate {
            Some((secret, _)) => format!("TLS with the certificate of the Secret {secret}"),
            None if self.protocol != plain.name => "TLS".to_owned(),
            None => String::new(),
        }
    }
}

/// The plain one comes first. The clients of SQL agree on TLS by themselves, and that of Redis has a scheme for it.
pub(super) fn candidates(objects: &Objects, in_namespace: &str, protocol: &Protocol) -> Vec<Transport> {
    let mut all = vec![Transport { protocol: protocol.name.clone(), certificate: None }];
    if protocol.recipe.is_some() {
        return all;
    }
    let secure = if protocol.name == "redis" { "rediss" } else { &protocol.name };
    all.extend((secure != protocol.name).then(|| Transport { protocol: secure.to_owned(), certificate: None }));
    let mut secrets: Vec<&Config> = objects.secrets().filter(|one| one.metadata.namespace == in_namespace).collect();
    secrets.sort_by_key(|secret| !secret.metadata.name.contains("client"));
    let transport = |secret: &Config| {
        let mut data = secret.texts();
        let certificate =
            Certificate { chain: data.remove(CERTIFICATE_KEYS[0])?, key: data.remove(CERTIFICATE_KEYS[1])? };
        Some(Transport { protocol: secure.to_owned(), certificate: Some((secret.metadata.name.clone(), certificate)) })
    };
    all.extend(secrets.into_iter().filter_map(transport).take(CERTIFICATES_MAX));
    all
}
