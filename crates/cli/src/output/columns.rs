//! The tables of `get` and `events`, and the texts of single cells. [`resources::table`] has the columns of each kind.

use std::collections::BTreeMap;

use api::v1;
use client::Resource;
use console::duration;
use console::print::{NONE, Table};
use resources::table::{self, Heading};

use crate::any_object::AnyObject;
use crate::kinds::Kind;
use crate::output::namespace;

/// The heading of the column with the name of an object.
const NAME: &str = "Name";
/// How many endpoints of a service are listed, as in kubectl.
const ENDPOINTS_SHOWN: usize = 3;

/// The optional columns of a table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TableOptions<'a> {
    /// More columns.
    pub(crate) is_wide: bool,
    /// With the namespace before the name.
    pub(crate) has_namespace: bool,
    /// With the kind before each name.
    pub(crate) has_kind: bool,
    /// With the labels after everything else.
    pub(crate) has_labels: bool,
    /// With a column for each of these labels.
    pub(crate) labels: &'a [String],
}

/// The objects of one kind as a table.
pub(crate) fn table(kind: &Kind, objects: &[AnyObject], options: TableOptions<'_>) -> Table {
    let namespace = (options.has_namespace && kind.is_namespaced()).then_some("NAMESPACE");
    let labels = options.has_labels.then_some("LABELS");
    let headings = headings(kind, objects);
    let is_shown = |heading: &Heading<'_>| options.is_wide || !heading.is_wide;
    let own = headings.iter().copied().filter(is_shown).map(|heading| heading.name.to_uppercase());
    // Only the part after the slash, as in kubectl.
    let chosen = options.labels.iter().map(|label| label.rsplit('/').next().unwrap_or(label).to_uppercase());
    let header = namespace.map(str::to_owned).into_iter().chain(own).chain(chosen).chain(labels.map(str::to_owned));
    let mut table = Table::new(header);
    let now_ms = duration::shown_ms();
    for object in objects {
        let own = headings.iter().zip(cells(object, now_ms)).filter(|(heading, _)| is_shown(heading));
        let own = own.map(|(heading, cell)| match heading.name {
            NAME if options.has_kind => kind.output_name(&cell),
            _ => blank_if_empty(cell),
        });
        let namespace = namespace.map(|_| object.namespace().to_owned());
        let of_object = object.metadata().map(|metadata| &metadata.labels);
        let value = |label: &String| {
            blank_if_empty(of_object.and_then(|labels| labels.get(label)).cloned().unwrap_or_default())
        };
        let chosen = options.labels.iter().map(value);
        let labels = labels.map(|_| labels_of(object));
        table.row(namespace.into_iter().chain(own).chain(chosen).chain(labels).collect());
    }
    table
}

/// kubectl leaves an empty cell blank, whereas a table would show `<none>`.
fn blank_if_empty(cell: String) -> String {
    if cell.is_empty() { " ".to_owned() } else { cell }
}

/// The server sends the headings of a kind without a message with each object.
fn headings<'a>(kind: &Kind, objects: &'a [AnyObject]) -> Vec<Heading<'a>> {
    match (kind, objects.first()) {
        (Kind::Typed(resource), _) => table::headings(resource.kind()).collect(),
        (Kind::Dynamic(_), Some(AnyObject::Dynamic(object))) if object.cells().next().is_some() => {
            object.cells().map(|(column, _)| Heading { name: &column.name, is_wide: column.wide }).collect()
        }
        (Kind::Dynamic(_), _) => vec![Heading { name: NAME, is_wide: false }],
    }
}

fn cells(object: &AnyObject, now_ms: u64) -> Vec<String> {
    match object {
        AnyObject::Typed(object) => table::cells(object, now_ms),
        AnyObject::Dynamic(object) if object.cells().next().is_none() => vec![object.name().to_owned()],
        AnyObject::Dynamic(object) => {
            let cell = |(column, cell): (&v1::TableColumn, &str)| match column.name.as_str() {
                // A server knows only the last batch before the moment.
                "Age" if duration::shows_past() => duration::age(&object.metadata().creation_timestamp),
                _ => cell.to_owned(),
            };
            object.cells().map(cell).collect()
        }
    }
}

fn labels_of(object: &AnyObject) -> String {
    let labels = object.metadata().map_or_else(String::new, |metadata| pairs(&metadata.labels));
    if labels.is_empty() { NONE.to_owned() } else { labels }
}

/// The cause that a user noted for a revision, if any.
pub(crate) fn change_cause(revision: &v1::ControllerRevision) -> String {
    let annotations = revision.metadata.as_ref().map(|metadata| &metadata.annotations);
    annotations.and_then(|known| known.get(domain::ANNOTATION_CHANGE_CAUSE)).cloned().unwrap_or_default()
}

/// The pod's number in its set.
pub(crate) fn ordinal(pod: &v1::Pod) -> String {
    let metadata = pod.metadata.clone().unwrap_or_default();
    match metadata.labels.get("apps.kubernetes.io/pod-index") {
        Some(index) => index.clone(),
        // The random suffix of its name may consist of digits.
        None if metadata
            .owner_references
            .iter()
            .any(|owner| ["DaemonSet", "Job", "ReplicaSet"].contains(&owner.kind.as_str())) =>
        {
            String::new()
        }
        None => match metadata.name.rsplit_once('-') {
            Some((_, index)) if index.parse::<u32>().is_ok() => index.to_owned(),
            _ => String::new(),
        },
    }
}

/// The addresses of the ready pods of a service, and of those that are not ready.
pub(crate) fn addresses(endpoints: &v1::Endpoints) -> (String, String) {
    let shown = |addresses: fn(&v1::EndpointSubset) -> &[v1::EndpointAddress]| {
        let subsets = endpoints.subsets.iter();
        let mut all = subsets.flat_map(|subset| addresses(subset).iter().flat_map(|address| sockets(address, subset)));
        let first: Vec<String> = all.by_ref().take(ENDPOINTS_SHOWN).collect();
        match (first.is_empty(), all.count()) {
            (true, _) => NONE.to_owned(),
            (false, 0) => first.join(","),
            (false, more) => format!("{} + {more} more...", first.join(",")),
        }
    };
    (shown(|subset| &subset.addresses), shown(|subset| &subset.not_ready_addresses))
}

/// An address with each of its ports, or alone where the service has none.
fn sockets(address: &v1::EndpointAddress, subset: &v1::EndpointSubset) -> Vec<String> {
    if subset.ports.is_empty() {
        return vec![address.ip.clone()];
    }
    let host = if address.ip.contains(':') { format!("[{}]", address.ip) } else { address.ip.clone() };
    subset.ports.iter().map(|port| format!("{host}:{}", port.port)).collect()
}

/// A map on one line: a=b,c=d.
pub(crate) fn pairs(map: &BTreeMap<String, String>) -> String {
    map.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

/// Events as a table. A wide one also has the exact time and the actor.
pub(crate) fn events_table(events: &[v1::Event], is_wide: bool) -> Table {
    let mut header = vec!["REVISION", "AGE", "EVENT", "OBJECT", "MESSAGE"];
    if is_wide {
        header.splice(2..2, ["TIME", "BY"]);
        header.extend(["CALLER", "REQUEST"]);
    }
    let mut table = Table::new(header);
    let now_ms = duration::shown_ms();
    for event in events {
        let word = match event.kind.as_str() {
            "Cluster" | "Server" => "cluster".to_owned(),
            kind => Resource::of_kind(kind).map_or_else(|| kind.to_lowercase(), |resource| resource.short().to_owned()),
        };
        let name = namespace::qualified(&event.namespace, &event.name);
        let mut cells = vec![
            event.revision.to_string(),
            duration::age_at(event.at_ms, now_ms),
            event.r#type.clone(),
            if word == "cluster" { word } else { format!("{word}/{name}") },
            event.message.clone(),
        ];
        if is_wide {
            cells.splice(2..2, [api::time::format_ms(event.at_ms), event.actor.clone()]);
            cells.extend([event.caller.clone(), event.request_id.clone()]);
        }
        table.row(cells);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod() -> v1::Pod {
        let status = v1::ContainerStatus { ready: true, restart_count: 2, ..v1::ContainerStatus::default() };
        v1::Pod {
            metadata: Some(v1::ObjectMeta { name: "web-1".into(), ..v1::ObjectMeta::default() }),
            spec: Some(v1::PodSpec { containers: vec![v1::Container::default()], ..v1::PodSpec::default() }),
            status: Some(v1::PodStatus {
                phase: "Running".into(),
                container_statuses: vec![status],
                ..v1::PodStatus::default()
            }),
            ..v1::Pod::default()
        }
    }

    #[test]
    fn a_held_pod_is_as_ready_as_it_was_reported() {
        for (unready_since, ready) in [("2026-01-01T00:00:09Z", "1/1"), ("2026-01-01T00:00:01Z", "0/1")] {
            let mut pod = pod();
            let status = pod.status.as_mut().unwrap();
            status.hold = Some(v1::Hold { since: "2026-01-01T00:00:09Z".into(), ..v1::Hold::default() });
            status.container_statuses[0].ready = false;
            status.conditions.push(v1::Condition {
                r#type: "Ready".into(),
                last_transition_time: unready_since.into(),
                ..v1::Condition::default()
            });
            assert_eq!(table::cells(&pod.into(), 0)[..4], ["web-1", ready, "Held", "2"]);
        }
    }

    #[test]
    fn listings_have_the_columns_of_kubectl() {
        let options =
            TableOptions { is_wide: true, has_namespace: true, has_kind: true, has_labels: true, labels: &[] };
        let table = table(&Kind::Typed(Resource::Pod), &[AnyObject::Typed(pod().into())], options);
        let text = table.render(&table.widths(&[]), true);
        assert!(text.starts_with("NAMESPACE   NAME        READY   STATUS    RESTARTS   AGE         IP"), "{text}");
        assert!(text.contains("\ndefault     pod/web-1   1/1     Running   2"), "{text}");
    }
}
