//! `check` finds the way to servers that demand TLS, a certificate of the client, or an unusual login.

use std::process::Command;

use time_limit::CommandInTime as _;

use super::super::application::{FLAGS, front, place_with, redis};
use super::super::results::{found, table_of};
use super::super::{alone, read};
use crate::harness::Cluster;

const MARIADB: &str = "all=\"--no-defaults --user=root --datadir=/data/db --innodb-log-file-size=8M\";
    [ -d /data/db ] || mariadb-install-db $all --skip-test-db;
    exec mariadbd $all --socket=/data/socket --skip-name-resolve --init-file=/tls/init.sql --plugin-load-add=auth_ed25519
    --ssl-ca=/tls/tls.crt --ssl-cert=/tls/tls.crt --ssl-key=/tls/tls.key";
const WITH_CERTIFICATE: (&str, &str) = ("transport", "certificate of the Secret tls");

/// The server has a certificate for `postgres` in `/tls`, which is also its authority and that of the client.
/// `expected` is a subject, and a part of the value that the check must find for it.
fn assert_passes(line: &str, port: &str, key: &str, login: &str, expected: (&str, &str)) {
    let fields = "env: [{name: MARIADB_ROOT_PASSWORD, value: sesame-42}], readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}";
    let set = redis("db", 1, &line.replace('\n', " "), fields)
        .replace("volumeMounts: [", "volumeMounts: [{name: tls, mountPath: /tls}, ")
        .replace("      containers:", "      volumes: [{name: tls, secret: {secretName: tls}}]\n      containers:")
        .replace("64Mi", "512Mi");
    let place = Cluster::prepared(&[]);
    let request = format!("req -x509 -nodes -keyout tls.key -out tls.crt -subj /CN=postgres -newkey {key}");
    let made = Command::new("openssl").args(request.split(' ')).current_dir(place.working_dir()).output_in_time();
    assert!(made.expect("openssl starts").status.success());
    let data = serde_json::json!({"tls.crt": read(&place, "tls.crt"), "tls.key": read(&place, "tls.key"),
        "init.sql": format!("CREATE OR REPLACE USER root {login};\nGRANT ALL ON *.* TO root;\n")});
    let secret = format!("---\n{{apiVersion: v1, kind: Secret, metadata: {{name: tls}}, stringData: {data}}}\n");
    place.file("db.yaml", &((set + &front("db")).replace("6379", port) + &secret));
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 --profile quick {FLAGS}"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let table = table_of(&place, &said);
    assert!(found(&table, expected.0).0.contains(expected.1), "{said:#?}");
    assert_eq!(found(&table, "entrance").0, format!("front:{port}"));
}

fn postgresql(method: &str) -> String {
    format!(
        "cd /data; PATH=$(echo /usr/lib/postgresql/*/bin):$PATH; as=\"unshare --user --map-user=65534 --map-group=65534\";
        [ -e pg/PG_VERSION ] || $as initdb -D pg -U postgres --no-sync; install -m 600 /tls/tls.key pg/server.key;
        cp /tls/tls.crt pg/server.crt; echo hostssl all all all {method} > pg/pg_hba.conf; rm -f pg/postmaster.pid;
        exec $as postgres -D pg -h 0.0.0.0 -c ssl=on -c ssl_ca_file=server.crt -c unix_socket_directories= -c dynamic_shared_memory_type=mmap"
    )
}

#[test]
#[ignore = "needs redis-server, openssl and user namespaces"]
fn redis_with_tls_demands_a_certificate_by_default() {
    let line = "exec redis-server --dir /data --protected-mode no --port 0 --tls-port 6379
        --tls-cert-file /tls/tls.crt --tls-key-file /tls/tls.key --tls-ca-cert-file /tls/tls.crt";
    assert_passes(line, "6379", "rsa:2048", "", WITH_CERTIFICATE);
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn redis_with_a_named_user_that_may_not_run_dangerous_commands() {
    let line = "exec redis-server --dir /data --appendonly yes --user default off
        --user shop on \">sesame-42\" allkeys +@all -@dangerous";
    let fields = "env: [{name: REDIS_USERNAME, value: shop}, {name: REDIS_PASSWORD, value: sesame-42}]";
    let place = place_with(&[("db.yaml", redis("db", 1, &line.replace('\n', " "), fields) + &front("db"))]);
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 --profile quick {FLAGS}"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let table = table_of(&place, &said);
    assert_eq!((found(&table, "user"), found(&table, "entrance").0), (("shop", "REDIS_USERNAME"), "front:6379"));
}

#[test]
#[ignore = "needs postgresql, openssl and user namespaces"]
fn postgresql_with_a_key_of_p_521() {
    assert_passes(&postgresql("trust"), "5432", "ec -pkeyopt ec_paramgen_curve:P-521", "", ("protocol", "postgresql"));
}

#[test]
#[ignore = "needs postgresql, openssl and user namespaces"]
fn postgresql_with_a_certificate_as_the_login() {
    assert_passes(&postgresql("cert"), "5432", "rsa:2048", "", WITH_CERTIFICATE);
}

#[test]
#[ignore = "needs mariadb-server, openssl and user namespaces"]
fn mariadb_with_its_usual_logins() {
    for (login, expected) in [
        ("IDENTIFIED VIA ed25519 USING PASSWORD('sesame-42')", ("password", "accepted")),
        ("IDENTIFIED BY 'sesame-42' REQUIRE SSL", ("password", "accepted")),
        ("IDENTIFIED BY 'sesame-42' REQUIRE X509", WITH_CERTIFICATE),
    ] {
        assert_passes(MARIADB, "3306", "rsa:2048", login, expected);
    }
}
