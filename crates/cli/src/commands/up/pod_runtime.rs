//! How the pods of a new cluster run, in sentences that name the consequence of each part that the machine lacks.

use std::collections::BTreeMap;

use container_runtime::sandbox::{ENTERING_NAMESPACES, RootKind, SandboxKind};
use domain::feature::Feature;

/// The feature of nodes that run containers in sandboxes.
const SANDBOX: &str = "sandbox";
/// The feature that tells which network the pods of a node have.
const NETWORK: &str = "network";

/// Describes how pods run on a node with these features. `network_note` is what the launcher could not give their network.
pub(super) fn sentences(node: &str, features: &BTreeMap<String, String>, network_note: Option<&str>) -> Vec<String> {
    let mut lines = vec![sandboxes(node, features.get(SANDBOX).map_or("", String::as_str))];
    if features.get(NETWORK).is_some_and(|state| state == agent::SHARED_NETWORK) {
        lines.push(
            "pods have their own addresses but share the ports of this machine (see `holdfast up --network`)"
                .to_owned(),
        );
    }
    let is_lacking = |(feature, state): &(&String, &String)| {
        *feature != SANDBOX && *state != agent::volume::NO_CEPH && matches!(Feature::parse(state), Feature::Off(_))
    };
    let lacking: Vec<&str> = features.iter().filter(is_lacking).map(|(feature, _)| feature.as_str()).collect();
    let list = (!lacking.is_empty()).then(|| {
        format!("not available on this machine: {} (holdfast describe node {node} says why)", lacking.join(", "))
    });
    let parts: Vec<&str> = list.as_deref().into_iter().chain(network_note).collect();
    lines.extend((!parts.is_empty()).then(|| parts.join("; ")));
    lines
}

/// The sandboxes of a node.
enum Sandboxes {
    On(RootKind),
    NotWanted,
    NoUserNamespaces,
    Impossible,
}

impl Sandboxes {
    /// The feature names the best kind that works, or has the reason against each kind, the simplest kind last.
    fn parse(state: &str) -> Self {
        match Feature::parse(state) {
            Feature::On(kind) => {
                let is_named = |root: &RootKind| {
                    kind.starts_with(SandboxKind { has_user_namespace: false, root: *root }.describe())
                };
                Self::On(
                    [RootKind::Bind, RootKind::OverlayInMemory].into_iter().find(is_named).unwrap_or(RootKind::Overlay),
                )
            }
            Feature::NotWanted => Self::NotWanted,
            Feature::Off(reasons)
                if reasons.rsplit("user namespace: ").next().is_some_and(|last| last.contains(ENTERING_NAMESPACES)) =>
            {
                Self::NoUserNamespaces
            }
            Feature::Off(_) | Feature::Described(_) => Self::Impossible,
        }
    }
}

/// The sentence about sandboxes.
fn sandboxes(node: &str, state: &str) -> String {
    let without = |reason: &str| format!("pods run without sandboxes, {reason}: they can change your files");
    match Sandboxes::parse(state) {
        Sandboxes::On(RootKind::Overlay) => "pods run in sandboxes".to_owned(),
        Sandboxes::On(RootKind::OverlayInMemory) => {
            "pods run in sandboxes, and files that they write outside their volumes take up memory".to_owned()
        }
        Sandboxes::On(RootKind::Bind) => {
            "pods run in sandboxes with mostly read-only directories, because this machine allows no overlay file systems"
                .to_owned()
        }
        Sandboxes::NotWanted => without("as --runtime=process says"),
        Sandboxes::NoUserNamespaces => without("because this machine forbids user namespaces"),
        Sandboxes::Impossible => without(&format!("because this machine allows none (holdfast describe node {node} shows the reasons)")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::feature::NOT_WANTED;

    #[test]
    fn the_consequence_of_a_missing_part_is_named() {
        let refused = |reason: &str| {
            format!("off: overlay, in a user namespace: {reason}; read-only bind mounts, in a user namespace: {reason}")
        };
        let forbidden =
            refused("the shim in /x did not start the container: holdfast: entering namespaces: No space left");
        let no_mounts = refused("mounting /proc: Permission denied");
        let overlay_refused = "; others are off: overlay, in a user namespace: entering namespaces: x";
        for (state, expected) in [
            ("on: overlay", "pods run in sandboxes"),
            ("on: overlay, in a user namespace", "pods run in sandboxes"),
            (&format!("on: overlay in memory, in a user namespace{overlay_refused}"), "take up memory"),
            (&format!("on: read-only bind mounts{overlay_refused}"), "read-only directories, because"),
            (&forbidden, "without sandboxes, because this machine forbids user namespaces: they can change your files"),
            (&no_mounts, "without sandboxes, because this machine allows none (holdfast describe node n1 shows"),
            (NOT_WANTED, "without sandboxes, as --runtime=process says: they can change your files"),
        ] {
            let features = BTreeMap::from([(SANDBOX.to_owned(), state.to_owned())]);
            let said = sentences("n1", &features, None);
            assert!(said.len() == 1 && said[0].contains(expected), "{state}: {said:?}");
        }
    }

    #[test]
    fn one_line_has_all_that_is_not_available() {
        let features = [
            ("sandbox", "on: overlay"),
            ("network", agent::SHARED_NETWORK),
            ("cpu-limits", "off: no cgroups"),
            ("stand-in", NOT_WANTED),
            ("volumes-cephfs", agent::volume::NO_CEPH),
            ("volumes-fuse", "off: this user may not open /dev/fuse"),
        ];
        let features = features.map(|(name, state)| (name.to_owned(), state.to_owned())).into();
        let said = sentences("n1", &features, Some("no other users"));
        assert!(said[1].contains("share the ports"), "{said:?}");
        let line = "not available on this machine: cpu-limits, volumes-fuse (holdfast describe node n1 says why); no other users";
        assert_eq!(said[2..], [line]);
    }
}
