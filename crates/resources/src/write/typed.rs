//! The typed fields of an object, by the conversions that gRPC uses.

use super::refusal::{Causes, cause, cause_of};
use super::{Content, Live, Planning, copy};
use crate::json::{put, take, text};
use crate::{metadata, objects, spelling};
use api::convert;
use api::manifest::{self, ManifestError, Object};
use api::v1;
use domain::ObjectKind;
use domain::extra::TemplateMeta;
use domain::record::{Record, Value as Typed};
use domain::spec::{Amount, KeptFields, SetSpec, Template};
use domain::workload::{Rolling, Rollout, Workload, WorkloadKind, WorkloadSpec};
use schema::validation::{self, Cause};
use serde_json::{Value, json};
use std::sync::Arc;

/// The most replica sets without pods that a deployment keeps, and the most old revisions of a set.
/// Kubernetes' word for "all" is the highest number.
const REVISION_HISTORY_MAX: u32 = 1_000;

pub(super) const CLAIMS: &str = "volumeClaimTemplates";

/// An object that has a spec and nothing else.
pub(super) struct Converted {
    pub(super) value: Typed,
    /// Whether a released volume leaves its former claim.
    pub(super) drops_claim: bool,
}

impl Planning<'_> {
    /// The typed spec of an object, completed from the stored one.
    pub(super) fn convert(&self, object: &Value, warnings: &mut Vec<String>) -> Result<Converted, Causes> {
        if let Some(kind) = WorkloadKind::of(self.kind) {
            let spec = match kind {
                WorkloadKind::CronJob => self.cron_job(object, warnings)?,
                WorkloadKind::Job => self.job(object, warnings)?,
                WorkloadKind::DaemonSet | WorkloadKind::Deployment | WorkloadKind::ReplicaSet => {
                    self.workload(kind, object, warnings)?
                }
            };
            let value = Typed::Workload(kind, Arc::new(Workload { spec, ..Workload::default() }));
            return Ok(Converted { value, drops_claim: false });
        }
        let wire = read(object.clone(), warnings)?;
        let mut value = typed_value(&wire)?;
        let mut drops_claim = false;
        match (&mut value, self.stored_value()) {
            (Typed::Set(set), _) => {
                let set = Arc::make_mut(set);
                set.spec = self.complete_set(std::mem::take(&mut set.spec), object, warnings);
            }
            (Typed::Pod(pod), _) => {
                let template = Arc::make_mut(&mut Arc::make_mut(pod).template);
                let rendered = json!({"spec": objects::meant_template(template)["spec"]});
                template.spelling = spelling::of(rendered, json!({"spec": object["spec"]}));
            }
            (Typed::Claim(claim), Some(Typed::Claim(stored))) => {
                let claim = Arc::make_mut(claim);
                claim.spec = convert::claim_onto(stored, claim.spec.clone());
                // Kept fields of a wrong type are not rendered. The write must not drop them, because they cannot change.
                if claim.spec.kept != stored.spec.kept && self.has_rendered_kept_fields(&claim.spec.kept) {
                    claim.spec.kept.clone_from(&stored.spec.kept);
                }
            }
            (Typed::Volume(volume), Some(Typed::Volume(stored))) => {
                let has_read = !matches!(self.write.content, Content::Upsert(_)) || self.write.expected.is_some();
                drops_claim = convert::drops_claim(self.state, stored, claim_reference(&wire), has_read);
                let volume = Arc::make_mut(volume);
                volume.spec = convert::volume_onto(stored, volume.spec.clone(), drops_claim);
            }
            _ => {}
        }
        Ok(Converted { value, drops_claim })
    }

    /// Whether these are the kept fields of the stored claim, as clients see it.
    fn has_rendered_kept_fields(&self, kept: &KeptFields) -> bool {
        let rendered = self.live.as_ref().and_then(|live| read(live.normal.clone(), &mut Vec::new()).ok());
        matches!(rendered.as_ref().map(typed_value), Some(Ok(Typed::Claim(claim))) if claim.spec.kept == *kept)
    }

    fn complete_set(&self, spec: SetSpec, object: &Value, warnings: &mut Vec<String>) -> SetSpec {
        let mut spec = self.with_usable_metadata(spec, object, warnings);
        if let Some(Live { record: Record { value: Typed::Set(stored), .. }, normal }) = &self.live {
            // Kubernetes has no such field.
            spec.is_paused = stored.spec.is_paused;
            // Kept fields of a wrong type are not rendered. The write must not drop them, because claim templates cannot change.
            if object["spec"][CLAIMS] == normal["spec"][CLAIMS] {
                for (claim, stored) in spec.claim_templates.iter_mut().zip(&stored.spec.claim_templates) {
                    claim.spec.kept.clone_from(&stored.spec.kept);
                }
            }
        }
        let template_of = |set: &Value| match typed_value(&read(set.clone(), &mut Vec::new()).ok()?) {
            Ok(Typed::Set(set)) => Some(Arc::clone(&set.spec.template)),
            _ => None,
        };
        spec.template = self.template(spec.template, object, template_of);
        spec
    }

    /// A set that was stored below event level 3 has the further metadata of its templates in its spelling, until that is
    /// [moved](crate::migration()). It stays there as long as the set is too large for that, so that the set can be scaled down.
    fn with_usable_metadata(&self, spec: SetSpec, object: &Value, warnings: &mut Vec<String>) -> SetSpec {
        let mut spec = spec.in_cluster(&self.state.cluster);
        metadata::spell_claim_owners(&mut spec, &object["spec"]);
        let has_spelled = self.state.sets.get(&self.key).is_some_and(|set| !crate::with_spelled_owners(set).is_empty());
        if has_spelled && !spec.is_within_copy_limit() {
            let owned = spec.claim_templates.iter().filter(|claim| !claim.metadata.owners.is_empty());
            warnings.extend(owned.map(|claim| domain::why::owners_without_effect(&claim.name)));
            spec.forget_template_meta();
        }
        warnings.extend(domain::why::missing_owners(self.state, &self.key, &spec));
        spec
    }

    /// Whether a webhook has made the template of the stored pod again. A pod from gRPC lacks the node and the token of that one.
    pub(super) fn is_same_mutated_pod(&self, object: &Value) -> bool {
        let Some(Typed::Pod(known)) = self.live.as_ref().map(|live| &live.record.value) else { return false };
        let is_same = |new: Converted| matches!(new.value, Typed::Pod(new) if new.template.means_same(&known.template));
        self.mutated.is_some()
            && !self.write.is_of_kubernetes()
            && validation::check_values(object, self.former()).is_empty()
            && self.convert(object, &mut Vec::new()).is_ok_and(is_same)
    }

    /// Whether an object that came over gRPC gets its first spelling, and its fixed fields differ only in that.
    pub(super) fn is_respelled(&self, object: &Value) -> bool {
        let Some(live) = &self.live else { return false };
        let details = &live.record.meta().extra().details;
        let has_none = match &live.record.value {
            Typed::Pod(pod) => pod.is_bare() && pod.meta.controller().is_none() && pod.template.spelling.is_empty(),
            Typed::Set(_) | Typed::Claim(_) | Typed::Volume(_) => {
                details.spelling.is_empty() && details.managed.is_empty()
            }
            _ => false,
        };
        if !has_none || !validation::check_values(object, self.former()).is_empty() {
            return false;
        }
        let Ok(Converted { mut value, .. }) = self.convert(object, &mut Vec::new()) else { return false };
        if let (Typed::Set(new), Typed::Set(known)) = (&mut value, &live.record.value) {
            // An earlier release has not stored the further metadata of the same manifest.
            let pairs = Arc::make_mut(new).spec.claim_templates.iter_mut().zip(&known.spec.claim_templates);
            for (new, known) in pairs {
                if known.metadata == TemplateMeta::default() {
                    new.metadata = TemplateMeta::default();
                }
            }
        }
        let mut rendered = object.clone();
        rendered["spec"] = match &value {
            Typed::Pod(pod) => objects::meant_template(&pod.template)["spec"].take(),
            _ => objects::meant(&self.write.resource, &self.empty, &Record { key: self.key.clone(), value })["spec"]
                .take(),
        };
        for field in ["template", "volumeName", "claimRef"] {
            copy(&object["spec"], &mut rendered["spec"], field);
        }
        let is_read = schema::normalize(&mut rendered, self.write.resource.object_type()).is_ok();
        schema::defaults::fill(&mut rendered);
        is_read && validation::check(&rendered, Some(&live.normal)).is_empty()
    }

    /// The claim templates of a set cannot change. As gRPC shows them, they mean those that the set has.
    pub(super) fn keep_spelling_of_claims(&self, object: &mut Value, live: &Live) {
        if self.kind != ObjectKind::StatefulSet || object["spec"][CLAIMS] == live.normal["spec"][CLAIMS] {
            return;
        }
        let mut rendered = objects::meant(&self.write.resource, &self.empty, &live.record);
        let is_read = schema::normalize(&mut rendered, self.write.resource.object_type()).is_ok();
        schema::defaults::fill(&mut rendered);
        if is_read && object["spec"][CLAIMS] == rendered["spec"][CLAIMS] {
            copy(&live.normal["spec"], &mut object["spec"], CLAIMS);
        }
    }

    /// A template with its spelling. If the stored one is rendered as a template of the same meaning, its typed fields stay, so that no
    /// pod is replaced for a default that only Kubernetes has. `template_of` converts the template of a rendered object.
    pub(super) fn template(
        &self,
        new: Arc<Template>,
        object: &Value,
        template_of: impl Fn(&Value) -> Option<Arc<Template>>,
    ) -> Arc<Template> {
        let pointer = format!("{}/template", objects::template_place(self.kind));
        let written = object.pointer(&pointer).unwrap_or(&Value::Null);
        let known = self.live.as_ref().and_then(|live| match &live.record.value {
            Typed::Set(set) => Some((&set.spec.template, &live.normal)),
            Typed::Workload(_, workload) => Some((&workload.spec.template, &live.normal)),
            _ => None,
        });
        let mut template = match known {
            Some((known, former)) if former.pointer(&pointer) == Some(written) => return Arc::clone(known),
            Some((known, former))
                if !known.means_same(&new) && template_of(former).is_some_and(|old| old.means_same(&new)) =>
            {
                known.written_like(&new)
            }
            _ => Arc::unwrap_or_clone(new),
        };
        let of_set = match self.stored_value() {
            Some(Typed::Set(set)) => Some(&*set.spec.template),
            _ => None,
        };
        template.spelling = objects::spelling_of_template(&template, written.clone(), of_set);
        Arc::new(template)
    }

    /// The spec of a deployment, a replica set or a daemon set.
    fn workload(&self, kind: WorkloadKind, object: &Value, warnings: &mut Vec<String>) -> Result<WorkloadSpec, Causes> {
        let given = &object["spec"];
        let number = |field: &str| given[field].as_u64().unwrap_or(0);
        let mut spec = pods_of_workload(object, warnings)?;
        spec.replicas = convert::replicas_from_wire(number("replicas").try_into().unwrap_or(i32::MAX), "spec.replicas")
            .map_err(cause_of)?;
        spec.min_ready_ms = 1000 * number("minReadySeconds");
        spec.template = self
            .template(spec.template, object, |former| Some(pods_of_workload(former, &mut Vec::new()).ok()?.template));
        if kind == WorkloadKind::Deployment {
            let bound = |field: &str| amount(given, "strategy", field);
            let rolling = || {
                Ok::<_, Causes>(Rolling { max_surge: bound("maxSurge")?, max_unavailable: bound("maxUnavailable")? })
            };
            let history = u32::try_from(number("revisionHistoryLimit")).unwrap_or(u32::MAX);
            if history > REVISION_HISTORY_MAX {
                warnings.push(format!(
                    "spec.revisionHistoryLimit: at most {REVISION_HISTORY_MAX} old replica sets are kept"
                ));
            }
            spec.rollout = Rollout {
                rolling: (given["strategy"]["type"] != "Recreate").then(rolling).transpose()?,
                revision_history_max: history.min(REVISION_HISTORY_MAX),
                progress_deadline_ms: 1000 * number("progressDeadlineSeconds"),
                is_paused: given["paused"] == true,
            };
        }
        if kind == WorkloadKind::DaemonSet {
            spec.rollout.rolling = daemon_set_bounds(given, warnings)?;
            // It has no effect, but its change is a new generation.
            spec.rollout.revision_history_max = number("revisionHistoryLimit").try_into().unwrap_or(u32::MAX);
        }
        Ok(spec)
    }
}

/// The spec of a message, by the conversions of gRPC.
fn typed_value(wire: &Object) -> Result<Typed, Causes> {
    let desired = convert::object_from_wire(wire).map_err(cause_of)?;
    Ok(desired.expect("invariant: the other kinds have commands of their own, or cannot be written").spec)
}

fn claim_reference(volume: &Object) -> Option<&v1::ObjectReference> {
    let Object::PersistentVolume(volume) = volume else { return None };
    volume.spec.as_ref()?.claim_ref.as_ref()
}

/// The refusal of a field whose effect Holdfast lacks.
pub(super) fn forbidden(field: &str, why: &str) -> Cause {
    Cause { reason: "FieldValueForbidden", ..cause(field, format!("is not supported: {why}")) }
}

/// The bounds of a daemon set's rolling update, or `None` for `OnDelete`.
fn daemon_set_bounds(spec: &Value, warnings: &mut Vec<String>) -> Result<Option<Rolling>, Causes> {
    // Every daemon set gets 10 by default.
    if spec["revisionHistoryLimit"] != 0 && spec["revisionHistoryLimit"] != 10 {
        warnings.push("spec.revisionHistoryLimit: a daemon set keeps no former templates".to_owned());
    }
    if spec["updateStrategy"]["type"] == "OnDelete" {
        return Ok(None);
    }
    let max_surge = Amount::Count(0);
    if ![max_surge, Amount::Percent(0)].contains(&amount(spec, "updateStrategy", "maxSurge")?) {
        let why = "a node gets its new pod when the former one is gone";
        return Err(vec![forbidden("spec.updateStrategy.rollingUpdate.maxSurge", why)]);
    }
    Ok(Some(Rolling { max_surge, max_unavailable: amount(spec, "updateStrategy", "maxUnavailable")? }))
}

/// The template of a workload as a message.
pub(super) fn wire_template(given: &Value, warnings: &mut Vec<String>) -> Result<Option<v1::PodTemplateSpec>, Causes> {
    if given.is_null() {
        return Ok(None);
    }
    let mut given = given.clone();
    if let Some(spec) = given.get_mut("spec") {
        remove_defaults(spec);
    }
    let (template, notes) = manifest::read_template(&given).map_err(causes_of_manifest)?;
    warnings.extend(notes);
    Ok(Some(template))
}

/// The selector and the template of a workload.
fn pods_of_workload(object: &Value, warnings: &mut Vec<String>) -> Result<WorkloadSpec, Causes> {
    let given = &object["spec"];
    let template = wire_template(&given["template"], warnings)?;
    let selector = serde_json::from_value(given["selector"].clone())
        .map_err(|why| vec![cause("spec.selector", why.to_string())])?;
    convert::workload_from_wire(&selector, template.as_ref()).map_err(cause_of)
}

/// A bound of a rolling update.
fn amount(spec: &Value, strategy: &str, field: &str) -> Result<Amount, Causes> {
    let value = &spec[strategy]["rollingUpdate"][field];
    let count = value.as_u64().and_then(|count| count.try_into().ok()).map(Amount::Count);
    let share = || text(value).strip_suffix('%')?.parse().ok().map(Amount::Percent);
    count.or_else(share).ok_or_else(|| {
        vec![cause(format!("spec.{strategy}.rollingUpdate.{field}"), "must be a number or a percentage")]
    })
}

/// Reads an object as a manifest, without the parts that have other commands.
fn read(mut object: Value, warnings: &mut Vec<String>) -> Result<Object, Causes> {
    take(&mut object, "status");
    let mut metadata = take(&mut object, "metadata");
    for field in ["name", "namespace", "labels", "annotations"] {
        put(&mut object["metadata"], field, take(&mut metadata, field));
    }
    let place = if object["kind"] == "StatefulSet" { "/spec/template/spec" } else { "/spec" };
    if let Some(spec) = object.pointer_mut(place) {
        remove_defaults(spec);
    }
    if let Some(limit) = object.pointer_mut("/spec/revisionHistoryLimit")
        && limit.as_u64().is_none_or(|limit| limit > u64::from(REVISION_HISTORY_MAX))
    {
        *limit = REVISION_HISTORY_MAX.into();
        warnings.push(format!("spec.revisionHistoryLimit: at most {REVISION_HISTORY_MAX} old revisions are kept"));
    }
    let (wire, notes) = manifest::read_json(&object).map_err(causes_of_manifest)?;
    warnings.extend(notes.into_iter().map(|note| note.message));
    Ok(wire)
}

/// Removes the defaults from the spec of a pod or a service that the reader of manifests would keep, or warn of.
fn remove_defaults(spec: &mut Value) {
    take(spec, "serviceAccount");
    for field in ["enableServiceLinks", "allocateLoadBalancerNodePorts"] {
        if spec[field] == true {
            take(spec, field);
        }
    }
    if spec["clusterIP"] == "None" && spec["selector"].is_null() {
        take(spec, "ipFamilies");
        take(spec, "ipFamilyPolicy");
    }
}

fn causes_of_manifest(errors: Vec<ManifestError>) -> Causes {
    errors
        .into_iter()
        .map(|error| Cause { reason: "FieldValueForbidden", ..cause(error.path, error.message) })
        .collect()
}
