//! The objects that a command line names: by name, all of a kind, or those with certain labels; and the pods of a
//! workload or a service.

use api::manifest::Object;
use api::selector::Selector;
use api::v1;
use api::v1::pods_client::PodsClient;
use api::v1::services_client::ServicesClient;
use api::v1::stateful_sets_client::StatefulSetsClient;
use clap::Args;
use client::dynamic::ApiResource;
use client::{Client, Resource, objects, read};
use console::error::CliError;
use console::print;
use futures_util::future::BoxFuture;
use resources::selector_text;
use serde_json::json;

use crate::any_object::{self, Pages};
use crate::kinds::{ALL, Catalogue, Kind, built_in_rows, parse_kind, parse_list};
use crate::output::columns::pairs;

/// The kinds or objects that a command line names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Targets<K = Resource> {
    /// Every object of these kinds.
    Kinds(Vec<K>),
    /// These objects.
    Objects(Vec<(K, String)>),
}

impl<K: Clone + PartialEq> Targets<K> {
    /// Parses `KIND[,KIND…] [NAME…]` and `KIND/NAME…`.
    fn parse_with(
        words: &[String],
        all: &[K],
        parse_kind: impl Fn(&str) -> Result<K, CliError>,
    ) -> Result<Self, CliError> {
        let Some((first, rest)) = words.split_first() else {
            return Err(CliError::usage("expected a kind, such as `pods`").hint("holdfast get --help"));
        };
        if words.iter().any(|word| word.contains('/')) {
            let pair = |word: &String| match word.split_once('/') {
                Some((kind, name)) if !name.is_empty() => Ok((parse_kind(kind)?, name.to_owned())),
                _ => Err(CliError::usage(format!("invalid object {word:?}: expected KIND/NAME, like the others"))),
            };
            return Ok(Self::Objects(words.iter().map(pair).collect::<Result<_, _>>()?));
        }
        let kinds = parse_list(first, all, &parse_kind)?;
        if rest.is_empty() {
            return Ok(Self::Kinds(kinds));
        }
        let objects = kinds.iter().flat_map(|kind| rest.iter().map(|name| (kind.clone(), name.clone()))).collect();
        Ok(Self::Objects(objects))
    }

    /// The object, if exactly one is named.
    pub(crate) fn one(self) -> Result<(K, String), CliError> {
        match self {
            Self::Objects(mut objects) if objects.len() == 1 => Ok(objects.remove(0)),
            _ => Err(CliError::usage("expected one object: KIND NAME or KIND/NAME")),
        }
    }
}

impl Targets<Kind> {
    /// Parses words that may name any kind that the cluster serves.
    pub(crate) async fn resolve(client: &Client, words: &[String]) -> Result<Self, CliError> {
        let catalogue = Catalogue::for_words(client, words).await?;
        let mut targets = Self::parse_with(words, &catalogue.all(words.len() > 1), |kind| catalogue.parse(kind))?;
        if let Self::Objects(objects) = &mut targets {
            for (kind, name) in objects {
                if kind.as_typed().is_some_and(|resource| is_csi_attachment(resource, name)) {
                    *kind = Kind::Dynamic(Box::pin(ApiResource::find(client, "volumeattachments")).await?);
                }
            }
        }
        Ok(targets)
    }
}

/// Whether this names the stored attachment of a CSI driver, which only the service `Objects` has. A derived one is `VOLUME.NODE`.
pub fn is_csi_attachment(resource: Resource, name: &str) -> bool {
    resource == Resource::Attachment && name.starts_with("csi-") && !name.contains('.')
}

impl Targets<String> {
    /// Parses words without a cluster. Each kind stays the word that names it.
    pub fn parse_words(words: &[String]) -> Result<Self, CliError> {
        Self::parse_with(words, &ALL.map(|kind| kind.word().to_owned()), |word| Ok(word.to_ascii_lowercase()))
    }
}

impl Targets {
    /// Parses words that name kinds with a message.
    pub fn parse(words: &[String]) -> Result<Self, CliError> {
        Self::parse_with(words, &ALL, parse_kind)
    }

    /// Parses words that must name exactly one object.
    pub fn parse_one(words: &[String]) -> Result<(Resource, String), CliError> {
        Self::parse(words)?.one()
    }

    /// Parses words that must name one set.
    pub fn parse_set(words: &[String]) -> Result<String, CliError> {
        Self::parse_one(words).and_then(name_of_set)
    }
}

/// The name of an object that must be a set.
pub fn name_of_set((resource, name): (Resource, String)) -> Result<String, CliError> {
    match resource {
        Resource::StatefulSet => Ok(name),
        other => Err(CliError::refused(format!("expected a statefulset, not a {}", other.word()))),
    }
}

/// Selects objects of a kind where no names are given.
#[derive(Clone, Debug, Default, Args)]
pub struct Selection {
    /// Select all objects of the kinds.
    #[arg(long, conflicts_with = "selector")]
    pub(crate) all: bool,
    /// Select the objects of the kinds with these labels, such as app=web.
    #[arg(short = 'l', long, value_name = "LABELS", default_value = "", hide_default_value = true,
        value_parser = parse_selector)]
    pub selector: String,
}

impl Selection {
    /// Whether one of the flags is given.
    pub fn is_given(&self) -> bool {
        self.all || !self.selector.is_empty()
    }
}

/// Refuses a selector without any label: otherwise a script with an empty variable would change every object.
fn parse_selector(text: &str) -> Result<String, String> {
    let selector = Selector::parse(text)?;
    if selector.is_empty() && !text.is_empty() {
        return Err("expected a label, such as app=web; --all selects every object".to_owned());
    }
    Ok(text.to_owned())
}

/// The objects that the words name or the flags select.
pub fn find_objects<'a>(
    client: &'a Client,
    words: &'a [String],
    selection: &'a Selection,
    namespace: &'a str,
) -> BoxFuture<'a, Result<Vec<(Kind, String)>, CliError>> {
    Box::pin(async move {
        match Targets::resolve(client, words).await? {
            Targets::Kinds(kinds) if selection.is_given() => {
                let mut chosen = Vec::new();
                for kind in kinds {
                    let mut pages = Pages::new(client, &kind, namespace, &selection.selector);
                    while let Some((_, found)) = pages.next().await? {
                        chosen.extend(found.iter().map(|object| (kind.clone(), object.name().to_owned())));
                    }
                }
                Ok(chosen)
            }
            Targets::Kinds(_) => {
                Err(CliError::usage("expected names (KIND NAME…), --all or -l KEY=VALUE").hint("holdfast get KIND"))
            }
            Targets::Objects(_) if selection.is_given() => {
                Err(CliError::usage("names cannot be combined with --all or -l"))
            }
            Targets::Objects(objects) => Ok(objects),
        }
    })
}

/// The same for verbs that change objects. It prints a note if there are none.
pub(crate) async fn find_objects_to_change(
    client: &Client,
    words: &[String],
    selection: &Selection,
    namespace: &str,
) -> Result<Vec<(Kind, String)>, CliError> {
    let found = find_objects(client, words, selection, namespace).await?;
    let mut endpoints = Kind::Typed(Resource::Endpoints);
    if found.iter().any(|(kind, _)| *kind == endpoints) {
        endpoints = endpoints.for_changes(client).await?;
    }
    let mut objects = Vec::new();
    for (kind, name) in found {
        if kind != Kind::Typed(Resource::Endpoints) || kind == endpoints {
            objects.push((kind, name));
            continue;
        }
        // `--all` and `-l` mean the objects that can be changed.
        if !selection.is_given() || are_written(client, &endpoints, namespace, &name).await? {
            objects.push((endpoints.clone(), name));
        }
    }
    if objects.is_empty() {
        print::note("No resources found");
    }
    Ok(objects)
}

/// Whether a user has written the Endpoints of this name. The others follow from a service.
async fn are_written(client: &Client, endpoints: &Kind, namespace: &str, name: &str) -> Result<bool, CliError> {
    let has_selector = match objects::find(client, Resource::Service, namespace, name).await? {
        Some(Object::Service(service)) => service.spec.is_some_and(|spec| !spec.selector.is_empty()),
        _ => false,
    };
    Ok(!has_selector && any_object::find(client, endpoints, namespace, name).await?.is_some())
}

/// The container that a verb works on.
#[derive(Debug, Args)]
pub struct ContainerTarget {
    /// POD, or KIND/NAME for the first ready pod of a workload or a service, such as sts/web.
    pub pod: String,
    /// Name of the container [default: the first].
    #[arg(short, long, value_name = "NAME", default_value = "", hide_default_value = true)]
    pub(crate) container: String,
}

/// The kinds without a message that have pods.
const WORKLOADS: [&str; 4] = ["DaemonSet", "Deployment", "Job", "ReplicaSet"];

/// One pod, or the pods of a workload or a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodTarget {
    /// POD or pod/POD.
    Pod(String),
    /// sts/NAME.
    Set(String),
    /// svc/NAME.
    Service(String),
    /// KIND/NAME of another workload, such as job/NAME.
    Workload { kind: String, name: String },
}

impl PodTarget {
    /// Parses POD and KIND/NAME.
    pub fn parse(text: &str) -> Result<Self, CliError> {
        let Some((word, name)) = text.split_once('/') else { return Ok(Self::Pod(text.to_owned())) };
        let row = built_in_rows().find(|row| row.names().contains(&word.to_ascii_lowercase()));
        if let Some(row) = row.filter(|row| WORKLOADS.contains(&&*row.kind) && !name.is_empty()) {
            return Ok(Self::Workload { kind: row.singular(), name: name.to_owned() });
        }
        match Targets::parse_one(&[text.to_owned()])? {
            (Resource::Pod, name) => Ok(Self::Pod(name)),
            (Resource::StatefulSet, name) => Ok(Self::Set(name)),
            (Resource::Service, name) => Ok(Self::Service(name)),
            (other, _) => Err(CliError::usage(format!(
                "expected a pod, workload or service, not {text}, which is a {}",
                other.word()
            ))),
        }
    }
}

/// One pod: of several, the first that is ready, or else the first. Pods that are being deleted come last.
pub(crate) async fn find_pod(client: &Client, namespace: &str, target: &PodTarget) -> Result<v1::Pod, CliError> {
    let mut pods = find_pods(client, namespace, target).await?;
    pods.sort_by_key(preference);
    Ok(pods.swap_remove(0))
}

fn preference(pod: &v1::Pod) -> impl Ord + use<> {
    let is_deleted = pod.metadata.as_ref().is_some_and(|metadata| !metadata.deletion_timestamp.is_empty());
    (is_deleted, !is_ready(pod))
}

/// The name of that pod.
pub(crate) async fn find_pod_name(client: &Client, namespace: &str, text: &str) -> Result<String, CliError> {
    let pod = find_pod(client, namespace, &PodTarget::parse(text)?).await?;
    Ok(pod.metadata.unwrap_or_default().name)
}

/// All of these pods in their order, at least one.
pub(crate) async fn find_pods(client: &Client, namespace: &str, target: &PodTarget) -> Result<Vec<v1::Pod>, CliError> {
    let get =
        |name: &str| v1::GetRequest { namespace: namespace.to_owned(), name: name.to_owned(), stale: false, at: None };
    let (what, selector) = match target {
        PodTarget::Pod(name) => {
            let reply = read!(client, PodsClient.get(get(name)))?;
            return Ok(reply.object.into_iter().collect());
        }
        PodTarget::Set(name) => {
            let object = read!(client, StatefulSetsClient.get(get(name)))?.object;
            let selector = object.and_then(|set| set.spec).and_then(|spec| spec.selector).unwrap_or_default();
            (format!("statefulset/{name}"), selector_text(&json!(selector)))
        }
        PodTarget::Service(name) => {
            let object = read!(client, ServicesClient.get(get(name)))?.object;
            (format!("service/{name}"), pairs(&object.and_then(|service| service.spec).unwrap_or_default().selector))
        }
        PodTarget::Workload { kind, name } => {
            let what = format!("{kind}/{name}");
            let (kind, name) = Targets::resolve(client, std::slice::from_ref(&what)).await?.one()?;
            let (_, object) = any_object::get(client, &kind, namespace, &name).await?;
            (what, selector_text(&json!(object)["spec"]["selector"]))
        }
    };
    let pods = pods_with_labels(client, namespace, &selector).await?;
    if pods.is_empty() {
        let verb = if matches!(target, PodTarget::Service(_)) { "describe" } else { "why" };
        return Err(CliError::refused(format!("{what} has no pods")).hint(format!("holdfast {verb} {what}")));
    }
    Ok(pods)
}

/// The pods with these labels.
pub(crate) async fn pods_with_labels(
    client: &Client,
    namespace: &str,
    selector: &str,
) -> Result<Vec<v1::Pod>, CliError> {
    Ok(client.list(namespace, selector).await?)
}

fn is_ready(pod: &v1::Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| &status.conditions);
    conditions.into_iter().any(|condition| condition.r#type == "Ready" && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_tells_a_stored_attachment_from_a_derived_one() {
        assert!(is_csi_attachment(Resource::Attachment, "csi-12-40"));
        assert!(!is_csi_attachment(Resource::Attachment, "csi-disk.n1"));
        assert!(!is_csi_attachment(Resource::Pod, "csi-12-40"));
    }

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_pod_that_stays_is_preferred_to_a_ready_one_that_is_being_deleted() {
        let pod = |(deleted_at, ready): (&str, &str)| {
            let conditions = [json!({"type": "Ready", "status": ready})];
            let pod = json!({"metadata": {"deletionTimestamp": deleted_at}, "status": {"conditions": conditions}});
            preference(&serde_json::from_value(pod).unwrap())
        };
        let best_first = [("", "True"), ("", "False"), ("2026-01-01T00:00:00Z", "True")].map(pod);
        assert!(best_first.is_sorted_by(|better, worse| better < worse));
    }

    #[test]
    fn kinds_and_names_are_understood() {
        let pod = |name: &str| (Resource::Pod, name.to_owned());
        assert_eq!(Targets::parse(&words("po a b")).unwrap(), Targets::Objects(vec![pod("a"), pod("b")]));
        assert_eq!(
            Targets::parse(&words("pod/a sts/b")).unwrap(),
            Targets::Objects(vec![pod("a"), (Resource::StatefulSet, "b".into())])
        );
        let all = [Resource::Pod, Resource::Service, Resource::StatefulSet, Resource::Claim];
        assert_eq!(Targets::parse(&words("all,pvc,pods")).unwrap(), Targets::Kinds(all.to_vec()));
        assert!(Targets::parse(&words("pod/a b")).is_err());
    }
}
