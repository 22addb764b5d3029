//! The client against a real PostgreSQL.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use super::contract::{self, txn};
use super::harness::{PASSWORD, Program, settings};
use super::proxy::Proxy;
use super::server::Server;
use crate::{Data, Isolation, Settings};

const PLAIN: &str = "postgresql://localhost:PORT?sslmode=disable";

fn create(url: &'static str) -> Server {
    let server = Server::new(url);
    fs::write(server.dir().join("password"), PASSWORD).unwrap();
    server.run("initdb -D data -U postgres --auth=scram-sha-256 --pwfile=password --no-sync --no-locale");
    server
}

fn start(server: &mut Server, options: &str) {
    server.start(&format!("postgres -D data -h 127.0.0.1 -p $PORT -k '' -B 16MB --fsync=off {options}"), Signal::QUIT);
}

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn a_server_that_demands_tls_keeps_all_kinds_of_data() {
    let mut server = create("postgresql://localhost:PORT");
    server.make_certificate();
    fs::write(server.dir().join("data/pg_hba.conf"), "hostssl all all all scram-sha-256\n").unwrap();
    start(&mut server, "--ssl=on --ssl_cert_file=../cert --ssl_key_file=../key");
    contract::logs_in(&server, "PostgreSQL ", "password authentication failed");
    contract::keeps_all_kinds_of_data(|data| server.settings_with("sslmode=require", data));
    Program::start(&server.settings_with("sslmode=disable", Data::Set)).fails(json!({"f": "status"}), "pg_hba.conf");

    server.execute("UPDATE lists SET v = '1,01,,x'");
    assert_eq!(
        Program::start(&server.settings(Data::Lists)).ok(txn(json!([["r", 1, null]])))[0][2],
        json!([1, "01", "", "x"])
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn outcomes_agree_with_the_data() {
    let mut server = create(PLAIN);
    start(&mut server, "");
    Program::start(&server.settings_with("sslmode=require", Data::Set))
        .fails(json!({"f": "status"}), "does not support TLS");
    contract::a_lost_response_is_unknown_only_after_the_commit(&server, "INSERT", "COMMIT");
    contract::a_missing_table_leaves_its_error(&server);
    contract::the_isolation_level_applies(&server);
    contract::an_open_transaction_of_before_is_committed(&server);

    // Write skew is refused at the commit. The proxy takes one connection, so the read shows that it stays usable.
    let proxy = Proxy::start(server.port, "INSERT");
    let [mut loser, mut winner] = [proxy.port, server.port].map(|port| {
        Program::start(&Settings {
            isolation: Some(Isolation::Serializable),
            ..settings(&server.url(port), Data::Lists)
        })
    });
    loser.send(txn(json!([["r", 1, null], ["append", 2, 1]])));
    proxy.delay_response(|| drop(winner.ok(txn(json!([["r", 2, null], ["append", 1, 1]])))));
    loser.expect_error("fail", "40001");
    assert_eq!(loser.ok(txn(json!([["r", 2, null]]))), json!([["r", 2, []]]));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cancelled_wait_for_a_standby_is_unknown() {
    let mut server = create(PLAIN);
    start(&mut server, "--synchronous_standby_names=absent --synchronous_commit=local --client_min_messages=error");
    Program::prepared(&server.settings(Data::Set));
    let mut writer = Program::start(&Settings {
        before: vec!["SET synchronous_commit = on".to_owned()],
        ..server.settings(Data::Set)
    });
    writer.send(json!({"f": "add", "value": 1}));
    server.execute(
        "DO $$ BEGIN LOOP
            PERFORM pg_stat_clear_snapshot();
            PERFORM pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep';
            EXIT WHEN FOUND;
        END LOOP; END $$",
    );
    writer.expect_error("info", "canceling wait for synchronous replication");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_table_survives_a_crash_and_a_standby_refuses_writes() {
    let mut server = create(PLAIN);
    start(&mut server, "--synchronous_commit=off --wal_writer_delay=10s");
    let mut any = Program::prepared(&server.settings(Data::Set));
    server.crash();
    fs::write(server.dir().join("data/standby.signal"), "").unwrap();
    start(&mut server, "");
    server.execute("TABLE \"set\"");
    any.fails(json!({"f": "add", "value": 1}), "25006");
    assert_eq!(any.send(json!({"f": "add", "value": 1})).receive()["role"], "replica");

    let mut primary = Program::start(&server.settings_with("target_session_attrs=primary", Data::Set));
    primary.fails(json!({"f": "read"}), "not a primary");
    assert_eq!(primary.ok(json!({"f": "status"}))["primary"], false);
    server.execute("SELECT pg_promote()");
    primary.ok(json!({"f": "add", "value": 2}));

    let before = vec!["SET default_transaction_read_only = on".to_owned()];
    Program::start(&Settings { before, ..server.settings_with("target_session_attrs=read-write", Data::Set) })
        .fails(json!({"f": "read"}), "read-only");
}
