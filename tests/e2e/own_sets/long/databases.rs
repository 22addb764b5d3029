//! Databases of an ordinary user, from image archives and manifests as people publish them, through each exit of a hold.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::harness::{SHORT_LEASE, eventually};
use crate::own_sets::*;
use crate::pod_networks::outside::on_machine;

const PATIENCE: Duration = Duration::from_secs(120);

/// A database with the members `db-0` to `db-2`. Commands are words; KEY stands for a key.
struct Database {
    /// Files that this machine must have.
    programs: Vec<String>,
    manifest: &'static str,
    /// Is repeated in `db-0` until it succeeds.
    set_up: Vec<&'static str>,
    /// Stores a key with itself as its value, in `db-0`.
    write: Vec<&'static str>,
    /// Prints the value of a key, in any member.
    read: Vec<&'static str>,
}

impl Database {
    fn goes_through_each_exit(&self, image: &Value) {
        self.programs.iter().for_each(|program| needs::file(program));
        needs::file("/usr/bin/newuidmap");
        on_machine(&[&SHORT_LEASE[..], &["--servers=1"]].concat(), |cluster| {
            make_image(cluster, "image.tar", image);
            cluster.ok(&["image", "load", &cluster.working_dir().join("image.tar").display().to_string()]);
            apply(cluster, self.manifest);
            ok(cluster, "rollout status sts/db --timeout=120s");
            until(cluster, "db-0", &self.set_up, "", "");
            until(cluster, "db-0", &self.write, "key0", "");
            let exits = [
                ("db-1", "delete pod db-1 --force --grace-period=0"),
                ("db-2", "delete node NODE"),
                ("db-0", "fault restart NODE --new-boot"),
            ];
            for (number, (pod, exit)) in (1..).zip(exits) {
                lose_machine(cluster, pod, exit);
                until(cluster, "db-0", &self.write, &format!("key{number}"), "");
                for key in ["key0".to_owned(), format!("key{number}")] {
                    until(cluster, pod, &self.read, &key, &key);
                }
            }
        });
    }
}

/// Repeats a command in a pod until it succeeds, and prints a text.
#[track_caller]
fn until(cluster: &Cluster, pod: &str, command: &[&str], key: &str, expected: &str) {
    let words: Vec<String> = command.iter().map(|word| word.replace("KEY", key)).collect();
    let (arguments, mut said) =
        (["exec", pod, "--"].into_iter().chain(words.iter().map(String::as_str)).collect::<Vec<_>>(), None);
    let succeeds = || {
        let said = said.insert(cluster.run(&arguments));
        said.code == Some(0) && said.stdout.contains(expected)
    };
    assert!(
        eventually(PATIENCE, succeeds),
        "{words:?} in {pod}: {said:#?}\n{}",
        cluster.run(&["logs", pod, "--tail=20"]).stdout
    );
}

/// Ends the agent and the pod on a node, so that the assertion of an exit is true, and takes that exit.
fn lose_machine(cluster: &Cluster, pod: &str, exit: &str) {
    let (node, uid, process) = (cluster.node_of(pod), cluster.uid(pod), cluster.process_of(pod));
    ok(cluster, &format!("fault kill {node}"));
    kill_process(Pid::from_raw(process).expect("a pid"), Signal::KILL).expect("it runs");
    ok(cluster, &format!("wait pod/{pod} --for=condition=Held --timeout=60s"));
    ok(cluster, &exit.replace("NODE", &node));
    if !exit.contains("--new-boot") {
        ok(cluster, &format!("fault restart {node} --new-boot"));
    }
    let is_replaced = eventually(PATIENCE, || cluster.is_replaced(pod, &uid));
    assert!(is_replaced, "{}{}", ok(cluster, "why"), cluster.run(&["logs", pod, "--tail=20"]).stdout);
}

/// A layer with a shell, some tools, and the user `db`.
fn base_layer() -> Value {
    let tools = ["sh", "cat", "rm", "grep", "sed", "sleep", "chmod", "mkdir", "getent", "cut"]
        .map(|name| format!("/bin/{name}"));
    let files = json!({"/etc/passwd": "root:x:0:0::/root:/bin/sh\ndb:x:999:999::/data:/bin/sh\n", "/etc/group": "root:x:0:\ndb:x:999:\n"});
    json!({"programs": tools, "files": files, "owned": {"/data": 999, "/var/run/postgresql": 999}})
}

#[test]
#[ignore = "needs Redis, root, user namespaces, python3, ip and newuidmap"]
fn a_redis_cluster_keeps_its_keys() {
    let create = "redis-cli cluster info | grep -q cluster_state:ok || { redis-cli --cluster create --cluster-yes \
        $(for n in 0 1 2; do getent hosts db-$n.db | sed 's/ .*/:6379/'; done); false; }";
    let redis = Database {
        programs: vec!["/usr/bin/redis-server".to_owned(), "/usr/bin/redis-cli".to_owned()],
        manifest: include_str!("../manifests/redis-cluster.yaml"),
        set_up: vec!["sh", "-c", create],
        write: vec!["sh", "-c", "redis-cli -c set KEY KEY | grep -x OK"],
        read: vec!["redis-cli", "-c", "get", "KEY"],
    };
    let config = json!({"Cmd": ["redis-server"], "WorkingDir": "/data", "User": "db"});
    redis.goes_through_each_exit(
        &json!({"name": "redis:7", "config": config, "layers": [base_layer(), {"programs": redis.programs}]}),
    );
}

#[test]
#[ignore = "needs etcd, root, user namespaces, python3, ip and newuidmap"]
fn three_members_of_etcd_keep_their_keys() {
    let etcd = Database {
        programs: vec!["/usr/bin/etcd".to_owned(), "/usr/bin/etcdctl".to_owned()],
        manifest: include_str!("../manifests/etcd.yaml"),
        set_up: vec!["etcdctl", "endpoint", "health"],
        write: vec!["etcdctl", "put", "KEY", "KEY"],
        read: vec!["etcdctl", "get", "--consistency=s", "--print-value-only", "KEY"],
    };
    // As the published image, it has no shell.
    let config = json!({"Cmd": ["/usr/bin/etcd"], "Env": ["ETCDCTL_API=3"]});
    etcd.goes_through_each_exit(
        &json!({"name": "example.com/etcd:v3", "config": config, "layers": [{"programs": etcd.programs}]}),
    );
}

const POSTGRES_ENTRYPOINT: &str = r#"#!/bin/sh -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --username=postgres --no-sync --locale=C
    echo "host all,replication all all $POSTGRES_HOST_AUTH_METHOD" >> "$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
fi
chmod 700 "$PGDATA"
exec "$@"
"#;

#[test]
#[ignore = "needs PostgreSQL, root, user namespaces, python3, ip and newuidmap"]
fn postgresql_and_its_replicas_keep_their_rows() {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let version = versions.map(|entry| entry.file_name().display().to_string()).max().unwrap_or_default();
    let top = format!("/usr/lib/postgresql/{version}");
    let files = [
        "bin/postgres",
        "bin/initdb",
        "bin/psql",
        "bin/pg_basebackup",
        "bin/pg_isready",
        "lib/plpgsql.so",
        "lib/dict_snowball.so",
        "lib/libpqwalreceiver.so",
    ];
    let sql = |statement| vec!["psql", "-U", "postgres", "-qAt", "-v", "ON_ERROR_STOP=1", "-c", statement];
    let postgresql = Database {
        programs: files.iter().map(|file| format!("{top}/{file}")).collect(),
        manifest: include_str!("../manifests/postgresql.yaml"),
        set_up: sql("create table if not exists kept (key text)"),
        write: sql("insert into kept values ('KEY')"),
        read: sql("select key from kept where key = 'KEY'"),
    };
    let layer = json!({
        "programs": postgresql.programs,
        "trees": [format!("/usr/share/postgresql/{version}"), "/usr/share/zoneinfo/UTC"],
        "files": {"/usr/local/bin/docker-entrypoint.sh": POSTGRES_ENTRYPOINT},
    });
    let env = [format!("PATH={top}/bin:/usr/local/bin:/bin"), "PGDATA=/data/pg".to_owned()];
    let config = json!({"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "Env": env, "User": "db", "StopSignal": "SIGINT"});
    postgresql
        .goes_through_each_exit(&json!({"name": "postgres:latest", "config": config, "layers": [base_layer(), layer]}));
}
