//! What the control plane knows of images: which nodes pull them, with which secrets, and what runs in their place elsewhere.

use crate::agent::AssignedPod;
use crate::config::ConfigKind;
use crate::id::{Key, Name};
use crate::lookup::ACCOUNT;
use crate::object::{ContainerStatus, Node, Pod};
use crate::spec::{Container, Template};
use crate::state::State;
use serde_json::Value;
use std::collections::BTreeSet;

/// The entry in the information of a node that pulls images.
pub const FEATURE: &str = "feature/pull";
/// The entry of a node that runs a stand-in for unknown images.
pub const STAND_IN_FEATURE: &str = "feature/stand-in";
/// The beginning of the images that stand for workloads of this program. No registry has them.
pub const BUILT_IN_PREFIX: &str = "holdfast/";
/// Every release of the agent has these words in [`ContainerStatus::runs`] if a program of its machine runs, and not otherwise.
pub const THIS_HOST: &str = "this host";
/// The advice in each sentence about such a program.
pub const PULL_ADVICE: &str = "a cluster that is started with --pull runs the image itself";
/// How many `imagePullSecrets` of a pod count.
const PULL_SECRETS_MAX: usize = 32;

/// The reasons of a container that waits for a pull, in their order. The first and the last are the reasons of Events of Kubernetes,
/// and the second is what Kubernetes shows for all three.
pub const PULLING: &str = "Pulling";
/// See [`PULLING`].
pub const CREATING: &str = "ContainerCreating";
/// See [`PULLING`].
pub const PULLED: &str = "Pulled";
/// The reason of a container whose pull has just failed,
pub const PULL_FAILED: &str = "ErrImagePull";
/// and until the next one.
pub const PULL_BACK_OFF: &str = "ImagePullBackOff";
/// The reason of a container whose image is missing, and must not be pulled.
pub const NEVER_PULLED: &str = "ErrImageNeverPull";
/// The reason of a container whose image no registry can have.
pub const INVALID_NAME: &str = "InvalidImageName";

/// The `imagePullPolicy` of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullPolicy {
    /// The registry is asked for each new pod.
    Always,
    /// Only a missing image is pulled.
    IfNotPresent,
    /// No registry is asked.
    Never,
}

impl PullPolicy {
    /// The policy of a container that has this word, or none. The default is that of Kubernetes.
    #[must_use]
    pub fn of(word: Option<&Name>, image: &str) -> Self {
        let (name, digest) = image.split_once('@').unwrap_or((image, ""));
        let tag = name.rsplit('/').next().and_then(|last| last.split_once(':')).map(|(_, tag)| tag);
        match (word.map(Name::as_str), tag) {
            (Some("Never"), _) => Self::Never,
            (Some("Always"), _) | (None, Some("latest")) => Self::Always,
            (None, None) if digest.is_empty() => Self::Always,
            _ => Self::IfNotPresent,
        }
    }
}

impl Node {
    /// Whether its agent pulls images.
    #[must_use]
    pub fn pulls(&self) -> bool {
        self.has_feature(FEATURE)
    }
}

impl ContainerStatus {
    /// Whether a program of the machine has taken the place of its image.
    #[must_use]
    pub fn runs_on_machine(&self) -> bool {
        self.runs.as_str().contains(THIS_HOST)
    }
}

impl Pod {
    /// The containers that have run, each with its status.
    pub fn started_containers(&self) -> impl Iterator<Item = (&Container, &ContainerStatus)> {
        let all = self.status.init_containers.iter().chain(&self.status.containers);
        all.filter(|status| !status.runs.as_str().is_empty())
            .filter_map(|status| Some((self.template.every_container().find(|one| one.name == status.name)?, status)))
    }

    /// The images in whose place it runs programs of the machine.
    pub fn replaced_images(&self) -> impl Iterator<Item = &Name> {
        self.started_containers().filter(|(_, status)| status.runs_on_machine()).map(|(container, _)| &container.image)
    }
}

impl AssignedPod {
    /// The config maps and secrets that its node needs for it.
    #[must_use]
    pub fn configs(&self) -> BTreeSet<(ConfigKind, Key)> {
        let key = |name: &Name| Key { namespace: self.pod.namespace.clone(), name: name.clone() };
        let mut all = self.template.configs(&self.pod.namespace);
        all.extend(self.pull_secrets.iter().map(|name| (ConfigKind::Secret, key(name))));
        all
    }

    /// Whether this is one of [`Self::configs`].
    pub(crate) fn reads(&self, kind: ConfigKind, key: &Key) -> bool {
        let is_pull_secret = || kind == ConfigKind::Secret && self.pull_secrets.contains(&key.name);
        self.pod.namespace == key.namespace && (self.template.reads(kind, &key.name) || is_pull_secret())
    }
}

impl State {
    /// The `imagePullSecrets` of a template, or else those of its account.
    pub(crate) fn pull_secrets(&self, namespace: &Name, template: &Template) -> Vec<Name> {
        let own = names_in(&template.pull_secrets_json());
        let account = self.stored.get(&(ACCOUNT, Key::new(namespace.as_str(), template.account())));
        match account
            .filter(|_| own.is_empty())
            .and_then(|account| serde_json::from_slice::<Value>(&account.body.0).ok())
        {
            Some(account) => names_in(&account["imagePullSecrets"]),
            None => own,
        }
    }
}

fn names_in(references: &Value) -> Vec<Name> {
    let names = references.as_array().into_iter().flatten().filter_map(|reference| reference["name"].as_str());
    names.filter(|name| !name.is_empty()).take(PULL_SECRETS_MAX).map(Name::from).collect()
}

#[cfg(test)]
mod tests {
    use super::PullPolicy::{Always, IfNotPresent, Never};
    use super::*;

    #[test]
    fn an_image_without_a_fixed_version_is_always_pulled_unless_its_container_says_otherwise() {
        for (word, image, expected) in [
            (None, "redis", Always),
            (None, "localhost:5000/redis", Always),
            (None, "redis:latest", Always),
            (None, "redis:7", IfNotPresent),
            (None, "redis@sha256:12", IfNotPresent),
            (Some("IfNotPresent"), "redis:latest", IfNotPresent),
            (Some("Always"), "redis:7", Always),
            (Some("Never"), "redis", Never),
        ] {
            assert_eq!(PullPolicy::of(word.map(Name::from).as_ref(), image), expected, "{word:?} {image}");
        }
    }
}
