//! The client against a real Redis.

use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::json;

use super::contract::{self, txn};
use super::harness::{PASSWORD, Program};
use super::server::Server;
use crate::Data;

fn start(server: &mut Server, options: &str) {
    server.start(&format!("redis-server --bind 127.0.0.1 --save '' --requirepass {PASSWORD} {options}"), Signal::KILL);
}

fn plain_server() -> Server {
    let mut server = Server::new("redis://localhost:PORT");
    start(&mut server, "--port $PORT");
    server
}

#[test]
#[ignore = "needs Redis and openssl"]
fn a_server_that_demands_tls_keeps_all_kinds_of_data() {
    let mut server = Server::new("rediss://default@localhost:PORT/2");
    server.make_certificate();
    start(&mut server, "--port 0 --tls-port $PORT --tls-cert-file cert --tls-key-file key --tls-auth-clients no");
    contract::logs_in(&server, "Redis ", "WRONGPASS");
    contract::keeps_all_kinds_of_data(|data| server.settings(data));
}

#[test]
#[ignore = "needs Redis"]
fn outcomes_agree_with_the_data() {
    let server = plain_server();
    contract::a_lost_response_is_unknown_only_after_the_commit(&server, "MULTI", "EXEC");

    let mut lists = Program::start(&server.settings(Data::Lists));
    server.execute("SET lists:2 'no list'");
    lists.send(txn(json!([["append", 1, 1], ["append", 2, 1]]))).expect_error("info", "inside EXEC: WRONGTYPE");
    server.execute("ACL SETUSER default -multi");
    lists.fails(txn(json!([["append", 1, 2]])), "NOPERM");
    server.execute("ACL SETUSER default +multi");
    assert_eq!(lists.ok(txn(json!([["r", 1, null]]))), json!([["r", 1, [1]]]));
}

#[test]
#[ignore = "needs Redis"]
fn a_replica_refuses_writes() {
    let server = plain_server();
    let silent_primary = TcpListener::bind("127.0.0.1:0").unwrap();
    contract::a_demotion_is_noticed(
        &server,
        &format!("REPLICAOF 127.0.0.1 {}", silent_primary.local_addr().unwrap().port()),
    );
    Program::start(&server.settings(Data::Set)).fails(json!({"f": "add", "value": 1}), "READONLY");
    Program::start(&server.settings(Data::Lists)).fails(txn(json!([["append", 1, 1]])), "READONLY");
}

#[test]
#[ignore = "needs Redis"]
fn a_connection_that_was_closed_while_idle_is_replaced() {
    let mut server = plain_server();
    let mut set = Program::prepared(&server.settings(Data::Set));
    server.crash();
    start(&mut server, "--port $PORT");
    set.ok(json!({"f": "add", "value": 1}));
}
