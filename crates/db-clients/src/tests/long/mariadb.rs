//! The client against a real MariaDB.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use crate::tests::contract::{self, txn};
use crate::tests::harness::{PASSWORD, Program, settings};
use crate::tests::proxy::Proxy;
use crate::tests::server::Server;
use crate::{Data, Settings};

const COMMON: &str = "--no-defaults --datadir=$PWD/data --tmpdir=$PWD --skip-name-resolve --innodb-log-file-size=8M --innodb-buffer-pool-size=32M";

fn start(options: &str) -> Server {
    let mut server = Server::new("mariadb://app@localhost:PORT/t");
    let init = format!("CREATE DATABASE t;\nGRANT ALL ON *.* TO app IDENTIFIED BY '{PASSWORD}';\n");
    fs::write(server.dir().join("init"), init).unwrap();
    server.run(&format!("mariadb-install-db {COMMON} --skip-test-db"));
    let listen = "--bind-address=127.0.0.1 --port=$PORT --socket=$PWD/socket";
    server.start(&format!("mariadbd {COMMON} {listen} --init-file=$PWD/init {options}"), Signal::KILL);
    server
}

#[test]
#[ignore = "needs MariaDB"]
fn a_primary_with_transactions_keeps_all_kinds_of_data() {
    let server = start("");
    server.execute("SET GLOBAL sql_select_limit = 1");
    contract::logs_in(&server, "MariaDB ", "Access denied");
    contract::keeps_all_kinds_of_data(|data| server.settings(data));

    let before = vec!["SET default_storage_engine = MyISAM".to_owned()];
    Program::start(&Settings { before, table: "other".to_owned(), ..server.settings(Data::Lists) })
        .fails(json!({"f": "prepare"}), "MyISAM cannot roll back");
    contract::a_demotion_is_noticed(&server, "SET GLOBAL read_only = ON");
}

#[test]
#[ignore = "needs MariaDB"]
fn outcomes_agree_with_the_data() {
    let server = start("--autocommit=0 --completion-type=CHAIN --innodb-lock-wait-timeout=1");
    contract::a_lost_response_is_unknown_only_after_the_commit(&server, "INSERT", "COMMIT");
    contract::a_missing_table_leaves_its_error(&server);
    contract::the_isolation_level_applies(&server);
    contract::an_open_transaction_of_before_is_committed(&server);

    // The time-out of a lock undoes only its statement. The next `BEGIN` on that connection would commit the first append.
    let proxy = Proxy::start(server.port, "INSERT");
    let mut holder = Program::start(&settings(&server.url(proxy.port), Data::Lists));
    let mut waiter = Program::start(&server.settings(Data::Lists));
    holder.send(txn(json!([["append", 7, 3]])));
    proxy.delay_response(|| waiter.fails(txn(json!([["append", 20, 1], ["append", 7, 4]])), "1205"));
    assert_eq!(waiter.ok(txn(json!([["r", 20, null]]))), json!([["r", 20, []]]));
}

#[test]
#[ignore = "needs MariaDB"]
fn a_missing_database_reads_as_empty_until_it_is_made() {
    let server = start("");
    let settings = settings(&format!("mariadb://app@localhost:{}/a%60b", server.port), Data::Set);
    let mut reader = Program::start(&settings);
    assert_eq!(reader.ok(json!({"f": "read"})), json!([]));
    reader.fails(json!({"f": "add", "value": 1}), "1046");
    assert_eq!(reader.ok(json!({"f": "read"})), json!([]));
    Program::prepared(&settings).ok(json!({"f": "add", "value": 2}));
    assert_eq!(reader.ok(json!({"f": "read"})), json!([2]));
}
