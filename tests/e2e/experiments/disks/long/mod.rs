//! The class `fuse` against ext4, real databases and the search.

use std::collections::BTreeSet;

use super::super::outcomes::{Verdict, assert_verdict};
use super::crash_states::{search, with_stores};
use super::*;

/// Runs a scenario with 30 power losses, which take turns among these operations.
fn survives(database: &str, operations: &[&str]) {
    let step = |operation| {
        format!(
            "- {{after: 300ms, when: recovers, within: 2m, do: fault power-loss n1 --after '{operation}' --wait 2m}}\n"
        )
    };
    let steps: String = operations.iter().cycle().take(30).map(step).collect();
    with_machine(&[], |place| {
        place.file("db.yaml", &format!("{}steps:\n{steps}", scenario(database, ", storage-class: fuse")));
        assert_verdict(&place, &alone(&place, "experiment run db.yaml"), Verdict::Kept);
        assert_eq!(result(&place, "db-1")["disks"].as_array().map(Vec::len), Some(30));
    });
}

/// The scenario for an entry of `databases.yaml`, without steps.
fn scenario(database: &str, cluster_fields: &str) -> String {
    let all = api::manifest::parse_value("", include_str!("databases.yaml")).expect("it is YAML");
    let [start, ready, add, read] = ["start", "ready", "add", "read"].map(|field| &all[database][field]);
    format!(
        "cluster: {{servers: 1, nodes: 1{cluster_fields}}}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {{name: db}}
  spec:
    serviceName: db
    selector: {{matchLabels: {{app: db}}}}
    template:
      metadata: {{labels: {{app: db}}}}
      spec:
        terminationGracePeriodSeconds: 1
        securityContext: {{runAsUser: 65534, runAsGroup: 65534}}
        containers:
        - name: db
          image: busybox
          workingDir: /data
          command: [bash, -ec, {start}]
          readinessProbe: {{exec: {{command: [sh, -c, {ready}]}}, periodSeconds: 1, timeoutSeconds: 10}}
          volumeMounts: [{{name: data, mountPath: /data}}]
    volumeClaimTemplates:
    - {{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOncePod], resources: {{requests: {{storage: 1Gi}}}}}}}}
ready: 3m
load:
- {{name: writes, model: set, in: pods -l app=db, clients: 2, every: 100ms, timeout: 10s, add: {add}, read: {read}}}
expect:
- {{always: writes, is: acknowledged-kept}}
- {{end: recovers}}
"
    )
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and postgresql"]
fn postgresql_survives_power_losses_at_its_operations() {
    survives(
        "postgresql",
        &[
            "sync pg/pg_wal/*",
            "sync pg/base/*",
            "rename",
            "create pg/base/*",
            "truncate pg/base/*",
            "remove pg/base/*",
            "sync *pg_control",
        ],
    );
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and sqlite3"]
fn sqlite_survives_power_losses_at_its_operations() {
    survives(
        "sqlite",
        &[
            "create *-journal",
            "sync *-journal",
            "sync .",
            "sync *.db",
            "remove *-journal",
            "sync *-wal",
            "truncate",
            "remove *-wal",
        ],
    );
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and etcd"]
fn etcd_survives_power_losses_at_its_operations() {
    survives("etcd", &["sync *.wal", "sync */db", "create *.snap", "sync *.snap"]);
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap, redis-server and postgresql"]
fn the_built_in_pairs_give_their_verdicts_without_root() {
    with_machine(&[], |place| {
        for (name, safe) in [("redis", "appendfsync=always"), ("postgresql", "synchronous_commit=on")] {
            assert_verdict(&place, &alone(&place, &format!("experiment run {name}-power-loss")), Verdict::Lost);
            assert_verdict(
                &place,
                &alone(&place, &format!("experiment run {name}-power-loss --with {safe}")),
                Verdict::Kept,
            );
        }
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_search_finds_a_store_that_removes_its_log_before_its_table_is_synced() {
    with_machine(&[], |place| {
        place.file("store.yaml", &scenario("store", ""));
        let plain = alone(&place, "experiment search store.yaml --for 1s");
        assert!(plain.stdout.contains("--kinds power-loss` gives fuse"), "{plain:#?}");
        let said =
            alone(&place, "experiment search store.yaml --kinds power-loss --for 5m --repeats 1 --save found.yaml");
        assert_verdict(&place, &said, Verdict::Lost);
        let found = read(&place, "found.yaml");
        assert!(found.contains("storage-class: fuse") && found.contains("remove log"), "{found}");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, loop devices and python3"]
fn a_power_loss_leaves_only_states_that_ext4_allows() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    apply_pod(&cluster, &["fuse", "loop"]);
    let mut results = Vec::new();
    for seed in 0..30 {
        let run = |verb| {
            ["/fuse", "/loop"].map(|dir| {
                cluster.ok(&["exec", "web-0", "--", needs::PYTHON, "-c", FILES, verb, dir, &seed.to_string()])
            })
        };
        run("write");
        let said = lose_power(&cluster);
        let is_equal = in_volume(&cluster, "web-0", &format!("diff -r /fuse/{seed} /loop/{seed}")).code == Some(0);
        results.push((run("check"), is_equal, said.contains("directory change")));
    }
    // Not all results are equal: ext4 writes some data at moments of its own.
    let equal_losses = results.iter().filter(|(found, is_equal, _)| *found == ["lost\n"; 2] && *is_equal);
    assert!(
        equal_losses.clone().count() >= 10 && equal_losses.clone().any(|(.., has_undone)| *has_undone),
        "{results:?}"
    );
}

#[test]
#[ignore = "needs root, /dev/fuse, loop devices and python3"]
fn each_kind_of_state_that_ext4_leaves_can_be_left_by_the_model() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    apply_pod(&cluster, &["fuse", "loop"]);
    let (mut of_model, mut of_ext4) = (BTreeSet::new(), BTreeSet::new());
    for (seed, ending) in ["none", "writeback", "commit", "sync"].into_iter().cycle().take(8).enumerate() {
        let run = |verb: &str, class: &str, more: &[&str]| {
            let [dir, seed] = [format!("/{class}/{seed}"), seed.to_string()];
            let words = ["exec", "web-0", "--", needs::PYTHON, "-c", include_str!("../states.py"), verb, &dir, &seed];
            cluster.ok(&[&words, more].concat())
        };
        // A `syncfs` of any volume also syncs those of the class `fuse`.
        for class in ["loop", "fuse"] {
            run("change", class, &[ending]);
        }
        lose_power(&cluster);
        of_model.extend(run("look", "fuse", &[]).lines().map(str::to_owned));
        of_ext4.extend(run("look", "loop", &[]).lines().map(str::to_owned));
    }
    assert!(of_model.contains("append: with zeros") && of_ext4.len() > 16, "{of_model:?}\n{of_ext4:?}");
    // The class `fuse` keeps the data here. The tests of `disk-model` find this state among the crash states.
    of_ext4.remove("shorten: as before, but with zeros in the rest of the block");
    assert_eq!(&of_ext4 - &of_model, [].into());
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn the_crash_states_show_each_classic_mistake_and_no_other() {
    with_stores(|place| {
        for (mistake, text) in [
            ("torn-tail", "no sync would prevent"),
            ("overwrite", "no sync would prevent"),
            ("index-first", "missing sync: of log, before `write index"),
            ("no-barrier", "missing sync: of log, before `write index"),
            ("unsynced-segment", "missing sync: of the directory ."),
        ] {
            search(place, &format!("--with mistake={mistake}"), 1, &[text]);
            search(place, &format!("--with mistake={mistake} --with version=right --for 20s"), 0, &["nothing found"]);
        }
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_search_goes_on_after_states_on_which_the_server_keeps_exiting() {
    with_stores(|place| {
        search(place, "--with size=30 --accept crash-states:no-recovery --for 1m", 0, &["states were tried"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_search_finds_a_store_that_repeats_a_failed_sync() {
    with_stores(|place| {
        let line =
            "experiment search stores.yaml --kinds fail-sync --repeats 0 --shrink-for 0s --with mistake=repeated-sync";
        assert_verdict(place, &alone(place, &format!("{line} --for 5m")), Verdict::Lost);
        let said = alone(place, &format!("{line} --for 40s --with version=right"));
        assert!(said.code == Some(0) && said.stdout.contains("fail-sync db-0 at `sync log`"), "{said:#?}");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and 2 GiB of disk"]
fn a_gibibyte_of_unsynced_data_takes_less_than_100_mib_of_memory() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        shell(cluster, "truncate -s 1G large && sync large && dd if=/dev/zero of=large bs=1M count=1024 conv=notrunc");
        let status = std::fs::read_to_string(format!("/proc/{}/status", daemons(cluster)[0])).unwrap();
        let peak_kib: u64 =
            status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).unwrap().parse().unwrap();
        assert!(peak_kib < 100 << 10, "{status}");
    });
}
