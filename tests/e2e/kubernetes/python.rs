//! The Python client, which checks the required fields of every object.

use super::apply_shop;
use crate::harness::{Cluster, Follower, LONG_LEASE, Said};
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

/// `HOLDFAST_INFORMER_SECONDS` makes it longer.
#[test]
#[ignore = "needs the Python package kubernetes"]
fn informers_under_random_faults_end_with_the_true_state() {
    let seconds = std::env::var("HOLDFAST_INFORMER_SECONDS").unwrap_or_else(|_| "30".to_owned());
    let cluster = Cluster::up();
    apply_shop(&cluster);
    let (input, faults_last) = std::io::pipe().unwrap();
    let mut command = python(&cluster, include_str!("informers.py"));
    command.stdin(input);
    let informers = Follower::of(command);
    informers.expect("listed");

    std::thread::scope(|scope| {
        let mut faults = cluster.command(&["fault", "random", "--seed=41", "--for", &format!("{seconds}s")]);
        let faults = scope.spawn(move || Said::from(faults.output_in_time().unwrap()));
        for round in (0..).take_while(|_| !faults.is_finished()) {
            let (name, manifest) = (format!("map-{}", round % 7), "apiVersion: v1\nkind: ConfigMap\nmetadata");
            let file =
                cluster.file("map.yaml", &format!("{manifest}: {{name: {name}, labels: {{round: r{}}}}}", round % 3));
            // A fault may make any of them fail.
            cluster.run(&if round % 5 == 4 {
                ["delete", "configmap", &name]
            } else {
                ["apply", "-f", file.to_str().unwrap()]
            });
        }
        let said = faults.join().unwrap();
        assert_eq!(said.code, Some(0), "{said:#?}");
    });
    cluster.wait_ready(&["shop-0", "shop-1"]);
    drop(faults_last);
    let said = informers.end(&cluster);
    assert_eq!(said.code, Some(0), "{}\n{}", said.stdout, said.stderr);
    println!("{}", said.stdout);
    for kind in ["pods", "configmaps"] {
        let uids: Vec<_> =
            cluster.list(kind).iter().map(|object| object["metadata"]["uid"].as_str().unwrap().to_owned()).collect();
        assert!(
            said.stdout.contains(&format!("{kind}: {};", uids.join(" "))),
            "{uids:?} are not the {kind} of\n{}",
            said.stdout
        );
    }
}
