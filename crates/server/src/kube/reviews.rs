//! Tells callers who they are, and what their role allows.

use super::failure::Failure;
use super::{Call, Request, Response, media, streams};
use crate::registry::check_role;
use access::{Caller, Right};
use api::kinds::Verb;
use http_body::Body as _;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::StatusCode;
use hyper::header::CONTENT_TYPE;
use resources::Resource;
use resources::discovery::REVIEWS;
use schema::protobuf;
use serde_json::{Value, json};

/// The size of the body of a request.
const BODY_BYTES_MAX: u32 = 3 << 20;
/// How deep the JSON of a request may be nested.
const DEPTH_MAX: usize = 100;
const READING: [&str; 3] = ["get", "list", "watch"];

/// Answers a review of this kind.
pub(super) async fn answer(
    call: Call,
    api_version: &'static str,
    kind: &'static str,
    request: Request,
) -> Result<Response, Failure> {
    let is_protobuf = is_protobuf(&request)?;
    let too_large = || {
        Failure::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "RequestEntityTooLarge",
            format!("a body may have {BODY_BYTES_MAX} bytes"),
        )
    };
    let size = u32::try_from(request.body().size_hint().upper().unwrap_or(BODY_BYTES_MAX.into())).ok();
    let _room = call.kube.bodies.take(size.filter(|size| *size <= BODY_BYTES_MAX).ok_or_else(too_large)?)?;
    let reading = Limited::new(request.into_body(), BODY_BYTES_MAX as usize).collect();
    let body = match tokio::time::timeout_at(call.context.deadline, reading).await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large()),
        Ok(Err(error)) => return Err(Failure::bad_request(format!("the body cannot be read: {error}"))),
        Err(_) => return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "Timeout", "the body has not arrived in time")),
    };
    let caller = call.context.caller.clone();
    let reviewing =
        move || review(&caller, api_version, kind, &parse(&body, is_protobuf)?).map(|review| review.to_string());
    let read = call.kube.reads.take(1)?;
    let mut response = call.send(media::JSON, read, std::iter::once(call.kube.renderer.run(reviewing).await?));
    *response.status_mut() = StatusCode::CREATED;
    Ok(response)
}

fn is_protobuf(request: &Request) -> Result<bool, Failure> {
    let named =
        request.headers().get(CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()).to_lowercase());
    match named.unwrap_or_default().split(';').next().unwrap_or_default().trim() {
        "" | media::JSON => Ok(false),
        protobuf::MEDIA_TYPE => Ok(true),
        _ => {
            let text = format!("the body must be {} or {}", media::JSON, protobuf::MEDIA_TYPE);
            Err(Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "UnsupportedMediaType", text))
        }
    }
}

fn parse(body: &[u8], is_protobuf: bool) -> Result<Value, Failure> {
    let value = if is_protobuf {
        protobuf::decode(body).map_err(|why| Failure::bad_request(why.to_string()))?
    } else {
        serde_json::from_slice(body).map_err(|why| Failure::bad_request(format!("the body is not JSON: {why}")))?
    };
    if !value.is_object() || DEPTH_MAX < depth(&value) {
        return Err(Failure::bad_request(format!("the body must be an object of at most {DEPTH_MAX} levels")));
    }
    Ok(value)
}

/// Both parsers have limits of their own, which bound this recursion.
fn depth(value: &Value) -> usize {
    match value {
        Value::Array(elements) => 1 + elements.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

fn review(caller: &Caller, api_version: &str, kind: &str, asked: &Value) -> Result<Value, Failure> {
    if asked["kind"].as_str().is_some_and(|own| !own.is_empty() && own != kind) {
        return Err(Failure::bad_request(format!("this path takes a {kind}")));
    }
    let (mut review, spec) = (json!({"apiVersion": api_version, "kind": kind, "metadata": {}}), &asked["spec"]);
    review["status"] = match kind {
        "SelfSubjectReview" => {
            json!({"userInfo": {"username": caller.to_string(), "groups": ["system:authenticated"]}})
        }
        "SelfSubjectRulesReview" => rules(caller),
        _ => match (&spec["resourceAttributes"], &spec["nonResourceAttributes"]) {
            (of_resource @ Value::Object(_), Value::Null) => json!({"allowed": is_allowed(caller, of_resource)}),
            (Value::Null, of_path @ Value::Object(_)) => {
                json!({"allowed": caller.may(Right::Admin) || of_path["verb"] == "get"})
            }
            _ => {
                return Err(Failure::invalid(
                    kind,
                    "spec",
                    "must have either resourceAttributes or nonResourceAttributes",
                ));
            }
        },
    };
    if kind != "SelfSubjectReview" {
        review["spec"] = if spec.is_object() { spec.clone() } else { json!({}) };
    }
    Ok(review)
}

/// The resources that a caller may read.
fn readable(caller: &Caller) -> impl Iterator<Item = &'static Resource> {
    Resource::all().iter().filter(|resource| check_role(caller, Verb::Get, &resource.row).is_ok())
}

fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

fn is_allowed(caller: &Caller, attributes: &Value) -> bool {
    let [verb, group, plural, below] =
        ["verb", "group", "resource", "subresource"].map(|name| attributes[name].as_str().unwrap_or_default());
    let is_review = REVIEWS.iter().any(|(api_version, _, own)| (group_of(api_version), *own) == (group, plural));
    let may_read = readable(caller).any(|resource| resource.row.group() == group && resource.row.plural == plural);
    caller.may(Right::Admin)
        || (verb == "create" && is_review)
        || (READING.contains(&verb) && may_read && !streams::SUBRESOURCES.contains(&below))
}

fn rules(caller: &Caller) -> Value {
    if caller.may(Right::Admin) {
        return json!({"incomplete": false, "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]});
    }
    let reading = readable(caller).map(|resource| {
        let plural = &resource.row.plural;
        let below = resource
            .subresources()
            .iter()
            .filter(|name| !streams::SUBRESOURCES.contains(name))
            .map(|name| format!("{plural}/{name}"));
        let names: Value = std::iter::once(plural.to_string()).chain(below).collect();
        json!({"verbs": READING, "apiGroups": [resource.row.group()], "resources": names})
    });
    let asking = REVIEWS.map(|(api_version, _, plural)| {
        let group = group_of(api_version);
        json!({"verbs": ["create"], "apiGroups": [group], "resources": [plural]})
    });
    json!({"incomplete": false, "resourceRules": reading.chain(asking).collect::<Value>(),
        "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["*"]}]})
}
