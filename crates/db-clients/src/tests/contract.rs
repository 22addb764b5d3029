//! Checks that hold for several protocols.

use serde_json::{Value, json};

use super::harness::{PASSWORD, Program, settings};
use super::proxy::Proxy;
use super::server::Server;
use crate::{Data, Isolation, Settings};

pub(super) fn txn(steps: Value) -> Value {
    json!({"f": "txn", "value": steps})
}

pub(super) fn keeps_all_kinds_of_data(settings: impl Fn(Data) -> Settings) {
    let mut set = Program::start(&settings(Data::Set));
    assert_eq!(set.ok(json!({"f": "read"})), json!([]), "a missing table has no values");
    for value in [1, 2, 2] {
        set.ok(json!({"f": "prepare"}));
        set.ok(json!({"f": "add", "value": value}));
    }
    assert_eq!(set.ok(json!({"f": "read"})), json!([1, 2, 2]));

    for (key, isolation) in [(1, None), (2, Some(Isolation::Serializable))] {
        let mut register = Program::prepared(&Settings { isolation, ..settings(Data::Register) });
        assert_eq!(register.ok(json!({"f": "read", "key": key})), Value::Null);
        register.fails(json!({"f": "cas", "key": key, "value": [1, 2]}), "another value");
        register.ok(json!({"f": "write", "key": key, "value": 3}));
        register.ok(json!({"f": "write", "key": key, "value": 4}));
        register.ok(json!({"f": "cas", "key": key, "value": [4, 4]}));
        register.ok(json!({"f": "cas", "key": key, "value": [4, 5]}));
        register.fails(json!({"f": "cas", "key": key, "value": [4, 6]}), "another value");
        assert_eq!(register.ok(json!({"f": "read", "key": key})), 5);
    }

    let mut lists = Program::start(&settings(Data::Lists));
    assert_eq!(lists.ok(txn(json!([["r", 1, null]]))), json!([["r", 1, []]]));
    lists.ok(json!({"f": "prepare"}));
    assert_eq!(
        lists.ok(txn(json!([["r", 1, null], ["append", 1, 5], ["append", 1, 6], ["r", 1, null]]))),
        json!([["r", 1, []], ["append", 1, 5], ["append", 1, 6], ["r", 1, [5, 6]]])
    );
    lists.ok(txn((0..100).map(|value| json!(["append", 2, value])).collect()));
}

pub(super) fn a_missing_table_leaves_its_error(server: &Server) {
    // The error quotes the name of the table, which shows that the password is removed.
    let mut set = Program::start(&Settings { table: PASSWORD.to_owned(), ..server.settings(Data::Set) });
    let response = set.send(json!({"f": "read"})).receive();
    assert_eq!(response["value"], json!([]), "{response}");
    assert!(response["error"].as_str().unwrap().contains("***"), "{response}");
    set.ok(json!({"f": "prepare"}));
    assert_eq!(set.send(json!({"f": "read"})).receive(), json!({"type": "ok", "value": [], "address": "127.0.0.1"}));
}

pub(super) fn logs_in(server: &Server, product: &str, refusal: &str) {
    let settings = server.settings(Data::Set);
    let status = Program::start(&settings).ok(json!({"f": "status"}));
    assert!(status["version"].as_str().unwrap().starts_with(product), "{status}");
    assert_eq!(status["primary"], true);
    let durability = Program::start(&settings).ok(json!({"f": "durability"}));
    let names = ["appendfsync", "synchronous_commit", "sync_binlog"];
    assert!(names.iter().any(|name| durability[name].is_string()), "{durability}");

    let add = json!({"f": "add", "value": 1});
    Program::start(&Settings { password: Some(format!("{PASSWORD}x")), ..settings.clone() })
        .fails(add.clone(), refusal);
    for password in [Some(format!("{PASSWORD}x")), None] {
        let response = Program::start(&Settings { password, ..settings.clone() }).send(add.clone()).receive();
        assert_eq!(response["denied"], true, "{response}");
    }
    Program::start(&Settings { before: vec![PASSWORD.to_owned()], ..settings }).fails(add, "running `before`");
}

/// `begin` and `commit` are parts of the requests whose responses are lost.
pub(super) fn a_lost_response_is_unknown_only_after_the_commit(
    server: &Server,
    begin: &'static str,
    commit: &'static str,
) {
    let lose = |marker, data, request, outcome| {
        let proxy = Proxy::start(server.port, marker);
        let mut program = Program::start(&settings(&server.url(proxy.port), data));
        program.send(request);
        proxy.drop_response();
        program.expect_error(outcome, "");
    };
    let mut lists = Program::prepared(&server.settings(Data::Lists));
    lose(begin, Data::Lists, txn(json!([["append", 7, 1]])), "fail");
    lose(commit, Data::Lists, txn(json!([["append", 7, 2]])), "info");
    assert_eq!(lists.ok(txn(json!([["r", 7, null]]))), json!([["r", 7, [2]]]));

    let mut register = Program::prepared(&server.settings(Data::Register));
    lose("987654", Data::Register, json!({"f": "write", "key": 7, "value": 987_654}), "info");
    assert_eq!(register.ok(json!({"f": "read", "key": 7})), 987_654);
}

/// Another client commits an append between two reads of a transaction of SQL.
pub(super) fn the_isolation_level_applies(server: &Server) {
    let mut other = Program::prepared(&server.settings(Data::Lists));
    for (key, isolation, expected) in
        [(11, Isolation::ReadCommitted, json!([1])), (12, Isolation::RepeatableRead, json!([]))]
    {
        let proxy = Proxy::start(server.port, "k = 10");
        let mut reader =
            Program::start(&Settings { isolation: Some(isolation), ..settings(&server.url(proxy.port), Data::Lists) });
        reader.send(txn(json!([["r", 10, null], ["r", key, null]])));
        proxy.delay_response(|| drop(other.ok(txn(json!([["append", key, 1]])))));
        assert_eq!(reader.receive()["value"][1][2], expected, "{isolation}");
    }
}

pub(super) fn an_open_transaction_of_before_is_committed(server: &Server) {
    let mut reader = Program::prepared(&server.settings(Data::Register));
    let mut writer = Program::start(&Settings { before: vec!["BEGIN".to_owned()], ..server.settings(Data::Register) });
    writer.ok(json!({"f": "write", "key": 8, "value": 1}));
    assert_eq!(reader.ok(json!({"f": "read", "key": 8})), 1);
}

/// `demotion` is a statement that makes the server a replica.
pub(super) fn a_demotion_is_noticed(server: &Server, demotion: &str) {
    let settings = server.settings_with("target_session_attrs=primary", Data::Set);
    let mut reader = Program::prepared(&settings);
    let mut writer = Program::prepared(&settings);
    reader.ok(json!({"f": "read"}));
    server.execute(demotion);
    reader.fails(json!({"f": "read"}), "not a primary");
    writer.fails(json!({"f": "add", "value": 9}), "not a primary");
    assert_eq!(reader.ok(json!({"f": "status"}))["primary"], false);
    Program::start(&server.settings(Data::Set)).fails(json!({"f": "prepare"}), "not a primary");
}
