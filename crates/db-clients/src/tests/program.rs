//! Tests that need no database.

use std::fs;
use std::net::TcpListener;

use serde_json::json;

use super::contract::txn;
use super::harness::{PASSWORD, Program, settings, wait_until};
use crate::{Data, Isolation, Protocol, Settings, statements};

/// A server that never responds, and settings that lead to it. `start` is the URL up to the port.
fn silent_server(start: &str) -> (TcpListener, Settings) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("{start}:{}/0", listener.local_addr().unwrap().port());
    (listener, settings(&url, Data::Lists))
}

#[test]
fn a_write_without_a_connection_has_failed() {
    for start in ["postgres://localhost", "mysql://localhost", "redis://localhost", "rediss://[::1]"] {
        let (_listener, settings) = silent_server(start);
        Program::start(&Settings { connect_timeout_ms: 20, ..settings })
            .fails(txn(json!([["append", 1, 1]])), "timed out");
    }
}

#[test]
fn the_program_ends_with_its_input_while_a_call_hangs() {
    let (listener, settings) = silent_server("postgres://localhost");
    let mut program = Program::start(&Settings { connect_timeout_ms: 3_600_000, ..settings });
    program.send(json!({"f": "status"}));
    let mut connection = None;
    wait_until(|| connection.insert(listener.accept()).is_ok());
    program.finish().unwrap();
}

#[test]
fn each_connection_reads_the_hosts_file_and_tries_all_addresses() {
    let (listener, settings) = silent_server("redis://db");
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut program =
        Program::start(&Settings { hosts: file.path().into(), resolv_conf: file.path().into(), ..settings });
    program.fails(json!({"f": "status"}), "resolving db: the pod has no name server");
    fs::write(file.path(), "127.0.0.1 db\n127.0.0.1 db\n").unwrap();
    program.send(json!({"f": "status"}));
    for _ in 0..2 {
        wait_until(|| listener.accept().is_ok());
    }
    program.expect_error("fail", "connecting to 127.0.0.1");
}

#[test]
fn an_invalid_request_has_failed() {
    let (_listener, settings) = silent_server("postgres://localhost");
    let mut program = Program::start(&settings);
    for (request, reason) in [
        (json!(7), "invalid request"),
        (json!({"f": "add", "value": 1}), "no operation \"add\""),
        (txn(json!([["append", 1, "text"]])), "invalid type"),
        (txn(json!([["w", 1, 1]])), "unknown step"),
        (txn(vec![json!(["r", 1, null]); 101].into()), "at most 100 steps"),
    ] {
        program.fails(request, reason);
    }
}

#[test]
fn an_invalid_table_ends_the_program() {
    let (_listener, settings) = silent_server("postgres://localhost");
    for table in [String::new(), "a\"b".to_owned(), "a".repeat(64)] {
        let error = Program::start(&Settings { table, ..settings.clone() }).finish().unwrap_err();
        assert!(error.to_string().starts_with("invalid table"), "{error}");
    }
}

#[test]
fn settings_are_printed_without_the_password() {
    assert!(!format!("{:?}", settings("redis://db", Data::Set)).contains(PASSWORD));
}

#[test]
fn the_statements_name_the_beginning_of_a_transaction() {
    for (protocol, purpose, expected) in [
        (Protocol::Postgresql, "begin", "BEGIN ISOLATION LEVEL SERIALIZABLE"),
        (Protocol::Mysql, "connect", "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
        (Protocol::Resp, "begin", "MULTI"),
    ] {
        assert_eq!(statements(protocol, Data::Lists, Some(Isolation::Serializable))[1], (purpose, expected.to_owned()));
    }
}
