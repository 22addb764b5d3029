//! The tokens of service accounts: when one counts, and the subresource that makes one.
//!
//! While a finalizer or a hold keeps a deleted object, its tokens stay valid until 60 s after its `deletionTimestamp`.
//! A pod keeps its tokens while its node stops it, and a held pod loses them when it is force-deleted.

use super::body;
use super::failure::Failure;
use super::writes::response_for;
use super::{Call, Request, Response};
use crate::registry::At;
use access::account_token::{Bound, Claims, Reference};
use access::{Role, Token};
use api::kinds::Verb;
use api::time::format_ms;
use domain::id::Key;
use domain::{ObjectKind, State, StoredKind, uid_text};
use hyper::StatusCode;
use monitoring::clock::wall_ms;
use resources::Resource;
use resources::rights::User;
use resources::write::{Cause, Class, Refusal, Subject};
use serde_json::{Value, json};
use std::ops::RangeInclusive;

const ACCOUNT: ObjectKind = ObjectKind::Stored(StoredKind::ServiceAccount);
const API_VERSION: &str = "authentication.k8s.io/v1";
const KIND: &str = "TokenRequest";
const LIFETIME_S_DEFAULT: u64 = 3_600;
const LIFETIMES_S: RangeInclusive<u64> = 600..=1 << 32;
/// The size of the audiences of a token, which must fit into a header.
const AUDIENCES_BYTES_MAX: usize = 4 << 10;
/// How long a token outlasts the `deletionTimestamp` of an object that is still there, as in Kubernetes.
const DELETION_LEEWAY_MS: u64 = 60_000;

fn key_of(kind: ObjectKind, namespace: &str, name: &str) -> Key {
    Key::new(if kind.is_namespaced() { namespace } else { "" }, name)
}

/// An object with its uid, if it exists.
fn find(state: &State, kind: ObjectKind, namespace: &str, name: &str) -> Option<Reference> {
    let meta = state.meta(kind, &key_of(kind, namespace, name))?;
    Some(Reference { name: name.to_owned(), uid: uid_text(&state.cluster, meta.uid) })
}

/// The `deletionTimestamp` of an object that is being deleted. That of a pod is the end of its grace period.
///
/// A pod that its node is still stopping has none here: a second deletion with a shorter grace can put that time in the past.
fn deleted_at_ms(state: &State, kind: ObjectKind, namespace: &str, name: &str) -> Option<u64> {
    let key = key_of(kind, namespace, name);
    if kind != ObjectKind::Pod {
        return state.meta(kind, &key)?.extra().deleting_at_ms;
    }
    let pod = state.pods.get(&key)?;
    let deletion = pod.deletion.as_ref()?;
    if pod.binding.is_some() && pod.hold.is_none() && !pod.has_finished() {
        return None;
    }
    Some(deletion.at_ms.saturating_add(if pod.binding.is_some() { deletion.grace_ms } else { 0 }))
}

/// The user of a token that `signer` has signed, or why it does not count.
pub(super) fn user_of(state: &State, claims: &Claims, signer: &Token, now_ms: u64) -> Result<User, String> {
    if claims.exp <= now_ms / 1_000 {
        return Err("the token has expired".to_owned());
    }
    bound_user(state, &claims.bound, signer, now_ms)
}

/// The user of a token, whether or not its time is over. The token ends with each object that it names.
pub(super) fn bound_user(state: &State, bound: &Bound, signer: &Token, now_ms: u64) -> Result<User, String> {
    let Bound { namespace, serviceaccount, pod, secret, node } = bound;
    let present = |kind: ObjectKind, named: &Reference| {
        let deleted_at_ms = deleted_at_ms(state, kind, namespace, &named.name);
        let has_ended = deleted_at_ms.is_some_and(|at_ms| now_ms >= at_ms.saturating_add(DELETION_LEEWAY_MS));
        find(state, kind, namespace, &named.name)
            .filter(|found| !has_ended && (named.uid.is_empty() || named.uid == found.uid))
            .ok_or_else(|| format!("the token has ended with its {} {}", kind.word(), named.name))
    };
    let mut user = User { uid: present(ACCOUNT, serviceaccount)?.uid, ..User::named(&bound.user()) };
    for (kind, named) in [(ObjectKind::Pod, pod), (ObjectKind::Secret, secret), (ObjectKind::Node, node)] {
        let found = named.as_ref().map(|named| present(kind, named)).transpose()?;
        for Reference { name, uid } in found.into_iter().filter(|_| kind != ObjectKind::Secret) {
            let key = |part| format!("authentication.kubernetes.io/{}-{part}", kind.word());
            user.extra.extend([(key("name"), json!([name])), (key("uid"), json!([uid]))]);
        }
    }
    let own = pod.as_ref().and_then(|pod| state.pods.get(&Key::new(namespace, &pod.name)));
    let own = own.filter(|pod| pod.template.account() == serviceaccount.name).and_then(|pod| pod.binding.as_ref());
    if signer.grant.role == Role::Node && own.is_none_or(|binding| binding.node.as_str() != signer.grant.name) {
        return Err(format!("the pod of the token does not run on node {}, which has signed it", signer.grant.name));
    }
    Ok(user)
}

/// Answers a `TokenRequest` for an account.
pub(super) async fn respond(call: Call, key: &Key, request: &mut Request) -> Result<Response, Failure> {
    let place = call.kube.writes.take(1)?;
    let mut spec = body::typed(&call, request, (API_VERSION, KIND)).await?["spec"].take();
    let accounts = Resource::find("v1", "serviceaccounts").expect("invariant: accounts are built in");
    let state = call.kube.registry.state_for(&call.context, Verb::Apply, accounts, At::Present).await?;
    let (namespace, name) = (key.namespace.as_str(), key.name.as_str());
    let serviceaccount = find(&state, ACCOUNT, namespace, name).ok_or_else(|| Failure::not_found(accounts, key))?;
    let lasts_s = spec.get("expirationSeconds").map_or(Some(LIFETIME_S_DEFAULT), Value::as_u64);
    let lasts_s = lasts_s
        .filter(|seconds| LIFETIMES_S.contains(seconds))
        .ok_or_else(|| invalid("spec.expirationSeconds", "must be from 10 minutes to 2^32 seconds"))?;
    if AUDIENCES_BYTES_MAX < spec["audiences"].to_string().len() {
        return Err(invalid("spec.audiences", &format!("may have {AUDIENCES_BYTES_MAX} bytes")));
    }
    let mut bound = Bound { namespace: namespace.to_owned(), serviceaccount, ..Bound::default() };
    if spec["boundObjectRef"].is_object() {
        bind(&state, &mut bound, &spec["boundObjectRef"])?;
    }
    let now_s = wall_ms() / 1_000;
    let claims = Claims::new(bound, body::texts(&spec["audiences"]), now_s, lasts_s);
    (spec["audiences"], spec["expirationSeconds"]) = (json!(claims.aud), lasts_s.into());
    let answer = json!({"apiVersion": API_VERSION, "kind": KIND, "spec": spec,
        "metadata": {"namespace": namespace, "name": name, "creationTimestamp": format_ms(1_000 * now_s)},
        "status": {"token": call.kube.guard.sign_account(&claims)?, "expirationTimestamp": format_ms(1_000 * claims.exp)}});
    let warnings = call.kube.registry.webhooks().warn_of_token(&state, accounts, &key.namespace);
    Ok(response_for(&call, StatusCode::CREATED, place, &warnings, move || answer))
}

/// Adds the object with which a token ends.
fn bind(state: &State, bound: &mut Bound, wanted: &Value) -> Result<(), Failure> {
    let [kind, name, uid] = ["kind", "name", "uid"].map(|field| wanted[field].as_str().unwrap_or_default());
    let key = Key::new(&bound.namespace, name);
    let (object_kind, place) = match kind {
        "Pod" if state.pods.get(&key).is_some_and(|pod| pod.template.account() != bound.serviceaccount.name) => {
            return Err(Failure::bad_request(format!("pod {name} has another account")));
        }
        "Pod" => (ObjectKind::Pod, &mut bound.pod),
        "Secret" => (ObjectKind::Secret, &mut bound.secret),
        "Node" => (ObjectKind::Node, &mut bound.node),
        _ => return Err(Failure::bad_request("a token can be bound only to a Pod, a Secret or a Node")),
    };
    let resource = Resource::of_kind("v1", kind).expect("invariant: these kinds are built in");
    let found = find(state, object_kind, &bound.namespace, name).ok_or_else(|| Failure::not_found(resource, &key))?;
    if !uid.is_empty() && uid != found.uid {
        return Err(
            Refusal::new(Class::Conflict, format!("the uid of {kind} {name} is {}, not {uid}", found.uid)).into()
        );
    }
    *place = Some(found);
    Ok(())
}

fn invalid(field: &str, rule: &str) -> Failure {
    let subject = Subject { group: "authentication.k8s.io".to_owned(), kind: KIND.to_owned(), name: String::new() };
    Refusal::invalid(
        subject,
        vec![Cause { reason: "FieldValueInvalid", field: field.to_owned(), message: rule.to_owned() }],
    )
    .into()
}
