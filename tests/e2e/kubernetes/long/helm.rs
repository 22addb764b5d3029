//! Helm 3 and Helm 4, with the chart in `../chart/`.

use crate::harness::{Cluster, LONG_LEASE, PATIENCE, Said};
use crate::kubernetes::driver::{Kubectl, assert_has};
use crate::needs;
use std::process::{Command, Stdio};
use time_limit::CommandInTime as _;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/e2e/kubernetes/chart");

/// Runs Helm in the namespace `shop`, and wants it to succeed.
#[track_caller]
fn run(cluster: &Cluster, program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(arguments).arg("--namespace=shop").stdin(Stdio::null());
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.env("KUBECONFIG", cluster.path("kubeconfig")).env("HOME", cluster.working_dir());
    let said = Said::from(command.output_in_time().expect("Helm starts"));
    assert_eq!(said.code, Some(0), "{program} {arguments:?}: {said:#?}");
    // Helm logs failed watches and requests, and goes on. Only the warnings of fields, kinds and images without an effect are expected.
    let is_of_image = |line: &str| line.contains("image busybox is not loaded") && line.contains("--pull");
    let is_expected = |line: &str| line.contains("has no effect") || is_of_image(line);
    assert!(said.stderr.lines().all(is_expected), "{program} {arguments:?}: {}", said.stderr);
    assert!(arguments[0] != "install" || said.stderr.lines().any(is_of_image), "{}", said.stderr);
    said.stdout
}

#[test]
#[ignore = "needs helm-3 and kubectl"]
fn helm_3_installs_upgrades_rolls_back_tests_and_uninstalls() {
    manages_a_release("helm-3");
}

#[test]
#[ignore = "needs helm-4 and kubectl"]
fn helm_4_installs_upgrades_rolls_back_tests_and_uninstalls() {
    manages_a_release("helm-4");
}

fn manages_a_release(program: &str) {
    needs::program(program);
    let cluster = Cluster::up_with(&["--nodes=1", LONG_LEASE]);
    let (kubectl, timeout) = (Kubectl::newest(&cluster), format!("--timeout={}s", PATIENCE.as_secs()));
    let helm = |arguments: &[&str]| run(&cluster, program, arguments);
    let helm_and_wait = |arguments: &[&str]| helm(&[arguments, &["--wait", &timeout]].concat());
    let password = || kubectl.get("-n shop secret/demo")["data"]["password"].take();
    let greetings = || kubectl.ok("exec -n shop demo-store-0 -c main -- cat greetings");

    assert_has(&helm_and_wait(&["install", "demo", CHART, "--create-namespace"]), &["STATUS: deployed"]);
    kubectl.shows("get -n shop sts,deploy,pvc", &["demo-store 1/1", "demo-front 1/1", "data-demo-store-0 Bound"]);
    let first_password = password();

    helm_and_wait(&["upgrade", "demo", CHART, "--set=greeting=ahoy,front.replicas=2,role=false"]);
    kubectl.shows("get -n shop sts,deploy", &["demo-store 1/1", "demo-front 2/2"]);
    assert_eq!(greetings(), "hello\nahoy\n", "the new pod has the old volume");
    assert_eq!(password(), first_password, "`lookup` has found the secret");
    assert_eq!(kubectl.ok("get -n shop roles,rolebindings -o name"), "");

    helm_and_wait(&["rollback", "demo", "1"]);
    assert_eq!(greetings(), "hello\nahoy\nhello\n");
    kubectl.shows("get -n shop deploy,roles,rolebindings", &["demo-front 1/1", "Role/demo"]);
    assert_has(&helm(&["history", "demo"]), &["superseded", "Rollback to 1"]);
    assert_has(&helm(&["test", "demo", "--logs", &timeout]), &["Succeeded", "the greeting is hello"]);

    helm_and_wait(&["uninstall", "demo"]);
    let left = || kubectl.ok("get -n shop all,cm,secrets,sa,roles,rolebindings,pvc -l release=demo -o name");
    // Helm leaves the pod of a test, and a set leaves its claims.
    cluster.wait("the objects are gone", || left() == "pod/demo-test\npersistentvolumeclaim/data-demo-store-0\n");
    assert_eq!(helm(&["list", "--short"]), "");
}
