//! Adapts the calls that all kinds have to the registry: decodes their requests, and encodes their replies.

use super::{Api, context};
use crate::registry::{Change, Found, ListOptions, Outcome, Page, When, key_of};
use api::ApiError;
use api::convert::record_to_wire;
use api::kinds::ApiResource;
use api::manifest::{self, Object, Typed};
use api::v1::{self, DeleteReply, GetRequest, ListRequest};
use domain::State;
use domain::record::Record;
use tonic::{Request, Response, Status};

/// A reply with one object.
pub(super) trait ObjectReply {
    type Object: Typed;

    fn new(revision: u64, object: Option<Self::Object>) -> Self;
}

/// The same for a kind that can be changed.
pub(super) trait ChangeReply: ObjectReply {
    fn with_warnings(self, warnings: Vec<String>) -> Self;
}

/// A reply with a page of objects.
pub(super) trait ListReply {
    type Object: Typed;

    fn new(page: Page<Self::Object>) -> Self;
}

macro_rules! replies {
    ($($object:ident: $one:ident, $list:ident;)*) => {
        $(impl ObjectReply for v1::$one {
            type Object = v1::$object;

            #[allow(clippy::needless_update, reason = "some replies have warnings, too")]
            fn new(revision: u64, object: Option<v1::$object>) -> Self {
                Self { revision, object, ..Self::default() }
            }
        }

        impl ListReply for v1::$list {
            type Object = v1::$object;

            fn new(Page { revision, items, continue_token }: Page<v1::$object>) -> Self {
                Self { revision: revision.0, items, continue_token }
            }
        })*
    };
}

replies! {
    StatefulSet: StatefulSetReply, ListStatefulSetsReply;
    ControllerRevision: RevisionReply, ListRevisionsReply;
    Pod: PodReply, ListPodsReply;
    PersistentVolumeClaim: ClaimReply, ListClaimsReply;
    PersistentVolume: VolumeReply, ListVolumesReply;
    StorageClass: ClassReply, ListClassesReply;
    VolumeAttachment: AttachmentReply, ListAttachmentsReply;
    Node: NodeReply, ListNodesReply;
    Service: ServiceReply, ListServicesReply;
    Endpoints: EndpointsReply, ListEndpointsReply;
    ConfigMap: ConfigMapReply, ListConfigMapsReply;
    Secret: SecretReply, ListSecretsReply;
    PodDisruptionBudget: BudgetReply, ListBudgetsReply;
}

macro_rules! change_replies {
    ($($reply:ident),*) => {
        $(impl ChangeReply for v1::$reply {
            fn with_warnings(self, warnings: Vec<String>) -> Self {
                Self { warnings, ..self }
            }
        })*
    };
}

change_replies! {
    StatefulSetReply, PodReply, ClaimReply, VolumeReply, ClassReply, NodeReply, ServiceReply, ConfigMapReply, SecretReply, BudgetReply
}

impl Api {
    /// Finds the object that a request names.
    pub(super) async fn find(&self, kind: &ApiResource, request: &Request<GetRequest>) -> Result<Found, ApiError> {
        let GetRequest { namespace, name, stale, at } = request.get_ref();
        self.registry.get(&context(request), kind, &key_of(namespace, name)?, When::new(*stale, *at)?).await
    }

    pub(super) async fn get<R: ObjectReply>(&self, request: Request<GetRequest>) -> Result<Response<R>, Status> {
        let Found { state, record } = self.find(self.kind_of::<R::Object>(), &request).await?;
        Ok(Response::new(R::new(state.revision.0, Some(message(&record, &state)))))
    }

    pub(super) async fn list<R: ListReply>(&self, request: Request<ListRequest>) -> Result<Response<R>, Status> {
        let ListRequest { namespace, label_selector, stale, limit, continue_token, at } = request.get_ref();
        let when = When::new(*stale, *at)?;
        let options = ListOptions { namespace, label_selector, when, limit: *limit as usize, continue_token };
        let kind = self.kind_of::<R::Object>();
        let Page { revision, items, continue_token } =
            self.registry.list(&context(&request), kind, &options, record_to_wire, Object::encoded_len).await?;
        let items = items.into_iter().map(typed).collect();
        Ok(Response::new(R::new(Page { revision, items, continue_token })))
    }

    /// Decodes a change and executes it. The request is dropped before the wait, because thousands of calls wait at a time.
    pub(super) fn execute<Q, F: FnOnce(Q) -> Result<Change, ApiError>>(
        &self,
        request: Request<Q>,
        decode: F,
    ) -> impl Future<Output = Result<Outcome, ApiError>> + use<'_, Q, F> {
        let context = context(&request);
        let change = decode(request.into_inner());
        async move { self.registry.execute(&context, change?).await }
    }

    fn kind_of<T: Typed>(&self) -> &ApiResource {
        self.registry.kinds().get(T::KIND.kind).expect("invariant: every message has a built-in kind")
    }
}

/// The reply to a change, with the changed object.
pub(super) fn changed<R: ChangeReply>(outcome: &Outcome) -> Result<Response<R>, Status> {
    let committed = &outcome.committed;
    let object = outcome.record().map(|record| message(&record, &committed.state));
    Ok(Response::new(R::new(committed.revision.0, object).with_warnings(outcome.warnings.clone())))
}

/// The same for an apply, which also gets the warnings about the fields of its object.
pub(super) fn applied<R: ChangeReply>(outcome: &Outcome) -> Result<Response<R>, Status> {
    let committed = &outcome.committed;
    let object = outcome.record().map(|record| record_to_wire(&committed.state, &record));
    let mut warnings = object.as_ref().map(manifest::warnings).unwrap_or_default();
    warnings.extend_from_slice(&outcome.warnings);
    Ok(Response::new(R::new(committed.revision.0, object.map(typed)).with_warnings(warnings)))
}

/// The reply to a deletion.
pub(super) fn deleted(outcome: &Outcome) -> Response<DeleteReply> {
    let warnings = outcome.warnings.clone();
    Response::new(DeleteReply { revision: outcome.committed.revision.0, gone: outcome.is_gone(), warnings })
}

fn message<T: Typed>(record: &Record, state: &State) -> T {
    typed(record_to_wire(state, record))
}

fn typed<T: Typed>(object: Object) -> T {
    T::of(object).expect("invariant: the registry returns objects of the kind that was asked for")
}
