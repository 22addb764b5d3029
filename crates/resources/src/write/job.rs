//! The typed fields of jobs and cron jobs. A field whose effect Holdfast lacks is refused.

use super::Planning;
use super::commands::Marks;
use super::refusal::{Causes, cause, cause_of};
use super::typed::{forbidden, wire_template};
use crate::json::{take, text};
use api::convert;
use domain::cron::{Concurrency, CronSpec};
use domain::job::JobSpec;
use domain::record::Value as Typed;
use domain::spec::{RestartPolicy, Template};
use domain::workload::WorkloadSpec;
use schema::validation::Cause;
use serde_json::{Value, json};
use std::sync::Arc;

/// The most completions of an Indexed job, whose record lists the indexes that have succeeded.
const INDEXES_MAX: u32 = 100_000;
/// The most finished jobs of each result that a cron job keeps.
const HISTORY_MAX: u32 = 1_000;
/// The value of `managedBy` that stands for the built-in controller.
const OWN_CONTROLLER: &str = "kubernetes.io/job-controller";
const TIME_ZONES: [&str; 4] = ["UTC", "Etc/UTC", "GMT", "Etc/GMT"];

const UNSUPPORTED: [(&str, &str); 4] = [
    ("podFailurePolicy", "every pod that fails counts for backoffLimit"),
    ("successPolicy", "a job is complete when it has all its completions"),
    ("backoffLimitPerIndex", "backoffLimit counts the failures of all indexes"),
    ("maxFailedIndexes", "backoffLimit counts the failures of all indexes"),
];

impl Planning<'_> {
    pub(super) fn job(&self, object: &Value, warnings: &mut Vec<String>) -> Result<WorkloadSpec, Causes> {
        let given = &object["spec"];
        // The selector and the template of a job cannot change, and have labels that it did not ask for.
        if let Some(Typed::Workload(_, known)) = self.stored_value() {
            return with_settings(known.spec.clone(), given);
        }
        let mut spec = WorkloadSpec { template: pod_template(given, warnings)?, ..WorkloadSpec::default() };
        spec.template = self.template(spec.template, object, |_| None);
        if given["manualSelector"] == true {
            let selector = serde_json::from_value(given["selector"].clone())
                .map_err(|why| vec![cause("spec.selector", why.to_string())])?;
            (spec.selector, spec.conditions) = convert::workload_selector_from_wire(&selector).map_err(cause_of)?;
        }
        with_settings(spec, given)
    }

    pub(super) fn cron_job(&self, object: &Value, warnings: &mut Vec<String>) -> Result<WorkloadSpec, Causes> {
        let mut job = json!({"kind": "Job", "spec": object["spec"]["jobTemplate"]["spec"]});
        schema::defaults::fill(&mut job);
        let spec = pod_template(&job["spec"], warnings)
            .and_then(|template| with_settings(WorkloadSpec { template, ..WorkloadSpec::default() }, &job["spec"]));
        let in_template = |one: Cause| Cause { field: format!("spec.jobTemplate.{}", one.field), ..one };
        let mut spec = spec.map_err(|causes| causes.into_iter().map(in_template).collect::<Causes>())?;
        // An index and the minute must fit into the host name of a pod.
        let host = format!("{}-{}-{}", self.key.name, "0".repeat(8), spec.job.completions.unwrap_or(0));
        if spec.job.is_indexed && api::name::check_label(&host).is_err() {
            return Err(vec![cause(
                "metadata.name",
                "with the minute of a job and the index of a pod, it must be a host name",
            )]);
        }
        spec.template = self.template(spec.template, object, |_| None);
        spec.cron = Arc::new(cron_settings(&object["spec"], warnings)?);
        Ok(spec)
    }
}

fn pod_template(spec: &Value, warnings: &mut Vec<String>) -> Result<Arc<Template>, Causes> {
    let mut template = spec["template"].clone();
    let is_never = take(&mut template["spec"], "restartPolicy") == "Never";
    let restart = if is_never { RestartPolicy::Never } else { RestartPolicy::OnFailure };
    convert::workload_template_from_wire(wire_template(&template, warnings)?.as_ref(), restart).map_err(cause_of)
}

fn count(value: &Value) -> Option<u32> {
    value.as_u64().map(|count| count.try_into().unwrap_or(u32::MAX))
}

fn milliseconds(seconds: &Value) -> Option<u64> {
    seconds.as_u64().map(|seconds| seconds.saturating_mul(1_000))
}

/// Adds the fields of a job's spec but its selector and its template.
fn with_settings(spec: WorkloadSpec, given: &Value) -> Result<WorkloadSpec, Causes> {
    let unsupported = UNSUPPORTED.iter().filter(|(field, _)| !given[field].is_null());
    let mut causes: Causes = unsupported.map(|(field, why)| forbidden(&format!("spec.{field}"), why)).collect();
    if !["", OWN_CONTROLLER].contains(&text(&given["managedBy"])) {
        causes.push(forbidden("spec.managedBy", "Holdfast runs every job, and derives its status"));
    }
    let job = JobSpec {
        completions: count(&given["completions"]),
        is_indexed: given["completionMode"] == "Indexed",
        backoff_limit: count(&given["backoffLimit"]).unwrap_or(0),
        deadline_ms: milliseconds(&given["activeDeadlineSeconds"]),
        ttl_ms: milliseconds(&given["ttlSecondsAfterFinished"]),
        is_suspended: given["suspend"] == true,
        has_own_selector: given["manualSelector"] == true,
        awaits_result: given["podReplacementPolicy"] == "Failed",
    };
    if job.is_indexed && job.completions > Some(INDEXES_MAX) {
        causes.push(cause("spec.completions", format!("an Indexed job may have {INDEXES_MAX}")));
    }
    if !causes.is_empty() {
        return Err(causes);
    }
    let parallelism = count(&given["parallelism"]).unwrap_or(0).try_into().unwrap_or(i32::MAX);
    let replicas = convert::replicas_from_wire(parallelism, "spec.parallelism").map_err(cause_of)?;
    Ok(WorkloadSpec { replicas, job, ..spec })
}

fn cron_settings(given: &Value, warnings: &mut Vec<String>) -> Result<CronSpec, Causes> {
    if given["timeZone"].as_str().is_some_and(|zone| !TIME_ZONES.contains(&zone)) {
        return Err(vec![forbidden("spec.timeZone", "every schedule is in UTC")]);
    }
    let written = text(&given["schedule"]);
    let schedule = api::schedule::parse(written).map_err(|why| vec![cause("spec.schedule", why.to_string())])?;
    let marks = Marks::read(&given["jobTemplate"]["metadata"], "spec.jobTemplate.metadata")?;
    let [completed_max, failed_max] = ["successfulJobsHistoryLimit", "failedJobsHistoryLimit"].map(|field| {
        let wanted = count(&given[field]).unwrap_or(0);
        if wanted > HISTORY_MAX {
            warnings.push(format!("spec.{field}: at most {HISTORY_MAX} such jobs are kept"));
        }
        wanted.min(HISTORY_MAX)
    });
    Ok(CronSpec {
        schedule,
        text: written.into(),
        concurrency: match text(&given["concurrencyPolicy"]) {
            "Forbid" => Concurrency::Forbid,
            "Replace" => Concurrency::Replace,
            _ => Concurrency::Allow,
        },
        starting_deadline_ms: milliseconds(&given["startingDeadlineSeconds"]),
        is_suspended: given["suspend"] == true,
        completed_max,
        failed_max,
        job_labels: marks.labels,
        job_annotations: marks.annotations,
    })
}
