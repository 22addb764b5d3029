//! TLS to a server outside of the cluster's authority, which a bundle of certificates vouches for.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{self, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::authority::crypto;

/// Begins TLS on a connection. `pem` has the certificates that are trusted.
///
/// # Errors
/// A sentence, if the bundle cannot be read, or the server has no certificate for this name that the bundle vouches for.
pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    name: &str,
    pem: &[u8],
) -> Result<TlsStream<S>, String> {
    let connector = connector(pem).map_err(|why| format!("its bundle of certificates cannot be used: {why}"))?;
    let name = ServerName::try_from(name.to_owned()).map_err(|why| format!("{name:?}: {why}"))?;
    connector.connect(name, stream).await.map_err(|why| format!("TLS: {why}"))
}

/// The same for many connections.
///
/// # Errors
/// If the bundle is malformed, or has no certificate.
pub fn connector(pem: &[u8]) -> Result<TlsConnector, Box<dyn std::error::Error>> {
    let trusted = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>()?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), crypto()).build()?;
    let config = rustls::ClientConfig::builder_with_provider(crypto()).with_safe_default_protocol_versions()?;
    let verifier = Arc::new(Trust::Bundle { trusted, chains });
    Ok(Arc::new(config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()).into())
}

/// Begins TLS on a connection whose other end is known in another way, and accepts any certificate.
///
/// # Errors
/// If the handshake fails.
pub async fn connect_unverified<S: AsyncRead + AsyncWrite + Unpin>(stream: S) -> io::Result<TlsStream<S>> {
    let config = rustls::ClientConfig::builder_with_provider(crypto()).with_safe_default_protocol_versions();
    let config = config.map_err(io::Error::other)?.dangerous().with_custom_certificate_verifier(Arc::new(Trust::Any));
    // No name is sent for an address.
    let name = ServerName::from(Ipv4Addr::UNSPECIFIED);
    TlsConnector::from(Arc::new(config.with_no_client_auth())).connect(name, stream).await
}

/// The certificates that are accepted.
#[derive(Debug)]
enum Trust {
    /// Like Go, it also accepts a certificate that is itself in the bundle. `openssl req -x509` makes such ones, and marks them as
    /// authorities, which the usual check refuses for a server.
    Bundle {
        trusted: Vec<CertificateDer<'static>>,
        chains: Arc<WebPkiServerVerifier>,
    },
    Any,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Self::Bundle { trusted, chains } = self else { return Ok(ServerCertVerified::assertion()) };
        if trusted.iter().any(|trusted| trusted == own) {
            return verify_server_name(&ParsedCertificate::try_from(own)?, name)
                .map(|()| ServerCertVerified::assertion());
        }
        chains.verify_server_cert(own, others, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(
            message,
            certificate,
            signed,
            &crypto().signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(
            message,
            certificate,
            signed,
            &crypto().signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crypto().signature_verification_algorithms.supported_schemes()
    }
}
