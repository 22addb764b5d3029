//! The rules for jobs and cron jobs. The syntax of a schedule is checked where it is parsed.

use super::field::Field;
use super::metadata::{check_annotations, check_labels};
use super::syntax::LABEL;
use super::{pod, workload};

/// The name of a job is the value of a label.
const NAME_BYTES_MAX: usize = 63;
/// The names of its jobs have up to eleven more.
const CRON_NAME_BYTES_MAX: usize = 52;

pub(crate) fn check_job(job: &Field<'_>) {
    let (name, spec) = (job.at("metadata").at("name"), job.at("spec"));
    check_name(&name, NAME_BYTES_MAX);
    check_spec(&spec);
    if spec.value["manualSelector"] == true {
        workload::check_selector(&spec);
    } else if spec.has("selector") && !job.at("metadata").has("uid") {
        spec.at("selector").invalid("is generated, unless manualSelector is true");
    }
    let last_host = format!("{}-{}", name.text(), spec.at("completions").number().max(1) - 1);
    if spec.value["completionMode"] == "Indexed" && name.is_set() && !(LABEL.accepts)(&last_host) {
        name.invalid(&format!("with the index of a pod, it {}", LABEL.rule));
    }
}

pub(crate) fn check_cron_job(cron: &Field<'_>) {
    check_name(&cron.at("metadata").at("name"), CRON_NAME_BYTES_MAX);
    let spec = cron.at("spec");
    spec.at("schedule").require();
    spec.at("concurrencyPolicy").one_of(&["Allow", "Forbid", "Replace"]);
    for name in ["startingDeadlineSeconds", "successfulJobsHistoryLimit", "failedJobsHistoryLimit"] {
        spec.at(name).at_least(0);
    }
    let (metadata, job) = (spec.at("jobTemplate").at("metadata"), spec.at("jobTemplate").at("spec"));
    check_labels(&metadata.at("labels"));
    check_annotations(&metadata.at("annotations"));
    check_spec(&job);
    if job.has("selector") {
        job.at("selector").invalid("is generated for each job");
    }
    if job.value["manualSelector"] == true {
        job.at("manualSelector").unsupported(&["nil", "false"]);
    }
}

fn check_name(name: &Field<'_>, bytes_max: usize) {
    if name.text().len() > bytes_max {
        name.invalid(&format!("must have at most {bytes_max} characters"));
    }
}

fn check_spec(spec: &Field<'_>) {
    for name in ["parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished"] {
        spec.at(name).at_least(0);
    }
    spec.at("completionMode").one_of(&["NonIndexed", "Indexed"]);
    if spec.value["completionMode"] == "Indexed" && !spec.has("completions") {
        spec.at("completions").missing("an Indexed job needs it");
    }
    spec.at("podReplacementPolicy").one_of(&["Failed", "TerminatingOrFailed"]);
    let template = spec.at("template");
    pod::check_template(&template, &[]);
    let restart = template.at("spec").at("restartPolicy");
    match restart.text() {
        "" | "Always" => restart.missing("valid values: \"OnFailure\", \"Never\""),
        _ => restart.one_of(&["OnFailure", "Never"]),
    }
}
