//! Warns of the claims of applied objects that get no volume. Their pods only say that a claim is not bound.

use std::collections::{BTreeMap, BTreeSet};

use api::manifest::Object;
use client::{Client, Resource, objects};
use console::error::CliError;
use console::print;
use serde_json::Value;

use crate::commands::why;
use crate::kinds::Kind;
use crate::manifests::{Body, Manifest};

/// The reasons for which a claim waits until a person acts.
const STUCK_CLAIM_REASONS: [&str; 5] =
    ["DriverNotFound", "ClassNotFound", "ClassCannotShare", "NoVolumeFits", "NamedVolumeUnfit"];
/// The places of the volumes in a pod, in a workload, and in a CronJob.
const VOLUME_POINTERS: [&str; 3] =
    ["/spec/volumes", "/spec/template/spec/volumes", "/spec/jobTemplate/spec/template/spec/volumes"];

/// Warns once for each claim that the manifests define or mount, and once for each of their claim templates.
pub(crate) async fn warn(client: &Client, given: &[Manifest]) {
    // The wait that follows reports a cluster that does not answer.
    for sentence in explain(client, given).await.unwrap_or_default() {
        print::note(format!("warning: {sentence}"));
    }
}

async fn explain(client: &Client, given: &[Manifest]) -> Result<Vec<String>, CliError> {
    let mut sentences = Vec::new();
    for (namespace, patterns) in patterns_by_namespace(given)? {
        let (_, mut claims) = objects::list(client, Resource::Claim, &namespace, "").await?;
        claims.retain(is_pending);
        let names: BTreeSet<&str> = patterns
            .iter()
            .filter_map(|pattern| claims.iter().map(Object::name).find(|name| pattern.matches(name)))
            .collect();
        for name in names {
            let reply = why::ask(client, &Kind::Typed(Resource::Claim), &namespace, name).await?;
            let stuck = reply.filter(|reply| STUCK_CLAIM_REASONS.contains(&reply.reason.as_str()));
            sentences.extend(stuck.map(|reply| reply.sentence));
        }
    }
    Ok(sentences)
}

fn is_pending(object: &Object) -> bool {
    let Object::PersistentVolumeClaim(claim) = object else { return false };
    claim.status.as_ref().is_some_and(|status| status.phase == "Pending")
}

/// Selects claims by their names.
enum Pattern {
    Name(String),
    /// The claims of a set's template have this prefix, and then an ordinal.
    Template(String),
}

impl Pattern {
    fn matches(&self, claim: &str) -> bool {
        match self {
            Self::Name(name) => name == claim,
            Self::Template(prefix) => {
                claim.strip_prefix(prefix.as_str()).is_some_and(|rest| rest.parse::<u32>().is_ok())
            }
        }
    }
}

fn patterns_by_namespace(given: &[Manifest]) -> Result<BTreeMap<String, Vec<Pattern>>, CliError> {
    let mut found: BTreeMap<String, Vec<Pattern>> = BTreeMap::new();
    for manifest in given {
        let json = match &manifest.body {
            Body::Typed(document) => serde_json::to_value(&document.object)?,
            Body::Untyped(document) => document.json.clone(),
        };
        let own = json["metadata"]["namespace"].as_str().filter(|namespace| !namespace.is_empty());
        let namespace = own.or(manifest.namespace.as_deref()).unwrap_or("default");
        for pattern in patterns_of(manifest.kind(), manifest.name(), &json) {
            found.entry(namespace.to_owned()).or_default().push(pattern);
        }
    }
    Ok(found)
}

fn patterns_of(kind: &str, name: &str, object: &Value) -> Vec<Pattern> {
    if kind == "PersistentVolumeClaim" {
        return vec![Pattern::Name(name.to_owned())];
    }
    let volumes = VOLUME_POINTERS.into_iter().filter_map(|pointer| object.pointer(pointer)?.as_array()).flatten();
    let mounted = volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    let templates = object["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten();
    let templates = templates.filter_map(|template| template["metadata"]["name"].as_str());
    mounted
        .map(|claim| Pattern::Name(claim.to_owned()))
        .chain(templates.map(|template| Pattern::Template(format!("{template}-{name}-"))))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_set_has_the_claims_of_its_templates_and_those_that_it_mounts() {
        let set = json!({"spec": {
            "template": {"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "shared"}}]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        }});
        let patterns = patterns_of("StatefulSet", "db", &set);
        for (claim, is_own) in [("data-db-12", true), ("shared", true), ("data-db-2-0", false), ("db", false)] {
            assert_eq!(patterns.iter().any(|pattern| pattern.matches(claim)), is_own, "{claim}");
        }
    }
}
