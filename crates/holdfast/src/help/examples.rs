//! The examples in the help of the frequent verbs.

use clap::Command;

/// The verb whose help has the example, the arguments, and their purpose.
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("up", "up -f web.yaml", "Start a cluster, and apply a manifest"),
    ("up", "up --detach --servers 1 --nodes 5", "Start one server and five nodes in the background"),
    ("down", "down", "Stop the cluster; `up` starts it again"),
    ("down", "down --purge", "Remove its data and its volumes, too"),
    ("status", "status", "Show the leader, the nodes and the faults"),
    ("status", "status --check", "Exit with an error if the cluster is not healthy"),
    ("drain", "drain n1", "Move the pods away from n1"),
    ("drain", "uncordon n1", "Make n1 schedulable again"),
    ("get", "get pods -o wide", "List the pods with their nodes"),
    ("get", "get sts/web -o yaml", "Print one object"),
    ("get", "get pods --run last --at +10s", "List the pods 10 s into the latest experiment"),
    ("apply", "apply -f web.yaml --wait", "Apply a manifest, and wait for its pods"),
    ("apply", "apply -k overlays/test", "Apply a kustomization"),
    ("create", "create configmap settings --from-file app.conf", "Store a file for pods"),
    ("create", "create secret generic db --from-literal password=hunter2", "Store a password"),
    ("describe", "describe pod web-0", "Show a pod with its containers and events"),
    ("describe", "describe node n1 --at -30s", "Show a node as it was 30 s ago"),
    ("why", "why", "List everything that is wrong"),
    ("why", "why pod/web-0", "Explain why a pod waits or is held, and how to resolve it"),
    ("delete", "delete -f web.yaml", "Delete the objects of a manifest"),
    ("delete", "delete pod web-0 --force --grace-period=0", "End a hold: you assert that the old process is dead"),
    ("scale", "scale sts/web --replicas 5", "Run the pods web-0 to web-4"),
    ("rollout", "rollout status sts/web", "Wait until all pods have the newest template"),
    ("rollout", "rollout undo sts/web", "Roll back to the previous template"),
    ("set", "set image sts/web web=nginx:1.27", "Change the image of the container web"),
    ("set", "set env sts/web MODE=fast", "Set a variable in all containers"),
    ("wait", "wait --for=condition=Ready pod/web-0", "Wait until a pod is ready"),
    ("wait", "wait --for=condition=Held pod/web-0 --timeout 30s", "Wait until it is held, for at most 30 s"),
    ("events", "events --for pod/web-0", "Show the events of one pod"),
    ("events", "events --for sts/web --diff", "Show every field that each event has changed"),
    ("events", "events --run last --between +5s..+10s", "Show five seconds of the latest experiment"),
    ("patch", r#"patch sts/web -p '{"spec": {"minReadySeconds": 5}}'"#, "Change one field"),
    ("edit", "edit deploy/web", "Open a Deployment in your editor"),
    ("label", "label node n1 disk=ssd", "Add a label"),
    ("label", "label node n1 disk-", "Remove it"),
    ("logs", "logs -f web-0", "Follow the log of a pod"),
    ("logs", "logs --previous web-0", "Print the log from before the last restart"),
    ("exec", "exec web-0 -- ls -l", "Run one command"),
    ("exec", "exec -it web-0 -- sh", "Open a shell"),
    ("cp", "cp web-0:/data/dump.sql dump.sql", "Copy a file out of a pod"),
    ("port-forward", "port-forward pod/web-0 9000:8080", "Reach port 8080 of the pod at 127.0.0.1:9000"),
    ("run", "run -it --rm shell --image busybox -- sh", "Open a shell in a pod that is deleted afterwards"),
    ("fault", "fault partition n1 --for 30s", "Isolate a node for 30 s"),
    ("fault", "fault kill leader", "Kill the leader"),
    ("fault", "fault heal", "End network, disk and clock faults"),
    ("fault partition", "fault partition n1 --for 30s", "Isolate a node for 30 s"),
    ("fault partition", "fault partition pod/db-0 --from pod/db-1", "Cut the link between two pods"),
    ("fault kill", "fault kill leader --for 5s", "Kill the leader, and start it again after 5 s"),
    ("fault heal", "fault heal", "End network, disk and clock faults"),
    ("kubeconfig", "kubeconfig --merge --use", "Let kubectl use this cluster"),
    ("image", "image pull redis:7", "Download an image from its registry"),
    ("image", "image load redis.tar", "Load an archive from `docker save`"),
    ("example", "example web", "Print the manifest of three web servers"),
    ("check", "check ./my-chart -f values.yaml", "Try a chart with your values"),
    ("check", "check ./my-chart --upgrade-from ./old-chart", "Also try its upgrade"),
    ("check", "check ./operator cluster.yaml", "Install an operator first"),
    ("check", "check ./my-chart --thorough", "Also lose volumes and nodes"),
    ("check", "check manifests/ --accept crash-all:lost-writes", "Fail only for other failures"),
    ("experiment", "experiment run two-writers", "Run a built-in scenario on a temporary cluster"),
    ("experiment", "experiment list", "List the kept runs with their reports"),
    ("experiment", "why tickets-0 --run two-writers --at +10s", "Ask about a moment of that run"),
    ("experiment scenarios", "experiment scenarios", "List the built-in scenarios"),
    ("experiment scenarios", "experiment scenarios two-writers", "Print a scenario, as a template for your own"),
    ("experiment run", "experiment run redis-sentinel", "See Redis lose acknowledged writes"),
    ("experiment run", "experiment run mine.yaml --times 10", "Run your own scenario ten times"),
    ("experiment run", "experiment run mine.yaml --junit results.xml", "Also write the results for CI"),
    ("experiment simulate", "experiment simulate hold-until-heal --seeds 200", "Try 200 different interleavings"),
    (
        "experiment simulate",
        "experiment simulate mine.yaml --shrink --save shorter.yaml",
        "Find the fewest steps that fail",
    ),
    (
        "experiment random",
        "experiment random --seed 7 --for 1m --save found.yaml",
        "Run a minute of faults, and save them as a scenario",
    ),
    (
        "experiment search",
        "experiment search mine.yaml --for 10m --save found.yaml",
        "Look for faults that break a program",
    ),
    (
        "experiment search",
        "experiment search mine.yaml --limit power-loss=1 --jobs 2",
        "With at most one power loss, in two clusters",
    ),
    ("experiment search", "experiment search mine.yaml --account default/my-operator", "Look for bugs in an operator"),
    ("experiment requests", "experiment requests my-operator --changes", "List what an operator has changed"),
    ("experiment share", "experiment share last", "Pack the latest run into an archive without its secrets"),
    ("experiment judge", "experiment judge --run last", "Check the latest run again"),
    (
        "experiment judge",
        "experiment judge --history history.jsonl --model register",
        "Check that a client history from any source is linearizable",
    ),
    ("experiment changes", "experiment changes +10s..+20s --run last", "Compare two moments of the latest run"),
    (
        "experiment compare",
        "experiment compare --run two-writers",
        "Apply the timeouts of Kubernetes, Nomad and Swarm to a run",
    ),
    ("experiment page", "experiment page", "Show the local cluster in a browser"),
    ("experiment page", "experiment page --run last", "Show the latest run, with a slider for its time"),
    ("sim", "sim --minutes 10", "Try new seeds for ten minutes"),
    ("sim", "sim --seed 42 --trace", "Print all that happens with one seed"),
];

/// Ends the help of a verb with its examples, if it has any.
pub(super) fn add(verb: Command, path: &str) -> Command {
    let own = EXAMPLES.iter().filter(|(verb, ..)| *verb == path);
    let examples: Vec<String> = own.map(|(_, line, purpose)| format!("  holdfast {line}\n      {purpose}")).collect();
    if examples.is_empty() {
        return verb;
    }
    let before = verb.get_after_help().map(|text| format!("{}\n\n", text.to_string().trim_end())).unwrap_or_default();
    verb.after_help(format!("{before}Examples:\n{}", examples.join("\n")))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::super::{command, find};
    use super::*;
    use crate::args::Cli;

    #[test]
    fn every_example_is_shown_and_accepted() {
        let whole = command();
        for (path, line, _) in EXAMPLES {
            assert!(find(&whole, path).get_after_help().unwrap().to_string().contains(line), "{path}: {line}");
            let parsed = Cli::try_parse_from(shlex::split(&format!("holdfast {line}")).unwrap());
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
