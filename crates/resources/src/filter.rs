//! The objects that a list or a watch asks for: by namespace, by labels and by fields.

use crate::endpoints::SERVICE_LABEL;
use crate::json::from_blob;
use crate::resource::{Item, Resource};
use crate::{objects, pod, posted};
use api::convert::address_text;
use api::selector::Selector;
use domain::config::ConfigKind;
use domain::record::{Store, Value};
use domain::spec::{Exposure, Labels, RestartPolicy};
use domain::workload::WorkloadKind;
use domain::{State, StoredKind};
use schema::custom::SelectableField;
use std::sync::Arc;

/// How many conditions a field selector can have.
const TERMS_MAX: usize = 32;
/// The length of both selectors of a [cheap](Filter::is_cheap) filter.
const CHEAP_BYTES_MAX: usize = 512;

/// A namespace and two selectors.
#[derive(Clone, Debug)]
pub struct Filter {
    resource: Arc<Resource>,
    namespace: Option<String>,
    labels: Selector,
    fields: Vec<Term>,
    is_short: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Term {
    field: String,
    is_equal: bool,
    value: String,
}

impl Filter {
    /// Reads the selectors of a request.
    ///
    /// # Errors
    /// A sentence about the first mistake.
    pub fn new(resource: &Arc<Resource>, namespace: Option<&str>, labels: &str, fields: &str) -> Result<Self, String> {
        let is_short = labels.len() + fields.len() <= CHEAP_BYTES_MAX;
        let labels = Selector::parse(labels).map_err(|why| format!("invalid label selector: {why}"))?;
        let fields = parse(fields).map_err(|why| format!("invalid field selector: {why}"))?;
        let namespace_field = resource.is_namespaced().then_some("metadata.namespace");
        let own = own_fields(resource).iter().map(SelectableField::name);
        let known: Vec<&str> =
            ["metadata.name"].into_iter().chain(namespace_field).chain(selectable(resource)).chain(own).collect();
        if let Some(term) = fields.iter().find(|term| !known.contains(&term.field.as_str())) {
            return Err(format!(
                "field label not supported: {}; {} have {}",
                term.field,
                resource.row.plural,
                known.join(", ")
            ));
        }
        Ok(Self { resource: Arc::clone(resource), namespace: namespace.map(str::to_owned), labels, fields, is_short })
    }

    /// Selects only the object with this name.
    pub fn require_name(&mut self, name: &str) {
        self.fields.push(Term { field: "metadata.name".to_owned(), is_equal: true, value: name.to_owned() });
    }

    /// The one name that a field selector asks for, if it can be read and there is one.
    #[must_use]
    pub fn name_in(fields: &str) -> Option<String> {
        required_name(&parse(fields).ok()?).map(str::to_owned)
    }

    /// The one name that is asked for, if there is one.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        required_name(&self.fields)
    }

    /// The one namespace that is asked for, if there is one.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Whether it has a selector.
    #[must_use]
    pub fn has_selector(&self) -> bool {
        !self.labels.is_empty() || !self.fields.is_empty()
    }

    /// Whether it decides at once, however large an object is. The fields of stored kinds have to be parsed.
    #[must_use]
    pub fn is_cheap(&self) -> bool {
        let is_typed = !matches!(self.resource.row.store, Store::Stored(_));
        self.is_short && (is_typed || self.fields.iter().all(|term| term.field.starts_with("metadata.")))
    }

    /// Whether an object is asked for.
    #[must_use]
    pub fn selects(&self, item: &Item) -> bool {
        item.is_shown()
            && self.namespace().is_none_or(|namespace| namespace == item.key().namespace.as_str())
            && self.fields.iter().all(|term| (field(&self.resource, item, &term.field) == term.value) == term.is_equal)
            && (self.labels.is_empty() || self.labels.selects(&labels(&self.resource, item)))
    }
}

fn required_name(terms: &[Term]) -> Option<&str> {
    terms.iter().find(|term| term.is_equal && term.field == "metadata.name").map(|term| term.value.as_str())
}

/// The labels of an object.
pub(crate) fn labels(resource: &Resource, item: &Item) -> Labels {
    let Item::Record(record) = item else { return Labels::new() };
    let mut labels = record.labels().clone();
    if resource.row.kind == "EndpointSlice" && record.store() == Store::Endpoints {
        labels.insert(SERVICE_LABEL.into(), record.key.name.clone());
    }
    labels
}

/// Reads `field=value,field!=value`. In a value, a backslash stands before `,`, `=` and itself.
fn parse(text: &str) -> Result<Vec<Term>, String> {
    let mut is_escaped = false;
    let parts = text.split(|char| {
        let is_end = char == ',' && !is_escaped;
        is_escaped = char == '\\' && !is_escaped;
        is_end
    });
    let terms: Vec<Term> =
        parts.filter(|part| !part.is_empty()).take(TERMS_MAX + 1).map(parse_term).collect::<Result<_, _>>()?;
    if TERMS_MAX < terms.len() {
        return Err(format!("it can have at most {TERMS_MAX} conditions"));
    }
    Ok(terms)
}

fn parse_term(text: &str) -> Result<Term, String> {
    let (field, escaped) =
        text.split_once('=').ok_or_else(|| format!("{text:?}: expected FIELD=VALUE or FIELD!=VALUE"))?;
    let (field, is_equal, escaped) = match field.strip_suffix('!') {
        Some(field) => (field, false, escaped),
        None => (field, true, escaped.strip_prefix('=').unwrap_or(escaped)),
    };
    let (mut value, mut chars) = (String::new(), escaped.chars());
    while let Some(char) = chars.next() {
        let plain = match char {
            '\\' => chars.next().filter(|next| matches!(next, '\\' | ',' | '=')),
            '=' => None,
            other => Some(other),
        };
        value.push(
            plain.ok_or_else(|| format!("{text:?}: in a value, a backslash must stand before \\, = and a comma"))?,
        );
    }
    Ok(Term { field: field.to_owned(), is_equal, value })
}

/// The fields by which a resource can be selected, besides name and namespace.
fn selectable(resource: &Resource) -> impl Iterator<Item = &str> {
    let fields = match resource.row.store {
        Store::Pods => {
            "spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName spec.hostNetwork status.phase status.podIP \
             status.podIPs status.nominatedNodeName"
        }
        Store::Stored(StoredKind::Event) if resource.row.group().is_empty() => {
            "involvedObject.kind involvedObject.namespace involvedObject.name involvedObject.uid involvedObject.apiVersion \
             involvedObject.resourceVersion involvedObject.fieldPath reason reportingComponent source type"
        }
        Store::Stored(StoredKind::Event) => {
            "regarding.kind regarding.namespace regarding.name regarding.uid regarding.apiVersion regarding.resourceVersion \
             regarding.fieldPath reason reportingController type"
        }
        Store::Nodes => "spec.unschedulable",
        Store::Configs(ConfigKind::Secret) => "type",
        Store::Services => "spec.clusterIP spec.type",
        Store::Namespaces => "status.phase",
        Store::Workloads(WorkloadKind::ReplicaSet) => "status.replicas",
        Store::Workloads(WorkloadKind::Job) => "status.successful",
        _ => "",
    };
    fields.split_whitespace()
}

/// Those that the definition of a custom resource names.
fn own_fields(resource: &Resource) -> &[SelectableField] {
    resource.custom().map_or(&[], |custom| &custom.version().selectable_fields)
}

/// A field as a text; an absent one is empty.
fn field(resource: &Resource, item: &Item, name: &str) -> String {
    match (item, item.value(), name) {
        (_, _, "metadata.name") => item.key().name.to_string(),
        (_, _, "metadata.namespace") => item.key().namespace.to_string(),
        (Item::Notice(notice), ..) => notice.field(name),
        (_, Some(Value::Stored(StoredKind::Event, event)), _) => {
            posted::field(&from_blob(&event.body), name).to_owned()
        }
        (_, Some(Value::Stored(..)), _) => {
            let own = own_fields(resource).iter().find(|own| own.name() == name);
            own.map(|own| own.value(&objects::object(resource, &State::default(), item))).unwrap_or_default()
        }
        (_, Some(Value::Pod(pod)), _) => match name {
            "spec.nodeName" => pod::node(pod).unwrap_or(&pod.template.node_name).to_string(),
            "spec.restartPolicy" => match pod.template.restart {
                RestartPolicy::Always => "Always",
                RestartPolicy::OnFailure => "OnFailure",
                RestartPolicy::Never => "Never",
            }
            .to_owned(),
            "spec.schedulerName" => {
                let given = pod.template.scheduler_name_json().and_then(|json| serde_json::from_str(json).ok());
                given.unwrap_or_else(|| "default-scheduler".to_owned())
            }
            "spec.serviceAccountName" => pod.template.account().to_owned(),
            "spec.hostNetwork" => pod.template.has_node_network.to_string(),
            "status.phase" => pod.status.phase.as_str().to_owned(),
            "status.podIP" | "status.podIPs" => address_text(pod.last_binding().map_or(0, |binding| binding.address)),
            _ => String::new(),
        },
        (_, Some(Value::Node(node)), _) => node.is_cordoned.to_string(),
        (_, Some(Value::Config(_, secret)), _) => secret.spec.type_name.to_string(),
        (_, Some(Value::Service(service)), "spec.type") => match service.spec.exposure {
            Exposure::ClusterIp => "ClusterIP",
            Exposure::NodePort => "NodePort",
            Exposure::LoadBalancer => "LoadBalancer",
        }
        .to_owned(),
        (_, Some(Value::Service(service)), _) if service.address == 0 => "None".to_owned(),
        (_, Some(Value::Service(service)), _) => address_text(service.address),
        (_, Some(Value::Workload(WorkloadKind::Job, job)), _) => job.run.succeeded.to_string(),
        (_, Some(Value::Workload(_, workload)), _) => workload.noted().replicas.to_string(),
        (_, Some(Value::Namespace(namespace)), _) if namespace.meta.is_deleting() => "Terminating".to_owned(),
        (_, Some(Value::Namespace(_)), _) => "Active".to_owned(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{objects_of, state};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn a_selector_sees_each_field_as_the_object_has_it() {
        let state = state();
        for resource in Resource::all().iter().filter(|resource| resource.derived != Some(Store::Log)) {
            for (item, object) in objects_of(&state, resource) {
                for name in selectable(resource).filter(|name| *name != "status.podIPs") {
                    let shown = object.pointer(&format!("/{}", name.replace('.', "/")));
                    let shown =
                        shown.map_or_else(String::new, |value| value.as_str().map_or(value.to_string(), str::to_owned));
                    let selected = field(resource, &item, name);
                    assert!(
                        selected == shown || (selected == "false" && shown.is_empty()),
                        "{name}: {selected} in {object}"
                    );
                }
            }
        }
    }

    #[test]
    fn unknown_fields_and_broken_terms_are_refused() {
        let nodes = Resource::find("v1", "nodes").unwrap();
        for text in
            ["metadata.namespace=a", "status.phase=Running", "metadata.name", "metadata.name=a=b", "metadata.name=\\a"]
        {
            assert!(Filter::new(nodes, None, "", text).is_err(), "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_values_can_be_asked_for(terms in proptest::collection::vec(("[a-z.]{1,5}", any::<bool>(), "[aé=,!\\\\ ]{0,6}"), 0..5)) {
            let terms: Vec<Term> = terms.into_iter().map(|(field, is_equal, value)| Term { field, is_equal, value }).collect();
            let written = |term: &Term| {
                let value = term.value.replace('\\', "\\\\").replace(',', "\\,").replace('=', "\\=");
                format!("{}{}{value}", term.field, if term.is_equal { "=" } else { "!=" })
            };
            prop_assert_eq!(parse(&terms.iter().map(written).collect::<Vec<_>>().join(",")), Ok(terms));
        }

        #[test]
        fn no_text_gives_more_terms_than_it_has_signs(text in "[aé=,!\\\\]{0,12}") {
            prop_assert!(parse(&text).unwrap_or_default().len() <= text.matches('=').count());
        }
    }
}
