//! Tells callers who they are, and what their role allows.

use super::body::{self, Format};
use super::failure::Failure;
use super::{Call, Request, Response, media, streams};
use crate::registry::check_role;
use access::{Caller, Right};
use api::kinds::Verb;
use hyper::StatusCode;
use resources::Resource;
use resources::discovery::REVIEWS;
use serde_json::{Value, json};

const READING: [&str; 3] = ["get", "list", "watch"];

/// Answers a review of this kind.
pub(super) async fn answer(
    call: Call,
    api_version: &'static str,
    kind: &'static str,
    request: &mut Request,
) -> Result<Response, Failure> {
    let format = Format::of_object(request.headers())?;
    let body = body::read(&call, request).await?;
    let caller = call.context.caller.clone();
    let reviewing = move || review(&caller, api_version, kind, &body.object(format)?).map(|review| review.to_string());
    let read = call.kube.reads.take(1)?;
    let mut response = call.send(media::JSON, read, std::iter::once(call.kube.renderer.run(reviewing).await?));
    *response.status_mut() = StatusCode::CREATED;
    Ok(response)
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
            .filter(|name| !streams::SUBRESOURCES.contains(name) && **name != "eviction")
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
