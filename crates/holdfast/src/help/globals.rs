//! Which global options the help of a verb shows. Every verb accepts the others too, as in kubectl.

use clap::{Arg, Command};

// The ids of the options, which are the fields of `Globals`.
const CLUSTER: &str = "cluster";
const TOKEN: &str = "token_file";
const NAMESPACE: &str = "namespace";
const REQUEST: &str = "request_id";
const RUN: &str = "past";

/// Sets of options, and the verbs that use them. A verb without an entry has those of the verb above it.
const USED: &[(&[&str], &[&str])] = &[
    (&[CLUSTER, TOKEN, NAMESPACE, RUN], &["get", "describe", "why", "events"]),
    (&[CLUSTER, TOKEN, NAMESPACE, REQUEST], &["apply", "create", "delete", "scale", "set", "rollout"]),
    (&[CLUSTER, TOKEN, NAMESPACE, REQUEST], &["label", "annotate", "patch", "run"]),
    (&[CLUSTER, TOKEN, NAMESPACE], &["up", "edit", "diff", "wait", "rollout status", "rollout history"]),
    (&[CLUSTER, TOKEN, NAMESPACE], &["logs", "exec", "attach", "cp", "port-forward", "fault"]),
    (&[CLUSTER, TOKEN, REQUEST], &["cordon", "uncordon", "member remove", "backup resume"]),
    (&[CLUSTER, TOKEN, REQUEST], &["token create", "token revoke", "token rotate", "token require"]),
    (&[CLUSTER, TOKEN], &["status", "drain", "member", "node", "backup", "token", "kubeconfig"]),
    (&[CLUSTER, TOKEN], &["experiment run", "experiment random", "bench commit", "bench schedule", "bench watch"]),
    (&[CLUSTER, TOKEN, RUN], &["experiment page"]),
    (&[CLUSTER, NAMESPACE, RUN], &["experiment requests"]),
    (&[CLUSTER, RUN], &["experiment"]),
    (&[CLUSTER], &["down", "recover", "backup restore"]),
    (&[RUN], &["experiment share"]),
    (&[NAMESPACE], &["check", "experiment search"]),
    (&[TOKEN], &["server", "agent"]),
    (&[], &["experiment scenarios", "experiment simulate", "experiment list"]),
    (&[], &["clusters", "kustomize", "example", "image", "bench", "sim", "completion", "man"]),
];

fn used_by(path: &str) -> Option<&'static [&'static str]> {
    let own = USED.iter().find(|(_, verbs)| verbs.contains(&path)).map(|(options, _)| *options);
    own.or_else(|| used_by(path.rsplit_once(' ')?.0))
}

/// Gives a verb its own copies of the global options, and hides those that it does not use.
pub(super) fn add(verb: Command, path: &str, options: &[Arg]) -> Command {
    let Some(used) = used_by(path) else { return verb };
    let inherited = options.iter().filter(|option| verb.get_arguments().all(|own| own.get_id() != option.get_id()));
    let copies: Vec<Arg> =
        inherited.map(|option| option.clone().hide(!used.contains(&option.get_id().as_str()))).collect();
    verb.args(copies)
}

#[cfg(test)]
mod tests {
    use super::super::{command, find, parse};
    use super::*;

    #[test]
    fn the_table_has_every_verb_and_no_other() {
        let whole = command();
        for verb in whole.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            assert!(used_by(verb.get_name()).is_some(), "{verb}");
        }
        for path in USED.iter().flat_map(|(_, verbs)| *verbs) {
            assert!(!find(&whole, path).is_hide_set(), "{path}");
        }
    }

    #[test]
    fn a_verb_shows_only_the_options_that_it_uses() {
        for (path, expected) in [
            ("get", "--cluster --namespace --token-file --run"),
            ("rollout undo", "--cluster --namespace --request-id --token-file"),
            ("rollout status", "--cluster --namespace --token-file"),
            ("experiment compare", "--cluster --run"),
            ("bench commit", "--cluster --token-file"),
            ("example", ""),
        ] {
            let words = format!("holdfast {path} -h").split(' ').map(Into::into).collect();
            let help = parse(words).unwrap_err().to_string();
            let all = ["--cluster", "--namespace", "--request-id", "--token-file", "--run"];
            let shown: Vec<&str> = all.into_iter().filter(|name| help.contains(&format!("{name} <"))).collect();
            assert_eq!(shown.join(" "), expected, "{path}");
        }
    }
}
