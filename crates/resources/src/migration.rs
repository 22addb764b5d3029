//! Before event level 3, the further metadata of a set's templates is only in its spelling, where it has no effect, and gRPC does not
//! show it. This moves it into the typed fields. The Kubernetes API shows the same spec afterwards.

use crate::json::{body, elements, text};
use crate::resource::{Item, Resource};
use crate::{metadata, objects, spelling};
use api::convert::{FieldError, template_meta_of};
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

/// The command that moves the metadata of a set, if any is left to move.
///
/// # Errors
/// If it is beyond a limit of the typed fields.
pub fn migration(state: &State, key: &Key, set: &Arc<Set>) -> Result<Option<Command>, FieldError> {
    if !adds_metadata(set) {
        return Ok(None);
    }
    let resource = Resource::of_kind("apps/v1", "StatefulSet").expect("invariant: sets are built in");
    let mut bare = State::default();
    bare.cluster = state.cluster.clone();
    let record = |set| Record { key: key.clone(), value: Typed::Set(set) };
    let mut shown = objects::without_managers(resource, &bare, &Item::Record(record(Arc::clone(set))));
    let mut spec = with_metadata(set.spec.clone(), &shown["spec"])?.in_cluster(&state.cluster);
    if spec == set.spec {
        return Ok(None);
    }
    let written = objects::template(&set.spec.template);
    let template = Arc::make_mut(&mut spec.template);
    template.spelling = spelling::of(objects::meant_template(template), written);
    if template.spelling.is_empty() && !set.spec.template.spelling.is_empty() {
        template.spelling = spelling::plain();
    }

    let moved = record(Arc::new(Set { spec: spec.clone(), ..Set::default() }));
    objects::forget_template(&mut shown, &moved.value);
    let spelling = spelling::of(body(&objects::meant(resource, &bare, &moved)), body(&shown));
    let (kind, details) = (ObjectKind::StatefulSet, Details { spelling, ..set.meta.extra().details.clone() });
    let (labels, annotations) = (set.meta.labels.clone(), set.meta.annotations.clone());
    let commands = vec![
        Command::ApplySet { set: key.clone(), labels, annotations, spec },
        Command::SetDetails { kind, object: key.clone(), details },
    ];
    Ok(Some(Command::Put { kind, object: key.clone(), commands }))
}

/// Whether a spelling has such a field that the typed fields lacked. Each new leader asks this of every set, so it is quick.
fn adds_metadata(set: &Set) -> bool {
    let adds = |meant: &Value, written: &Value| {
        let fields = ["name", "generateName", "namespace", "ownerReferences"];
        fields.iter().any(|field| meant["metadata"][field].is_null() && !written["metadata"][field].is_null())
    };
    let versions = |spelling: &Blob| spelling::mentions(spelling, "metadata").then(|| spelling::versions(spelling));
    versions(&set.spec.template.spelling).is_some_and(|[meant, written]| adds(&meant, &written))
        || versions(&set.meta.extra().details.spelling).is_some_and(|both| {
            let [meant, written] = both.each_ref().map(|set| elements(&set["spec"]["volumeClaimTemplates"]));
            meant.iter().zip(written).any(|(meant, written)| adds(meant, written))
        })
}

/// A spec with the metadata of the templates in `shown`.
fn with_metadata(mut spec: SetSpec, shown: &Value) -> Result<SetSpec, FieldError> {
    Arc::make_mut(&mut spec.template).options.metadata = read(&shown["template"]["metadata"])?;
    for (claim, shown) in spec.claim_templates.iter_mut().zip(elements(&shown["volumeClaimTemplates"])) {
        claim.metadata = TemplateMeta { name: Name::default(), ..read(&shown["metadata"])? };
    }
    metadata::spell_claim_owners(&mut spec, shown);
    Ok(spec)
}

fn read(shown: &Value) -> Result<TemplateMeta, FieldError> {
    let name = |field: &str| text(&shown[field]).to_owned();
    template_meta_of(&v1::ObjectMeta {
        name: name("name"),
        generate_name: name("generateName"),
        namespace: name("namespace"),
        owner_references: elements(&shown["ownerReferences"]).iter().map(metadata::wire_reference).collect(),
        ..v1::ObjectMeta::default()
    })
}
