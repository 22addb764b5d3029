//! The strict rules for the block devices of a pod, and for its claims of other devices.

use super::container;
use super::sources::DESCENDING_PATH;
use crate::validation::field::Field;
use crate::validation::syntax::{LABEL, SUBDOMAIN};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check_claims(spec: &Field<'_>) {
    let claims = spec.at("resourceClaims");
    claims.unique_by("name");
    for claim in claims.items() {
        claim.at("name").require_as(LABEL);
        claim.at("resourceClaimName").is(SUBDOMAIN);
        claim.at("resourceClaimTemplateName").is(SUBDOMAIN);
        if claim.has("resourceClaimName") == claim.has("resourceClaimTemplateName") {
            claim.invalid("needs either a resourceClaimName or a resourceClaimTemplateName");
        }
    }
    let declared = claims.items().map(|claim| claim.at("name").text()).collect();
    for container in container::all(spec) {
        check_uses(&container.at("resources").at("claims"), &declared);
    }
}

/// A container uses either a whole claim, or different requests of it.
fn check_uses(uses: &Field<'_>, declared: &BTreeSet<&str>) {
    let mut requests: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for entry in uses.items() {
        let name = entry.with(&entry.value["name"]);
        if name.require().is_none() {
            continue;
        }
        if !declared.contains(name.text()) {
            name.not_found();
        }
        let request = entry.at("request");
        request.is(LABEL);
        let earlier = requests.entry(name.text()).or_default();
        let overlaps = earlier.contains("") || (!request.is_set() && !earlier.is_empty());
        if !earlier.insert(request.text()) || overlaps {
            name.duplicate();
        }
    }
}

/// `templates` are the names of claim templates, which containers can use like volumes.
pub(super) fn check_blocks(spec: &Field<'_>, templates: &[&str]) {
    let mut is_claim = BTreeMap::new();
    for volume in spec.at("volumes").items() {
        is_claim.insert(volume.at("name").text(), volume.has("persistentVolumeClaim") || volume.has("ephemeral"));
    }
    is_claim.extend(templates.iter().map(|name| (*name, true)));
    for container in container::all(spec) {
        let Some(devices) = container.get("volumeDevices") else { continue };
        if spec.value["hostUsers"] == false {
            devices.forbidden("needs the users of the host");
        }
        for device in devices.items() {
            device.at("devicePath").require_as(DESCENDING_PATH);
            let name = device.at("name");
            name.require();
            match is_claim.get(name.text()) {
                Some(true) => {}
                Some(false) => name.invalid("only a claim can be a block device"),
                None => name.not_found(),
            }
        }
        check_overlaps(&devices, &container.at("volumeMounts"));
    }
}

fn check_overlaps(devices: &Field<'_>, mounts: &Field<'_>) {
    for (of_device, of_mount) in [("name", "name"), ("devicePath", "mountPath")] {
        let mounted: BTreeSet<_> = mounts.items().map(|mount| mount.at(of_mount).text()).collect();
        let mut seen = BTreeSet::new();
        for field in devices.items().map(|device| device.at(of_device)) {
            if !seen.insert(field.text()) || mounted.contains(field.text()) {
                field.invalid("another device or a mount has this value");
            }
        }
        for field in mounts.items().map(|mount| mount.at(of_mount)).filter(|field| seen.contains(field.text())) {
            field.invalid("a device has this value");
        }
    }
}
