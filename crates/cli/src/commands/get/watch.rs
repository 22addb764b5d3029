//! `get --watch`: asks for the events of the wanted objects, and prints an object again after each. Objects of kinds
//! without a message come with their changes.

use std::collections::BTreeSet;

use api::manifest::Object;
use api::selector::Selector;
use api::v1;
use api::watched::SELECTOR_BYTES_MAX;
use client::dynamic::ApiResource;
use client::{Client, Resource, objects};
use console::error::CliError;
use console::print;
use domain::ObjectKind;
use domain::spec::Labels;

use super::Printer;
use super::derived::{self, Seen};
use super::feed::{Feed, Update};
use crate::any_object::{AnyObject, list_options};
use crate::kinds::Kind;
use crate::targets::Targets;

/// The narrowest filter that passes all events about the targets.
fn filter(targets: &Targets, resources: &[Resource], namespace: &str, selector: &str) -> v1::WatchRequest {
    // gRPC shows only the derived revisions and attachments, which have no events of their own.
    let own = resources
        .iter()
        .filter(|resource| !matches!(resource, Resource::Attachment | Resource::Revision))
        .filter_map(|resource| ObjectKind::from_name(resource.kind()));
    let others: Vec<_> = resources.iter().flat_map(|resource| derived::sources(*resource)).copied().collect();
    let needs_all = resources.contains(&Resource::Event);
    // The names and the labels of the targets say nothing about other objects.
    let is_narrow = others.is_empty() && !needs_all;
    let name = match targets {
        Targets::Objects(objects) if objects.len() == 1 && is_narrow => objects[0].1.clone(),
        Targets::Objects(_) | Targets::Kinds(_) => String::new(),
    };
    let label_selector = if is_narrow && selector.len() <= SELECTOR_BYTES_MAX { selector } else { "" }.to_owned();
    let has_namespace =
        resources.iter().all(|resource| resource.is_namespaced()) && !others.contains(&ObjectKind::Node);
    let namespace = if has_namespace { namespace } else { "" }.to_owned();
    let kinds: BTreeSet<_> = own.chain(others).filter(|_| !needs_all).collect();
    let kinds = kinds.iter().map(ToString::to_string).collect();
    v1::WatchRequest { kinds, namespace, name, label_selector, ..v1::WatchRequest::default() }
}

fn labels_of(object: &Object) -> Labels {
    let labels = object.metadata().into_iter().flat_map(|metadata| &metadata.labels);
    labels.map(|(label, value)| (label.as_str().into(), value.as_str().into())).collect()
}

/// Prints an object again whenever it changes after a revision.
pub(super) async fn run(
    client: &Client,
    targets: &Targets<Kind>,
    namespace: &str,
    revision: u64,
    printer: &mut Printer<'_>,
) -> Result<(), CliError> {
    // An empty list of events has the revision 0.
    let since_revision = (revision != u64::MAX && revision != 0).then_some(revision);
    let selector = &printer.args.selector;
    // The server has accepted the selector already, when it listed the objects.
    let labels = Selector::parse(selector).map_err(CliError::usage)?;
    let mut feed = Feed::new();
    let (typed, others) = split(targets);
    for (resource, name) in others {
        let mut options = list_options(namespace, selector);
        options.field_selector = name.map(|name| format!("metadata.name={name}")).unwrap_or_default();
        feed.add_changes(client, resource, &options, since_revision).await?;
    }
    let wanted = Wanted::new(client, &typed, namespace, selector);
    if !wanted.kinds.is_empty() {
        let request = filter(&typed, &wanted.kinds, namespace, selector);
        feed.add_events(client, v1::WatchRequest { since_revision, ..request }).await?;
    }
    if printer.args.watch_only {
        for &resource in wanted.kinds.iter().filter(|resource| !derived::sources(**resource).is_empty()) {
            printer.derived.replace(resource, wanted.read_all(resource).await?);
        }
    }
    while !print::is_closed()
        && let Some(update) = feed.next().await?
    {
        let changed = match update {
            Update::Events(events) => {
                let changed = wanted.changed_by(events, &mut printer.derived).await?.into_iter();
                let changed = changed.filter(|(_, object)| labels.selects(&labels_of(object)));
                changed.map(|(resource, object)| (Kind::Typed(resource), AnyObject::Typed(object))).collect()
            }
            Update::Changed(resource, object) => vec![(Kind::Dynamic(resource), object.into())],
        };
        for (kind, object) in changed {
            if printer.args.field_selector.selects(&object)? {
                let is_first = printer.is_first;
                printer.print(&kind, &[object], is_first)?;
            }
        }
    }
    Ok(())
}

/// The targets of kinds with a message, and the other kinds, each with the name of one object if names are given.
fn split(targets: &Targets<Kind>) -> (Targets, Vec<(&ApiResource, Option<&String>)>) {
    let (typed, all): (_, Vec<_>) = match targets {
        Targets::Kinds(kinds) => (
            Targets::Kinds(kinds.iter().filter_map(Kind::as_typed).collect()),
            kinds.iter().map(|kind| (kind, None)).collect(),
        ),
        Targets::Objects(objects) => (
            Targets::Objects(
                objects.iter().filter_map(|(kind, name)| Some((kind.as_typed()?, name.clone()))).collect(),
            ),
            objects.iter().map(|(kind, name)| (kind, Some(name))).collect(),
        ),
    };
    let others = all.into_iter().filter_map(|(kind, name)| match kind {
        Kind::Dynamic(resource) => Some((resource, name)),
        Kind::Typed(_) => None,
    });
    (typed, others.collect())
}

/// The watched objects of kinds with a message.
struct Wanted<'a> {
    client: &'a Client,
    targets: &'a Targets,
    kinds: Vec<Resource>,
    namespace: &'a str,
    selector: &'a str,
}

impl<'a> Wanted<'a> {
    fn new(client: &'a Client, targets: &'a Targets, namespace: &'a str, selector: &'a str) -> Self {
        let mut kinds: Vec<Resource> = match targets {
            Targets::Kinds(kinds) => kinds.clone(),
            Targets::Objects(objects) => objects.iter().map(|(resource, _)| *resource).collect(),
        };
        kinds.sort();
        kinds.dedup();
        Self { client, targets, kinds, namespace, selector }
    }

    fn has(&self, resource: Resource, namespace: &str, name: &str) -> bool {
        let is_here = self.namespace.is_empty() || !resource.is_namespaced() || self.namespace == namespace;
        is_here
            && match self.targets {
                Targets::Kinds(kinds) => kinds.contains(&resource),
                Targets::Objects(objects) => objects.iter().any(|(kind, wanted)| *kind == resource && wanted == name),
            }
    }

    /// The wanted objects of a resource, as they are now.
    async fn read_all(&self, resource: Resource) -> Result<Vec<Object>, CliError> {
        let Targets::Objects(named) = self.targets else {
            return Ok(objects::list(self.client, resource, self.namespace, self.selector).await?.1);
        };
        let mut found = Vec::new();
        for (_, name) in named.iter().filter(|(kind, _)| *kind == resource) {
            found.extend(objects::find(self.client, resource, self.namespace, name).await?);
        }
        Ok(found)
    }

    /// The wanted objects that some events have changed, as they are now.
    async fn changed_by(&self, events: Vec<v1::Event>, seen: &mut Seen) -> Result<Vec<(Resource, Object)>, CliError> {
        let mut subjects = BTreeSet::new();
        for event in &events {
            let Some(resource) = Resource::of_kind(&event.kind) else { continue };
            subjects.insert((resource, event.namespace.as_str(), event.name.as_str()));
            // The numbers of a set change with its pods. A watch that has their events has none for that.
            if let Some((set, _)) = event.name.rsplit_once('-').filter(|_| resource == Resource::Pod) {
                subjects.insert((Resource::StatefulSet, &event.namespace, set));
            }
        }
        let mut changed = Vec::new();
        for (resource, namespace, name) in subjects {
            if self.has(resource, namespace, name) && derived::sources(resource).is_empty() {
                let found = objects::find(self.client, resource, namespace, name).await?;
                changed.extend(found.map(|object| (resource, object)));
            }
        }
        for &resource in &self.kinds {
            let is_source =
                |event: &v1::Event| derived::sources(resource).iter().any(|kind| kind.as_str() == event.kind);
            if events.iter().any(is_source) {
                let objects = seen.replace(resource, self.read_all(resource).await?);
                changed.extend(objects.into_iter().map(|object| (resource, object)));
            }
        }
        let stored = events.into_iter().filter(|event| !event.derived && !event.is_note());
        let stored = stored.filter(|event| self.has(Resource::Event, &event.namespace, ""));
        changed.extend(stored.map(|event| (Resource::Event, objects::event_object(event))));
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_events_of_the_targets_are_requested() {
        let table = [
            ("pod/web-0", vec![Resource::Pod], ("Pod", "db", "web-0", "a=b")),
            ("sts/web", vec![Resource::StatefulSet], ("StatefulSet", "db", "web", "a=b")),
            ("pods,nodes", vec![Resource::Pod, Resource::Node], ("Node Pod", "", "", "a=b")),
            ("endpoints/web", vec![Resource::Endpoints], ("Endpoints Node Pod Service", "", "", "")),
            ("volumeattachments", vec![Resource::Attachment], ("PersistentVolume Pod", "", "", "")),
            ("pods,events", vec![Resource::Pod, Resource::Event], ("", "db", "", "")),
        ];
        for (words, resources, expected) in table {
            let mut found = filter(&Targets::parse(&[words.to_owned()]).unwrap(), &resources, "db", "a=b");
            found.kinds.sort();
            let kinds = found.kinds.join(" ");
            assert_eq!((&*kinds, &*found.namespace, &*found.name, &*found.label_selector), expected, "{words}");
        }
    }
}
