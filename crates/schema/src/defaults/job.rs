//! The defaults of jobs and cron jobs.

use super::edit::{Edit, EditOption};
use super::pod;
use serde_json::Value;

/// The labels that the server gives to the template of a job without a selector of its own.
const GENERATED_LABELS: [&str; 4] =
    ["batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name", "controller-uid", "job-name"];

pub(crate) fn of_job(spec: &mut Value) {
    if !spec.has("parallelism") {
        spec.or("completions", 1);
    }
    spec.or("parallelism", 1);
    spec.or("backoffLimit", 6);
    spec.or("completionMode", "NonIndexed");
    spec.or("suspend", false);
    spec.or("manualSelector", false);
    spec.or("podReplacementPolicy", "TerminatingOrFailed");
    spec.child("template").then(pod::of_template);
}

/// The template of its jobs gets only the defaults of a pod.
pub(crate) fn of_cron_job(spec: &mut Value) {
    spec.or("concurrencyPolicy", "Allow");
    spec.or("suspend", false);
    spec.or("successfulJobsHistoryLimit", 3);
    spec.or("failedJobsHistoryLimit", 1);
    let Some(job) = spec.child("jobTemplate") else { return };
    job.ensure("metadata");
    job.child("spec").and_then(|job| job.child("template")).then(pod::of_template);
}

/// Keeps the selector and the labels that the server made, so that the manifest of a job can be applied again.
pub fn keep_generated_selector(job: &mut Value, former: &Value) {
    let Some(spec) = job.child("spec") else { return };
    if former["spec"]["manualSelector"] != true {
        spec.or("selector", former["spec"]["selector"].clone());
        let known = &former["spec"]["template"]["metadata"]["labels"];
        let labels = spec.pointer_mut("/template/metadata").and_then(|metadata| metadata.child("labels"));
        labels.then(|labels| {
            GENERATED_LABELS
                .into_iter()
                .filter(|name| known.has(name))
                .for_each(|name| labels.or(name, known[name].clone()));
        });
    }
    inherit_labels(job);
}

/// Gives a job without labels those of its template. One without a selector gets them later, together with the generated ones.
pub(super) fn inherit_labels(job: &mut Value) {
    let labels = job["spec"]["template"]["metadata"]["labels"].clone();
    if job["spec"].has("selector") && !labels.is_null() {
        job.child("metadata").then(|metadata| metadata.or("labels", labels));
    }
}
