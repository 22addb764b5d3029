//! Pods that a scenario describes by their labels.

use std::collections::BTreeMap;
use std::fmt;

use api::manifest::Object;
use clap::Parser;
use client::{Client, Resource, objects};
use console::error::CliError;

/// The value of a picked pod before it is known.
pub(super) const UNKNOWN_POD: &str = "picked-pod";

pub(crate) const GRACE_S_DEFAULT: u64 = 30;

/// Every pod of a StatefulSet has this label.
pub(crate) const OF_SETS: &str = "statefulset.kubernetes.io/pod-name";

pub(crate) fn is_stateful(pod: &domain::object::Pod) -> bool {
    !pod.claims.is_empty() || pod.meta.labels.get(&OF_SETS.into()).is_some()
}

/// Whether the set of a pod has a newer template.
pub(crate) fn is_outdated(state: &domain::State, key: &domain::id::Key, pod: &domain::object::Pod) -> bool {
    !pod.has_finished()
        && state
            .sets
            .get(&pod.set_key(key))
            .is_some_and(|set| pod.owner == Some(set.meta.uid) && pod.revision != set.update_revision)
}

pub(crate) fn grace_ms(pod: &api::v1::Pod) -> u64 {
    let seconds = pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds);
    seconds.map_or(GRACE_S_DEFAULT, i64::unsigned_abs).saturating_mul(1_000)
}

/// One container of each pod with some labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pods {
    pub(crate) namespace: String,
    /// Empty for all.
    pub(crate) selector: String,
    /// `None`: the first.
    pub(crate) container: Option<String>,
}

/// One of these pods.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) container: String,
    /// Empty until it has one.
    pub(crate) address: String,
    pub(crate) image: String,
    pub(crate) is_deleted: bool,
    pub(crate) grace_ms: u64,
}

/// The value of a field `in`.
#[derive(Debug, Parser)]
#[command(disable_help_flag = true)]
struct In {
    #[arg(short = 'l', long, default_value = "")]
    selector: String,
    #[arg(short, long, default_value = "default")]
    namespace: String,
    #[arg(short, long)]
    container: Option<String>,
}

impl Pods {
    /// Parses the words of a field `in`.
    pub(super) fn parse(words: Vec<String>) -> Result<Self, String> {
        let is_of_pods = words.first().is_some_and(|kind| ["pods", "pod", "po"].contains(&kind.as_str()));
        match In::try_parse_from(words) {
            Ok(In { selector, namespace, container }) if is_of_pods => Ok(Self { namespace, selector, container }),
            _ => Err("in: expected `pods -l LABELS`, which may have `-n NAMESPACE` and `-c CONTAINER`".to_owned()),
        }
    }

    /// Parses the words of a step's field `hits`.
    pub(super) fn parse_hits(words: Vec<String>) -> Result<Self, String> {
        let pods = Self::parse(words).ok().filter(|pods| pods.container.is_none());
        let pods = pods.ok_or("expected `pods -l LABELS`, which may have `-n NAMESPACE`")?;
        api::selector::Selector::parse(&pods.selector).map_err(|error| error.to_string())?;
        Ok(pods)
    }

    /// Each by its `NAMESPACE/NAME`.
    pub(crate) async fn list(&self, client: &Client) -> Result<BTreeMap<String, Member>, CliError> {
        let (_, found) = objects::list(client, Resource::Pod, &self.namespace, &self.selector).await?;
        let member = |object: &Object| {
            let Object::Pod(pod) = object else { return None };
            let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
            let container = containers.find(|one| self.container.as_ref().is_none_or(|wanted| *wanted == one.name))?;
            let member = Member {
                container: container.name.clone(),
                address: pod.status.as_ref().map(|status| status.pod_ip.clone()).unwrap_or_default(),
                image: container.image.clone(),
                is_deleted: pod.metadata.as_ref().is_some_and(|meta| !meta.deletion_timestamp.is_empty()),
                grace_ms: grace_ms(pod),
            };
            Some((format!("{}/{}", self.namespace, object.name()), member))
        };
        Ok(found.iter().filter_map(member).collect())
    }
}

impl fmt::Display for Pods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod in the namespace {:?}", self.namespace)?;
        if !self.selector.is_empty() {
            write!(f, " with the labels {}", self.selector)?;
        }
        self.container.iter().try_for_each(|name| write!(f, " with a container {name:?}"))
    }
}
