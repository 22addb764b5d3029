//! Informers of the Python client under random faults.

use crate::harness::{Cluster, Follower, Said};
use crate::kubernetes::apply_shop;
use crate::kubernetes::python::python;
use time_limit::CommandInTime as _;

/// `HOLDFAST_INFORMER_SECONDS` makes it longer.
#[test]
#[ignore = "needs the Python package kubernetes"]
fn informers_under_random_faults_end_with_the_true_state() {
    let seconds = std::env::var("HOLDFAST_INFORMER_SECONDS").unwrap_or_else(|_| "30".to_owned());
    let cluster = Cluster::up();
    apply_shop(&cluster);
    let (input, faults_last) = std::io::pipe().unwrap();
    let mut command = python(&cluster, include_str!("../informers.py"));
    command.stdin(input);
    let informers = Follower::of(command);
    informers.expect("listed");

    std::thread::scope(|scope| {
        let mut faults = cluster.command(&["experiment", "random", "--seed=41", "--for", &format!("{seconds}s")]);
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
