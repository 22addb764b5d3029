//! The requests about one repository to one mirror or registry, with one login or none.

use std::cell::{Cell, RefCell};
use std::time::{Duration, SystemTime};

use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{HeaderMap, Method, StatusCode};
use serde::Deserialize;
use tokio::time::Instant;
use url::Url;

use crate::challenge::Challenge;
use crate::error::{PullError, excerpt};
use crate::http::{Http, Request, Response, next_url};
use crate::logins::{Login, Secret};
use crate::settings::{Origin, authority};

/// How often a request is made if the registry is busy, or a download gets no further.
pub(crate) const TRIES_MAX: u32 = 3;
/// The pause after the first try, unless the registry names one. It doubles.
pub(crate) const PAUSE_FIRST: Duration = Duration::from_millis(500);
/// A pull ends if its registry asks for a longer pause.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The maximum size of a token, and of the text of an error.
const ANSWER_BYTES_MAX: u64 = 1 << 20;

pub(crate) struct Endpoint<'a> {
    http: &'a Http<'a>,
    origin: &'a Origin,
    repository: &'a str,
    login: Option<&'a Login>,
    base: RefCell<&'a Url>,
    /// Whether the registry has answered at `base`, which stays from then on.
    has_answered: Cell<bool>,
    authorization: RefCell<Option<HeaderValue>>,
    /// No request begins before this time.
    resumes_at: Cell<Instant>,
    on_pause: &'a dyn Fn(Duration),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenAnswer {
    token: Option<String>,
    access_token: Option<String>,
}

#[derive(Deserialize)]
struct Errors {
    errors: Vec<ErrorEntry>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorEntry {
    code: String,
    message: String,
}

impl<'a> Endpoint<'a> {
    pub(crate) fn new(
        http: &'a Http<'a>,
        origin: &'a Origin,
        repository: &'a str,
        login: Option<&'a Login>,
        on_pause: &'a dyn Fn(Duration),
    ) -> Self {
        Self {
            http,
            origin,
            repository,
            login,
            base: RefCell::new(&origin.base),
            has_answered: Cell::new(false),
            authorization: RefCell::new(None),
            resumes_at: Cell::new(Instant::now()),
            on_pause,
        }
    }

    pub(crate) fn fault(&self, fault: String) -> PullError {
        PullError::Protocol { host: self.origin.name.clone(), fault }
    }

    /// Requests a path below the repository, such as `blobs/DIGEST`, and logs in if it has to. Any other status is the caller's to judge.
    pub(crate) async fn send(&self, method: Method, path: &str, headers: HeaderMap) -> Result<Response, PullError> {
        let response = self.send_to_base(&method, path, &headers).await?;
        // The target of a redirect must not choose a realm for the login.
        if response.status != StatusCode::UNAUTHORIZED || response.url.origin() != self.base.borrow().origin() {
            return Ok(response);
        }
        let offered = response.headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let authorization = match (Challenge::parse(offered), self.login.and_then(Login::basic)) {
            (Some(Challenge::Bearer { realm, service, scope }), _) => self.token(&realm, service, scope).await?,
            (Some(Challenge::Basic), Some(basic)) => basic,
            (Some(Challenge::Basic), None) | (None, _) => return Ok(response),
        };
        self.authorization.replace(Some(authorization));
        self.send_to_base(&method, path, &headers).await
    }

    /// The same, where only success is of use. `what` names the thing in an error.
    pub(crate) async fn get(&self, path: &str, headers: HeaderMap, what: &str) -> Result<Response, PullError> {
        let response = self.send(Method::GET, path, headers).await?;
        if response.status.is_success() { Ok(response) } else { Err(self.refusal(response, what).await) }
    }

    /// Uses plain HTTP from now on if that is allowed, and the first request finds no HTTPS.
    async fn send_to_base(&self, method: &Method, path: &str, headers: &HeaderMap) -> Result<Response, PullError> {
        let mut sent = self.send_patiently(self.request(method, path, headers)).await;
        if let Some(plain) = self.origin.plain_base.as_ref().filter(|_| !self.has_answered.get())
            && let Err(PullError::NoTls { .. } | PullError::Unreachable { .. } | PullError::Broken { .. }) = sent
        {
            self.base.replace(plain);
            let plain = self.send_patiently(self.request(method, path, headers)).await;
            // A server with TLS answers a plain request with 400, and then the first error has the reason.
            if !plain.as_ref().is_ok_and(|response| response.status == StatusCode::BAD_REQUEST) {
                sent = plain;
            }
        }
        self.has_answered.set(self.has_answered.get() || sent.is_ok());
        sent
    }

    fn request(&self, method: &Method, path: &str, headers: &HeaderMap) -> Request {
        let mut url = Url::clone(&self.base.borrow());
        url.set_path(&format!("{}{}/{path}", url.path(), self.repository));
        if let Some(registry) = &self.origin.mirrored {
            url.query_pairs_mut().append_pair("ns", registry);
        }
        let mut headers = headers.clone();
        headers.extend(self.authorization.borrow().clone().map(|value| (AUTHORIZATION, value)));
        Request { headers, ..Request::new(method.clone(), url) }
    }

    /// Repeats a request while the server says that it is busy. Its pause holds for all requests.
    async fn send_patiently(&self, request: Request) -> Result<Response, PullError> {
        let (mut tries, mut own_pause) = (1, PAUSE_FIRST);
        loop {
            tokio::time::sleep_until(self.resumes_at.get()).await;
            let response = self.http.send(request.clone()).await?;
            let is_busy = matches!(response.status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504);
            let pause = retry_after(&response).unwrap_or(own_pause);
            if !is_busy || tries == TRIES_MAX || PAUSE_MAX < pause {
                return Ok(response);
            }
            (self.on_pause)(pause);
            self.resumes_at.set(self.resumes_at.get().max(Instant::now() + pause));
            (tries, own_pause) = (tries + 1, 2 * own_pause);
        }
    }

    /// Fetches a token that may read the repository.
    async fn token(
        &self,
        realm: &str,
        service: Option<String>,
        scope: Option<String>,
    ) -> Result<HeaderValue, PullError> {
        let realm =
            next_url(&self.base.borrow(), realm).map_err(|fault| self.fault(format!("has its tokens at {fault}")))?;
        let scope = scope.unwrap_or_else(|| format!("repository:{}:pull", self.repository));
        let service = service.as_deref().map(|service| ("service", service));
        let mut request = Request::new(Method::GET, realm);
        if let Some(Secret::IdentityToken(token)) = self.login.map(|login| &login.secret) {
            let grant = [
                ("grant_type", "refresh_token"),
                ("refresh_token", token),
                ("client_id", "holdfast"),
                ("scope", &scope),
            ];
            request.method = Method::POST;
            request.body = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(grant)
                .extend_pairs(service)
                .finish()
                .into();
            request.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        } else {
            request
                .url
                .query_pairs_mut()
                .extend_pairs(service)
                .extend_pairs(scope.split(' ').map(|scope| ("scope", scope)));
            request.headers.extend(self.login.and_then(Login::basic).map(|value| (AUTHORIZATION, value)));
        }
        let mut response = self.send_patiently(request).await?;
        if !response.status.is_success() {
            // OAuth refuses a grant with 400.
            if response.status == StatusCode::BAD_REQUEST && self.login.is_some() {
                response.status = StatusCode::UNAUTHORIZED;
            }
            return Err(self.refusal(response, "a service for tokens").await);
        }
        // The error of a parser could quote the token.
        let answer: TokenAnswer = serde_json::from_slice(&response.bytes(ANSWER_BYTES_MAX).await?).unwrap_or_default();
        let token = answer.token.into_iter().chain(answer.access_token).find(|token| !token.is_empty());
        let mut value = token
            .and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok())
            .ok_or_else(|| response.fault("answers a request for a token without one".to_owned()))?;
        value.set_sensitive(true);
        Ok(value)
    }

    /// The error for a response that is no success.
    pub(crate) async fn refusal(&self, mut response: Response, what: &str) -> PullError {
        // The status alone is a reason, too.
        let body = response.bytes(ANSWER_BYTES_MAX).await.unwrap_or_default();
        let entry = serde_json::from_slice::<Errors>(&body).ok().and_then(|all| all.errors.into_iter().next());
        // Other bodies are left out: those of stores of blobs quote the signed request.
        let said = match entry {
            Some(ErrorEntry { code, message }) => excerpt(if message.is_empty() { &code } else { &message }),
            None => format!("HTTP {}", response.status.as_u16()),
        };
        let host = self.origin.name.clone();
        match response.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                PullError::Denied { host, said, logins: self.login.iter().map(|login| login.source.clone()).collect() }
            }
            StatusCode::NOT_FOUND => PullError::NotFound { host, what: what.to_owned(), said },
            StatusCode::TOO_MANY_REQUESTS => {
                PullError::TooManyRequests { host, said, retry_after: retry_after(&response) }
            }
            status => PullError::Status { host: authority(&response.url).to_owned(), status, said },
        }
    }
}

/// The header has seconds, or a date.
fn retry_after(response: &Response) -> Option<Duration> {
    let text = response.header(RETRY_AFTER)?;
    let until = |date: SystemTime| date.duration_since(SystemTime::now()).unwrap_or_default();
    text.parse().map(Duration::from_secs).ok().or_else(|| httpdate::parse_http_date(text).map(until).ok())
}
