//! TLS for probes, hooks and the clients of databases. As in the probes of Kubernetes, the certificate is not checked: the caller
//! knows which pod it calls, and the pod's authority is unknown to it.

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

#[allow(
    deprecated,
    reason = "`ring` lacks key exchanges that withstand quantum computers, which these callers do not need"
)]
fn provider() -> CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}

/// The certificate chain and the private key of a client, in PEM.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it has a key")]
pub struct Identity<'a> {
    /// The chain.
    pub certificate: &'a str,
    /// The key.
    pub key: &'a str,
}

/// Begins TLS on a connection, and accepts any certificate.
///
/// # Errors
/// If the identity cannot be used, or the handshake fails.
pub async fn connect_unverified(stream: TcpStream, identity: Option<Identity<'_>>) -> io::Result<TlsStream<TcpStream>> {
    let config = ClientConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions();
    let config = config.map_err(io::Error::other)?.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer));
    let config = match identity {
        None => config.with_no_client_auth(),
        Some(Identity { certificate, key }) => {
            let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect::<Result<_, _>>();
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(io::Error::other)?;
            config.with_client_auth_cert(chain.map_err(io::Error::other)?, key).map_err(io::Error::other)?
        }
    };
    TlsConnector::from(Arc::new(config)).connect(stream.peer_addr()?.ip().into(), stream).await
}

#[derive(Debug)]
struct AnyServer;

type Signature = Result<HandshakeSignatureValid, Error>;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signature {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signature {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        // No signature is verified, so these need no support.
        let further = [SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448];
        provider().signature_verification_algorithms.supported_schemes().into_iter().chain(further).collect()
    }
}
