//! The calls of new servers and nodes. Their tokens work once. The state records the use of a token under the id of the request,
//! so a caller that did not get the answer can repeat the call, and nobody else can use the token again.

use crate::access::{self, Guard};
use crate::engine::core::{Core, CoreResponse};
use crate::engine::forward::deadline;
use crate::grpc::Api;
use ::access::{Authority, Caller, Grant, Role};
use api::ApiError;
use api::internal::joining_server::Joining;
use api::internal::{
    JoinNodeReply, JoinNodeRequest, JoinServerReply, JoinServerRequest, RenewTokenReply, RenewTokenRequest,
};
use api::v1::AddMemberRequest;
use domain::id::Name;
use std::collections::BTreeMap;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

/// The service that new servers and nodes call.
#[derive(Clone, Debug)]
pub(crate) struct JoiningService {
    api: Api,
    guard: Guard,
}

impl JoiningService {
    pub(crate) const fn new(api: Api, guard: Guard) -> Self {
        Self { api, guard }
    }

    /// Records that a token is used by this request, unless another one has used it.
    async fn use_token(&self, grant: &Grant, id: &str, caller: Name, until: Instant) -> Result<(), ApiError> {
        if id.is_empty() {
            return Err(ApiError::invalid("requestId", "must be given"));
        }
        // The caller may have another token when it asks again.
        self.api.use_token(grant, &format!("{id}.{}", grant.number), caller, until).await
    }

    fn authority(&self) -> Result<Authority, Status> {
        let missing = || Status::failed_precondition("this cluster has no authority yet: try again in a moment");
        self.guard.authority().ok_or_else(missing)
    }
}

/// The grant of a caller with a token for this purpose.
fn grant_for(caller: &Caller, role: Role) -> Result<&Grant, ApiError> {
    match caller {
        Caller::Holder(grant) if grant.role == role => Ok(grant),
        _ => {
            let what = if role == Role::JoinServer { "server" } else { "node NAME" };
            let text = format!("this call needs a join token, as `holdfast token create --join {what}` prints it");
            Err(ApiError::new(api::reason::ROLE, text))
        }
    }
}

impl Joining for JoiningService {
    async fn join_server(&self, request: Request<JoinServerRequest>) -> Result<Response<JoinServerReply>, Status> {
        let (until, caller) = (deadline(&request), access::caller(&request));
        let grant = grant_for(&caller, Role::JoinServer)?;
        let JoinServerRequest { request_id, member_request_id, address, id, event_level } = request.into_inner();
        let authority = self.authority()?.to_pem().to_owned();
        self.use_token(grant, &request_id, caller.to_string().into(), until).await?;
        let wanted = AddMemberRequest { address, id, request_id: member_request_id, event_level };
        let added = self.api.add_member(wanted, caller.to_string().into(), until).await?;
        let others = added.members.into_iter().filter(|member| !member.address.is_empty() && member.id != added.id);
        Ok(Response::new(JoinServerReply {
            authority,
            requires_tokens: self.guard.is_closed(),
            id: added.id,
            cluster: added.cluster,
            founders: added.founders,
            servers: others.map(|member| (member.id, member.address)).collect::<BTreeMap<_, _>>(),
        }))
    }

    async fn join_node(&self, request: Request<JoinNodeRequest>) -> Result<Response<JoinNodeReply>, Status> {
        let (until, caller) = (deadline(&request), access::caller(&request));
        let grant = grant_for(&caller, Role::JoinNode)?;
        let authority = self.authority()?;
        self.use_token(grant, &request.get_ref().request_id, caller.to_string().into(), until).await?;
        // With the same number, a repeated call is no way around a later revocation.
        let token = node_token(&authority, &grant.name, grant.number);
        Ok(Response::new(JoinNodeReply { token }))
    }
}

/// Waits until the agent should have other tokens: a new authority signs, or a former one is removed.
pub(crate) async fn renew_token(core: &Core, request: Request<RenewTokenRequest>) -> Result<RenewTokenReply, Status> {
    let caller = access::caller(&request);
    let RenewTokenRequest { node, fingerprint, former } = request.into_inner();
    if !caller.may_speak_for_node(&node) {
        return Err(access::of_other_name(&caller, &format!("node {node}")).into());
    }
    let held: Vec<Name> = [fingerprint].into_iter().chain(former).map(Name::from).collect();
    let mut changes = core.access_changes();
    changes.wait_for(|access| access.renewal(&held).is_some()).await.map_err(|_| ApiError::stopping())?;
    // A former leader would take away the token of an authority that it has not heard of.
    let CoreResponse::State(state) = core.read(false).await.map_err(ApiError::from)? else {
        return Err(ApiError::no_leader().into());
    };
    let (Some(renewal), Some(newest)) = (state.access.renewal(&held), state.access.authorities.first()) else {
        return Err(ApiError::not_leader(None).into());
    };
    let newest = Authority::from_pem(newest.pem.as_str());
    let newest = newest.map_err(|error| ApiError::internal(format!("reading the authority: {error}")))?;
    // A token that was revoked stays so. The agent of an open cluster may have none yet.
    let number = match &caller {
        Caller::Holder(grant) => grant.number,
        _ => state.revision.0,
    };
    let former = renewal.former.iter().map(ToString::to_string).collect();
    Ok(RenewTokenReply { token: node_token(&newest, &node, number), former })
}

/// A token for the agent of a node.
fn node_token(authority: &Authority, node: &str, number: u64) -> String {
    let grant = Grant { role: Role::Node, name: node.to_owned(), number, expires_at_s: 0 };
    grant.sign(&authority.fingerprint(), authority.token_key())
}
