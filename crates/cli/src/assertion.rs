//! The warning before a pod is force-deleted or a node is removed: the user asserts something that the cluster cannot check.

use api::manifest::Object;
use api::v1;
use client::dynamic::{self, ApiResource, Propagation, WriteOptions};
use client::{Client, Resource, objects};
use console::print;

use crate::kinds::Kind;

/// Prints the assertion, and what the volumes of the pods do if it is false. If the servers do not say that, their error is
/// returned.
pub(crate) async fn warn(
    client: &Client,
    kind: &Kind,
    (namespace, name): (&str, &str),
    is_forced: bool,
) -> Option<client::Error> {
    let resource = kind.as_typed()?;
    let (assertion, pods) = match resource {
        Resource::Pod if is_forced => {
            let pod = objects::find(client, Resource::Pod, namespace, name).await.ok().flatten();
            (format!("every process of pod/{name} is dead"), Vec::from_iter(pod))
        }
        Resource::Node => {
            let mut pods = objects::list(client, Resource::Pod, "", "").await.map(|(_, pods)| pods).unwrap_or_default();
            pods.retain(|pod| hold_of(pod).is_some_and(|hold| hold.node == name));
            (format!("node/{name} is gone for good, and with it every process of its pods"), pods)
        }
        _ => return None,
    };
    let volumes: Vec<_> = pods.iter().filter_map(hold_of).flat_map(|hold| &hold.volumes).collect();
    let tried = storage_warnings(client, resource, (namespace, name), is_forced).await;
    if !tried.as_ref().is_err_and(client::Error::is_not_found) {
        lines(&assertion, &volumes, tried.as_deref().ok()).iter().for_each(print::note);
    }
    tried.err()
}

/// The warning after a deletion for which [`warn`] has returned this error.
pub(crate) fn unchecked(error: &client::Error) -> String {
    format!("warning: the storage may not be fenced: the dry run that checks this has failed: {error}")
}

/// `volumes` are those of the held pods. `details` are the warnings of the servers, or `None` if the dry run has failed.
fn lines(assertion: &str, volumes: &[&v1::HeldVolume], details: Option<&[String]>) -> Vec<String> {
    let risk = match (volumes, details) {
        ([], Some([_, ..])) => "two copies may write to the same volume, unless it fences off the old copy",
        ([_, ..], Some(_)) if volumes.iter().all(|volume| volume.refuses_old_writer) => {
            "its volumes fence it off, but it may still use the network"
        }
        _ => "two copies may write to the same volume",
    };
    let details: Vec<_> = match details {
        Some(details @ [_, ..]) => details.iter().collect(),
        _ => volumes.iter().map(|volume| &volume.message).collect(),
    };
    let first = format!("warning: you assert that {assertion}. If one still runs, {risk}.");
    [first].into_iter().chain(details.into_iter().map(|detail| format!("  {detail}"))).collect()
}

/// The servers' warnings about the storage that an exit concerns, from a dry run. They also know pods that are not held, and the
/// mounts that a restore has lost.
async fn storage_warnings(
    client: &Client,
    resource: Resource,
    (namespace, name): (&str, &str),
    force: bool,
) -> Result<Vec<String>, client::Error> {
    let resource = ApiResource::find(client, resource.plural()).await?;
    let options = dynamic::DeleteOptions {
        propagation: Propagation::Background,
        grace_period_seconds: force.then_some(0),
        force,
        write: WriteOptions { dry_run: true, ..WriteOptions::default() },
    };
    let tried = dynamic::delete(client, &resource, namespace, name, &options).await?;
    // The first one repeats the assertion.
    Ok(tried.warnings.into_iter().skip(1).collect())
}

fn hold_of(pod: &Object) -> Option<&v1::Hold> {
    let Object::Pod(pod) = pod else { return None };
    pod.status.as_ref()?.hold.as_ref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_dry_run_that_has_succeeded_promises_that_volumes_refuse_the_old_writer() {
        let volume = |refuses_old_writer| v1::HeldVolume {
            refuses_old_writer,
            message: "of the hold".to_owned(),
            ..Default::default()
        };
        let (fenced, open, told) = (volume(true), volume(false), ["of the dry run".to_owned()]);
        let table: [(&[_], Option<&[_]>, &str, &str); 5] = [
            (&[&fenced], Some(&told), "use the network.", "  of the dry run"),
            (&[&fenced], Some(&[]), "use the network.", "  of the hold"),
            (&[&fenced], None, "the same volume.", "  of the hold"),
            (&[&fenced, &open], Some(&told), "the same volume.", "  of the dry run"),
            (&[], Some(&told), "fences off the old copy.", "  of the dry run"),
        ];
        for (volumes, details, risk, detail) in table {
            let lines = lines("it is dead", volumes, details);
            assert!(lines.len() == 2 && lines[0].ends_with(risk) && lines[1] == detail, "{lines:#?}");
        }
    }
}
