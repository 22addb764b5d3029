//! The live page in a real browser.

use std::io::Read as _;
use std::process::{Command, Stdio};

use time_limit::{ChildInTime as _, CommandInTime as _};

use crate::experiments::apply_ledger;
use crate::harness::{Cluster, Follower, SHORT_LEASE, Said};
use crate::needs::{self, PYTHON};

const UNREADY: &str = "
apiVersion: v1
kind: Pod
metadata: {name: unready}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: busybox, command: [sleep, '1000'], readinessProbe: {exec: {command: ['false']}}}]
";

/// Applies the example `ledger`. Returns its page, and the command that plays a story of `page.py` on it.
fn prepare(cluster: &Cluster, story: &str) -> (Follower, Command) {
    needs::python();
    needs::program("chromedriver");
    apply_ledger(cluster);
    let page = Follower::start(cluster, &["experiment", "page"]);
    let (address, node) = (page.next_line("http://127.0.0.1:"), cluster.node_of("ledger-1"));
    let mut browser = Command::new(PYTHON);
    browser
        .args(["-c", include_str!("../page.py"), &address, story, &node])
        .env("HOME", cluster.working_dir())
        .env("TMPDIR", cluster.working_dir());
    (page, browser)
}

#[track_caller]
fn browse(cluster: &Cluster, story: &str) {
    let (_page, mut browser) = prepare(cluster, story);
    let said = Said::from(browser.output_in_time().expect("Python starts"));
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs python3, chromium and chromedriver"]
fn a_click_on_cut_holds_a_pod_and_the_slider_goes_back() {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--network=host"]].concat());
    browse(&cluster, "heal");
    assert!(cluster.events().iter().any(|event| event.what() == ("PodHeld", "ledger-1")));
}

#[test]
#[ignore = "needs python3, chromium and chromedriver"]
fn clicks_lead_from_a_cut_to_two_copies_and_back_to_one() {
    browse(&Cluster::up_with(&SHORT_LEASE), "exits");
}

#[test]
#[ignore = "needs python3, chromium, chromedriver, and root or user namespaces"]
fn the_page_draws_a_cut_between_pods_and_marks_a_pod_that_is_not_ready() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2", "--network=pods"]);
    cluster.apply(&cluster.file("unready.yaml", UNREADY));
    browse(&cluster, "pods");
}

#[test]
#[ignore = "needs python3, chromium and chromedriver"]
fn the_page_of_a_replaced_cluster_says_so_and_has_no_buttons() {
    let cluster = Cluster::up_with(&["--servers=1", crate::harness::LONG_LEASE]);
    let (_page, mut browser) = prepare(&cluster, "replaced");
    let mut browser = browser.stdout(Stdio::piped()).spawn().unwrap();
    browser.stdout.as_mut().unwrap().read_exact(&mut [0; "shown\n".len()]).unwrap();
    cluster.ok(&["down", "--purge"]);
    cluster.up_again();
    assert!(browser.wait_in_time().unwrap().success());
}
