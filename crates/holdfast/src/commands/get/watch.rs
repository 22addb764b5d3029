//! `get --watch`: asks for the events of the wanted objects, and prints an object again after each.

use std::collections::BTreeSet;

use api::manifest::Object;
use api::selector::Selector;
use api::v1;
use client::{Client, Resource, Watch, objects};
use domain::ObjectKind;
use domain::spec::Labels;

use super::Printer;
use crate::error::CliError;
use crate::output::print;
use crate::targets::Targets;

/// The time for the question which events the servers know.
const STATUS_MS: u64 = 10_000;

/// The narrowest filter that passes all events about the targets.
fn filter(targets: &Targets, resources: &[Resource], namespace: &str, needs_pods: bool) -> v1::WatchRequest {
    let kinds = resources.iter().filter_map(|resource| ObjectKind::from_name(resource.kind()));
    let mut kinds: BTreeSet<_> = kinds.chain(needs_pods.then_some(ObjectKind::Pod)).collect();
    if kinds.is_empty() {
        // No event is about these objects, and a filter without kinds would pass all.
        kinds.insert(ObjectKind::Cluster);
    }
    let name = match targets {
        Targets::Objects(objects) if objects.len() == 1 && !needs_pods => objects[0].1.clone(),
        Targets::Objects(_) | Targets::Kinds(_) => String::new(),
    };
    let namespace = if resources.iter().all(|resource| resource.is_namespaced()) { namespace } else { "" };
    let kinds = kinds.iter().map(ToString::to_string).collect();
    v1::WatchRequest { kinds, namespace: namespace.to_owned(), name, ..v1::WatchRequest::default() }
}

fn labels_of(object: &Object) -> Labels {
    let labels = object.metadata().into_iter().flat_map(|metadata| &metadata.labels);
    labels.map(|(label, value)| (label.as_str().into(), value.as_str().into())).collect()
}

/// Prints an object again whenever an event is about it.
pub(super) async fn run(
    client: &Client,
    targets: &Targets,
    namespace: &str,
    revision: u64,
    printer: &mut Printer<'_>,
) -> Result<(), CliError> {
    let kinds: Vec<Resource> = match targets {
        Targets::Kinds(kinds) => kinds.clone(),
        Targets::Objects(objects) => objects.iter().map(|(resource, _)| *resource).collect(),
    };
    let is_wanted = |resource: Resource, name: &str| match targets {
        Targets::Kinds(kinds) => kinds.contains(&resource),
        Targets::Objects(objects) => objects.iter().any(|(kind, wanted)| *kind == resource && wanted == name),
    };
    // Servers of version 0.1.0 send no event for a set whose pods change.
    let needs_pods =
        kinds.contains(&Resource::StatefulSet) && objects::status(client, false, STATUS_MS).await?.event_level == 0;
    let since_revision = (revision != u64::MAX).then_some(revision);
    let request = v1::WatchRequest { since_revision, ..filter(targets, &kinds, namespace, needs_pods) };
    // The server has accepted the selector already, when it listed the objects.
    let selector = Selector::parse(&printer.args.selector).map_err(CliError::usage)?;
    let mut watch = Watch::start(client, request).await?;
    while let Some(reply) = watch.next().await? {
        let mut changed = BTreeSet::new();
        for event in reply.events {
            let Some(resource) = Resource::of_kind(&event.kind) else { continue };
            // The numbers of a set change with its pods. A watch that has their events has none for that.
            if let Some((set, _)) = event.name.rsplit_once('-').filter(|_| resource == Resource::Pod)
                && is_wanted(Resource::StatefulSet, set)
            {
                changed.insert((Resource::StatefulSet, event.namespace.clone(), set.to_owned()));
            }
            if is_wanted(resource, &event.name) {
                changed.insert((resource, event.namespace, event.name));
            }
        }
        for (resource, of_namespace, name) in changed {
            let is_here = namespace.is_empty() || !resource.is_namespaced() || namespace == of_namespace;
            if is_here
                && let Some(object) = objects::find(client, resource, &of_namespace, &name).await?
                && selector.selects(&labels_of(&object))
                && printer.args.field_selector.selects(&object)?
            {
                let is_first = printer.is_first;
                printer.print(resource, &[object], is_first)?;
            }
        }
        if print::is_closed() {
            return Ok(());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_events_of_the_targets_are_requested() {
        let table = [
            ("pod/web-0", vec![Resource::Pod], false, ("Pod", "db", "web-0")),
            ("sts/web", vec![Resource::StatefulSet], false, ("StatefulSet", "db", "web")),
            ("sts/web", vec![Resource::StatefulSet], true, ("Pod StatefulSet", "db", "")),
            ("pods,nodes", vec![Resource::Pod, Resource::Node], false, ("Node Pod", "", "")),
        ];
        for (words, resources, needs_pods, expected) in table {
            let mut found = filter(&Targets::parse(&[words.to_owned()]).unwrap(), &resources, "db", needs_pods);
            found.kinds.sort();
            assert_eq!((found.kinds.join(" ").as_str(), found.namespace.as_str(), found.name.as_str()), expected);
        }
    }
}
