//! The kinds that a cluster serves.

use std::sync::Arc;

use messages::v1::objects_client::ObjectsClient;
use messages::{reason, v1};

use crate::connection::Client;
use crate::error::Error;
use crate::read;

/// A kind that a cluster serves. Copies share their data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiResource(Arc<v1::ServedKind>);

impl ApiResource {
    /// All kinds. A moment in the past of an old cluster may have none.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn all(client: &Client) -> Result<Vec<Self>, Error> {
        match read!(client, ObjectsClient.list_kinds(v1::ListKindsRequest { at: client.at_field() })) {
            Ok(reply) => Ok(reply.items.into_iter().map(|kind| Self(Arc::new(kind))).collect()),
            Err(error) if error.reason() == reason::SERVERS_OUTDATED => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// The first kind that [has this name](Self::is_named).
    ///
    /// # Errors
    /// [`Error::NotServed`] if there is none, and otherwise as [`Client::read`].
    pub async fn find(client: &Client, name: &str) -> Result<Self, Error> {
        let found = Self::all(client).await?.into_iter().find(|resource| resource.is_named(name));
        found.ok_or_else(|| Error::NotServed(name.to_owned()))
    }

    /// Whether a name means this kind, as for kubectl: `Deployment`, `deployments`, `deploy`, `deployments.apps` and
    /// `deployments.v1.apps` are the same. Case does not matter.
    #[must_use]
    pub fn is_named(&self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        let (word, group) = name.split_once('.').map_or((name.as_str(), None), |(word, group)| (word, Some(group)));
        let version = self.api_version().rsplit('/').next().unwrap_or_default();
        let is_group = |group: &str| group == self.group() || group.split_once('.') == Some((version, self.group()));
        let is_short = self.short_names().iter().any(|short| short == word);
        (self.kind().eq_ignore_ascii_case(word) || self.plural() == word || is_short) && group.is_none_or(is_group)
    }

    /// The group and the version, such as "apps/v1". The core group has only a version.
    #[must_use]
    pub fn api_version(&self) -> &str {
        &self.0.api_version
    }

    /// Such as "apps"; empty for the core group.
    #[must_use]
    pub fn group(&self) -> &str {
        self.api_version().split_once('/').map_or("", |(group, _)| group)
    }

    /// Such as "Deployment".
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.0.kind
    }

    /// Such as "deployments".
    #[must_use]
    pub fn plural(&self) -> &str {
        &self.0.plural
    }

    /// Such as "deploy".
    #[must_use]
    pub fn short_names(&self) -> &[String] {
        &self.0.short_names
    }

    /// The singular with the group, as lists of names have it: "deployment.apps".
    #[must_use]
    pub fn qualified_name(&self) -> String {
        let singular = self.kind().to_lowercase();
        if self.group().is_empty() { singular } else { format!("{singular}.{}", self.group()) }
    }

    /// Whether its objects have a namespace.
    #[must_use]
    pub fn is_namespaced(&self) -> bool {
        self.0.namespaced
    }

    /// Whether the kind has a verb: "get", "list", "watch", "apply", "patch" or "delete".
    #[must_use]
    pub fn supports(&self, verb: &str) -> bool {
        self.0.verbs.iter().any(|own| own == verb)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_the_names_that_kubectl_takes() {
        let resource = ApiResource(Arc::new(v1::ServedKind {
            api_version: "networking.k8s.io/v1".into(),
            kind: "Ingress".into(),
            plural: "ingresses".into(),
            short_names: vec!["ing".into()],
            ..v1::ServedKind::default()
        }));
        for name in ["Ingress", "ingresses", "ING", "ingress.networking.k8s.io", "ingresses.v1.networking.k8s.io"] {
            assert!(resource.is_named(name), "{name}");
        }
        for name in ["", "ingres", "ingress.apps", "ingress.", "ingresses.v2.networking.k8s.io"] {
            assert!(!resource.is_named(name), "{name}");
        }
        assert_eq!(resource.qualified_name(), "ingress.networking.k8s.io");
    }
}
