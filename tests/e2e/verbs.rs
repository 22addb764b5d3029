//! The verbs that change objects which are there: rollouts and their past, marks, patches, differences, drains. And those
//! that help people: problems, waiting, completion.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, Follower, LONG_LEASE, PRESENT, SHORT_LEASE, SMALL, SMALL_WITHOUT_HOLDS, Said};
use crate::needs;
use crate::sets::idle;

const BUDGET: &str = "apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec:
  minAvailable: 1
  selector: {matchLabels: {app: web}}
";

fn images(cluster: &Cluster) -> Vec<String> {
    let image = |pod: &serde_json::Value| pod["spec"]["containers"][0]["image"].as_str().unwrap_or_default().to_owned();
    cluster.list("pods").iter().map(image).collect()
}

#[test]
fn a_set_is_rolled_out_back_and_around_and_its_node_is_drained() {
    let cluster = Cluster::up_with(&[LONG_LEASE]);
    let file = cluster.file("web.yaml", &idle("web", 2, ""));
    cluster.apply(&file);
    cluster.wait_ready(&["web-0", "web-1"]);
    let rolled_out = || cluster.ok(&["rollout", "status", "sts/web", "--timeout", "60s"]);

    cluster.ok(&["annotate", "sts/web", "kubernetes.io/change-cause=another image"]);
    cluster.ok(&["set", "image", "sts/web", "idle=busybox:2"]);
    cluster.ok(&["set", "env", "sts/web", "COLOUR=blue"]);
    rolled_out();
    let history = cluster.ok(&["rollout", "history", "sts/web"]);
    assert!(history.contains("3          another image"), "{history}");
    assert_eq!(cluster.list("controllerrevisions").len(), 3);
    assert!(cluster.refused(&["rollout", "undo", "sts/web", "--to-revision", "9"]).contains("no revision 9"));
    cluster.ok(&["rollout", "undo", "sts/web", "--to-revision", "1"]);
    rolled_out();
    assert_eq!(images(&cluster), ["busybox", "busybox"]);

    cluster.ok(&["rollout", "pause", "sts/web"]);
    assert!(cluster.refused(&["rollout", "restart", "sts/web"]).contains("paused"));
    cluster.ok(&["set", "image", "sts/web", "idle=busybox:3"]);
    let waiting = cluster.run(&["rollout", "status", "sts/web", "--timeout", "1s"]);
    assert!(waiting.stdout.contains("its rollout is paused"), "it says what it waits for: {waiting:?}");
    assert_eq!(waiting.code, Some(1));
    cluster.ok(&["set", "image", "sts/web", "idle=busybox"]);
    cluster.ok(&["rollout", "resume", "sts/web"]);
    let uid = cluster.uid("web-0");
    cluster.ok(&["rollout", "restart", "sts/web"]);
    rolled_out();
    assert_ne!(cluster.uid("web-0"), uid, "every pod is made anew");

    cluster.ok(&["label", "pod", "web-1", "tier=front"]);
    assert!(cluster.ok(&["get", "pods", "-l", "tier=front"]).contains("web-1"));
    cluster.ok(&["patch", "sts", "web", "-p", r#"{"metadata":{"labels":{"tier":"front"}}}"#]);
    assert!(cluster.apply(&file).contains("unchanged"), "what others added stays");
    let larger = cluster.file("larger.yaml", &idle("web", 3, "")).display().to_string();
    let differs = cluster.run(&["diff", "-f", &larger]);
    let lines = ["-  replicas: 2", "+  replicas: 3"].map(|line| differs.stdout.contains(line));
    assert_eq!((differs.code, lines), (Some(1), [true, true]), "{differs:?}");

    cluster.apply(&cluster.file("budget.yaml", BUDGET));
    let node = cluster.node_of("web-0");
    assert!(cluster.ok(&["drain", &node, "--timeout", "60s"]).contains(&format!("node/{node} drained")));
    cluster.wait_ready(&["web-0", "web-1"]);
    assert_ne!(cluster.node_of("web-0"), node);
}

#[test]
fn objects_are_chosen_shown_and_edited_as_with_kubectl() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 2, "")));
    cluster.ok(&["wait", "--for=jsonpath={.status.readyReplicas}=2", "sts/web"]);
    cluster.ok(&["label", "pod", "web-1", "--overwrite", "tier=front"]);
    assert_eq!(cluster.ok(&["get", "pods", "-l", "tier in (back, front)", "-o", "name"]), "pod/web-1\n");
    assert!(cluster.ok(&["get", "pods", "--show-labels", "-l", "tier"]).contains("tier=front"));
    let template =
        r#"jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}"#;
    assert_eq!(cluster.ok(&["get", "pods", "-o", template]), "web-0 True\nweb-1 True\n");
    let columns = "custom-columns=NAME:.metadata.name,TIER:.metadata.labels.tier";
    assert_eq!(cluster.ok(&["get", "pods", "-o", columns]), "NAME    TIER\nweb-0   <none>\nweb-1   front\n");

    let edit = |editor: &str| {
        let mut command = cluster.command(&["edit", "sts", "web"]);
        command.env("KUBE_EDITOR", editor).env("TMPDIR", Path::new(&cluster.data_dir()));
        Said::from(command.output_in_time().expect("the binary starts"))
    };
    assert_eq!(edit("sed -i 's/replicas: 2/replicas: 1/'").stdout, "statefulset.apps/web edited\n");
    cluster.wait("web-1 is gone", || cluster.list("pods").len() == 1);
    // Somebody else changes the same thing while the editor is open.
    let other = format!("{} scale sts/web --replicas=3", cluster.command(&[]).get_program().display());
    let refused = edit(&format!("sh -c '{other} && sed -i \"s/replicas: 1/replicas: 2/\" \"$0\"'"));
    assert_eq!(refused.code, Some(1), "{refused:?}");
    let (_, kept) = refused.stderr.trim_end().rsplit_once("your text is in ").expect("it says where the text is");
    assert!(std::fs::read_to_string(kept).expect("the text is there").contains("replicas: 2"));
    assert_eq!(cluster.field("sts", "web", "/spec/replicas"), Some(3.into()));
}

/// The commands that the list of problems offers, each with the problem.
fn problems(said: &Said) -> Vec<(String, String)> {
    let lines = said.stdout.lines().filter_map(|line| line.trim().split_once("   "));
    lines.map(|(command, problem)| (command.to_owned(), problem.trim().to_owned())).collect()
}

#[test]
fn why_without_a_name_lists_what_is_wrong_and_the_commands_that_explain_it() {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 3, "")));
    cluster.wait_ready(&["web-0", "web-1", "web-2"]);
    let mut said = cluster.run(&["why"]);
    cluster.wait("nothing is wrong", || {
        said = cluster.run(&["why"]);
        said.code == Some(0)
    });
    assert!(said.stdout.starts_with("nothing is wrong"), "{said:?}");

    let failing = idle("bad", 1, "").replace("[sleep, \"100000\"]", "[sh, -c, exit 3]");
    cluster.apply(&cluster.file("bad.yaml", &failing));
    let crashing_node = cluster.node_of("bad-0");
    let held = ["web-0", "web-1"].into_iter().find(|pod| cluster.node_of(pod) != crashing_node);
    let held = held.expect("the pods of a set are on several nodes");
    let node = cluster.node_of(held);
    cluster.ok(&["fault", "partition", &node]);
    cluster.ok(&["fault", "kill", "s3"]);
    let expected = [
        ("holdfast member list".to_owned(), "server s3 does not answer".to_owned()),
        (format!("holdfast why node/{node}"), "unreachable".to_owned()),
        (format!("holdfast why pod/{held}"), format!("held: node {node} is unreachable")),
    ];
    cluster.wait("all problems are listed", || {
        said = cluster.run(&["why"]);
        let found = problems(&said);
        let is_crashing = |problem: &str| problem.starts_with("crashing: container idle ends with exit code 3");
        expected.iter().all(|problem| found.contains(problem)) && found.iter().any(|(_, problem)| is_crashing(problem))
    });
    assert_eq!(said.code, Some(1), "scripts see that something is wrong: {said:?}");
    for (command, _) in problems(&said) {
        cluster.ok(&command.split(' ').skip(1).collect::<Vec<_>>());
    }
    let elsewhere = cluster.run(&["why", "-n", "elsewhere"]);
    assert!(elsewhere.stdout.contains(&node) && !elsewhere.stdout.contains("pod/"), "{elsewhere:?}");
}

#[test]
fn pods_that_are_scaled_away_are_not_waited_for() {
    let cluster = Cluster::up_with(&SMALL);
    let probe =
        "readinessProbe: {exec: {command: [sh, -c, test $POD_NAME = web-0]}, periodSeconds: 1, timeoutSeconds: 20}";
    let set = idle("web", 2, "").replace("{name: idle,", &format!("{{name: idle, {probe},"));
    cluster.apply(&cluster.file("web.yaml", &set));
    let named = Follower::start(&cluster, &["wait", "--for=condition=Ready", "pod/web-1", "--timeout=60s"]);
    let waiting = Follower::start(&cluster, &["wait", "--for=condition=Ready", "pods", "--all", "--timeout=60s"]);
    waiting.expect("pod/web-0 condition met");
    cluster.ok(&["scale", "sts", "web", "--replicas=1"]);
    let said = waiting.end(&cluster);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(said.stderr.contains("pod/web-1 was deleted meanwhile"), "{said:?}");
    // A pod that is named has to be there, and to stay.
    let named = named.end(&cluster);
    assert!(named.code == Some(1) && !named.stderr.contains("timed out"), "{named:?}");
    assert!(cluster.refused(&["wait", "--for=condition=Ready", "pod/web-1"]).contains("not found"));
}

/// The candidates of bash at the end of a line.
fn completed(cluster: &Cluster, line: &str) -> Vec<String> {
    const SCRIPT: &str = r#"
        source <("$0" completion bash)
        COMP_LINE="$0 $1" COMP_POINT=$((${#0} + 1 + ${#1})) COMP_WORDS=("$0" $1)
        [[ $1 == *' ' ]] && COMP_WORDS+=('')
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _holdfast "$0" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
        printf '%s\n' "${COMPREPLY[@]}"
    "#;
    let mut shell = Command::new("bash");
    shell.args(["--norc", "-c", SCRIPT, PRESENT, line]).env("HOLDFAST_CLUSTER", cluster.data_dir());
    let said = Said::from(shell.stdin(Stdio::null()).output_in_time().expect("bash starts"));
    assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{line}");
    said.stdout.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs bash"]
fn bash_completes_verbs_kinds_and_names() {
    needs::program("bash");
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 2, "")));
    cluster.wait_ready(&["web-0", "web-1"]);
    let table: [(&str, &[&str]); 8] = [
        ("compl", &["completion"]),
        ("get persistentvolumec", &["persistentvolumeclaims"]),
        ("delete pod web-", &["web-0", "web-1"]),
        ("delete pod web-0 ", &["web-1"]),
        ("logs web-", &["web-0", "web-1"]),
        ("rollout status sts/", &["sts/web"]),
        ("logs -n elsewhere ", &[]),
        ("get pods --no-h", &["--no-headers"]),
    ];
    for (line, expected) in table {
        // Completion offers no names if the server is slow.
        cluster.wait(line, || completed(&cluster, line) == expected);
    }
    // A server that does not answer must not keep anybody from typing.
    cluster.ok(&["fault", "pause", "s1"]);
    let began = Instant::now();
    assert_eq!(completed(&cluster, "logs web-"), <[&str; 0]>::default());
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    cluster.ok(&["fault", "resume", "s1"]);
}
