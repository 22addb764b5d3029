//! Each cause is named for a real program, and its remedy is tried.

use super::databases::{place_with_client, run_mine};
use crate::experiments::application::{FLAGS, front, redis};
use crate::experiments::outcomes::repeat_while_passing;
use crate::experiments::results::result_of;
use crate::experiments::search::place_with;
use crate::experiments::*;
use crate::needs;

/// One server, which runs a line of the shell with the flags `{flags}`.
const SERVER: &str = "
cluster: {servers: 1, nodes: 1, storage-class: fuse, profile: kubernetes}
with: {flags: '', fault: fault crash pod/db-0, dir: /data}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    selector: {matchLabels: {app: db}}
    volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}}}]
    template:
      metadata: {labels: {app: db}}
      spec:
        volumes: [{name: scratch, emptyDir: {}}]
        containers:
        - name: main
          image: debian
          command: [bash, -ec, 'LINE {flags}']
          volumeMounts: [{name: data, mountPath: /data}, {name: scratch, mountPath: /scratch}]
load: [{name: writes, model: set, in: pods -l app=db, client: 'CLIENT', every: 20ms, timeout: 4s, settle: 3s}]
steps: [{at: 3s, when: writes, do: '{fault}'}]
expect: [{end: recovers}]
ready: 2m
rest: 2s
";
const REDIS: &str = "exec redis-server --dir {dir}";
/// PostgreSQL refuses to be root, which the first user of a sandbox is.
const POSTGRESQL: &str =
    "cd /data; PATH=$(echo /usr/lib/postgresql/*/bin):$PATH; as=\"unshare --user --map-user=65534 --map-group=65534\";
  [ -e pg/PG_VERSION ] || $as initdb -D pg -U postgres -A trust; rm -f pg/postmaster.pid;
  exec $as postgres -D pg -c unix_socket_directories= -c dynamic_shared_memory_type=mmap -c wal_writer_delay=10s";
const MARIADB: &str = "all=\"--no-defaults --user=root --datadir=/data/db --innodb-log-file-size=8M\";
  [ -e /data/done ] || { mariadb-install-db $all --auth-root-authentication-method=normal; touch /data/done; sync; };
  exec mariadbd $all --socket=/tmp/socket";
const POWER_LOSS: &str = "--with 'fault=fault power-loss node of pod/db-0'";

fn server(line: &str, client: &str) -> Cluster {
    let line: Vec<&str> = line.lines().map(str::trim).collect();
    place_with(&SERVER.replace("LINE", &line.join(" ")).replace("CLIENT", client))
}

fn causes(said: &Said) -> Vec<&str> {
    said.stdout.lines().filter_map(|line| line.strip_prefix("cause: ")).collect()
}

/// The run with the flags `broken` has only causes with these beginnings, and the one with `mended` passes.
#[track_caller]
fn assert_mends(place: &Cluster, broken: &str, expected: &[&str], mended: &str) {
    let said = repeat_while_passing(|| run_mine(place, broken));
    let causes = causes(&said);
    let are_expected = causes.iter().zip(expected).all(|(cause, beginning)| cause.starts_with(beginning));
    assert!(said.code == Some(1) && causes.len() == expected.len() && are_expected, "{said:#?}");
    let said = run_mine(place, mended);
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server, user namespaces and /dev/fuse"]
fn redis_needs_a_log_that_it_syncs() {
    let place = server(REDIS, "redis://localhost");
    let log = "--with 'flags=--appendonly yes'";
    let always = "--with 'flags=--appendonly yes --appendfsync always'";
    assert_mends(&place, "", &["appendonly is no (no ConfigMap or argument sets it)"], always);
    let always = format!("{POWER_LOSS} {always}");
    assert_mends(&place, POWER_LOSS, &["appendonly is no"], &always);
    assert_mends(&place, &format!("{POWER_LOSS} {log}"), &["appendfsync is everysec"], &always);
}

#[test]
#[ignore = "needs redis-server, user namespaces and /dev/fuse"]
fn data_needs_a_claim() {
    let place = server(REDIS, "redis://localhost");
    let log = "--with 'flags=--appendonly yes --appendfsync always'";
    assert_mends(&place, &format!("{log} --with dir=/tmp"), &["the data directory /tmp is in no volume"], log);
    let deletion = "--with 'fault=delete pod db-0'";
    let cause = "the data directory /scratch is in the emptyDir scratch";
    assert_mends(&place, &format!("{deletion} --with dir=/scratch"), &[cause], deletion);
}

#[test]
#[ignore = "needs postgresql, user namespaces and /dev/fuse"]
fn postgresql_must_sync_its_commits() {
    let place = server(POSTGRESQL, "postgresql://postgres@localhost/postgres");
    let cause = "synchronous_commit is off (see the arguments of container main)";
    assert_mends(&place, "--with 'flags=-c synchronous_commit=off'", &[cause], "");
    assert_mends(&place, &format!("{POWER_LOSS} --with 'flags=-c fsync=off'"), &["fsync is off"], POWER_LOSS);
}

#[test]
#[ignore = "needs mariadb-server, user namespaces and /dev/fuse"]
fn mariadb_must_sync_both_logs() {
    let place = server(MARIADB, "mysql://root@localhost/holdfast");
    let with = |flags: &str| format!("{POWER_LOSS} --with 'flags={flags}'");
    assert_mends(
        &place,
        &with("--innodb-flush-log-at-trx-commit=2"),
        &["innodb_flush_log_at_trx_commit is 2"],
        POWER_LOSS,
    );
    assert_mends(&place, &with("--log-bin=log"), &["sync_binlog is 0"], &with("--log-bin=log --sync-binlog=1"));
}

#[test]
#[ignore = "needs patroni, postgresql and user namespaces"]
fn patroni_keeps_all_rows_only_if_it_is_synchronous() {
    let place =
        place_with_client("patroni", "client: postgresql://postgres@localhost/postgres?target_session_attrs=primary");
    assert_mends(&place, "", &["synchronous_standby_names is empty"], "--with synchronous=true");
    let local =
        read(&place, "mine.yaml").replace("shared_buffers: 16MB", "shared_buffers: 16MB, synchronous_commit: local");
    place.file("mine.yaml", &local);
    let said = run_mine(&place, "--with synchronous=true");
    assert!(matches!(causes(&said)[..], [only] if only.starts_with("synchronous_commit is local")), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_primary_of_redis_that_needs_a_replica_loses_only_the_first_seconds_of_a_partition() {
    let place = place_with_client("redis-sentinel", "client: redis://localhost?target_session_attrs=primary");
    let lost = |said: &Said| result_of(&place, said)["measures"]["lostWrites"].as_u64().unwrap_or(0);
    let before = run_mine(&place, "--with heal=25s");
    let is_named = |beginning: &str| causes(&before).iter().any(|cause| cause.starts_with(beginning));
    assert!(is_named("two primaries at once") && is_named("min-replicas-to-write is 0"), "{before:#?}");
    let flags = "--min-replicas-to-write 1 --min-replicas-max-lag 2 --protected-mode";
    place.file("mine.yaml", &read(&place, "mine.yaml").replace("--protected-mode", flags));
    let after = run_mine(&place, "--with heal=25s");
    assert!(lost(&after) * 2 < lost(&before) && !after.stdout.contains("min-replicas-to-write is"), "{after:#?}");
}

/// Checks a server of Redis with these further fields of its container, and returns the output.
fn check(line: &str, fields: &str, flags: &str) -> Said {
    let place = Cluster::prepared(&[]);
    place.file("db.yaml", &(redis("db", 1, line, fields) + &front("db")));
    alone(&place, &format!("check db.yaml --nodes 1 --times 1 --timeout 20s {FLAGS} {flags}"))
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_slow_start_needs_a_patient_startup_probe() {
    // Only a restart is slow.
    let line = "trap exit TERM; [ -e /data/appendonlydir ] && { sleep 8 & wait; }; exec redis-server --dir /data --protected-mode no --appendonly yes --appendfsync always";
    let probe = |kind: &str, failures: u32| {
        format!("{kind}Probe: {{tcpSocket: {{port: 6379}}, periodSeconds: 1, failureThreshold: {failures}}}")
    };
    for kind in ["liveness", "startup"] {
        let said = check(line, &probe(kind, 4), "--events crash-primary --profile quick");
        let note = format!("a container of db-0 was killed by its {kind} probe; that is the cause only if");
        assert!(said.code == Some(1) && said.stdout.contains(&note) && causes(&said).is_empty(), "{said:#?}");
    }
    let said = check(line, &format!("{}, {}", probe("liveness", 4), probe("startup", 30)), "--events crash-primary");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server, root and control groups"]
fn a_recovery_needs_its_memory() {
    needs::root();
    let line = "[ -e /data/appendonlydir ] && { dd if=/dev/zero of=/dev/null bs=100M count=1 || exit; }; exec redis-server --dir /data --protected-mode no --appendonly yes --appendfsync always";
    let with_limit = |limit: &str| {
        check(line, &format!("resources: {{limits: {{memory: {limit}}}}}"), "--events crash-primary --profile quick")
    };
    let said = with_limit("64Mi");
    assert!(
        said.code == Some(1) && said.stdout.contains("cause: container main of db-0 was killed at its memory limit"),
        "{said:#?}"
    );
    let said = with_limit("256Mi");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_deployment_must_stop_its_old_server_first() {
    let manifests = "
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  strategy: {type: STRATEGY}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: main
        image: debian
        command: [redis-server, --dir, /data, --protected-mode, 'no']
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, initialDelaySeconds: 2}
        volumeMounts: [{name: data, mountPath: /data}]
";
    for (strategy, code) in [("RollingUpdate", 1), ("Recreate", 0)] {
        let place = Cluster::prepared(&[]);
        place.file("db.yaml", &(manifests.replace("STRATEGY", strategy) + &front("db")));
        let said = alone(&place, &format!("check db.yaml --events rolling-restart {FLAGS}"));
        let is_named =
            said.stdout.lines().any(|line| line.contains("cause: ") && line.contains("ran on the same volume"));
        assert_eq!((said.code, is_named), (Some(code), code == 1), "{said:#?}");
    }
}
