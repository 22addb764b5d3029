//! The fields of responses that describe the server, against a scripted server of RESP.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::thread;

use serde_json::{Value, json};

use super::contract::txn;
use super::harness::{Program, settings};
use crate::Data;

/// The response to one request. The server has the lines of `info`, and gives `reply` to all commands that are not listed below.
fn respond(url_end: &str, info: &'static str, reply: &'static str, request: &Value) -> Value {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://localhost:{}{url_end}", listener.local_addr().unwrap().port());
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.set_nodelay(true).unwrap();
        let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok);
        while let Some(header) = lines.next() {
            // Each word follows a line with its length.
            let count: usize = header[1..].parse().unwrap();
            let command: Vec<String> = lines.by_ref().take(2 * count).collect();
            let text = match command[1].as_str() {
                "AUTH" | "MULTI" => "+OK\r\n".to_owned(),
                "INFO" if command[3] == "cluster" => "-ERR unknown section\r\n".to_owned(),
                "INFO" => format!("${}\r\n{info}\r\n", info.len()),
                "EXEC" => "-EXECABORT discarded\r\n".to_owned(),
                _ => format!("{reply}\r\n"),
            };
            stream.write_all(text.as_bytes()).unwrap();
        }
    });
    let data = if request["f"] == "txn" { Data::Lists } else { Data::Set };
    Program::start(&settings(&url, data)).send(request.clone()).receive()
}

fn writes() -> [Value; 2] {
    [json!({"f": "add", "value": 1}), txn(json!([["append", 1, 1]]))]
}

#[track_caller]
fn assert_unsupported(response: &Value, reason: &str) {
    assert_eq!(response["type"], "fail", "{response}");
    assert_eq!(response["unsupported"], true, "{response}");
    assert!(response["error"].as_str().unwrap().contains(reason), "{response}");
}

#[test]
fn an_acknowledgement_has_the_address() {
    let response = respond("", "role:master", ":1", &json!({"f": "add", "value": 1}));
    assert_eq!(response, json!({"type": "ok", "address": "127.0.0.1"}));
}

#[test]
fn only_a_working_server_refuses_with_a_role() {
    for (info, reply, role) in [
        ("role:slave", "-READONLY no", Some("replica")),
        ("role:slave\nmaster_link_down_since_seconds:3", "-READONLY no", Some("replica")),
        ("role:slave\nmaster_link_down_since_seconds:-1", "-READONLY no", None),
        ("role:slave\nloading:1", "-READONLY no", None),
        ("role:slave\nmaster_sync_in_progress:1", "-MASTERDOWN no", None),
        ("role:master\nloading:1", "-LOADING no", None),
        ("role:master", "-NOREPLICAS no", None),
    ] {
        for url_end in ["", "?target_session_attrs=primary"] {
            for request in writes() {
                let response = respond(url_end, info, reply, &request);
                let context = format!("{info}, {url_end}, {request}: {response}");
                assert_eq!(response["type"], "fail", "{context}");
                assert_eq!(response["role"].as_str(), role, "{context}");
                assert_eq!(response["address"].as_str(), role.and(Some("127.0.0.1")), "{context}");
                assert!(response["unsupported"].is_null(), "{context}");
            }
        }
    }
}

#[test]
fn an_unsupported_server_is_rejected_at_its_first_sign() {
    for info in ["role:master\nredis_mode:cluster", "role:slave\nserver_mode:cluster", "role:master\ncluster_enabled:1"]
    {
        assert_unsupported(&respond("", info, "-ERR no", &txn(json!([["r", 1, null]]))), "no transactions");
    }
    for function in ["prepare", "status", "read"] {
        assert_unsupported(&respond("/1", "redis_mode:sentinel", "-ERR no", &json!({"f": function})), "Sentinel");
    }
    for reply in ["-MOVED 1 db:6379", "-ASK 1 db:6379", "-CLUSTERDOWN no", "-CROSSSLOT no"] {
        for request in writes() {
            assert_unsupported(&respond("", "role:master", reply, &request), "Redis Cluster");
        }
    }
}

#[test]
fn a_cluster_that_does_not_execute_a_write_has_failed_it() {
    for (reply, reason) in [
        ("-CLUSTERDOWN no", "CLUSTERDOWN"),
        ("-MOVED 1 :0", "connecting to 127.0.0.1:0"),
        ("-ASK 1 nonsense", "invalid redirect"),
    ] {
        let response = respond("", "role:master\ncluster_enabled:1", reply, &json!({"f": "add", "value": 1}));
        assert!(response["type"] == "fail" && response["unsupported"].is_null(), "{response}");
        assert!(response["error"].as_str().unwrap().contains(reason), "{response}");
    }
}

#[test]
fn a_replica_that_would_take_writes_gets_none_with_writes_at_the_primary() {
    let add = json!({"f": "add", "value": 1});
    assert_eq!(respond("?writes=primary", "role:master", ":1", &add)["type"], "ok");
    assert_eq!(respond("?writes=primary", "role:slave", ":1", &add)["role"], "replica");
    assert_eq!(respond("?writes=primary", "role:slave", "*0", &json!({"f": "read"}))["type"], "ok");
}
