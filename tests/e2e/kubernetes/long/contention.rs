//! Many clients write at once, through all servers.

use crate::harness::{Cluster, Follower, Said};
use crate::kubernetes::python::python;
use time_limit::CommandInTime as _;

#[test]
#[ignore = "needs the Python package kubernetes"]
fn contended_patches_neither_fail_nor_lose_an_update() {
    let cluster = Cluster::up_with(&["--nodes=1"]);
    let said = Said::from(python(&cluster, include_str!("../contended.py")).output_in_time().unwrap());
    assert_eq!((said.code, said.stdout.trim()), (Some(0), "640 keys"), "{}", said.stderr);
}

#[test]
#[ignore = "needs the Python package kubernetes"]
fn writes_during_the_death_of_the_leader_are_carried_out_at_most_once() {
    let cluster = Cluster::up_with(&["--nodes=1"]);
    let (leader, _) = cluster.leader();
    let (input, leader_lives) = std::io::pipe().unwrap();
    let mut command = python(&cluster, include_str!("../at_most_once.py"));
    command.arg(leader).stdin(input);
    let writers = Follower::of(command);
    writers.expect("writing");
    cluster.ok(&["fault", "kill", leader]);
    drop(leader_lives);
    let said = writers.end(&cluster);
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
    println!("{}", said.stdout);
}
