//! What containers write, read through every server; and what is said when it cannot be read.

use crate::harness::{Cluster, Follower, SMALL};
use crate::sets::set;
use std::io::{BufRead as _, BufReader, Read as _};
use std::process::Stdio;
use time_limit::ChildInTime as _;

/// Says hello, counts for ever, and says goodbye.
const TALKER: &str = "      terminationGracePeriodSeconds: 5
      containers:
      - name: main
        image: busybox
        command:
        - sh
        - -c
        - trap 'echo goodbye; exit 0' TERM; echo hello; echo oops >&2; n=0; while true; do n=$((n+1)); echo line $n; sleep 0.1; done
      - name: side
        image: busybox
        command: [sh, -c, echo aside; exec sleep 100000]
";

fn talkers(pods: &[&str]) -> Cluster {
    let cluster = Cluster::up();
    let replicas = u32::try_from(pods.len()).expect("there are few");
    cluster.apply(&cluster.file("talker.yaml", &set("talker", replicas, TALKER)));
    cluster.wait_ready(pods);
    cluster
}

fn has_log(cluster: &Cluster, pod: &str) -> bool {
    cluster.run(&["logs", pod]).stdout.contains("hello\n")
}

#[test]
fn logs_are_read_through_every_server() {
    let cluster = talkers(&["talker-0"]);
    for address in cluster.addresses() {
        let logs = |more: &[&str]| cluster.run(&[&["--cluster", &address, "logs", "talker-0"], more].concat());
        cluster.wait("it has counted", || logs(&[]).stdout.contains("line 3"));
        let said = logs(&["-c", "main"]);
        // In which order two streams were written is not known.
        assert!(said.stdout.replacen("oops\n", "", 1).starts_with("hello\nline 1\nline 2\n"), "{said:#?}");
        assert_eq!(logs(&["--tail=2"]).stdout.lines().count(), 2);
        assert_eq!(logs(&["--tail", "0"]).stdout, "");
        cluster.wait("the other container has written", || logs(&["-c", "side", "--tail=-1"]).stdout == "aside\n");
        let timed = logs(&["--timestamps", "--since=1h"]).stdout;
        let (time, text) = timed.lines().last().and_then(|line| line.split_once(' ')).expect("a time and a text");
        assert!(time.len() == "2024-05-01T12:00:00.000000000Z".len() && text.starts_with("line "), "{timed}");
        assert_eq!(logs(&["--since-time", "2999-01-01T00:00:00Z"]).stdout, "");

        let refusals =
            [(&["-c", "x"][..], "it has main, side"), (&["--previous"][..], "no earlier run whose log is kept")];
        for (arguments, message) in refusals {
            let said = logs(arguments);
            assert!(said.code == Some(1) && said.stderr.contains(message), "{said:#?}");
        }
    }
    let uid = cluster.uid("talker-0");
    let followers: Vec<_> = cluster
        .addresses()
        .iter()
        .map(|address| Follower::start(&cluster, &["--cluster", address, "logs", "-f", "pod/talker-0"]))
        .collect();
    followers.iter().for_each(|follower| follower.expect("hello"));
    cluster.ok(&["delete", "pod", "talker-0"]);
    for follower in followers {
        let said = follower.end(&cluster);
        assert!(said.code == Some(0) && said.stdout.ends_with("goodbye"), "{said:#?}");
    }
    cluster.wait("the next pod", || cluster.is_replaced("talker-0", &uid));
    cluster.wait("it has a log", || has_log(&cluster, "talker-0"));
}

#[test]
fn logs_of_a_node_that_is_cut_off_say_so_and_come_back() {
    let pods = ["talker-0", "talker-1"];
    let cluster = talkers(&pods);
    let [killed, cut_off] = pods.map(|pod| cluster.node_of(pod));
    assert_ne!(killed, cut_off, "pods of a set are on several nodes");
    // Clients try for some time to go on, so both wait at the same time.
    let followers = pods.map(|pod| Follower::start(&cluster, &["logs", "-f", pod]));
    followers.iter().for_each(|follower| follower.expect("line 2"));
    cluster.ok(&["fault", "kill", &killed]);
    cluster.ok(&["fault", "partition", &cut_off]);
    let reason = format!("node {cut_off} cannot be reached");
    let check = || {
        for address in cluster.addresses() {
            let said = cluster.run(&["--cluster", &address, "logs", "talker-1"]);
            assert!(said.code == Some(3) && said.stderr.contains(&reason), "{said:#?}");
        }
    };
    // Before and after the servers know that the node is unreachable, the answer is the same.
    check();
    for (follower, node) in followers.into_iter().zip([&killed, &cut_off]) {
        let said = follower.end(&cluster);
        let broke = format!("the connection to node {node} broke");
        assert!(said.code == Some(3) && said.stderr.contains(&broke), "{said:#?}");
    }
    cluster.ok(&["wait", "pod/talker-1", "--for=condition=Held", "--timeout=60s"]);
    check();
    cluster.ok(&["fault", "heal"]);
    cluster.ok(&["fault", "restart", &killed]);
    for pod in pods {
        cluster.wait("the log is there again", || has_log(&cluster, pod));
    }
}

/// Two pods of two containers; the first ends when it is told to, and is started again.
const RUNNERS: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo run of $POD_NAME; until [ -e go ]; do sleep 0.05; done; rm go; echo end; exit 3']
      - name: side
        image: busybox
        command: [sh, -c, echo aside; exec sleep 100000]
";

#[test]
fn logs_are_followed_from_run_to_run_and_of_many_containers_at_once() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("runner.yaml", &set("runner", 2, RUNNERS)));
    cluster.wait_ready(&["runner-0", "runner-1"]);
    let one = Follower::start(&cluster, &["logs", "-f", "sts/runner"]);
    one.expect("run of runner-0");
    let arguments = ["logs", "-f", "-l", "app=runner", "--all-containers", "--prefix"];
    let many = Follower::start(&cluster, &arguments);
    // Each of the four containers writes one line, which shows that its first run is followed.
    let first: Vec<String> = (0..4).map(|_| many.next_line("[pod/runner-")).collect();
    assert!(first.iter().any(|line| line == "[pod/runner-1/side] aside"), "{first:?}");
    let end = |pod: &str| {
        let said = cluster.run(&["exec", pod, "--", "touch", "go"]);
        // The container may see the file and end before `touch` has, which is then killed with it.
        assert!(matches!(said.code, Some(0 | 137)), "{said:#?}");
    };
    end("runner-0");
    for line in ["end", "run of runner-0"] {
        one.expect(line);
        many.expect(&format!("[pod/runner-0/main] {line}"));
    }
    end("runner-1");
    many.expect("[pod/runner-1/main] end");
    many.expect("[pod/runner-1/main] run of runner-1");
    assert_eq!(cluster.ok(&["logs", "--previous", "runner-0"]), "run of runner-0\nend\n");
    assert_eq!(cluster.ok(&["logs", "runner-0"]), "run of runner-0\n");
    let all = ["logs", "sts/runner", "--all-pods", "--all-containers", "--prefix"];
    let expected = "[pod/runner-0/main] run of runner-0\n[pod/runner-0/side] aside\n\
                    [pod/runner-1/main] run of runner-1\n[pod/runner-1/side] aside\n";
    assert_eq!(cluster.ok(&all), expected);
    let said = cluster.run(&[&arguments[..], &["--max-log-requests=3"]].concat());
    assert!(
        said.code == Some(1) && said.stderr.contains("cannot follow 4 logs at the same time: the limit is 3"),
        "{said:#?}"
    );
    let said = cluster.run(&["logs", "-l", "app=runner", "-c", "none"]);
    assert!(said.code == Some(1) && said.stderr.contains("runner-1/none: "), "{said:#?}");
    assert_eq!(cluster.run(&["logs", "-l", "app=nobody"]).code, Some(1));

    cluster.ok(&["delete", "statefulset", "runner"]);
    for follower in [one, many] {
        let said = follower.end(&cluster);
        assert_eq!(said.code, Some(0), "{said:#?}");
    }
}

/// Writes more than the log keeps without readers, once the file `go` exists.
const FLOOD: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command:
        - sh
        - -c
        - echo 0 is the number of a line that is rather long; until [ -e go ]; do sleep 0.05; done; seq 300000 | sed 's/$/ is the number of a line that is rather long/'; touch done; exec sleep 100000
";

#[test]
fn a_slow_reader_gets_every_line_also_when_the_agent_starts_again() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("flood.yaml", &set("flood", 1, FLOOD)));
    cluster.wait_ready(&["flood-0"]);
    let mut command = cluster.command(&["logs", "-f", "flood-0"]);
    let mut client = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(client.stdout.take().expect("stdout is a pipe")).lines();
    let mut read_to = |first: u32, last: u32| {
        for number in first..=last {
            let line = lines.next().expect("the log goes on").expect("the log is text");
            assert_eq!(line, format!("{number} is the number of a line that is rather long"));
        }
    };
    // Lines are kept only for a reader that is there already.
    read_to(0, 0);
    cluster.ok(&["exec", "flood-0", "--", "touch", "go"]);
    read_to(1, 1);
    // It reads nothing while everything else is written.
    cluster.wait("all is written", || cluster.run(&["exec", "flood-0", "--", "test", "-e", "done"]).code == Some(0));
    read_to(2, 100_000);
    let node = cluster.node_of("flood-0");
    cluster.ok(&["fault", "kill", &node]);
    cluster.ok(&["fault", "restart", &node]);
    read_to(100_001, 300_000);
    // The container writes nothing more, and yet the client ends with its reader.
    drop(lines);
    let mut said = String::new();
    client.stderr.take().expect("stderr is a pipe").read_to_string(&mut said).expect("stderr is text");
    client.wait_in_time().expect("a child can be waited for");
    // If the restart takes long, the client says that it waits.
    assert!(said.lines().all(|line| line.ends_with("; still trying")), "nothing is missing: {said}");

    // Without a reader, only the end was kept.
    let said = cluster.run(&["logs", "flood-0", "--tail=290000"]);
    let first = said.stdout.lines().next().and_then(|line| line.split(' ').next()).expect("a line");
    let missing = first.parse::<u32>().expect("a number") - 10_001;
    assert!(missing == 0 || said.stderr.contains(&format!("warning: flood-0: {missing} lines (")), "{}", said.stderr);
    assert_eq!(cluster.run(&["logs", "flood-0", "--tail=1000"]).stderr, "");
}
