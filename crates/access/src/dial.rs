//! Connections to servers. A caller with a token sends it with each call, and uses TLS beyond this machine: it sends the token
//! only to a server whose certificate the authority in that token has signed.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use domain_types::role::Role;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, WebPkiServerVerifier};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_util::either::Either;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Endpoint, Error, Uri};
use tonic::{Request, Status};
use tower::ServiceExt as _;

use crate::authority::{Authority, Fingerprint, SERVER_NAME, crypto};
use crate::coalescing::CoalescingWriter;
use crate::liveness::{KeepAlive, PING_TIMEOUT, Watched};
use crate::same_machine;
use crate::token::{Grant, NoToken, Token};

/// How long connecting may take if the endpoint does not say it.
const PATIENCE: Duration = Duration::from_secs(10);
/// The endpoint also limits the time, with an error that says less, and should not be first.
const MORE_PATIENCE: Duration = Duration::from_secs(60);
/// When a silent connection ends, if the caller does not say it.
const KEEP_ALIVE: KeepAlive = KeepAlive { interval: Duration::from_secs(5), timeout: Duration::from_secs(5) };

/// A connection that sends the caller's token with each call.
pub type Channel = InterceptedService<tonic::transport::Channel, Credentials>;

/// A connection, with TLS or without.
type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The tokens that are sent with each call: none, one, or those of a server or an agent, one for each authority.
#[derive(Clone, Default)]
pub struct Credentials {
    tokens: Arc<[MetadataValue<Ascii>]>,
    more: Option<(&'static str, LateValue)>,
    of_call: Option<(&'static str, LateValue)>,
}

/// The value of metadata that is known only after the first answer.
pub type LateValue = Arc<std::sync::OnceLock<MetadataValue<Ascii>>>;

impl Credentials {
    fn new<'a>(tokens: impl IntoIterator<Item = &'a str>) -> Result<Self, NoToken> {
        let mut all = Vec::new();
        for token in tokens {
            let mut authorization: MetadataValue<Ascii> = format!("Bearer {token}").parse().map_err(|_| NoToken)?;
            authorization.set_sensitive(true);
            all.push(authorization);
        }
        Ok(Self { tokens: all.into(), more: None, of_call: None })
    }

    /// A copy for one call, which also sends this metadata.
    #[must_use]
    pub fn for_call(&self, key: &'static str, value: LateValue) -> Self {
        Self { of_call: Some((key, value)), ..self.clone() }
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for authorization in self.tokens.iter() {
            request.metadata_mut().append("authorization", authorization.clone());
        }
        for (key, value) in self.more.iter().chain(&self.of_call) {
            if let Some(value) = value.get() {
                request.metadata_mut().insert(*key, value.clone());
            }
        }
        Ok(request)
    }
}

/// Without the token, which must not get into logs.
impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Credentials({} tokens)", self.tokens.len())
    }
}

/// The reason why no connection was opened, beyond those that the system gives.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The server has no certificate of the authority that the token names.
    #[error("the server at {address} is not of the cluster that this token is for; nothing was sent to it")]
    OtherCluster { address: String },
    /// The certificate is not valid now.
    #[error(
        "the certificate of the server at {address} is not valid at this time: is the clock of one of the machines wrong? \
         Nothing was sent to it"
    )]
    Clock { address: String },
    /// The server answered without TLS: its cluster has no authority yet.
    #[error("the server at {address} does not speak TLS, and a token is sent to other machines over TLS alone")]
    NoTls { address: String },
    /// The connection broke before the server had shown a certificate.
    #[error("the server at {address} ended the connection before anything was sent to it: {reason}")]
    Broken { address: String, reason: String },
    /// There was no answer.
    #[error("{address} does not answer")]
    Silent { address: String },
    /// Another user has taken the address.
    #[error("a program of user {user} listens at {address}, and the cluster is not theirs; nothing was sent to it")]
    OtherUser { address: String, user: u32 },
    /// The process that answered is gone, or hides.
    #[error("it is not known whose program answers at {address}; nothing was sent to it")]
    UnknownUser { address: String },
}

impl DialError {
    /// Whether another attempt would end in the same way, unless somebody changes something.
    #[must_use]
    pub const fn is_lasting(&self) -> bool {
        match self {
            Self::OtherCluster { .. }
            | Self::Clock { .. }
            | Self::NoTls { .. }
            | Self::OtherUser { .. }
            | Self::UnknownUser { .. } => true,
            Self::Broken { .. } | Self::Silent { .. } => false,
        }
    }

    /// The reason behind an error of a call or of a connection, if it is one of these.
    #[must_use]
    pub fn behind<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Self> {
        let mut next = Some(error);
        while let Some(error) = next {
            if let Some(found) = error.downcast_ref() {
                return Some(found);
            }
            next = error.source();
        }
        None
    }
}

/// Opens connections for one caller.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    credentials: Credentials,
    /// The authorities of the tokens. Any of them may have signed the certificate of a server.
    authorities: Arc<[Fingerprint]>,
    /// The users whose programs may listen at an address of this machine; `None` for everybody.
    listeners: Option<Arc<[u32]>>,
}

impl Dialer {
    /// Connections for the holder of a token, or for a caller without one.
    ///
    /// # Errors
    /// If the text is no token.
    pub fn new(token: Option<&str>) -> Result<Self, NoToken> {
        Self::with_tokens(token.as_slice())
    }

    /// Connections for the holder of tokens of several authorities. A server takes the first one whose authority it knows.
    ///
    /// # Errors
    /// If a text is no token.
    pub fn with_tokens(tokens: &[impl AsRef<str>]) -> Result<Self, NoToken> {
        let texts = || tokens.iter().map(|text| text.as_ref().trim());
        let authorities = texts().map(|text| Ok(text.parse::<Token>()?.fingerprint)).collect::<Result<_, _>>()?;
        Ok(Self { credentials: Credentials::new(texts())?, authorities, listeners: None })
    }

    /// Connections of a server to the others. It makes a token with each authority that it knows: while the authority is
    /// replaced, some servers know only one of the two.
    #[must_use]
    pub fn of_server(server: u64, authorities: &[Authority]) -> Self {
        let grant = Grant { role: Role::Server, name: format!("s{server}"), number: 0, expires_at_s: 0 };
        let signed = authorities.iter().map(|authority| grant.sign(&authority.fingerprint(), authority.token_key()));
        Self::with_tokens(&signed.collect::<Vec<_>>()).expect("invariant: a signed grant is a token")
    }

    /// Sends this metadata with each call, once it has a value.
    #[must_use]
    pub fn with_metadata(mut self, key: &'static str, value: LateValue) -> Self {
        self.credentials.more = Some((key, value));
        self
    }

    /// Refuses servers that run as another user, before anything is sent. For addresses of this machine, which other users can
    /// take when a server has ended.
    #[must_use]
    pub fn only_listeners(mut self, users: Vec<u32>) -> Self {
        self.listeners = Some(users.into());
        self
    }

    /// A way to a server, with the settings of an endpoint. TLS is used if there is a token and the server is on another
    /// machine, or if the address begins with `https://`, as for a server behind a forwarded port.
    #[must_use]
    pub fn to(&self, endpoint: Endpoint) -> Connector {
        Connector { endpoint, dialer: self.clone(), keep_alive: KEEP_ALIVE, received: Arc::default() }
    }
}

/// Opens channels to one server.
#[derive(Clone, Debug)]
pub struct Connector {
    endpoint: Endpoint,
    dialer: Dialer,
    keep_alive: KeepAlive,
    received: Arc<AtomicU64>,
}

impl Connector {
    /// A channel that connects with its first call, and again after each break.
    #[must_use]
    pub fn connect_lazy(&self) -> Channel {
        let (transport, credentials) = self.connect_lazy_parts();
        InterceptedService::new(transport, credentials)
    }

    /// The parts of [`Self::connect_lazy`], for calls with [metadata of their own](Credentials::for_call).
    #[must_use]
    pub fn connect_lazy_parts(&self) -> (tonic::transport::Channel, Credentials) {
        let (endpoint, connector) = self.parts();
        (endpoint.connect_with_connector_lazy(connector), self.dialer.credentials.clone())
    }

    /// A channel that is connected.
    ///
    /// # Errors
    /// If the server cannot be reached, or does not belong to the cluster of the token.
    pub async fn connect(&self) -> Result<Channel, Error> {
        let (endpoint, connector) = self.parts();
        let channel = endpoint.connect_with_connector(connector).await?;
        Ok(InterceptedService::new(channel, self.dialer.credentials.clone()))
    }

    /// The same way with other settings.
    #[must_use]
    pub fn with(self, change: impl FnOnce(Endpoint) -> Endpoint) -> Self {
        Self { endpoint: change(self.endpoint), ..self }
    }

    /// The same way, with another time after which a silent connection ends.
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: KeepAlive) -> Self {
        Self { keep_alive, ..self }
    }

    /// How many bytes have arrived over all connections of this way.
    #[must_use]
    pub fn received_bytes(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    fn parts(&self) -> (Endpoint, StreamConnector) {
        let Self { endpoint, dialer, keep_alive, received } = self.clone();
        let patience = endpoint.get_connect_timeout().unwrap_or(PATIENCE);
        let endpoint = endpoint
            .connect_timeout(patience + MORE_PATIENCE)
            .http2_keep_alive_interval(keep_alive.interval)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true);
        (endpoint, StreamConnector { dialer, patience, keep_alive, received })
    }
}

/// Opens the connections of a channel.
#[derive(Clone, Debug)]
struct StreamConnector {
    dialer: Dialer,
    patience: Duration,
    keep_alive: KeepAlive,
    received: Arc<AtomicU64>,
}

/// Either a [`DialError`], or the error of the system.
type Failure = Box<dyn std::error::Error + Send + Sync>;

impl tower::Service<Uri> for StreamConnector {
    type Response = TokioIo<CoalescingWriter<Watched<Stream>>>;
    type Error = Failure;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Failure>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let address = uri.authority().map(ToString::to_string).unwrap_or_default();
            let connected = tokio::time::timeout(connector.patience, connector.connect(uri, &address)).await;
            match connected {
                Ok(stream) => {
                    let stream = Watched::of_client(stream?, connector.keep_alive, connector.received);
                    Ok(TokioIo::new(CoalescingWriter::new(stream)))
                }
                Err(_) => Err(DialError::Silent { address }.into()),
            }
        })
    }
}

impl StreamConnector {
    async fn connect(&self, uri: Uri, address: &str) -> Result<Stream, Failure> {
        let wants_tls = uri.scheme_str() == Some("https");
        let mut http = HttpConnector::new();
        http.enforce_http(false);
        http.set_nodelay(true);
        http.set_connect_timeout(Some(self.patience));
        let stream = http.oneshot(uri).await?.into_inner();
        // A name says nothing about the machine; the address that it stood for does.
        let peer = stream.peer_addr()?;
        let is_local = peer.ip().to_canonical().is_loopback();
        if let Some(users) = self.dialer.listeners.as_ref().filter(|_| is_local) {
            check_listener(address, &stream, peer, users)?;
        }
        let authorities = &self.dialer.authorities;
        if authorities.is_empty() || (is_local && !wants_tls) {
            return Ok(Either::Left(stream));
        }
        let connector = TlsConnector::from(Arc::new(client_config(authorities)?));
        let connected = connector.connect(ServerName::try_from(SERVER_NAME)?, stream).await;
        Ok(Either::Right(Box::new(connected.map_err(|error| explain(address, &error))?)))
    }
}

/// The reason why the server could not be trusted.
fn explain(address: &str, error: &io::Error) -> DialError {
    let address = address.to_owned();
    match error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. },
        )) => DialError::Clock { address },
        Some(rustls::Error::InvalidCertificate(_)) => DialError::OtherCluster { address },
        Some(rustls::Error::InvalidMessage(_)) => DialError::NoTls { address },
        _ => DialError::Broken { address, reason: error.to_string() },
    }
}

/// Refuses a server of another user. If the kernel answers no such questions, the server is believed.
fn check_listener(address: &str, stream: &TcpStream, peer: SocketAddr, users: &[u32]) -> Result<(), DialError> {
    let address = address.to_owned();
    // The one that listened may have ended after it had accepted the connection.
    let user = match same_machine::listener_at(peer) {
        Ok(None) => same_machine::user_at(stream),
        listener => listener,
    };
    match user {
        Ok(Some(user)) if users.contains(&user) => Ok(()),
        Ok(Some(user)) => Err(DialError::OtherUser { address, user }),
        Ok(None) => Err(DialError::UnknownUser { address }),
        Err(error) => {
            tracing::debug!(%error, "the kernel does not say whose program listens");
            Ok(())
        }
    }
}

/// TLS with servers whose certificate one of these authorities has signed.
fn client_config(authorities: &Arc<[Fingerprint]>) -> Result<rustls::ClientConfig, rustls::Error> {
    let provider = crypto();
    let verifier = Arc::new(OfAuthority { authorities: Arc::clone(authorities), provider: Arc::clone(&provider) });
    let config = rustls::ClientConfig::builder_with_provider(provider);
    let config = config.with_protocol_versions(&[&rustls::version::TLS13])?;
    let mut config = config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Accepts the servers of some authorities, whose certificates they send along.
#[derive(Debug)]
struct OfAuthority {
    authorities: Arc<[Fingerprint]>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for OfAuthority {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let refused = || rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let mut roots = RootCertStore::empty();
        for other in others.iter().filter(|other| self.authorities.contains(&Fingerprint::of(other))) {
            roots.add(other.clone().into_owned())?;
        }
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&self.provider)).build();
        // A former authority has signed the key of the present one, and not the certificate of the server.
        verifier.map_err(|_| refused())?.verify_server_cert(certificate, others, name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("only TLS 1.3 is used".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener as StdListener};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::*;
    use crate::frames::PREFACE;

    /// A server with TLS on loopback. It reports for each connection whether a client trusted it enough to send something.
    async fn serve(authority: &Authority, former: &[Authority]) -> (SocketAddr, mpsc::UnboundedReceiver<bool>) {
        let config = authority.server_config(&["127.0.0.1".to_owned(), "localhost".to_owned()], former).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (report, reports) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut start = [0; PREFACE.len()];
                let is_trusted = match acceptor.accept(stream).await {
                    Ok(mut stream) => stream.read_exact(&mut start).await.is_ok(),
                    Err(_) => false,
                };
                assert!(!is_trusted || start == PREFACE);
                if report.send(is_trusted).is_err() {
                    return;
                }
            }
        });
        (address, reports)
    }

    fn token(authority: &Authority) -> String {
        let grant = Grant { role: Role::Admin, name: "anna".to_owned(), number: 1, expires_at_s: 0 };
        grant.sign(&authority.fingerprint(), authority.token_key())
    }

    async fn dial(dialer: &Dialer, uri: String, patience: Duration) -> Result<Channel, Error> {
        dialer.to(Endpoint::from_shared(uri).unwrap().connect_timeout(patience)).connect().await
    }

    #[tokio::test]
    async fn a_token_goes_to_the_servers_of_its_cluster_alone() {
        let [present, former, other] = [(); 3].map(|()| Authority::generate().unwrap());
        let of = |authority: &Authority| Dialer::new(Some(&token(authority))).unwrap();
        let of_server = |authorities: &[&Authority]| {
            Dialer::of_server(2, &authorities.iter().map(|&authority| authority.clone()).collect::<Vec<_>>())
        };
        let table = [
            ("its own", &present, None, of(&present), true),
            ("another cluster", &other, None, of(&present), false),
            ("the new one while it is replaced", &present, Some(&former), of(&present), true),
            ("the old one while it is replaced", &present, Some(&former), of(&former), true),
            ("the old one afterwards", &present, None, of(&former), false),
            ("another cluster, which replaces its own", &present, Some(&former), of(&other), false),
            ("a server that has not heard of the new one", &former, None, of_server(&[&present, &former]), true),
            ("a server that has joined with the new one", &present, None, of_server(&[&present, &former]), true),
            ("a server of another cluster", &other, None, of_server(&[&present, &former]), false),
        ];
        for (case, authority, former, dialer, is_trusted) in table {
            let former: Vec<Authority> = former.into_iter().cloned().collect();
            let (address, mut reports) = serve(authority, &former).await;
            let outcome = dial(&dialer, format!("https://{address}"), PATIENCE).await;
            assert_eq!(outcome.is_ok(), is_trusted, "{case}: {outcome:?}");
            assert_eq!(reports.recv().await, Some(is_trusted), "{case}: the server sees the same");
            if let Err(error) = outcome {
                let address = address.to_string();
                assert_eq!(DialError::behind(&error), Some(&DialError::OtherCluster { address }), "{case}");
            }
        }
    }

    #[tokio::test]
    async fn clients_in_other_languages_need_only_the_certificate_of_an_authority() {
        let [present, former, other] = [(); 3].map(|()| Authority::generate().unwrap());
        let (address, _reports) = serve(&present, std::slice::from_ref(&former)).await;
        for (authority, name, is_trusted) in [
            (&present, "127.0.0.1", true),
            (&present, "localhost", true),
            (&former, "127.0.0.1", true),
            (&present, "10.0.0.1", false),
            (&other, "127.0.0.1", false),
        ] {
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_slice(authority.certificate_pem().as_bytes()).unwrap()).unwrap();
            let config = rustls::ClientConfig::builder_with_provider(crypto());
            let config = config.with_safe_default_protocol_versions().unwrap();
            let config = config.with_root_certificates(roots).with_no_client_auth();
            let stream = TcpStream::connect(address).await.unwrap();
            let connector = TlsConnector::from(Arc::new(config));
            let connected = connector.connect(ServerName::try_from(name).unwrap(), stream).await;
            assert_eq!(connected.is_ok(), is_trusted, "{name}: {connected:?}");
        }
    }

    #[tokio::test]
    async fn errors_say_why_there_is_no_connection() {
        let dialer = Dialer::new(Some(&token(&Authority::generate().unwrap()))).unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let plain = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
            // Until the client has seen it.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        let error = dial(&dialer, format!("https://{address}"), PATIENCE).await.unwrap_err();
        assert_eq!(DialError::behind(&error), Some(&DialError::NoTls { address }));
        plain.await.unwrap();

        let silent = StdListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let error = dial(&dialer, format!("https://{address}"), Duration::from_millis(50)).await.unwrap_err();
        assert_eq!(DialError::behind(&error), Some(&DialError::Silent { address: address.clone() }));

        drop(silent);
        let error = dial(&dialer, format!("http://{address}"), PATIENCE).await.unwrap_err();
        let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(&error);
        let mut refused = None;
        while let Some(error) = cause {
            refused = refused.or_else(|| error.downcast_ref::<io::Error>().map(io::Error::kind));
            cause = error.source();
        }
        assert_eq!(refused, Some(io::ErrorKind::ConnectionRefused), "{error:?}");
    }

    #[tokio::test]
    async fn tls_is_for_tokens_on_the_way_to_other_machines() {
        let authority = Authority::generate().unwrap();
        let with_token = Dialer::new(Some(&token(&authority))).unwrap();
        for (dialer, scheme) in [(&with_token, "http"), (&Dialer::default(), "http"), (&Dialer::default(), "https")] {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let uri = format!("{scheme}://{}", listener.local_addr().unwrap());
            let (channel, accepted) = tokio::join!(dial(dialer, uri, PATIENCE), listener.accept());
            let mut start = [0; PREFACE.len()];
            accepted.unwrap().0.read_exact(&mut start).await.unwrap();
            assert!(channel.is_ok() && start == PREFACE, "{dialer:?} {scheme}");
        }
    }

    #[test]
    fn each_call_carries_the_tokens_and_logs_do_not() {
        let [one, other] = [(); 2].map(|()| Authority::generate().unwrap());
        let sent = |dialer: &Dialer| {
            let request = dialer.credentials.clone().call(Request::new(())).unwrap();
            let all = request.metadata().get_all("authorization").iter();
            all.map(|value| value.to_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        let token = token(&one);
        let dialer = Dialer::new(Some(&format!("{token}\n"))).unwrap();
        assert_eq!(sent(&dialer), [format!("Bearer {token}")]);
        assert!(!format!("{dialer:?}").contains(&token));
        assert!(sent(&Dialer::new(None).unwrap()).is_empty());
        let of_server = sent(&Dialer::of_server(2, &[one.clone(), other.clone()]));
        for (text, authority) in of_server.iter().zip([one, other]) {
            let token: Token = text.strip_prefix("Bearer ").unwrap().parse().unwrap();
            assert!(token.is_signed_with(authority.token_key()) && token.grant.name == "s2");
        }
        assert_eq!(of_server.len(), 2);
        assert_eq!(Dialer::new(Some("secret")).unwrap_err(), NoToken);
    }
}
