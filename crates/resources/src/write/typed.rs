//! The typed fields of an object, by the conversions that gRPC uses: one set of checks for both APIs.

use super::refusal::{cause, cause_of};
use super::{Content, Live, Planning, copy};
use crate::json::{put, take, text};
use crate::{metadata, objects, spelling};
use api::convert::{self, WantedService};
use api::manifest::{self, Object, Typed as _};
use api::v1;
use domain::ObjectKind;
use domain::config::{Config, ConfigKind};
use domain::extra::{TEMPLATE_META_SINCE, TemplateMeta};
use domain::object::{Budget, Claim, Class, Pod, Service, Set, Volume};
use domain::record::{Record, Value as Typed};
use domain::spec::{Amount, SetSpec, Template};
use domain::workload::{Rolling, Rollout, Workload, WorkloadKind, WorkloadSpec};
use schema::validation::{self, Cause};
use serde_json::{Value, json};
use std::sync::Arc;

/// The most replica sets without pods that a deployment keeps. Kubernetes' word for "all" is the highest number.
const REVISION_HISTORY_MAX: u32 = 1_000;

pub(super) type Causes = Vec<Cause>;

/// An object that has a spec and nothing else.
pub(super) struct Converted {
    pub(super) value: Typed,
    /// Whether a released volume leaves its former claim.
    pub(super) drops_claim: bool,
}

impl Planning<'_> {
    pub(super) fn convert(&self, object: &Value, warnings: &mut Vec<String>) -> Result<Converted, Causes> {
        let (known, mut drops_claim) = (self.live.as_ref().map(|live| &live.record.value), false);
        let value = match (self.kind, known) {
            (ObjectKind::CronJob, _) => typed(WorkloadKind::CronJob, self.cron_job(object, warnings)?),
            (ObjectKind::DaemonSet, _) => self.workload(WorkloadKind::DaemonSet, object, warnings)?,
            (ObjectKind::Job, _) => typed(WorkloadKind::Job, self.job(object, warnings)?),
            (ObjectKind::Deployment, _) => self.workload(WorkloadKind::Deployment, object, warnings)?,
            (ObjectKind::ReplicaSet, _) => self.workload(WorkloadKind::ReplicaSet, object, warnings)?,
            _ => match (read(object.clone(), warnings)?, known) {
                (Object::StatefulSet(wire), _) => {
                    let mut spec = convert::set_from_wire(&wire).map_err(cause_of)?.3;
                    spec = self.with_usable_metadata(spec, object, warnings);
                    // Kubernetes has no such field.
                    spec.is_paused = matches!(known, Some(Typed::Set(known)) if known.spec.is_paused);
                    let meaning = |former: &Value| {
                        Some(
                            convert::set_from_wire(&v1::StatefulSet::of(read(former.clone(), &mut Vec::new()).ok()?)?)
                                .ok()?
                                .3
                                .template,
                        )
                    };
                    spec.template = self.template(spec.template, object, meaning);
                    Typed::Set(Arc::new(Set { spec, ..Set::default() }))
                }
                (Object::Pod(wire), _) => {
                    let mut template = convert::pod_from_wire(&wire).map_err(cause_of)?.1;
                    let meant = json!({"spec": objects::meant_template(&template)["spec"]});
                    template.spelling = spelling::of(meant, json!({"spec": object["spec"]}));
                    Typed::Pod(Arc::new(Pod { template: Arc::new(template), ..Pod::default() }))
                }
                (Object::PersistentVolumeClaim(wire), known) => {
                    let spec = convert::claim_from_wire(&wire).map_err(cause_of)?.3;
                    let spec =
                        if let Some(Typed::Claim(known)) = known { convert::claim_onto(known, spec) } else { spec };
                    Typed::Claim(Arc::new(Claim { spec, ..Claim::default() }))
                }
                (Object::PersistentVolume(wire), known) => {
                    let mut spec = convert::volume_from_wire(&wire).map_err(cause_of)?.3;
                    if let Some(Typed::Volume(known)) = known {
                        let has_read =
                            !matches!(self.write.content, Content::Upsert(_)) || self.write.expected.is_some();
                        let claim = wire.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
                        drops_claim = convert::drops_claim(self.state, known, claim, has_read);
                        spec = convert::volume_onto(known, spec, drops_claim);
                    }
                    Typed::Volume(Arc::new(Volume { spec, ..Volume::default() }))
                }
                (wire, _) => plain(&wire).map_err(cause_of)?,
            },
        };
        Ok(Converted { value, drops_claim })
    }

    /// While an older server runs, the further metadata of a set's templates is kept in its spelling, and [moved](crate::migration())
    /// after the upgrade. It stays there as long as the set is too large for that, so that the set can be scaled down.
    fn with_usable_metadata(&self, spec: SetSpec, object: &Value, warnings: &mut Vec<String>) -> SetSpec {
        let mut spec = spec.in_cluster(&self.state.cluster);
        metadata::spell_claim_owners(&mut spec, &object["spec"]);
        let has_spelled = self.state.sets.get(&self.key).is_some_and(|set| !crate::with_spelled_owners(set).is_empty());
        if self.state.event_level < TEMPLATE_META_SINCE || (has_spelled && !spec.is_within_copy_limit()) {
            let owned = spec.claim_templates.iter().filter(|claim| !claim.metadata.owners.is_empty());
            warnings.extend(owned.map(|claim| domain::why::owners_without_effect(self.state, &claim.name)));
            spec.forget_template_meta();
        }
        warnings.extend(domain::why::missing_owners(self.state, &self.key, &spec));
        spec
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
        if !has_none || !validation::check(object, None).is_empty() {
            return false;
        }
        let Ok(Converted { mut value, .. }) = self.convert(object, &mut Vec::new()) else { return false };
        if let (Typed::Set(new), Typed::Set(known)) = (&mut value, &live.record.value) {
            // An older server has dropped the further metadata of the same manifest.
            let pairs = Arc::make_mut(new).spec.claim_templates.iter_mut().zip(&known.spec.claim_templates);
            let dropped = pairs.filter(|(_, known)| known.metadata == TemplateMeta::default());
            dropped.for_each(|(new, _)| new.metadata = TemplateMeta::default());
        }
        let mut meant = object.clone();
        meant["spec"] = match &value {
            Typed::Pod(pod) => objects::meant_template(&pod.template)["spec"].take(),
            _ => objects::meant(&self.write.resource, &self.bare, &Record { key: self.key.clone(), value })["spec"]
                .take(),
        };
        ["template", "volumeName", "claimRef"]
            .into_iter()
            .for_each(|field| copy(&object["spec"], &mut meant["spec"], field));
        let is_read = schema::normalize(&mut meant, self.write.resource.object_type()).is_ok();
        schema::defaults::fill(&mut meant);
        is_read && validation::check(&meant, Some(&live.normal)).is_empty()
    }

    /// The claim templates of a set cannot change. As gRPC shows them, they mean those that the set has.
    pub(super) fn keep_spelling_of_claims(&self, object: &mut Value, live: &Live) {
        const CLAIMS: &str = "volumeClaimTemplates";
        if self.kind != ObjectKind::StatefulSet || object["spec"][CLAIMS] == live.normal["spec"][CLAIMS] {
            return;
        }
        let mut meant = objects::meant(&self.write.resource, &self.bare, &live.record);
        let is_read = schema::normalize(&mut meant, self.write.resource.object_type()).is_ok();
        schema::defaults::fill(&mut meant);
        if is_read && object["spec"][CLAIMS] == meant["spec"][CLAIMS] {
            copy(&live.normal["spec"], &mut object["spec"], CLAIMS);
        }
    }

    /// A template with its spelling. If the stored one is shown as a template of the same meaning, its typed fields stay, so that no
    /// pod is replaced for a default that only Kubernetes has.
    pub(super) fn template(
        &self,
        new: Arc<Template>,
        object: &Value,
        meaning: impl Fn(&Value) -> Option<Arc<Template>>,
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
                if !known.means_same(&new) && meaning(former).is_some_and(|old| old.means_same(&new)) =>
            {
                known.written_like(&new)
            }
            _ => Arc::unwrap_or_clone(new),
        };
        let of_set = known.filter(|_| self.kind == ObjectKind::StatefulSet).map(|(known, _)| &**known);
        template.spelling = objects::spelling_of_template(&template, written.clone(), of_set);
        Arc::new(template)
    }

    fn workload(&self, kind: WorkloadKind, object: &Value, warnings: &mut Vec<String>) -> Result<Typed, Causes> {
        if self.key.name.as_str().contains('.') {
            return Err(vec![cause(
                "metadata.name",
                "must not contain dots: it is a part of the host names of its pods",
            )]);
        }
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
            if REVISION_HISTORY_MAX < history {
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
        }
        Ok(typed(kind, spec))
    }
}

fn typed(kind: WorkloadKind, spec: WorkloadSpec) -> Typed {
    Typed::Workload(kind, Arc::new(Workload { spec, ..Workload::default() }))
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

/// An object of a kind that needs nothing of the stored one.
fn plain(wire: &Object) -> Result<Typed, convert::FieldError> {
    let config =
        |kind, (_, _, _, spec)| Typed::Config(kind, Arc::new(Config { spec: Arc::new(spec), ..Config::default() }));
    Ok(match wire {
        Object::StorageClass(wire) => {
            Typed::Class(Arc::new(Class { spec: convert::class_from_wire(wire)?.3, ..Class::default() }))
        }
        Object::Service(wire) => {
            let WantedService { spec, address, .. } = convert::service_from_wire(wire)?;
            Typed::Service(Arc::new(Service { spec, address: address.unwrap_or(0), ..Service::default() }))
        }
        Object::ConfigMap(wire) => config(ConfigKind::ConfigMap, convert::config_map_from_wire(wire)?),
        Object::Secret(wire) => config(ConfigKind::Secret, convert::secret_from_wire(wire)?),
        Object::PodDisruptionBudget(wire) => {
            Typed::Budget(Arc::new(Budget { spec: convert::budget_from_wire(wire)?.3, ..Budget::default() }))
        }
        _ => unreachable!("invariant: the other kinds have conversions of their own, or cannot be written"),
    })
}

/// The template of a workload as a message. The reader of manifests knows a template only as a part of a set.
pub(super) fn wire_template(given: &Value, warnings: &mut Vec<String>) -> Result<Option<v1::PodTemplateSpec>, Causes> {
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "workload"}, "spec": {"template": given}});
    let mut notes = Vec::new();
    let template = v1::StatefulSet::of(read(set, &mut notes)?).and_then(|set| set.spec?.template);
    // The pods of a workload do get these two.
    warnings.extend(notes.into_iter().filter(|note| !note.contains("`hostname`") && !note.contains("`subdomain`")));
    Ok(template)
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

/// Reads an object as a manifest, without the parts that have other commands, and without the defaults that would be warned of.
fn read(mut object: Value, warnings: &mut Vec<String>) -> Result<Object, Causes> {
    take(&mut object, "status");
    let mut metadata = take(&mut object, "metadata");
    ["name", "namespace", "labels", "annotations"]
        .into_iter()
        .for_each(|field| put(&mut object["metadata"], field, take(&mut metadata, field)));
    let place = if object["kind"] == "StatefulSet" { "/spec/template/spec" } else { "/spec" };
    if let Some(spec) = object.pointer_mut(place) {
        take(spec, "serviceAccount");
        for field in ["enableServiceLinks", "allocateLoadBalancerNodePorts"] {
            if spec[field] == true {
                take(spec, field);
            }
        }
        if spec["clusterIP"] == "None" && spec["selector"].is_null() {
            ["ipFamilies", "ipFamilyPolicy"].into_iter().for_each(|field| drop(take(spec, field)));
        }
    }
    let (wire, notes) = manifest::read_json(&object).map_err(|errors| {
        errors
            .into_iter()
            .map(|error| Cause { reason: "FieldValueForbidden", ..cause(error.path, error.message) })
            .collect::<Causes>()
    })?;
    warnings.extend(notes.into_iter().map(|note| note.message));
    Ok(wire)
}
