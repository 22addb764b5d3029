//! The authority of a cluster: one file with a key and its certificate. It signs the tokens, and the certificates with which
//! servers show that they belong to the cluster.

use std::fmt;
use std::io;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType,
};
use ring::{digest, hmac};
use tokio_rustls::rustls;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::NoServerSessionStorage;

use crate::private_file;

/// The name in all certificates of servers. Callers know a server by the authority that signed its certificate, and not by its
/// name: clusters have addresses, and no names.
pub const SERVER_NAME: &str = "holdfast";

/// The name of the file, unless a server was told another one.
pub const FILE: &str = "authority.pem";

/// How long a server may use a certificate. It begins in the past, because a machine may start with a wrong clock.
pub const CERTIFICATE_VALID: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The start of the SHA-256 of an authority's certificate: 128 bits, which nobody can find another certificate for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Fingerprint([u8; 16]);

impl Fingerprint {
    /// The fingerprint of a certificate in DER form.
    #[must_use]
    pub fn of(certificate: &[u8]) -> Self {
        let hash = digest::digest(&digest::SHA256, certificate);
        let mut start = [0; 16];
        start.copy_from_slice(&hash.as_ref()[..16]);
        Self(start)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl FromStr for Fingerprint {
    type Err = AuthorityError;

    fn from_str(text: &str) -> Result<Self, AuthorityError> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or(AuthorityError::Fingerprint)
    }
}

/// An authority cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A text is no fingerprint.
    #[error("not a fingerprint")]
    Fingerprint,
    /// The file is damaged, or something else.
    #[error("not an authority: expected a certificate and its key in PEM form")]
    Pem,
    /// The certificate is of another key, or of another program.
    #[error("not an authority: the certificate does not belong to the key")]
    OtherKey,
    /// A certificate or a key could not be made.
    #[error("making a certificate")]
    Certificate(#[from] rcgen::Error),
    /// The certificate cannot be used for TLS.
    #[error("setting up TLS")]
    Tls(#[from] rustls::Error),
}

/// An authority. Copies share the key.
#[derive(Clone)]
pub struct Authority(Arc<Inner>);

struct Inner {
    pem: String,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    key: KeyPair,
    fingerprint: Fingerprint,
    token_key: hmac::Key,
}

impl Authority {
    /// Makes a new one, with a new key.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn generate() -> Result<Self, AuthorityError> {
        let key = KeyPair::generate()?;
        let certificate = params(&key).self_signed(&key)?;
        Self::from_pem(&format!("{}{}", certificate.pem(), key.serialize_pem()))
    }

    /// Reads the content of its file.
    ///
    /// # Errors
    /// If the text has no certificate or no key, or one of another key.
    pub fn from_pem(pem: &str) -> Result<Self, AuthorityError> {
        let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|_| AuthorityError::Pem)?;
        let secret = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| AuthorityError::Pem)?;
        let key = KeyPair::try_from(&secret).map_err(|_| AuthorityError::Pem)?;
        let name = name_of(&key);
        // Clients compare this name with the issuer of a server's certificate.
        if !certificate.windows(name.len()).any(|part| part == name.as_bytes()) {
            return Err(AuthorityError::OtherKey);
        }
        // The tokens have a key of their own, so that nothing that is signed with one key means something under the other.
        let seed = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.secret_der()), b"holdfast tokens");
        Ok(Self(Arc::new(Inner {
            pem: pem.to_owned(),
            fingerprint: Fingerprint::of(&certificate),
            certificate_pem: to_pem(&certificate),
            certificate,
            key,
            token_key: hmac::Key::new(hmac::HMAC_SHA256, seed.as_ref()),
        })))
    }

    /// Reads the authority from its file. If there is none, this makes one. Several processes may do so at the same time: all
    /// get the same.
    ///
    /// # Errors
    /// If the file cannot be read or written, or has no authority.
    pub fn load_or_create(path: &Path) -> io::Result<Self> {
        let create = || Self::generate().map(|made| made.to_pem().to_owned()).map_err(io::Error::other);
        Self::from_pem(&private_file::load_or_create(path, create)?).map_err(io::Error::other)
    }

    /// The content of its file: the certificate and the key. It is a secret.
    #[must_use]
    pub fn to_pem(&self) -> &str {
        &self.0.pem
    }

    /// The certificate alone, in PEM form, for clients that check servers with it.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.0.certificate_pem
    }

    /// The name of this authority in tokens.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.0.fingerprint
    }

    /// The key that signs tokens.
    #[must_use]
    pub fn token_key(&self) -> &hmac::Key {
        &self.0.token_key
    }

    /// What a server needs for TLS: a new key, with a certificate that this authority has signed. The certificate is for these
    /// names and addresses, which clients in other languages compare with the address that they were given. A text that is
    /// neither a name nor an address is left out.
    ///
    /// Callers that know only one of the `former` authorities accept the server, too: each of these confirms the key of
    /// this one.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn server_config(&self, names: &[String], former: &[Self]) -> Result<rustls::ServerConfig, AuthorityError> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::default();
        params.subject_alt_names =
            [SERVER_NAME].into_iter().chain(names.iter().map(String::as_str)).flat_map(san).collect();
        params.distinguished_name.push(DnType::CommonName, "holdfast server");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + since_1970 + CERTIFICATE_VALID;

        let own = self::params(&self.0.key);
        let mut chain = vec![params.signed_by(&key, &Issuer::from_params(&own, &self.0.key))?.der().clone()];
        for other in former {
            let issuer = self::params(&other.0.key);
            chain.push(own.signed_by(&self.0.key, &Issuer::from_params(&issuer, &other.0.key))?.der().clone());
        }
        // Callers find the authority of their token among these.
        chain.extend([self].into_iter().chain(former).map(|authority| authority.0.certificate.clone()));

        let key = PrivateKeyDer::try_from(key.serialize_der()).map_err(|_| AuthorityError::Pem)?;
        let config = rustls::ServerConfig::builder_with_provider(crypto()).with_safe_default_protocol_versions()?;
        let mut config = config.with_no_client_auth().with_single_cert(chain, key)?;
        // Monitoring may not speak HTTP/2.
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // Connections last for long, so it would not pay to remember them.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }
}

/// The certificate of an authority with this key, without its issuer.
fn params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    params.distinguished_name.push(DnType::CommonName, name_of(key));
    params.use_authority_key_identifier_extension = true;
    params
}

/// The name of an authority in certificates. Each key has another one, because some clients look for the issuer of a
/// certificate by name alone.
fn name_of(key: &KeyPair) -> String {
    let hash = digest::digest(&digest::SHA256, key.public_key_raw());
    format!("holdfast authority {}", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..9]))
}

/// A name or an address of a server, as its certificate has it.
fn san(name: &str) -> Vec<SanType> {
    if ServerName::try_from(name).is_err() {
        return Vec::new();
    }
    CertificateParams::new([name.to_owned()]).map(|params| params.subject_alt_names).unwrap_or_default()
}

fn to_pem(certificate: &CertificateDer<'_>) -> String {
    let text = STANDARD.encode(certificate);
    let mut pem = "-----BEGIN CERTIFICATE-----\n".to_owned();
    for start in (0..text.len()).step_by(64) {
        pem.push_str(&text[start..text.len().min(start + 64)]);
        pem.push('\n');
    }
    pem + "-----END CERTIFICATE-----\n"
}

/// The algorithms of TLS.
#[allow(
    deprecated,
    reason = "`ring` lacks key exchanges that withstand quantum computers; `aws-lc-rs` has them, and its large C library would \
              lengthen the first build"
)]
pub(crate) fn crypto() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Without the key.
impl fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Authority").field(&self.0.fingerprint).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::{Grant, Token};
    use domain_types::role::Role;

    #[test]
    fn an_authority_survives_its_file_and_differs_from_others() {
        let (one, other) = (Authority::generate().unwrap(), Authority::generate().unwrap());
        let read = Authority::from_pem(one.to_pem()).unwrap();
        assert_eq!(read.fingerprint(), one.fingerprint());
        assert_ne!(other.fingerprint(), one.fingerprint());
        let grant = Grant { role: Role::Admin, name: "anna".to_owned(), number: 1, expires_at_s: 0 };
        let token: Token = grant.sign(&one.fingerprint(), one.token_key()).parse().unwrap();
        assert!(token.is_signed_with(read.token_key()) && !token.is_signed_with(other.token_key()));
        assert!(!format!("{one:?}").contains("PRIVATE"));
        let (certificate, key) = one.to_pem().split_at(one.certificate_pem().len());
        assert_eq!(certificate.replace('\r', ""), one.certificate_pem());
        for text in ["", "x", certificate, key, &format!("{}{key}", other.certificate_pem())] {
            assert!(Authority::from_pem(text).is_err(), "{text}");
        }
        let reversed = Authority::from_pem(&format!("{key}{certificate}")).unwrap();
        assert_eq!(reversed.certificate_pem(), one.certificate_pem(), "the key stays out of it, wherever it stands");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("authority.pem");
        let made = Authority::load_or_create(&path).unwrap().fingerprint();
        assert_eq!(Authority::load_or_create(&path).unwrap().fingerprint(), made);
    }
}
