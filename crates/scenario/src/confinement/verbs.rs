//! The allowlist of subcommands and options for a confined run. Anything unlisted is rejected, and a test checks that the lists
//! are complete.
//!
//! An allowed argument that names a file must also be in `Verb::map_paths`. List items are separated by commas.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    Allowed,
    /// The subcommand is rejected. The error shows this reason after the subcommand's name.
    Refused(&'static str),
}

/// The options of `up` that are allowed. The review also checks the values of `pull`, `runtime` and `network`.
const ALLOWED_OF_UP: &str = "servers, nodes, pull, registry-mirror, insecure-registry, pod-addresses, zones, client-node, runtime, network, history, storage-class, profile, lost-and-found, lease, grace";
const REFUSED_OF_UP: &[(&str, &str)] = &[
    ("images, stand-in, host-programs", "chooses programs of this machine in place of images"),
    ("show", "shows files of this machine to pods"),
    ("ceph, moved", "uses a Ceph cluster of yours"),
    ("allow-privileged", "gives pods all rights of root"),
    ("server-argument, agent-argument", "can set any option of the cluster's processes"),
    ("data-dir, detach, filename, new-cluster", "is decided by the run"),
];

const ALLOWED_EVERYWHERE: &str = "namespace, request-id";
/// Verbs, and the options that they may have.
const ALLOWED: &[(&str, &str)] = &[
    ("status", "output, check, fail-on-two-copies"),
    ("member list, member add, member remove, member transfer-leader", "output, timeout"),
    ("node add", "timeout"),
    ("cordon, uncordon, kustomize, example", ""),
    (
        "drain",
        "grace-period, force, disable-eviction, timeout, eviction-timeout, ignore-daemonsets, delete-emptydir-data",
    ),
    (
        "get",
        "output, show-labels, label-columns, sort-by, all-namespaces, selector, field-selector, watch, watch-only, \
        no-headers, at",
    ),
    ("describe, why", "at"),
    ("events", "watch, since, for, by, request, diff, between, type, not, all-namespaces, output"),
    (
        "apply, diff",
        "filename, recursive, kustomize, server-side, force-conflicts, field-manager, kubernetes-api, dry-run, wait, timeout",
    ),
    (
        "create, create configmap, create secret generic, create secret tls, create namespace",
        "filename, recursive, kustomize, dry-run, output, save-config, from-literal, from-file, from-env-file, type, cert, key",
    ),
    (
        "delete",
        "filename, recursive, kustomize, all, selector, grace-period, now, force, cascade, wait, timeout, \
        ignore-not-found, output",
    ),
    ("scale", "replicas, all, selector, current-replicas, force-unready"),
    (
        "rollout status, rollout history, rollout undo, rollout restart, rollout pause, rollout resume",
        "watch, timeout, revision, to-revision",
    ),
    ("set image, set env, set resources", "container, requests, limits"),
    ("wait", "all, selector, for, timeout"),
    ("patch", "patch, patch-file, type"),
    ("label, annotate", "all, selector, overwrite"),
    (
        "logs",
        "selector, all-pods, container, all-containers, prefix, max-log-requests, follow, previous, tail, since, \
        since-time, timestamps",
    ),
    ("exec, attach, cp", "container"),
    (
        "run",
        "image, restart, env, labels, port, command, attach, rm, pod-running-timeout, dry-run, output, save-config",
    ),
    (
        "fault partition, fault split, fault bridge, fault ring, fault delay, fault loss, fault bandwidth, fault reset",
        "for, every, times, from, one-way, port, jitter",
    ),
    (
        "fault disk, fault volume, fault damage, fault power-loss",
        "for, every, times, volume, seed, after, wait, torn, path",
    ),
    (
        "fault clock, fault cpu, fault memory, fault kill, fault shutdown, fault restart, fault pause",
        "for, every, times, new-boot",
    ),
    ("fault crash, fault stale, fault lag", "for, every, times, after, nth, container, no-backoff, at"),
    ("fault fail, fault down, fault isolate", "for, every, times, request, nth"),
    ("fault heal, fault resume, fault clear, fault list", "all, output"),
    ("experiment changes, experiment requests", "output, changes"),
];
/// The refused verbs. An entry also covers its subcommands.
const REFUSED: &[(&str, &str)] = &[
    ("backup, kubeconfig, man, experiment share", "can write files of this machine"),
    ("clusters, __complete, experiment judge, experiment compare, experiment list", "can read files of this machine"),
    ("edit, completion", "runs a program on this machine"),
    ("port-forward", "opens ports of this machine"),
    ("token", "manages the access to the cluster"),
    (
        "up, down, recover, image, check, bench, sim, server, agent, launcher, experiment run, experiment random, \
        experiment scenarios, experiment search, experiment simulate, experiment page",
        "does not work on the cluster of the run",
    ),
];
const REFUSED_OPTIONS: &[(&str, &str)] = &[
    ("cluster, run", "chooses another cluster"),
    ("token-file", "reads a token of yours"),
    ("stdin, tty", "reads your terminal"),
];

pub(super) fn option_of_up(flag: &str) -> Option<Rule> {
    if has(ALLOWED_OF_UP, flag) { Some(Rule::Allowed) } else { find(REFUSED_OF_UP, flag).map(Rule::Refused) }
}

/// Returns the rule for a subcommand. `name` is its full name, such as `rollout status`.
pub(super) fn verb(name: &str) -> Option<Rule> {
    if find(ALLOWED, name).is_some() {
        return Some(Rule::Allowed);
    }
    find(REFUSED, name).or_else(|| find(REFUSED, name.split_once(' ')?.0)).map(Rule::Refused)
}

pub(super) fn option(verb: &str, flag: &str) -> Option<Rule> {
    if has(ALLOWED_EVERYWHERE, flag) || has(find(ALLOWED, verb)?, flag) {
        return Some(Rule::Allowed);
    }
    find(REFUSED_OPTIONS, flag).map(Rule::Refused)
}

fn find(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    table.iter().find(|(names, _)| has(names, name)).map(|(_, value)| *value)
}

pub(super) fn has(list: &str, name: &str) -> bool {
    list.split_terminator(", ").any(|item| item == name)
}
