//! The HTTP server of the page. Every path begins with the key: other users of the machine can connect, too, and other sites
//! that are open in the same browser.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::Parser as _;
use clap::error::ErrorKind;
use cli::commands::fault::{Injector, draw_seed};
use cli::differences::{Difference, Differences};
use cli::past::view::View;
use client::Client;
use console::error::CliError;
use faults::FaultLine;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::exit::Exit;
use super::film::Film;
use super::subject::Subject;

/// Further connections wait until another one is closed.
const CONNECTIONS_MAX: usize = 64;
/// A connection serves one request, within this time.
const CONNECTION_TIME: Duration = Duration::from_secs(30);
const COMMAND_BYTES_MAX: usize = 1_024;
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
const POLICY: &str =
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; frame-ancestors 'none'";
const TEXT: &str = "text/plain; charset=utf-8";

#[derive(Debug)]
pub(super) struct Site {
    pub(super) host: SocketAddr,
    pub(super) key: String,
    pub(super) film: Film,
    /// It reads the cluster, or the kept run.
    pub(super) view: View,
    /// `None` for the page of a kept run.
    pub(super) subject: Option<Subject>,
}

pub(super) async fn serve(listener: TcpListener, site: Arc<Site>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                let Ok((stream, _)) = accepted else {
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                };
                let site = Arc::clone(&site);
                let service = service_fn(move |request| Arc::clone(&site).answer(request));
                let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
                connections.spawn(tokio::time::timeout(CONNECTION_TIME, serving));
            }
            // The browser shows a connection that has failed.
            Some(_) = connections.join_next() => {}
        }
    }
}

impl Site {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
        let (status, kind, body) = self.route(request).await;
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = status;
        for (name, value) in [
            (header::CONTENT_TYPE, kind),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::CACHE_CONTROL, "no-store"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        Ok(response)
    }

    /// The rest of the path, if the request has the key, and was meant for this machine.
    fn admit(&self, request: &Request<Incoming>) -> Option<String> {
        // The port may be that of a tunnel, and a browser leaves out port 80.
        let host = request.headers().get(header::HOST)?.to_str().ok()?;
        let host = host.rsplit_once(':').map_or(host, |(name, _)| name);
        let (key, rest) = request.uri().path().strip_prefix('/')?.split_once('/')?;
        // The time of the comparison says nothing about the key.
        let difference = key.bytes().zip(self.key.bytes()).fold(0, |all, (one, other)| all | (one ^ other));
        let is_here = host == "localhost" || host == self.host.ip().to_string();
        (is_here && key.len() == self.key.len() && difference == 0).then(|| rest.to_owned())
    }

    async fn route(&self, request: Request<Incoming>) -> (StatusCode, &'static str, String) {
        let Some(path) = self.admit(&request) else {
            return (
                StatusCode::FORBIDDEN,
                TEXT,
                "open the whole address that `holdfast experiment page` has printed\n".to_owned(),
            );
        };
        let (kind, body) = match (request.method(), path.as_str()) {
            (&Method::GET, "") => ("text/html; charset=utf-8", include_str!("page.html").to_owned()),
            (&Method::GET, "page.css") => ("text/css", include_str!("page.css").to_owned()),
            (&Method::GET, "page.js") => ("text/javascript; charset=utf-8", include_str!("page.js").to_owned()),
            (&Method::GET, "frame") => {
                let frame =
                    self.film.show(request.uri().query().and_then(|query| query.parse().ok()).unwrap_or(u64::MAX));
                let is_live = self.subject.is_some();
                let takes_faults = self.subject.as_ref().and_then(Subject::dir).is_some();
                ("application/json", format!(r#"{{"isLive":{is_live},"takesFaults":{takes_faults},{frame}}}"#))
            }
            (&Method::GET, "difference") => match self.difference(request.uri().query()).await {
                Ok(text) => (TEXT, text),
                Err(error) => return (StatusCode::BAD_REQUEST, TEXT, error.message),
            },
            (&Method::POST, "fault") => match self.inject(request.into_body()).await {
                Ok(text) => (TEXT, text),
                Err(error) => return (StatusCode::BAD_REQUEST, TEXT, error.message),
            },
            (&Method::POST, "exit") => match self.take_exit(request.into_body()).await {
                Ok(text) => (TEXT, text),
                Err(error) => return (StatusCode::BAD_REQUEST, TEXT, error.message),
            },
            _ => return (StatusCode::NOT_FOUND, TEXT, "not found\n".to_owned()),
        };
        (StatusCode::OK, kind, body)
    }

    /// The query is the revision of an event.
    async fn difference(&self, query: Option<&str>) -> Result<String, CliError> {
        let revision =
            query.and_then(|query| query.parse().ok()).ok_or_else(|| CliError::usage("expected a revision"))?;
        Ok(Differences::new(&self.view, true).of(&[revision]).await?.values().map(Difference::whole).collect())
    }

    /// The body is a command line that begins with `fault`.
    async fn inject(&self, body: Incoming) -> Result<String, CliError> {
        let words = shlex::split(&String::from_utf8_lossy(&read_body(body).await?));
        let words = words.ok_or_else(|| CliError::usage("a quote or a backslash is left open"))?;
        if let Some(help) = help_for(&words) {
            return Ok(help);
        }
        let line = FaultLine::of_words(words)?;
        let namespace = line.namespace.as_deref().unwrap_or("default");
        if line.injection.repetition().every.is_some() {
            return Err(CliError::usage("--every works only in a terminal and in a scenario"));
        }
        let (dir, _) = self.target().await?;
        let injected = Injector { dir, namespace, by: "the page" }.inject(&line.injection, draw_seed()?).await?;
        Ok([injected.resolved, injected.messages].concat().join("; "))
    }

    /// The body is an [`Exit`] as JSON.
    async fn take_exit(&self, body: Incoming) -> Result<String, CliError> {
        let exit: Exit = serde_json::from_slice(&read_body(body).await?)
            .map_err(|error| CliError::usage(format!("invalid exit: {error}")))?;
        let (_, client) = self.target().await?;
        exit.take(client).await
    }

    /// The cluster for a button, if it is still the one that the page shows. The page of any other than a local one only reads.
    async fn target(&self) -> Result<(&Path, &Client), CliError> {
        let local = self.subject.as_ref().and_then(|subject| Some((subject, subject.dir()?)));
        let (subject, dir) = local.ok_or_else(|| CliError::refused("the page changes only a running local cluster"))?;
        match subject.absence().await? {
            Some(absence) => Err(CliError::refused(format!("Nothing was done. {}", absence.sentence()))),
            None => Ok((dir, &subject.client)),
        }
    }
}

/// The help text, if the words ask for it, as `fault help` and `fault delay --help` do.
fn help_for(words: &[String]) -> Option<String> {
    let error = FaultLine::try_parse_from(words).err()?;
    matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand)
        .then(|| error.to_string())
}

async fn read_body(body: Incoming) -> Result<Bytes, CliError> {
    let body = Limited::new(body, COMMAND_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| CliError::refused(error.to_string()))?.to_bytes())
}
