//! Parses the kinds of objects that people type.

use api::kinds::Kinds;
use api::manifest;
use client::dynamic::ApiResource;
use client::{Client, Resource};
use console::error::CliError;
use futures_util::future::BoxFuture;

use crate::any_object::Pages;

/// The kinds that `all` means.
pub(crate) const ALL: [Resource; 3] = [Resource::Pod, Resource::Service, Resource::StatefulSet];
/// The kinds that it also means, if the cluster serves them and no names are given.
const ALL_DYNAMIC: [&str; 5] =
    ["daemonsets.apps", "deployments.apps", "replicasets.apps", "cronjobs.batch", "jobs.batch"];

/// A kind of objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One with a message and a service of its own.
    Typed(Resource),
    /// One that the service `Objects` carries as JSON.
    Dynamic(ApiResource),
}

impl Kind {
    /// Such as "Deployment".
    pub fn name(&self) -> &str {
        match self {
            Self::Typed(resource) => resource.kind(),
            Self::Dynamic(resource) => resource.kind(),
        }
    }

    /// The kind as events name it.
    pub(crate) fn event_kind(&self) -> String {
        match self {
            Self::Dynamic(resource) if is_custom(resource) => format!("{}.{}", resource.kind(), resource.group()),
            _ => self.name().to_owned(),
        }
    }

    /// Such as "deployment".
    pub fn word(&self) -> String {
        self.name().to_lowercase()
    }

    /// Such as "deployment.apps".
    pub(crate) fn qualified_name(&self) -> String {
        match self {
            Self::Typed(resource) => resource.qualified_name().to_owned(),
            Self::Dynamic(resource) => resource.qualified_name(),
        }
    }

    /// Such as "deployment.apps/web".
    pub(crate) fn output_name(&self, name: &str) -> String {
        format!("{}/{name}", self.qualified_name())
    }

    /// Whether its objects have a namespace.
    pub fn is_namespaced(&self) -> bool {
        match self {
            Self::Typed(resource) => resource.is_namespaced(),
            Self::Dynamic(resource) => resource.is_namespaced(),
        }
    }

    pub(crate) fn is_namespace(&self) -> bool {
        self.qualified_name() == "namespace"
    }

    pub(crate) const fn as_typed(&self) -> Option<Resource> {
        match self {
            Self::Typed(resource) => Some(*resource),
            Self::Dynamic(_) => None,
        }
    }

    /// The kind for a verb that changes objects. Endpoints have a message, but only the service `Objects` writes them.
    pub(crate) async fn for_changes(self, client: &Client) -> Result<Self, CliError> {
        if self != Self::Typed(Resource::Endpoints) {
            return Ok(self);
        }
        let mut served = ApiResource::all(client).await?.into_iter();
        Ok(served.find(|own| own.is_named("endpoints") && own.supports("apply")).map_or(self, Self::Dynamic))
    }

    /// Its row for the service `Objects`, if the kind is that of Deployments.
    pub(crate) fn as_deployments(&self) -> Option<&ApiResource> {
        match self {
            Self::Dynamic(resource) if resource.qualified_name() == "deployment.apps" => Some(resource),
            Self::Dynamic(_) | Self::Typed(_) => None,
        }
    }

    /// Its row for the service `Objects`, if the kind is that of Deployments or of DaemonSets.
    pub(crate) fn as_rolling(&self) -> Option<&ApiResource> {
        match self {
            Self::Dynamic(resource) if resource.qualified_name() == "daemonset.apps" => Some(resource),
            _ => self.as_deployments(),
        }
    }

    /// The error for an object that does not exist.
    pub(crate) fn not_found(&self, name: &str) -> CliError {
        let (word, all) = (self.word(), if self.is_namespaced() { " -A" } else { "" });
        // `get` also lists those of a service that has no written ones.
        let written =
            if matches!(self, Self::Dynamic(resource) if resource.is_named("endpoints")) { "written " } else { "" };
        CliError::not_found(format!("{written}{word} {name:?} not found"))
            .inspect_with(format!("holdfast get {word}{all}"))
    }

    /// The error of a call about one object, with the same words for all kinds if the object does not exist.
    pub(crate) fn error_about(&self, name: &str, error: client::Error) -> CliError {
        if error.is_not_found() { self.not_found(name) } else { error.into() }
    }
}

/// The kinds that a command line can name.
#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    served: Vec<ApiResource>,
}

impl Catalogue {
    /// Asks the cluster for its kinds, if one of the words may need them. Only the cluster knows that a kind does not exist.
    pub(crate) async fn for_words(client: &Client, words: &[String]) -> Result<Self, CliError> {
        let with_kinds = if words.iter().any(|word| word.contains('/')) { words } else { &words[..words.len().min(1)] };
        let kinds = with_kinds.iter().flat_map(|word| word.split('/').next().unwrap_or_default().split(','));
        let mut untyped =
            kinds.filter(|kind| !kind.is_empty() && Resource::of_word(&kind.to_ascii_lowercase()).is_none());
        let Some(first) = untyped.next() else { return Ok(Self::default()) };
        match ApiResource::all(client).await {
            Ok(served) => Ok(Self { served }),
            Err(error) => {
                let mut error = CliError::from(error);
                if let Some(known) = closest_kind(first).filter(|known| !known.eq_ignore_ascii_case(first)) {
                    error.details.push(format!("{first:?} may be a custom kind; or did you mean {known:?}?"));
                }
                Err(error)
            }
        }
    }

    /// Parses one kind.
    pub(crate) fn parse(&self, text: &str) -> Result<Kind, CliError> {
        if let Some(resource) = Resource::of_word(&text.to_ascii_lowercase()) {
            return Ok(Kind::Typed(resource));
        }
        match self.served.iter().find(|resource| resource.is_named(text)) {
            // Another spelling, such as statefulsets.v1.apps.
            Some(resource) => {
                let typed = Resource::of_kind(resource.kind()).filter(|_| !is_custom(resource));
                Ok(typed.map_or(Kind::Dynamic(resource.clone()), Kind::Typed))
            }
            None if is_served_as_json(text) => {
                Err(CliError::refused(format!("the log at this moment is too old to have the kind {text:?}")))
            }
            None => Err(unknown_kind(text, format!("there is no kind {text:?}"))),
        }
    }

    /// The kinds that `all` means. With names, it means the same on every cluster.
    pub(crate) fn all(&self, has_names: bool) -> Vec<Kind> {
        let more = ALL_DYNAMIC.iter().filter(|_| !has_names);
        let more = more.filter_map(|name| self.served.iter().find(|resource| resource.is_named(name)));
        ALL.map(Kind::Typed).into_iter().chain(more.cloned().map(Kind::Dynamic)).collect()
    }
}

/// Whether a definition adds a kind. It may have the name of a built-in one.
fn is_custom(resource: &ApiResource) -> bool {
    resources::Resource::of_kind(resource.api_version(), resource.kind()).is_none()
}

/// Whether a word names a kind without a message that servers of this version serve.
fn is_served_as_json(text: &str) -> bool {
    api::kinds::untyped().any(|row| row.names().contains(&text.to_ascii_lowercase()))
}

/// The rows of the kinds that servers of this version have.
pub fn built_in_rows() -> impl Iterator<Item = api::kinds::ApiResource> {
    Kinds::built_in().iter().chain(api::kinds::untyped()).cloned()
}

/// The names of the objects of a kind in a namespace.
///
/// # Errors
/// If the cluster does not answer, or does not serve the kind.
pub fn names_of<'a>(
    client: &'a Client,
    kind: &'a str,
    namespace: &'a str,
) -> BoxFuture<'a, Result<Vec<String>, CliError>> {
    Box::pin(async move {
        let kind = Catalogue::for_words(client, &[kind.to_owned()]).await?.parse(kind)?;
        let (_, objects) = Pages::new(client, &kind, namespace, "").all().await?;
        Ok(objects.iter().map(|object| object.name().to_owned()).collect())
    })
}

/// Every kind with its shortest word, for the help of `get`.
pub(crate) fn list_of_kinds() -> String {
    let kinds = Resource::all().map(|resource| match resource.short() {
        short if short == resource.word() => short.to_owned(),
        short => format!("{} ({short})", resource.word()),
    });
    let others = api::kinds::untyped().map(|row| match row.short_names.first() {
        Some(short) => format!("{} ({short})", row.singular()),
        None => row.singular(),
    });
    let kinds = kinds.chain(others).collect::<Vec<_>>().join(", ");
    format!(
        "Kinds:\n  {kinds}\n  all: pods, services, statefulsets, daemonsets, deployments, replicasets, cronjobs and jobs"
    )
}

/// Parses one kind, for a verb that needs its message.
pub(crate) fn parse_kind(text: &str) -> Result<Resource, CliError> {
    match Resource::of_word(&text.to_ascii_lowercase()) {
        Some(resource) => Ok(resource),
        None if is_served_as_json(text) => Err(for_kubectl(text)),
        None => Err(unknown_kind(text, format!("this command handles only built-in kinds, and {text:?} is not one"))),
    }
}

/// The error of a verb that does not handle a kind.
pub(crate) fn for_kubectl(kind: &str) -> CliError {
    CliError::refused(format!("this command does not handle the kind {kind:?}: use kubectl"))
        .hint("holdfast kubeconfig --help")
}

fn unknown_kind(text: &str, message: String) -> CliError {
    if manifest::is_kind_elsewhere(&text.to_ascii_lowercase()) {
        return CliError::refused(format!("{text:?} is known to Kubernetes, not supported here"))
            .hint("holdfast get --help lists the kinds");
    }
    let hint = closest_kind(text).map(|known| format!("did you mean {known:?}?"));
    CliError::refused(message).hint(hint.unwrap_or_else(|| "holdfast get --help".to_owned()))
}

/// The name of a built-in kind that a word may be a misspelling of.
fn closest_kind(text: &str) -> Option<String> {
    let typed = text.to_ascii_lowercase();
    let known = built_in_rows().flat_map(|row| row.names()).chain(["all".to_owned()]);
    let (distance, known) = known.map(|known| (strsim::damerau_levenshtein(&known, &typed), known)).min()?;
    (distance <= 1 + typed.len() / 4).then_some(known)
}

/// Parses kinds joined by commas. Each is in the result once.
pub(crate) fn parse_list<K: Clone + PartialEq>(
    text: &str,
    all: &[K],
    parse: &impl Fn(&str) -> Result<K, CliError>,
) -> Result<Vec<K>, CliError> {
    let mut kinds = Vec::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let found = if part == "all" { all.to_vec() } else { vec![parse(part)?] };
        kinds.extend(found.into_iter().filter(|kind| !kinds.contains(kind)).collect::<Vec<_>>());
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelled_kind_gets_a_suggestion() {
        let error = parse_kind("statefulest").unwrap_err();
        assert_eq!(error.hint.as_deref(), Some("did you mean \"statefulset\"?"));
        assert!(parse_kind("podz").unwrap_err().hint.unwrap().contains("pod"));
        assert_eq!(parse_kind("deploymnt").unwrap_err().hint.as_deref(), Some("did you mean \"deployment\"?"));
    }

    #[test]
    fn only_the_list_of_a_cluster_shows_that_a_kind_does_not_exist() {
        assert_eq!(Catalogue::default().parse("widgets").unwrap_err().message, "there is no kind \"widgets\"");
        assert!(parse_kind("widgets").unwrap_err().message.contains("only built-in kinds"));
    }

    #[test]
    fn a_kind_without_a_message_is_refused_with_the_reason() {
        assert!(parse_kind("deploy").unwrap_err().message.contains("use kubectl"));
        assert!(parse_kind("volumeattributesclasses").unwrap_err().message.contains("not supported here"));
        assert!(Catalogue::default().parse("deploy").unwrap_err().message.contains("too old"));
    }

    #[test]
    fn every_name_of_such_a_kind_is_known_without_a_cluster() {
        for name in api::kinds::untyped().flat_map(|row| row.names()) {
            assert!(parse_kind(&name).unwrap_err().message.contains("use kubectl"), "{name}");
        }
    }
}
