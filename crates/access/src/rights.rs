//! The right that each call needs. Servers read this table, and a test compares it with the descriptions of all services: a call that is
//! missing here is refused.

use Right::{Admin, Anybody, Join, Node, Server, View};
use domain_types::role::Role;

/// A right that a caller needs for a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Nothing: everybody may ask.
    Anybody,
    /// Look at everything but secrets.
    View,
    /// Change everything, read secrets, and run commands in pods.
    Admin,
    /// Speak for a node.
    Node,
    /// Speak for a server.
    Server,
    /// Become a server, or the agent of a node.
    Join,
}

/// The rights of a role.
#[must_use]
pub const fn rights_of(role: Role) -> &'static [Right] {
    match role {
        Role::Admin => &[View, Admin],
        Role::View => &[View],
        Role::Node => &[Node],
        // Servers have the key of the authority, and could make any token.
        Role::Server => &[View, Admin, Server],
        Role::JoinServer | Role::JoinNode => &[Join],
    }
}

/// The methods of each service.
const CALLS: [(&str, &[(&str, Right)]); 19] = [
    ("grpc.health.v1.Health", &[("Check", Anybody), ("Watch", Anybody)]),
    ("grpc.reflection.v1.ServerReflection", &[("ServerReflectionInfo", Anybody)]),
    ("grpc.reflection.v1alpha.ServerReflection", &[("ServerReflectionInfo", Anybody)]),
    ("holdfast.v1.Backups", &[("Save", Admin), ("EndRollCall", Admin)]),
    (
        "holdfast.v1.Cluster",
        &[
            ("Status", View),
            ("Commit", Admin),
            ("CommitMany", Admin),
            ("ListMembers", View),
            ("AddMember", Admin),
            ("RemoveMember", Admin),
            ("TransferLeader", Admin),
        ],
    ),
    (
        "holdfast.v1.Configs",
        &[
            ("ApplyConfigMap", Admin),
            ("GetConfigMap", View),
            ("ListConfigMaps", View),
            ("DeleteConfigMap", Admin),
            ("ApplySecret", Admin),
            ("GetSecret", Admin),
            ("ListSecrets", Admin),
            ("DeleteSecret", Admin),
        ],
    ),
    ("holdfast.v1.Disruptions", &[("Apply", Admin), ("Get", View), ("List", View), ("Delete", Admin)]),
    (
        "holdfast.v1.History",
        &[
            ("Watch", View),
            ("WatchChanges", View),
            ("Diff", View),
            ("FindMoment", View),
            ("Why", View),
            ("ListProblems", View),
        ],
    ),
    (
        "holdfast.v1.Nodes",
        &[
            ("Get", View),
            ("List", View),
            ("Cordon", Admin),
            ("Uncordon", Admin),
            ("Mark", Admin),
            ("Remove", Admin),
            ("ConfirmRestart", Admin),
        ],
    ),
    (
        "holdfast.v1.Objects",
        // The registry also looks at the kind: only administrators read secrets.
        &[
            ("ListKinds", View),
            ("Get", View),
            ("List", View),
            ("Watch", View),
            ("Apply", Admin),
            ("Patch", Admin),
            ("Delete", Admin),
        ],
    ),
    (
        "holdfast.v1.Pods",
        &[
            ("Get", View),
            ("List", View),
            ("Delete", Admin),
            ("Evict", Admin),
            ("Apply", Admin),
            ("Mark", Admin),
            ("Logs", View),
            ("Exec", Admin),
            ("Attach", Admin),
            ("Copy", Admin),
            ("PortForward", Admin),
        ],
    ),
    (
        "holdfast.v1.Services",
        &[
            ("Apply", Admin),
            ("Get", View),
            ("List", View),
            ("Delete", Admin),
            ("GetEndpoints", View),
            ("ListEndpoints", View),
        ],
    ),
    (
        "holdfast.v1.StatefulSets",
        &[
            ("Apply", Admin),
            ("Get", View),
            ("List", View),
            ("Scale", Admin),
            ("SetImage", Admin),
            ("Delete", Admin),
            ("RolloutStatus", View),
            ("RolloutHistory", View),
            ("RolloutUndo", Admin),
            ("Restart", Admin),
            ("Pause", Admin),
            ("Resume", Admin),
            ("GetRevision", View),
            ("ListRevisions", View),
        ],
    ),
    (
        "holdfast.v1.Storage",
        &[
            ("ApplyClaim", Admin),
            ("GetClaim", View),
            ("ListClaims", View),
            ("DeleteClaim", Admin),
            ("ApplyVolume", Admin),
            ("GetVolume", View),
            ("ListVolumes", View),
            ("DeleteVolume", Admin),
            ("ApplyClass", Admin),
            ("GetClass", View),
            ("ListClasses", View),
            ("DeleteClass", Admin),
            ("GetAttachment", View),
            ("ListAttachments", View),
            ("GetClaimUsage", View),
        ],
    ),
    (
        "holdfast.v1.Tokens",
        &[
            ("Create", Admin),
            ("List", Admin),
            ("Revoke", Admin),
            ("Require", Admin),
            ("Rotate", Admin),
            // The certificate is public, and a caller needs it before it can send a token.
            ("GetAuthority", Anybody),
        ],
    ),
    (
        "holdfast.internal.v1.Agents",
        &[
            ("Connect", Node),
            ("Tunnel", Node),
            ("Names", Node),
            ("RenewToken", Node),
            ("Servers", Node),
            ("Heartbeat", Node),
        ],
    ),
    ("holdfast.internal.v1.Joining", &[("JoinServer", Join), ("JoinNode", Join)]),
    (
        "holdfast.internal.v1.Peer",
        &[("Raft", Server), ("Snapshot", Server), ("Propose", Server), ("Tunnel", Server), ("Founding", Server)],
    ),
    ("holdfast.internal.v1.Relay", &[("Connect", Server), ("Tunnel", Server), ("Heartbeats", Server)]),
];

/// The calls that may go on for long. They end when their caller may not make them any more.
const STREAMS: &[&str] = &[
    "Attach",
    "Commit",
    "CommitMany",
    "Connect",
    "Copy",
    "Exec",
    "Logs",
    "Names",
    "PortForward",
    "Raft",
    "Save",
    "Servers",
    "Snapshot",
    "Tunnel",
    "Watch",
    "WatchChanges",
];

/// The full names of all services.
pub fn services() -> impl Iterator<Item = &'static str> {
    CALLS.iter().map(|(service, _)| *service)
}

/// Whether the call with this path may go on for long.
#[must_use]
pub fn is_stream(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|method| STREAMS.contains(&method))
}

/// The right for the call with this path, such as `/holdfast.v1.Pods/Exec`. `None` if there is no such call.
#[must_use]
pub fn needed_for(path: &str) -> Option<Right> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let (_, methods) = CALLS.iter().find(|(name, _)| *name == service)?;
    methods.iter().find(|(name, _)| *name == method).map(|(_, right)| *right)
}

/// The paths of all calls, with the right for each.
pub fn all() -> impl Iterator<Item = (String, Right)> {
    CALLS.iter().flat_map(|(service, methods)| {
        methods.iter().map(move |(method, right)| (format!("/{service}/{method}"), *right))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_is_found_by_its_path() {
        assert!(all().all(|(path, right)| needed_for(&path) == Some(right)));
        for path in [
            "",
            "/",
            "holdfast.v1.Pods/Exec",
            "/holdfast.v1.Pods",
            "/holdfast.v1.Pods/",
            "/x/Exec",
            "/holdfast.v1.Pods/Exec/",
        ] {
            assert_eq!(needed_for(path), None, "{path}");
        }
    }
}
