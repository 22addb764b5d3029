//! The built-in scenarios that repeat findings of Jepsen: each goes wrong in one setting, and is right in the other.

use crate::experiments::outcomes::{Verdict, finds_anomaly, has_verdict};

#[test]
#[ignore = "needs mongod, pymongo and user namespaces"]
fn mongodb_rolls_back_what_no_majority_has_acknowledged() {
    has_verdict("mongodb-write-concern", Verdict::Lost);
    has_verdict("mongodb-write-concern --with w=majority", Verdict::Kept);
}

#[test]
#[ignore = "needs mariadb-server, galera-4, rsync, pymysql and user namespaces"]
fn reads_of_galera_are_stale_unless_they_wait() {
    finds_anomaly("galera-reads", Verdict::NotLinearizable);
    has_verdict("galera-reads --with wait=7", Verdict::Linearizable);
}

#[test]
#[ignore = "needs nats-server, root and loop devices"]
fn nats_loses_messages_if_all_its_nodes_lose_power() {
    finds_anomaly("nats-power-loss", Verdict::Lost);
    has_verdict("nats-power-loss --with 'fault=restart nodes --new-boot'", Verdict::Kept);
}

#[test]
#[ignore = "needs nats-server, root and loop devices"]
fn nats_loses_messages_by_the_power_loss_of_one_node() {
    finds_anomaly("nats-one-power-loss", Verdict::Lost);
    has_verdict("nats-one-power-loss --with 'fault=restart --new-boot'", Verdict::Kept);
}
