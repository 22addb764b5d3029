//! The Python client, which checks the required fields of every object.

use super::apply_shop;
use crate::harness::{Cluster, LONG_LEASE, Said};
use crate::needs;
use std::process::Command;
use time_limit::CommandInTime as _;

pub(super) fn python(cluster: &Cluster, script: &str) -> Command {
    needs::success_of("python3 -c 'import kubernetes'", "the Python package kubernetes");
    let mut command = Command::new("python3");
    command
        .args(["-u", "-c", script])
        .env("KUBECONFIG", cluster.path("kubeconfig"))
        .env("TMPDIR", cluster.working_dir());
    command.env("NO_PROXY", "127.0.0.1");
    command
}

#[test]
#[ignore = "needs the Python package kubernetes"]
fn python_lists_and_watches_every_kind_and_opens_streams() {
    let cluster = Cluster::up_with(&[LONG_LEASE]);
    apply_shop(&cluster);
    cluster.apply(&cluster.file("lost.yaml", &crate::sets::unplaceable("lost")));
    let said = Said::from(python(&cluster, include_str!("every_kind.py")).output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
}
