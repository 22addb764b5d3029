//! Programs of an ordinary user that listen on all addresses at their usual ports, and notice a partition themselves.

use super::{ETCD, POSTGRESQL, Program, REDIS, Scenario};
use crate::pod_networks;

/// Starts the example of a program, with other options in place of those that name the address of the pod.
fn on_all_addresses(program: &'static Program, own_address: &str, options: &str) -> Scenario {
    program.assert_installed();
    let cluster = pod_networks::of_user(&["--servers=1"]);
    let example = std::fs::read_to_string(program.example()).expect("the example exists");
    assert!(example.contains(own_address));
    let manifest = cluster.file("set.yaml", &example.replace(own_address, options));
    program.start(cluster, &manifest)
}

impl Scenario {
    fn holds(&self, ordinal: usize, condition: &str) -> bool {
        self.client(&self.members[ordinal], condition, &[]).is_some()
    }

    /// Cuts off the node of a member. The others notice it and go on, and the member catches up afterwards.
    fn goes_on_without(&mut self, ordinal: usize, is_noticed: &str) {
        let (member, others) = (self.members[ordinal].clone(), [(ordinal + 1) % 3, (ordinal + 2) % 3]);
        let has_noticed = || others.iter().any(|other| self.holds(*other, is_noticed));
        self.wait("the members are not connected", || !has_noticed());
        let process = self.cluster.process_of(&member);
        self.cluster.ok(&["fault", "partition", &self.cluster.node_of(&member)]);
        self.wait("the others do not notice the partition", has_noticed);
        self.writes(others[0]);
        self.have_all(&others);
        self.cluster.ok(&["fault", "heal"]);
        self.is_whole();
        assert_eq!(self.cluster.process_of(&member), process);
    }
}

#[test]
#[ignore = "needs etcd and user namespaces"]
fn etcd_elects_another_leader() {
    let mut etcd = on_all_addresses(&ETCD, "$(POD_IP)", "0.0.0.0");
    let leads = "ETCDCTL_API=3 etcdctl endpoint status | cut -d, -f5 | grep true";
    let leader = (0..3).find(|member| etcd.holds(*member, leads)).expect("a member has taken the write");
    etcd.goes_on_without(leader, leads);
}

#[test]
#[ignore = "needs Redis and user namespaces"]
fn redis_drops_its_replica() {
    let options = "--bind 0.0.0.0 --repl-timeout 4 --repl-ping-replica-period 1";
    let mut redis = on_all_addresses(&REDIS, r#"--bind "$POD_IP""#, options);
    redis.goes_on_without(2, "redis-cli info replication | grep connected_slaves:1");
}

#[test]
#[ignore = "needs PostgreSQL and user namespaces"]
fn postgresql_drops_its_standby() {
    let options = "listen_addresses=0.0.0.0 -c wal_sender_timeout=4s -c wal_receiver_timeout=4s";
    let mut postgresql = on_all_addresses(&POSTGRESQL, r#"listen_addresses="$POD_IP""#, options);
    postgresql.goes_on_without(
        2,
        "psql -h 127.0.0.1 -U postgres -qAtc 'select count(*) from pg_stat_replication' | grep -x 1",
    );
}
