//! The cases of `tests/conformance`, which compare answers with those that kube-apiserver gave.

use crate::harness::{Cluster, SMALL, Said};
use crate::needs;
use std::process::Command;
use time_limit::CommandInTime as _;

const SUITE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/conformance");

#[test]
#[ignore = "needs the Python package PyYAML, and openssl"]
fn answers_are_those_of_kubernetes_except_for_the_known_differences() {
    needs::success_of("python3 -c 'import yaml'", "the Python package PyYAML");
    needs::program("openssl");
    // The kubeconfig leads to a follower, so each write is forwarded.
    let cluster = Cluster::up_with(&["--nodes=1"]);
    let mut command = Command::new("python3");
    command.args(["-B", "run.py", "check", "--known=known.txt", "--jobs=8", "--leave", "--kubeconfig"]);
    command.arg(cluster.path("kubeconfig")).current_dir(SUITE).env("TMPDIR", cluster.working_dir());
    let said = Said::from(command.output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
    println!("{}", said.stdout);
}

#[test]
#[ignore = "needs kube-apiserver, etcd, the Python package PyYAML, and openssl"]
fn random_writes_have_the_results_of_kube_apiserver() {
    needs::success_of("python3 -c 'import yaml'", "the Python package PyYAML");
    let cluster = Cluster::up_with(&SMALL);
    let runs = r#"for odd in 0 0.15; do python3 -B differential/run.py --reference "$KUBECONFIG" --holdfast "$0" --odd $odd || exit; done"#;
    let mut command = Command::new("python3");
    command.args(["-B", "reference_cluster.py", "run", "--controllers=none", "sh", "-c", runs]);
    command.arg(cluster.path("kubeconfig")).current_dir(SUITE).env("TMPDIR", cluster.working_dir());
    let said = Said::from(command.output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
    println!("{}", said.stdout);
}

#[test]
fn the_page_of_differences_names_the_known_cases_and_no_others() {
    let known =
        [include_str!("../../../conformance/known.txt"), include_str!("../../../conformance/differential/known.txt")]
            .into_iter()
            .flat_map(str::lines)
            .filter(|line| !line.starts_with('#'));
    let known: std::collections::BTreeSet<&str> = known.filter_map(|line| line.split_whitespace().next()).collect();
    let rows =
        include_str!("../../../../docs/reference/differences.md").lines().filter_map(|row| row.strip_suffix('|'));
    let named = rows.filter_map(|row| row.rsplit('|').next()).flat_map(|cell| cell.split('`').skip(1).step_by(2));
    assert_eq!(named.collect::<std::collections::BTreeSet<_>>(), known);
}
