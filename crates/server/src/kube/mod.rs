//! The Kubernetes API: an adapter of the [registry](crate::registry), beside gRPC and on the same port. The crate `resources` makes
//! the JSON.
//!
//! Every request needs TLS and a token. Without that, a web page in the browser of a local cluster's owner could run commands in pods.

mod admission;
mod body;
mod callers;
mod deletes;
mod failure;
mod lines;
mod lists;
mod logs;
mod media;
mod observed;
mod options;
mod output;
mod proxy;
mod query;
mod rate;
mod reviews;
mod rights;
mod route;
mod streams;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests;
mod tokens;
mod unserved;
mod watches;
mod writes;

use crate::access::{Guard, of_role};
use crate::agents::containers::Container;
use crate::agents::tunnels::Tunnels;
use crate::engine::long_work::make_room;
use crate::engine::renderer::Renderer;
use crate::net::connections::Origin;
use crate::net::http::request_span;
use crate::registry::{At, Context, JSON_VALUES_MAX, Registry, check_role};
use access::{Caller, Right, Role};
use api::kinds::Verb;
use callers::Credentials;
use domain::id::Key;
use domain::record::Store;
use domain::{State, StoredKind};
use failure::Failure;
use futures_util::FutureExt as _;
use futures_util::future::Either;
use hyper::{Method, StatusCode};
use monitoring::clock::wall_ms;
use observed::Observed;
use query::Query;
use rate::Rate;
use resources::rights::{Roles, User};
use resources::write::Refusal;
use resources::{Definitions, Resource, discovery};
use route::{Path, Route, Target};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tonic::body::Body;
use tower::{Service, ServiceExt as _};
use tracing::Instrument as _;

type Request = hyper::Request<Body>;
type Response = hyper::Response<Body>;

/// How long a request may wait for the state, or for its body.
const PATIENCE: Duration = Duration::from_secs(30);
/// How many gets, lists and reviews may be under way. Each keeps its objects until its client has read it.
const READS_MAX: usize = 256;
/// How many writes may be under way.
const WRITES_MAX: usize = 1_024;
/// How many watches may be open.
const WATCHES_MAX: usize = 16_384;
/// How many connections may be open for commands, ports and proxies.
const STREAMS_MAX: usize = 1_024;
/// How many bytes the bodies of all requests may have.
const BODIES_BYTES_MAX: usize = 64 << 20;
/// How many Events one caller may post or change in a second.
const EVENTS_MAX: u32 = 50;

/// The routes: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Kube(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    registry: Registry,
    guard: Guard,
    tunnels: Tunnels,
    roles: Roles,
    events: Rate,
    renderer: Renderer,
    lines: Arc<Mutex<lines::Cache>>,
    reads: Limit,
    writes: Limit,
    watches: Limit,
    streams: Limit,
    bodies: Limit,
    values: Limit,
}

/// A number of things that may be in use at a time.
#[derive(Debug)]
struct Limit {
    free: Arc<Semaphore>,
    max: usize,
    what: &'static str,
}

impl Limit {
    fn new(max: usize, what: &'static str) -> Self {
        Self { free: Arc::new(Semaphore::new(max)), max, what }
    }

    fn take(&self, count: u32) -> Result<OwnedSemaphorePermit, Failure> {
        let refused =
            |_| Failure::too_many(format!("this server takes no more than {} {} at a time", self.max, self.what));
        Arc::clone(&self.free).try_acquire_many_owned(count).map_err(refused)
    }
}

/// A request whose caller is known.
#[derive(Debug)]
struct Call {
    kube: Arc<Shared>,
    context: Context,
    credentials: Credentials,
    /// The caller, or the user whom it impersonates.
    user: User,
    origin: Origin,
    query: Query,
    observed: Option<Arc<Observed>>,
}

impl Kube {
    pub(crate) fn new(registry: Registry, guard: Guard, tunnels: Tunnels) -> Self {
        Self(Arc::new(Shared {
            renderer: registry.renderer().clone(),
            registry,
            guard,
            tunnels,
            roles: Roles::default(),
            events: Rate::new(EVENTS_MAX),
            lines: Arc::default(),
            reads: Limit::new(READS_MAX, "gets, lists and reviews"),
            writes: Limit::new(WRITES_MAX, "writes"),
            watches: Limit::new(WATCHES_MAX, "watches"),
            streams: Limit::new(STREAMS_MAX, "connections for commands and ports"),
            bodies: Limit::new(BODIES_BYTES_MAX, "bytes of request bodies"),
            values: Limit::new(JSON_VALUES_MAX, "values in the bodies of writes"),
        }))
    }

    /// Answers the requests for its paths, and passes all others on.
    pub(crate) fn route<S>(
        self,
        others: S,
    ) -> impl Service<Request, Response = Response, Error = Infallible, Future: Send> + Clone + Send
    where
        S: Service<Request, Response = Response, Error = Infallible, Future: Send> + Clone + Send,
    {
        tower::service_fn(move |request: Request| {
            let span = request_span(&request);
            let response = span.in_scope(|| {
                tracing::debug!("a request has arrived");
                if route::is_ours(request.uri().path()) {
                    Either::Left(
                        self.clone().respond(request).map(|answer| Ok(answer.unwrap_or_else(Response::from))).boxed(),
                    )
                } else {
                    Either::Right(others.clone().oneshot(request))
                }
            });
            response.instrument(span)
        })
    }

    async fn respond(self, request: Request) -> Result<Response, Failure> {
        let (kube, headers) = (self.0, request.headers());
        let origin: Origin = request.extensions().get().cloned().unwrap_or_default();
        origin.is_of_kubernetes.store(true, std::sync::atomic::Ordering::Relaxed);
        let deadline = Instant::now() + PATIENCE;
        let (credentials, caller, user) = callers::find(&kube, headers, &origin, deadline).await?;
        let query = Query::parse(request.uri().query().unwrap_or_default());
        let context = Context { caller, deadline };
        Call { kube, context, credentials, user, origin, query, observed: None }.respond(request).await
    }
}

impl Shared {
    /// Makes a check on the state of this server. Only a refusal needs the present one: it may come from a change that is on its way.
    async fn check<T>(&self, deadline: Instant, check: impl Fn(&State) -> Result<T, Failure>) -> Result<T, Failure> {
        let forward = self.registry.forward();
        match check(&forward.core().state()) {
            Err(_) => check(&*forward.read(false, deadline).await?),
            passed => passed,
        }
    }
}

impl Call {
    async fn respond(mut self, mut request: Request) -> Result<Response, Failure> {
        let deadline = self.context.deadline;
        self.observed = Observed::of(&self, &request);
        let answer = match self.observed.clone() {
            Some(observed) => Box::pin(observed.serve(self, &mut request)).await,
            None => self.route(&mut request).await,
        };
        if answer.is_err() {
            body::discard(request, deadline).await;
        }
        answer
    }

    async fn route(mut self, request: &mut Request) -> Result<Response, Failure> {
        if matches!(&self.context.caller, Caller::Holder(grant) if ![Role::Admin, Role::View].contains(&grant.role)) {
            return Err(Failure::forbidden("the Kubernetes API needs the role view or admin"));
        }
        self.impersonate(request.headers()).await?;
        let (method, owned) = (request.method().clone(), route::parts(request.uri().path()));
        let parts: Vec<&str> = owned.iter().map(String::as_str).collect();
        let Some(path) = Path::of(&parts) else { return self.discovery(owned, request).await };
        self.authorize(&path, &method).await?;
        let route = match path.route() {
            None if path.api_version.contains('/') => {
                let find = |all: &Definitions, state: &State| {
                    let (api_version, plural) = (&path.api_version, path.rest[0]);
                    all.cached(state, api_version, plural)
                        .or_else(|| make_room(|| all.find(state, api_version, plural)))
                };
                let custom = self.kube.registry.custom(method != Method::GET, self.context.deadline, find).await?;
                custom.and_then(|resource| path.route_in(resource))
            }
            built_in => built_in,
        };
        match route.ok_or_else(Failure::no_route)? {
            Route::Review { api_version, kind, namespace } if method == Method::POST => {
                reviews::respond(self, (api_version, kind), namespace, request).await
            }
            Route::Review { kind, .. } => Err(Failure::not_allowed(format!("a {kind} can only be posted"))),
            Route::Unserved(unserved) => unserved.respond(&self, request),
            Route::Objects(target) => {
                let deprecation = target.resource.deprecation().map(str::to_owned);
                let mut response = self.answer_for(target, request).await?;
                writes::warn(&mut response, deprecation.as_slice());
                Ok(response)
            }
        }
    }

    /// Every authenticated user may read these documents.
    async fn discovery(self, parts: Vec<String>, request: &mut Request) -> Result<Response, Failure> {
        self.authorize_discovery(&format!("/{}", parts.join("/"))).await?;
        let (is_read, headers) = (request.method() == Method::GET, request.headers());
        if is_read && parts == ["openapi", "v2"] && media::wants_openapi_v2(headers) {
            return Ok(output::whole(StatusCode::OK, media::OPENAPI_V2, discovery::OPENAPI_V2.to_owned()));
        }
        let is_aggregated = (parts == ["api"] || parts == ["apis"]) && media::wants_aggregated(headers);
        let state = self.state_for_discovery(&parts).await?;
        let (read, registry) = (self.kube.reads.take(1)?, self.kube.registry.clone());
        if is_read && parts == ["openapi", "v2"] {
            let resources = self.kube.renderer.run(move || registry.resources(&state)).await;
            return Ok(self.send(media::JSON, read, discovery::openapi_v2(resources)));
        }
        let make = move || {
            let resources = registry.resources(&state);
            discovery::document(&resources, &parts.iter().map(String::as_str).collect::<Vec<_>>(), is_aggregated)
        };
        let document = self.kube.renderer.run(make).await.ok_or_else(Failure::no_route)?;
        if !is_read {
            return Err(Failure::not_allowed("this path can only be read"));
        }
        let media_type = if is_aggregated { media::AGGREGATED } else { media::JSON };
        Ok(self.send(media_type, read, std::iter::once_with(move || document.to_string())))
    }

    /// Clients conclude that a kind does not exist if discovery lacks it, and cache that. So a document that custom kinds may be
    /// part of needs the present state.
    async fn state_for_discovery(&self, parts: &[String]) -> Result<Arc<State>, Failure> {
        let forward = self.kube.registry.forward();
        if !discovery::may_list_custom_kinds(parts) {
            return Ok(forward.core().state());
        }
        // The failure asks for no retry: kubectl would repeat the request until its time is over, and then not show the reason.
        forward.read(false, self.context.deadline).await.map_err(|error| {
            Failure::unavailable(format!("this server cannot tell which kinds the cluster has: {}", error.message()))
                .with_warning()
        })
    }

    async fn answer_for(self, target: Target, request: &mut Request) -> Result<Response, Failure> {
        if target.subresource == Some(proxy::SUBRESOURCE) {
            return proxy::respond(self, &target.resource, &target.key(), request).await;
        }
        let method = request.method();
        if let Some(name) = target.subresource.filter(|name| streams::SUBRESOURCES.contains(name))
            && (method == Method::GET || method == Method::POST)
        {
            if !self.context.caller.may(Right::Admin) {
                return Err(of_role(&self.context.caller, &format!("pods/{name}"), Right::Admin).into());
            }
            return streams::respond(self, name, &target.key(), std::mem::take(request)).await;
        }
        if method != Method::GET {
            return self.write(&target, request).await;
        }
        if let Some(name @ ("eviction" | "token")) = target.subresource {
            return Err(Failure::not_allowed(format!("the subresource {name} can only be posted")));
        }
        if target.subresource == Some("log") {
            return logs::respond(self, &target.key()).await;
        }
        let form = media::form(request.headers(), &self.query)?;
        if target.is_watch || (target.name.is_none() && self.query.flag("watch")) {
            watches::respond(self, &target, form).await
        } else if target.name.is_some() {
            lists::get(self, &target, form).await
        } else {
            lists::list(self, &target, form).await
        }
    }

    async fn write(self, target: &Target, request: &mut Request) -> Result<Response, Failure> {
        let (resource, method) = (&target.resource, request.method().clone());
        let verb = match (&method, &target.name, target.subresource) {
            _ if target.is_watch || resource.is_namespaced() && target.namespace.is_none() => "",
            (&Method::POST, None, _) | (&Method::POST, _, Some("eviction" | "token")) => "create",
            (&Method::PUT, Some(_), None | Some("scale" | "status")) => "update",
            (&Method::PATCH, Some(_), None | Some("scale" | "status")) => "patch",
            (&Method::DELETE, Some(_), None) => "delete",
            (&Method::DELETE, None, _) => "deletecollection",
            _ => "",
        };
        if resource.kind.is_none() {
            return Err(Refusal::derived(resource).into());
        }
        if !resource.verbs().contains(&verb) {
            return Err(Failure::not_allowed(format!("this path of {} does not take {method}", resource.row.plural)));
        }
        check_role(
            &self.context.caller,
            if method == Method::DELETE { Verb::Delete } else { Verb::Apply },
            &resource.row,
        )?;
        let is_event = resource.row.store == Store::Stored(StoredKind::Event) && method != Method::DELETE;
        if is_event && !self.kube.events.allows(&self.user.name, wall_ms()) {
            return Err(Failure::too_many(format!("a caller may write {EVENTS_MAX} Events in a second")));
        }
        match verb {
            "create" if target.subresource == Some("token") => tokens::respond(self, &target.key(), request).await,
            "delete" => deletes::one(self, target, request).await,
            "deletecollection" => deletes::all(self, target, request).await,
            "create" if target.subresource.is_some() => deletes::evict(self, target, request).await,
            _ => writes::respond(self, target, request).await,
        }
    }

    /// A container of a pod. Its name may be left out if the pod has only one, or if any will do.
    async fn container(&self, key: &Key, name: Option<&str>) -> Result<Container, Failure> {
        let pods = Resource::find("v1", "pods").expect("invariant: pods are built in");
        let state = self.kube.registry.state_for(&self.context, Verb::Get, pods, At::Present).await?;
        let containers = &state.pods.get(key).ok_or_else(|| Failure::not_found(pods, key))?.template.containers;
        if name == Some("") && 1 < containers.len() {
            let names = containers.iter().map(|container| container.name.as_str()).collect::<Vec<_>>().join(" ");
            let text = format!("a container name must be specified for pod {}, choose one of: [{names}]", key.name);
            return Err(Failure::bad_request(text));
        }
        Ok(Container::find(&self.kube.tunnels, &state, key, name.unwrap_or_default())?)
    }

    /// An answer of these texts, which are made as the client reads. It keeps its place until all is sent.
    fn send(
        &self,
        media_type: &'static str,
        place: OwnedSemaphorePermit,
        texts: impl Iterator<Item = String> + Send + 'static,
    ) -> Response {
        let (writer, response) = output::streamed(media_type, Some(Arc::clone(&self.origin.hang_up)));
        let renderer = self.kube.renderer.clone();
        self.spawn(async move {
            if renderer.write(&writer, texts).await.is_err() || writer.finish().await.is_err() {
                tracing::debug!("a client has not read its answer");
            }
            drop(place);
        });
        response
    }

    /// Does the rest of the work in the background, as long as the token of the caller counts.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let end = self.end();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                why = end => tracing::debug!(reason = why.message(), "a stream has ended with its token"),
                () = work => {}
            }
        });
    }
}
