//! The client against a real Redis.

use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::json;

use super::contract::{self, txn};
use super::harness::{PASSWORD, Program, wait_until};
use super::server::Server;
use crate::{Data, Settings};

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
#[ignore = "needs Redis and openssl"]
fn a_missing_certificate_is_a_denial() {
    let mut server = Server::new("rediss://localhost:PORT");
    server.make_certificate();
    let files = "--tls-cert-file cert --tls-key-file key --tls-ca-cert-file cert";
    start(&mut server, &format!("--port 0 --tls-port $PORT {files} --tls-auth-clients no"));
    server.execute("CONFIG SET tls-auth-clients yes");
    let mut client = Program::start(&server.settings(Data::Set));
    // The reset of the connection may overtake the alert.
    wait_until(|| client.send(json!({"f": "status"})).receive()["denied"] == true);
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
fn a_server_without_info_has_a_version_and_a_role() {
    for option in [format!("--user default on '>{PASSWORD}' '~*' +@all -info"), "--rename-command INFO ''".to_owned()] {
        let mut server = Server::new("redis://localhost:PORT");
        start(&mut server, &format!("--port $PORT {option}"));
        let mut client = Program::start(&server.settings(Data::Set));
        let status = client.ok(json!({"f": "status"}));
        assert!(status["primary"] == true && status["version"].as_str().unwrap().starts_with("Redis "), "{status}");
        let silent_primary = TcpListener::bind("127.0.0.1:0").unwrap();
        server.execute(&format!("REPLICAOF 127.0.0.1 {}", silent_primary.local_addr().unwrap().port()));
        assert_eq!(client.ok(json!({"f": "status"}))["primary"], false);
    }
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

#[test]
#[ignore = "needs Redis"]
fn a_client_that_reconnects_meets_a_changed_password_at_once() {
    let server = plain_server();
    let mut keeping = Program::prepared(&server.settings(Data::Set));
    let mut reconnecting = Program::prepared(&Settings { reconnects: true, ..server.settings(Data::Set) });
    server.execute("CONFIG SET requirepass other");
    keeping.ok(json!({"f": "add", "value": 1}));
    reconnecting.fails(json!({"f": "add", "value": 2}), "WRONGPASS");
}

#[test]
#[ignore = "needs Redis"]
fn a_sentinel_leads_to_its_primary_with_or_without_a_password_of_its_own() {
    let server = plain_server();
    for (value, login) in [(1, String::new()), (2, format!("requirepass {PASSWORD}"))] {
        let mut sentinel = Server::new("redis://localhost:PORT?sentinel=*");
        let config = format!("sentinel monitor shop 127.0.0.1 {} 1\n{login}\n", server.port);
        sentinel.run(&format!("printf '{config}' > config"));
        sentinel.start("redis-server config --sentinel --bind 127.0.0.1 --port $PORT", Signal::KILL);
        Program::start(&sentinel.settings(Data::Set)).ok(json!({"f": "add", "value": value}));
        Program::start(&sentinel.settings_with("sentinel=other", Data::Set))
            .fails(json!({"f": "read"}), "knows no primary \"other\"");
    }
    assert_eq!(Program::start(&server.settings(Data::Set)).ok(json!({"f": "read"})), json!([1, 2]));
}

#[test]
#[ignore = "needs Redis"]
fn a_set_is_spread_over_the_shards_of_a_cluster_and_follows_a_migration() {
    let mut servers = [(); 3].map(|()| Server::new("redis://localhost:PORT"));
    for server in &mut servers {
        let bus = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        start(server, &format!("--port $PORT --cluster-enabled yes --cluster-port {bus}"));
    }
    let [first, second, third] = servers.each_ref().map(|server| server.port);
    let cli = format!("redis-cli --no-auth-warning -a {PASSWORD}");
    servers[0]
        .run(&format!("{cli} --cluster-yes --cluster create 127.0.0.1:{first} 127.0.0.1:{second} 127.0.0.1:{third}"));
    let mut set = Program::start(&servers[0].settings(Data::Set));
    let read = |set: &mut Program| {
        let mut values: Vec<u64> = serde_json::from_value(set.ok(json!({"f": "read"}))).unwrap();
        values.sort_unstable();
        values
    };
    wait_until(|| set.send(json!({"f": "read"})).receive()["type"] == "ok");

    // The list `{3}` has the slot 1584, of the first server. It does not exist yet, so that server asks for the second.
    let id = |port| format!("$({cli} -p {port} cluster myid)");
    servers[1].run(&format!("{cli} -e -p {second} cluster setslot 1584 importing {}", id(first)));
    servers[0].run(&format!("{cli} -e -p {first} cluster setslot 1584 migrating {}", id(second)));
    for value in 0..64 {
        set.ok(json!({"f": "add", "value": value}));
    }
    assert_eq!(read(&mut set), Vec::from_iter(0..64));
    assert_eq!(read(&mut Program::start(&servers[2].settings(Data::Set))), Vec::from_iter(0..64));
    servers[1].run(&format!("test $({cli} -p {second} cluster countkeysinslot 1584) = 1"));
    for server in &servers {
        server.run(&format!("test $({cli} -p $PORT dbsize) -ge 8"));
    }

    let mut register = Program::prepared(&servers[0].settings(Data::Register));
    for key in 0..8 {
        register.ok(json!({"f": "write", "key": key, "value": 1}));
        register.ok(json!({"f": "cas", "key": key, "value": [1, 2]}));
        assert_eq!(register.ok(json!({"f": "read", "key": key})), 2);
    }
    servers[2].crash();
    set.fails(json!({"f": "read"}), "");
}
