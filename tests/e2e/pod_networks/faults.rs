//! Faults between nodes and between pods.

use local_cluster::{Layout, record};

use super::*;

/// For each fault so far, whether it has had a hit.
fn hits(cluster: &Cluster) -> Vec<Option<bool>> {
    let layout = Layout::open(std::path::Path::new(&cluster.data_dir())).expect("the cluster has a directory");
    let faults = record::recorded_faults(&layout).expect("the faults are recorded");
    let hits = record::hits(&layout, &faults).expect("the hits can be read");
    faults.iter().map(|fault| hits.get(&fault.id).copied()).collect()
}

fn is_silent(cluster: &Cluster, pod: &str, host: &str) -> bool {
    peer(cluster, pod, &format!("ask {host} 80 0.3")) == "silence"
}

/// How many datagrams with this text a pod has received. It is asked after a last one has passed.
pub(super) fn received(cluster: &Cluster, pod: &str, text: &str) -> usize {
    let mark = format!("after-{text}");
    assert_eq!(peer(cluster, pod, &format!("ask localhost 80 30 {mark}")), pod);
    cluster.wait("the log is complete", || cluster.ok(&["logs", pod]).contains(&mark));
    cluster.ok(&["logs", pod]).lines().filter(|line| *line == text).count()
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn traffic_between_nodes_is_cut_delayed_and_lost() {
    with_peers(|cluster| {
        fault(cluster, "partition n1 --from n2 --one-way in");
        assert_eq!(peer(cluster, "web-0", "ask web-1.web 80 0.3 out"), "silence");
        assert_eq!(peer(cluster, "web-1", "ask web-0.web 80 0.3 in"), "silence");
        assert_eq!((received(cluster, "web-1", "out"), received(cluster, "web-0", "in")), (1, 0));
        assert_eq!(peer(cluster, "web-0", "ask web-2.web"), "web-2");
        fault(cluster, "heal n1");

        let trip = || peer(cluster, "web-0", "trip web-1.web").parse::<u64>().expect("milliseconds");
        assert_eq!(fault(cluster, "delay n1 50ms --jitter 10ms --from n2"), "n1 is delayed by 50 ± 10 ms from n2\n");
        assert!(80 <= trip());
        fault(cluster, "heal");
        cluster.wait("the delay has ended", || trip() < 80);

        fault(cluster, "bandwidth n1 20k --from n2 --one-way out");
        assert!(500 <= peer(cluster, "web-0", "send web-1.web 20000").parse::<u64>().expect("milliseconds"));
        fault(cluster, "clear");

        fault(cluster, "loss n1 50% --from n2");
        assert!(fault(cluster, "list").contains("n1 is losing 50% of the packets to and from n2"));
        peer(cluster, "web-0", "burst web-1.web");
        fault(cluster, "clear");
        assert!((15..85).contains(&received(cluster, "web-1", "burst")));

        let (on_machine, first) = (reached_at(cluster, "web-0", "80/TCP"), address(cluster, "web-0"));
        fault(cluster, "partition n1");
        assert_eq!(peer_here(&format!("ask {on_machine} 0.3")), "silence");
        assert!(is_silent(cluster, "web-1", &first) && is_silent(cluster, "web-1", &first.replacen("127", "10", 1)));
        fault(cluster, "heal");
        assert_eq!(peer_here(&format!("ask {on_machine}")), "web-0");
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_fault_of_a_pod_applies_on_its_node_through_services_and_to_its_successor() {
    with_peers(|cluster| {
        fault(cluster, "partition pod/web-0 --from pod/web-2");
        assert!(is_silent(cluster, "web-0", "web-2.web"));
        assert_eq!(peer(cluster, "web-0", "ask second"), "web-1");
        fault(cluster, "partition pod/web-1 --from pod/web-0");
        assert!(is_silent(cluster, "web-0", "second"));
        assert_eq!(peer(cluster, "web-2", "ask second"), "web-1");
        fault(cluster, "heal pod/web-0");
        assert_eq!(peer(cluster, "web-0", "ask web-2.web"), "web-2");

        fault(cluster, "partition pod/web-2");
        let uid = cluster.uid("web-2");
        cluster.ok(&["delete", "pod", "web-2"]);
        cluster.wait("its probes pass the partition", || cluster.is_replaced("web-2", &uid));
        assert!(
            ["web-0.web", "web-1.web", "host.holdfast.internal"].iter().all(|host| is_silent(cluster, "web-2", host))
        );

        assert!(cluster.refused(&["fault", "partition", "pod/web-7"]).contains("not found"));
        assert!(cluster.refused(&["fault", "partition", "pod/web-0", "--from", "s1"]).contains("no link"));
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn packets_on_their_way_arrive_when_their_fault_ends() {
    with_peers(|cluster| {
        let table = [
            ("delay pod/web-0 1h", "web-2", "clear"),
            ("delay n1 1h --from n2", "web-1", "heal n1"),
            ("delay pod/web-0 1h --port 80", "web-1", "delay pod/web-0 1ms --port 80"),
            ("bandwidth pod/web-0 1", "web-1", "heal pod/web-0"),
            ("bandwidth pod/web-0 1", "web-1", "clear"),
        ];
        for (number, (words, to, end)) in table.into_iter().enumerate() {
            // At one byte a second, it takes longer than the test waits.
            let word = format!("late-{number}-{}", "x".repeat(80));
            fault(cluster, words);
            assert_eq!(peer(cluster, "web-0", &format!("ask {to}.web 80 0.3 {word}")), "silence", "{words}");
            fault(cluster, end);
            cluster.wait(&format!("the datagram arrives after {words}"), || cluster.ok(&["logs", to]).contains(&word));
            fault(cluster, "clear");
        }
    });
}

#[test]
#[ignore = "needs user namespaces"]
fn a_real_cluster_and_the_simulator_run_the_same_faults() {
    let cluster = of_user(&[]);
    cluster.apply(&cluster.file("web.yaml", &crate::sets::writers(3)));
    cluster.wait_ready(&PODS);
    let scenario = "sets: {web: 3}
steps:
- {at: 0s, do: fault partition pod/web-0 --from pod/web-1 --one-way out}
- {at: 0s, do: fault delay n1 20ms --jitter 5ms --for 1s}
- {at: 0s, do: fault loss s1 2.5%}
- {at: 0s, do: fault loss pod/web-2 10% --from n2}
- {at: 1s, do: fault heal pod/web-0}
rest: 1s
";
    cluster.file("good.yaml", scenario);
    cluster.file("bad.yaml", &scenario.replace("web-2", "web-9"));
    for [verb, word] in [["experiment", "run"], ["experiment", "simulate"]] {
        cluster.ok(&[verb, word, "good.yaml"]);
        assert!(cluster.run(&[verb, word, "bad.yaml"]).stderr.contains("there is no pod \"web-9\""));
    }
    assert_eq!(fault(&cluster, "list"), "");
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn groups_of_pods_are_split_and_bridged() {
    with_peers(|cluster| {
        for (words, cut) in [
            ("split pod/web-0,pod/web-1", [false, true, true]),
            ("split pod/web-0 --from pod/web-1", [true, false, false]),
            ("bridge pods with app=web", [false, true, false]),
        ] {
            fault(cluster, words);
            for ((from, to), is_cut) in
                [("web-0", "web-1"), ("web-0", "web-2"), ("web-2", "web-1")].into_iter().zip(cut)
            {
                let (seconds, expected) = if is_cut { ("0.3", "silence") } else { ("30", to) };
                assert_eq!(
                    peer(cluster, from, &format!("ask {to}.web 80 {seconds}")),
                    expected,
                    "{words}: from {from}"
                );
            }
            fault(cluster, "heal");
        }
        assert!(cluster.refused(&["fault", "ring", "pods"]).contains("at least 4"));
        assert!(cluster.refused(&["fault", "split", "pods"]).contains("no pod is left"));
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_fault_of_one_port_leaves_the_others_alone() {
    with_peers(|cluster| {
        assert_eq!(fault(cluster, "partition pod/web-1 --port 79"), "pod/web-1 is partitioned (only port 79)\n");
        assert_eq!(peer(cluster, "web-0", "ask web-1.web 79 0.3"), "silence");
        assert_eq!(peer(cluster, "web-0", "ask second"), "web-1");
        fault(cluster, "partition pod/web-1 --port 80 --one-way out");
        assert!(is_silent(cluster, "web-0", "second") && is_silent(cluster, "web-1", "web-0.web"));
        assert_eq!(peer(cluster, "web-0", "ask web-1.web 78"), "Connection refused");
        assert_eq!(fault(cluster, "heal pod/web-1"), "ended 2 faults\n");

        for words in ["partition pod/web-1", "delay pod/web-1 1s", "loss pod/web-1 50% --from n2"] {
            let command = format!("fault {words} --port 53");
            let refusal = cluster.refused(&command.split(' ').collect::<Vec<_>>());
            assert!(refusal.contains("would not affect name lookups"), "{refusal}");
        }
        fault(cluster, "partition pod/web-1 --port 53 --from pods");
        assert_eq!(peer(cluster, "web-0", "ask web-1.web 53 0.3"), "silence");
    });
}

#[test]
#[ignore = "needs root, user namespaces, python3, and a kernel with CONFIG_INET_DIAG_DESTROY"]
fn a_reset_of_a_pod_reaches_both_ends_and_spares_localhost() {
    with_peers(|cluster| {
        // It has no connection yet, except for those of probes.
        fault(cluster, "reset pod/web-1");
        for (pod, target, error) in
            [("web-0", "web-1", "Connection reset by peer"), ("web-2", "web-2", "Software caused connection abort")]
        {
            std::thread::scope(|scope| {
                let holder = scope.spawn(|| peer(cluster, pod, "outlast web-1.web"));
                cluster.wait("it has connected", || cluster.ok(&["logs", pod]).contains("connected"));
                fault(cluster, &format!("reset pod/{target}"));
                assert_eq!(holder.join().unwrap(), format!("{pod}\n{error}\n{pod}"));
            });
            assert_eq!(peer(cluster, pod, "ask web-1.web"), "web-1");
        }
        assert_eq!(hits(cluster), [false, true, true].map(Some));
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn only_the_traffic_of_programs_hits_a_fault() {
    with_peers(|cluster| {
        // A new pod needs probes, and messages between its agent and the server.
        for words in ["partition pod/web-1", "delay n2 1ms", "delay n1 1ms --from s1", "clock n1 +1s"] {
            fault(cluster, words);
        }
        let uid = cluster.uid("web-1");
        cluster.ok(&["delete", "pod", "web-1"]);
        cluster.wait("its probes pass the partition", || cluster.is_replaced("web-1", &uid));
        assert_eq!(peer(cluster, "web-1", "ask localhost"), "web-1");
        assert_eq!(peer(cluster, "web-1", "resolve 127-70-1-5.default.pod.cluster.local."), "127.70.1.5");
        assert_eq!(hits(cluster), [Some(false), Some(false), Some(false), None]);
        fault(cluster, "clear");

        for words in ["delay n1 1ms --from s1", "loss pod/web-0 50% --from pod/web-2", "split pod/web-1"] {
            fault(cluster, words);
        }
        assert_eq!(peer(cluster, "web-0", "version_of_api"), "200");
        assert_eq!(hits(cluster)[4..], [true, false, false].map(Some));
        fault(cluster, "bandwidth n1 1Mi");
        assert_eq!(cluster.node_of("web-1"), "n2");
        peer(cluster, "web-0", "burst web-2.web");
        peer(cluster, "web-0", &format!("shout {} hello", address(cluster, "web-1")));
        cluster.wait("each fault has a hit", || hits(cluster)[4..] == [Some(true); 4]);
    });
}
