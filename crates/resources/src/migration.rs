//! Before event level 3, the further metadata of a set's templates is only in its spelling, where it has no effect, and gRPC does not
//! show it. This moves it into the typed fields. The Kubernetes API shows the same spec afterwards.

use crate::json::{elements, text};
use crate::resource::{Item, Resource};
use crate::{metadata, objects, spelling};
use api::convert::template_meta_from_wire;
use api::v1;
use domain::config::Blob;
use domain::extra::{Details, TemplateMeta};
use domain::id::{Key, Name};
use domain::object::Set;
use domain::record::{Record, Value as Typed};
use domain::spec::SetSpec;
use domain::{Command, ObjectKind, State};
use serde_json::Value;
use std::sync::Arc;

/// The fields in question. A claim template has its name in a typed field at every level.
const FIELDS: [&str; 4] = ["name", "generateName", "namespace", "ownerReferences"];

/// The command that moves the metadata of a set, if any is left to move.
#[must_use]
pub fn migration(state: &State, key: &Key, set: &Arc<Set>) -> Option<Command> {
    if !has_spelled_pod_metadata(set) && !has_spelled_claim_metadata(set) {
        return None;
    }
    let resource = Resource::of_kind("apps/v1", "StatefulSet").expect("invariant: sets are built in");
    let mut bare = State::default();
    bare.cluster = state.cluster.clone();
    let record = |set| Record { key: key.clone(), value: Typed::Set(set) };
    let shown = objects::without_managers(resource, &bare, &Item::Record(record(Arc::clone(set))));
    let mut spec = with_metadata(set.spec.clone(), &shown["spec"]).in_cluster(&state.cluster);
    if spec == set.spec {
        return None;
    }
    let written = objects::template(&set.spec.template);
    let template = Arc::make_mut(&mut spec.template);
    template.spelling = objects::spelling_of_template(template, written, Some(&set.spec.template));

    let moved = record(Arc::new(Set { spec: spec.clone(), ..Set::default() }));
    let spelling = objects::spelling_of(resource, &bare, &moved, &shown);
    let (kind, details) = (ObjectKind::StatefulSet, Details { spelling, ..set.meta.extra().details.clone() });
    let (labels, annotations) = (set.meta.labels.clone(), set.meta.annotations.clone());
    let commands = vec![
        Command::ApplySet { set: key.clone(), labels, annotations, spec },
        Command::SetDetails { kind, object: key.clone(), details },
    ];
    Some(Command::Put { kind, object: key.clone(), commands })
}

/// Whether the written version of a template has such a field that the typed fields lacked.
fn adds(meant: &Value, written: &Value, field: &str) -> bool {
    meant["metadata"][field].is_null() && !written["metadata"][field].is_null()
}

/// The two versions in a spelling that may have metadata. Each new leader asks for those of every set, so most are not parsed.
fn versions(spelling: &Blob) -> Option<[Value; 2]> {
    spelling::mentions(spelling, "metadata").then(|| spelling::versions(spelling))
}

fn has_spelled_pod_metadata(set: &Set) -> bool {
    versions(&set.spec.template.spelling)
        .is_some_and(|[meant, written]| FIELDS.iter().any(|field| adds(&meant, &written, field)))
}

fn has_spelled_claim_metadata(set: &Set) -> bool {
    !claim_templates_with(set, &FIELDS).is_empty()
}

/// The claim templates of a set that have owners only in its spelling.
#[must_use]
pub fn with_spelled_owners(set: &Set) -> Vec<&Name> {
    claim_templates_with(set, &["ownerReferences"])
}

/// Those whose spelling adds one of these fields.
fn claim_templates_with<'a>(set: &'a Set, fields: &[&str]) -> Vec<&'a Name> {
    let Some(both) = versions(&set.meta.extra().details.spelling) else { return Vec::new() };
    let [meant, written] = both.each_ref().map(|set| elements(&set["spec"]["volumeClaimTemplates"]));
    let all = set.spec.claim_templates.iter().zip(meant.iter().zip(written));
    let found = all.filter(|(_, (meant, written))| fields.iter().any(|field| adds(meant, written, field)));
    found.map(|(template, _)| &template.name).collect()
}

/// A spec with the metadata of the templates in `shown`.
fn with_metadata(mut spec: SetSpec, shown: &Value) -> SetSpec {
    Arc::make_mut(&mut spec.template).options.metadata = read(&shown["template"]["metadata"]);
    for (claim, shown) in spec.claim_templates.iter_mut().zip(elements(&shown["volumeClaimTemplates"])) {
        claim.metadata = TemplateMeta { name: Name::default(), ..read(&shown["metadata"]) };
    }
    metadata::spell_claim_owners(&mut spec, shown);
    spec
}

fn read(shown: &Value) -> TemplateMeta {
    let name = |field: &str| text(&shown[field]).to_owned();
    template_meta_from_wire(&v1::ObjectMeta {
        name: name("name"),
        generate_name: name("generateName"),
        namespace: name("namespace"),
        owner_references: elements(&shown["ownerReferences"]).iter().map(metadata::wire_reference).collect(),
        ..v1::ObjectMeta::default()
    })
}
