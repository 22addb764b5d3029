//! Watches, events, and the explanations of `why`.

use super::stream::Replies;
use super::{Api, changes, context, differences};
use crate::engine::forward::deadline;
use crate::registry::{WatchFilter, WatchOptions, When, check_role, key_of, parse_selector};
use api::ApiError;
use api::convert::{problem_to_wire, why_to_wire};
use api::kinds::{EVENT, Kinds, Verb};
use api::v1::{
    self, ListProblemsReply, ListProblemsRequest, WatchReply, WatchRequest, WhyReply, WhyRequest, history_server,
};
use api::watched::SELECTOR_BYTES_MAX;
use domain::id::{Key, NodeName, Revision};
use domain::{ObjectKind, State, StoredKind};
use resources::Resource;
use server_store::past::{Past, Position, Target};
use std::collections::BTreeSet;
use std::pin::Pin;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct History(pub(super) Api);

const DEFINITION: ObjectKind = ObjectKind::Stored(StoredKind::CustomResourceDefinition);

impl History {
    /// The kinds of the cluster. Only a name with a group, such as `Widget.example.com`, needs the custom ones.
    async fn kinds(&self, names: &[String], past: Option<Target>, until: Instant) -> Result<Vec<ObjectKind>, Status> {
        if names.iter().any(|name| name.contains('.')) {
            return Ok(self.0.registry.state(When { stale: false, past }, until).await?.kinds().collect());
        }
        Ok(ObjectKind::ALL.to_vec())
    }
}

impl history_server::History for History {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchReply, Status>> + Send>>;
    type WatchChangesStream = Replies<v1::WatchChangesReply>;

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let context = context(&request);
        let request = request.into_inner();
        let options = WatchOptions {
            filter: filter_of(
                &request,
                self.0.registry.kinds(),
                &self.kinds(&request.kinds, None, context.deadline).await?,
            )?,
            since: request.since_revision.map(Revision),
            from_oldest: request.from_oldest,
            until_now: request.until_now,
        };
        let replies = ReceiverStream::new(self.0.registry.watch(&context, options).await?);
        Ok(Response::new(Box::pin(replies.map(|reply| reply.map_err(Status::from)))))
    }

    async fn watch_changes(
        &self,
        request: Request<v1::WatchChangesRequest>,
    ) -> Result<Response<Self::WatchChangesStream>, Status> {
        Ok(Response::new(changes::start(&self.0.registry, context(&request), request.into_inner()).await?))
    }

    async fn diff(&self, request: Request<v1::DiffRequest>) -> Result<Response<v1::DiffReply>, Status> {
        Ok(Response::new(differences::find(&self.0.registry, context(&request), request.into_inner()).await?))
    }

    async fn find_moment(
        &self,
        request: Request<v1::FindMomentRequest>,
    ) -> Result<Response<v1::FindMomentReply>, Status> {
        check_role(&context(&request).caller, Verb::Get, &EVENT)?;
        let (registry, when) = (&self.0.registry, When::new(false, request.get_ref().at)?);
        let Position { revision, at_ms } = match when.past {
            Some(_) => Position::of(&*registry.state(when, deadline(&request)).await?),
            None => registry.past().read(Past::oldest).await?,
        };
        Ok(Response::new(v1::FindMomentReply { revision: revision.0, at_ms }))
    }

    async fn why(&self, request: Request<WhyRequest>) -> Result<Response<WhyReply>, Status> {
        let context = context(&request);
        let request = request.into_inner();
        let when = When::new(request.stale, request.at)?;
        let mut explained = self.kinds(std::slice::from_ref(&request.kind), when.past, context.deadline).await?;
        explained.retain(|kind| ![ObjectKind::Cluster, ObjectKind::Server, ObjectKind::Token].contains(kind));
        let kind = kind_of("kind", &request.kind, &explained)?;
        let key = key_of(&request.namespace, &request.name)?;
        let key = if kind.is_namespaced() { key } else { Key::cluster_wide(request.name.as_str()) };
        // A custom kind has the readers of its definition.
        let read = if matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))) { DEFINITION } else { kind };
        let resource = Resource::all().iter().find(|resource| resource.kind == Some(read));
        let row = &resource.expect("invariant: the kind is that of a resource").row;
        let state = self.0.registry.read(&context, row, when).await?;
        let explanation = domain::explain(&state, kind, &key)
            .ok_or_else(|| ApiError::not_found(&kind.as_str().to_lowercase(), key.name.as_str()))?;
        let mut reply = why_to_wire(&explanation, state.revision);
        reply.since_revision = since_revision(&state, kind, &key);
        Ok(Response::new(reply))
    }

    async fn list_problems(
        &self,
        request: Request<ListProblemsRequest>,
    ) -> Result<Response<ListProblemsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let state = self.0.registry.state(When::new(request.stale, request.at)?, until).await?;
        let revision = state.revision.0;
        // It looks at every object, which takes long in a large cluster: other calls need this thread meanwhile.
        let namespace = request.namespace;
        let find = move || {
            let namespace = (!namespace.is_empty()).then_some(namespace.as_str());
            (domain::problems(&state, namespace), domain::why::replaced_images(&state, namespace))
        };
        let problems = spawn_blocking(find).await;
        let (problems, warning) =
            problems.map_err(|error| Status::internal(format!("looking for problems: {error}")))?;
        let limit = if request.limit == 0 { problems.len() } else { request.limit as usize };
        let remaining = u32::try_from(problems.len().saturating_sub(limit)).unwrap_or(u32::MAX);
        let items = problems.iter().take(limit).map(problem_to_wire).collect();
        Ok(Response::new(ListProblemsReply { revision, items, remaining, warnings: warning.into_iter().collect() }))
    }
}

fn filter_of(request: &WatchRequest, table: &Kinds, all: &[ObjectKind]) -> Result<WatchFilter, ApiError> {
    if all.len() < request.kinds.len() {
        let rule = format!("may have {} entries, and has {}", all.len(), request.kinds.len());
        return Err(ApiError::invalid("kinds", &rule));
    }
    let with_objects = request.with_objects;
    if with_objects && (request.kinds.is_empty() || request.from_oldest || !request.caller.is_empty()) {
        return Err(ApiError::invalid("withObjects", "needs kinds, and goes with neither caller nor fromOldest"));
    }
    let labels = parse_selector(&request.label_selector, SELECTOR_BYTES_MAX)?;
    if with_objects && !labels.is_empty() {
        return Err(ApiError::invalid("labelSelector", "cannot be combined with withObjects"));
    }
    let accepted = if with_objects { &api::watched::kinds(table) } else { all };
    let kinds: BTreeSet<_> =
        request.kinds.iter().map(|kind| kind_of("kinds", kind, accepted)).collect::<Result<_, _>>()?;
    let (namespace, name, caller) = (request.namespace.clone(), request.name.clone(), request.caller.clone());
    Ok(WatchFilter { kinds: kinds.into_iter().collect(), namespace, name, caller, labels, with_objects })
}

/// The kind that a field names, which must be one of `accepted`.
pub(super) fn kind_of(field: &str, name: &str, accepted: &[ObjectKind]) -> Result<ObjectKind, ApiError> {
    accepted.iter().copied().find(|kind| kind.as_str() == name).ok_or_else(|| {
        let names: Vec<_> = accepted.iter().map(|kind| kind.as_str()).collect();
        ApiError::invalid(field, &format!("must be one of {}, and is {name:?}", names.join(", ")))
    })
}

/// The revision since which a pod is held or a node is unreachable; 0 for all other objects.
fn since_revision(state: &State, kind: ObjectKind, key: &Key) -> u64 {
    let since = if kind == ObjectKind::Pod {
        state.pods.get(key).and_then(|pod| pod.hold.as_ref()).map(|hold| hold.since)
    } else {
        let node = state.nodes.get(&NodeName::new(key.name.as_str())).filter(|_| kind == ObjectKind::Node);
        node.and_then(|node| node.unreachable.as_ref()).map(|unreachable| unreachable.since)
    };
    since.unwrap_or_default().0
}
