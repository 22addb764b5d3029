//! The database of a load with a ready-made client.

use consistency::Model;
use db_clients::{Data, Isolation, Protocol, Target};
use serde::Deserialize;

use super::file::Reader;
use super::load::FileLoad;
use crate::{At as _, Error};

/// The keys of a certificate chain and of its private key in a Secret.
pub const CERTIFICATE_KEYS: [&str; 2] = ["tls.crt", "tls.key"];

/// A key of a Secret in the namespace of the load's pods.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SecretKey {
    pub secret: String,
    pub key: String,
}

impl SecretKey {
    /// Parses the `password` field of a load.
    pub(crate) fn read(given: &FileLoad, reader: &Reader) -> Result<Option<Self>, Error> {
        // Replace the parser's error, because it could quote a password.
        let key = given.password.as_ref().map(Self::deserialize).transpose();
        let key = key.map_err(|_| "password: expected the key of a Secret, as in {secret: NAME, key: KEY}")?;
        Ok(key.map(|Self { secret, key }| Self { secret: reader.fill(&secret), key: reader.fill(&key) }))
    }
}

#[derive(Clone, Debug)]
pub struct Database {
    pub target: Target,
    pub password: Option<SecretKey>,
    /// The Secret with the certificate of the clients, under the keys of [`CERTIFICATE_KEYS`].
    pub certificate: Option<String>,
    pub data: Data,
    pub isolation: Option<Isolation>,
    pub before: Vec<String>,
}

impl Database {
    /// Reads a load's database settings. `url` is the value of its `client` field.
    pub(crate) fn read(url: &str, model: Model, given: &FileLoad, reader: &Reader) -> Result<Self, Error> {
        let target: Target = reader.fill(url).parse().at("client")?;
        let isolation = given.isolation.as_ref().map(|text| reader.fill(text).parse()).transpose();
        let isolation = isolation.at("isolation")?;
        if isolation.is_some() && matches!(target.protocol(), Protocol::Resp) {
            return Err("isolation: RESP has no levels to choose from".into());
        }
        let before = given.before.as_ref().map(Vec::<String>::deserialize).transpose();
        let before = before.map_err(|_| "before: expected a list of statements, as in ['set a = 1']")?;
        Ok(Self {
            target,
            password: SecretKey::read(given, reader)?,
            certificate: given.certificate.as_ref().map(|secret| reader.fill(secret)),
            data: match model {
                Model::Set => Data::Set,
                Model::Register => Data::Register,
                Model::Append => Data::Lists,
            },
            isolation,
            before: before.iter().flatten().map(|statement| reader.fill(statement)).collect(),
        })
    }

    /// Returns the URL and the statements, each with a name, for the report.
    pub(crate) fn statements(&self) -> Vec<(&'static str, String)> {
        let mut all = vec![("client", self.target.to_string())];
        all.extend(self.before.iter().map(|statement| ("before", statement.clone())));
        all.extend(db_clients::statements(self.target.protocol(), self.data, self.isolation));
        all
    }
}
