//! The strict rules for the volumes of a pod.

use super::{downward, sources, storage};
use crate::validation::field::Field;
use crate::validation::metadata::{check_annotations, check_labels};
use crate::validation::syntax::{RELATIVE_PATH, SUBDOMAIN, Syntax, amount};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

pub(super) const TOKEN_SECONDS: RangeInclusive<i64> = 600..=1 << 32;
const FILE_PATH: Syntax = Syntax {
    accepts: |text| (RELATIVE_PATH.accepts)(text) && !text.starts_with(".."),
    rule: "must be a relative path that neither begins with \"..\" nor has it as a segment",
};

pub(super) fn check(volume: &Field<'_>) {
    sources::check_in_pod(volume);
    let size = volume.at("emptyDir").at("sizeLimit");
    if amount(size.value).is_some_and(|bytes| bytes < 0.0) {
        size.forbidden("must not be negative");
    }
    let items = ["configMap", "secret"].into_iter().flat_map(|source| volume.at(source).at("items").items());
    for path in items.map(|item| item.at("path")).filter(|path| (RELATIVE_PATH.accepts)(path.text())) {
        path.is(FILE_PATH);
    }
    check_downward_files(&volume.at("downwardAPI"));
    check_projection(&volume.at("projected"));
    if let Some(template) = volume.at("ephemeral").get("volumeClaimTemplate") {
        storage::check_claim(&template.at("spec"));
        storage::check_data_sources(&template.at("spec"));
        let metadata = template.at("metadata");
        for (name, _) in metadata.entries() {
            match name {
                "labels" => check_labels(&metadata.at(name)),
                "annotations" => check_annotations(&metadata.at(name)),
                _ => metadata.at(name).forbid("this template can have only labels and annotations"),
            }
        }
    }
}

fn check_file(file: &Field<'_>) {
    file.at("path").require_as(FILE_PATH);
    file.at("mode").within(0..=0o777);
}

fn check_downward_files(source: &Field<'_>) {
    // Kubernetes' paths leave out `items` here.
    for file in source.with(&source.value["items"]).items_without_index() {
        check_file(&file);
        downward::check_file(&file);
    }
}

fn check_projection(projection: &Field<'_>) {
    let mut paths = BTreeSet::new();
    for source in projection.at("sources").items() {
        if source.entries().count() > 1 {
            source.without_value().forbidden("only one kind of source is allowed in an element");
        }
        for object in ["secret", "configMap"].into_iter().filter_map(|name| source.get(name)) {
            object.at("name").require();
            for item in object.at("items").items() {
                item.at("key").require();
                check_file(&item);
            }
        }
        check_downward_files(&source.at("downwardAPI"));
        if let Some(token) = source.get("serviceAccountToken") {
            token.at("expirationSeconds").within(TOKEN_SECONDS);
            projection.with(token.value).at("path").require_as(FILE_PATH);
        }
        for item in source.entries().flat_map(|(name, _)| source.at(name).at("items").elements()) {
            let path = projection.with(&item["path"]);
            if !path.text().is_empty() && !paths.insert(path.text()) {
                path.invalid("two files have this path");
            }
        }
    }
}

/// Checks the names of the claims that the ephemeral volumes of a pod get.
pub(super) fn check_generated_claims(volumes: &Field<'_>, pod: &str) {
    if !(SUBDOMAIN.accepts)(pod) {
        return;
    }
    let mut claims = BTreeSet::new();
    for name in volumes.items().filter(|volume| volume.has("ephemeral")).map(|volume| volume.at("name")) {
        let claim = format!("{pod}-{}", name.text());
        if !(SUBDOMAIN.accepts)(&claim) {
            name.invalid("after the name of the pod, it must be a valid name of a claim");
        }
        claims.insert(claim);
    }
    for name in volumes.items().map(|volume| volume.at("persistentVolumeClaim").at("claimName")) {
        if claims.contains(name.text()) {
            name.invalid("is the claim of an ephemeral volume of this pod");
        }
    }
}
