//! The strict rules for the kinds that create pods, and for their revisions.

use super::{is_creation, pod, storage};
use crate::validation::field::Field;

const INDEXED_PARALLELISM_MAX: i64 = 100_000;
const ROLLBACK: &str = "deprecated.deployment.rollback.to";

/// Checks the pod template in the spec of an object, and the revision to which a deployment would return it.
pub(crate) fn check_template(workload: &Field<'_>) {
    pod::check_template(&workload.at("spec").at("template"), &[]);
    if workload.value["kind"] == "Deployment"
        && let Some(revision) = workload.at("metadata").at("annotations").get(ROLLBACK)
        && !revision.text().parse::<i64>().is_ok_and(|number| number >= 0)
    {
        // Kubernetes reports the annotation at a field of an older API.
        let field = workload.at("spec").at("rollback").at("version").with(revision.value);
        field.invalid(&format!("the annotation {ROLLBACK} must be the number of a revision"));
    }
}

pub(crate) fn check_stateful_set(set: &Field<'_>) {
    let claims = set.at("spec").at("volumeClaimTemplates");
    let names: Vec<_> = claims.elements().filter_map(|claim| claim["metadata"]["name"].as_str()).collect();
    pod::check_template(&set.at("spec").at("template"), &names);
    for claim in claims.items() {
        storage::check_claim(&claim.at("spec"));
    }
}

pub(crate) fn check_job(job: &Field<'_>) {
    check_job_spec(job);
    if !is_creation(job) || job.value["spec"]["manualSelector"] == true {
        return;
    }
    let labels = job.at("spec").at("template").at("metadata").at("labels");
    for (key, value) in labels.entries() {
        match key.strip_prefix("batch.kubernetes.io/").unwrap_or(key) {
            "controller-uid" => labels.key(key).invalid("is generated, unless manualSelector is true"),
            "job-name" if *value != job.value["metadata"]["name"] => {
                labels.key(key).invalid("must be the name of the job")
            }
            _ => {}
        }
    }
}

pub(crate) fn check_cron_job(cron: &Field<'_>) {
    check_job_spec(&cron.at("spec").at("jobTemplate"));
    let schedule = cron.at("spec").at("schedule");
    if schedule.text().contains("TZ") {
        schedule.invalid("must not name a time zone: use timeZone");
    }
}

fn check_job_spec(job: &Field<'_>) {
    check_template(job);
    let parallelism = job.at("spec").at("parallelism");
    if job.value["spec"]["completionMode"] == "Indexed" && parallelism.number() > INDEXED_PARALLELISM_MAX {
        parallelism.invalid(&format!("must be at most {INDEXED_PARALLELISM_MAX} in an Indexed job"));
    }
    if let Some(controller) = job.at("spec").get("managedBy") {
        controller.require();
    }
}

pub(crate) fn check_replication_controller(controller: &Field<'_>) {
    check_template(controller);
    let status = controller.at("status");
    for name in ["replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration"] {
        status.at(name).at_least(0);
    }
    for (part, whole) in [
        ("fullyLabeledReplicas", "replicas"),
        ("readyReplicas", "replicas"),
        ("availableReplicas", "replicas"),
        ("availableReplicas", "readyReplicas"),
    ] {
        if status.at(part).number() > status.at(whole).number() {
            status.at(part).invalid(&format!("must not exceed {whole}"));
        }
    }
}

pub(crate) fn check_revision(revision: &Field<'_>) {
    revision.at("revision").at_least(0);
    let data = revision.at("data");
    if !data.value.is_object() {
        data.missing("must be an object");
    }
}
