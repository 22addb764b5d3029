//! OpenTofu with the provider for Kubernetes, which plans by OpenAPI v2.

use crate::harness::{Cluster, SMALL, Said};
use crate::needs;
use std::process::Command;
use time_limit::CommandInTime as _;

#[test]
#[ignore = "needs tofu, and its provider for Kubernetes in HOLDFAST_TOFU_PROVIDERS"]
fn opentofu_creates_changes_and_destroys_objects_and_a_second_plan_is_empty() {
    needs::program("tofu");
    let providers = std::env::var("HOLDFAST_TOFU_PROVIDERS")
        .expect("this test needs HOLDFAST_TOFU_PROVIDERS, a directory with hashicorp/kubernetes");
    let cluster = Cluster::up_with(&SMALL);
    cluster.file("main.tf", include_str!("../manifests/main.tf"));
    let tofu = |line: &str| {
        let mut command = Command::new("tofu");
        command.args(line.split(' ')).args(["-no-color", "-input=false"]).current_dir(cluster.working_dir());
        command
            .env("KUBE_CONFIG_PATH", cluster.path("kubeconfig"))
            .env("HOME", cluster.working_dir())
            .env("NO_PROXY", "*");
        let said = Said::from(command.output_in_time().unwrap());
        assert_eq!(said.code, Some(0), "{line}\n{}\n{}", said.stdout, said.stderr);
    };
    // The provider comes from a local mirror, so nothing is downloaded.
    let mirror = cluster.working_dir().join("mirror");
    std::fs::create_dir(&mirror).unwrap();
    assert!(
        Command::new("cp")
            .arg("-RL")
            .arg(providers)
            .arg(mirror.join("example.com"))
            .output_in_time()
            .unwrap()
            .status
            .success()
    );
    tofu("init -plugin-dir=mirror");
    // The provider plans a custom object only once its definition exists.
    tofu("apply -auto-approve -var=size=1 -target=kubernetes_manifest.definition");
    for size in [1, 2] {
        tofu(&format!("apply -auto-approve -var=size={size}"));
        tofu(&format!("plan -detailed-exitcode -var=size={size}"));
        assert_eq!(cluster.field(&format!("store{size}"), "main", "/spec/size"), Some(size.into()));
        cluster.wait_ready(&[&format!("typed-{}", size - 1), &format!("untyped-{}", size - 1)]);
    }
    tofu("destroy -auto-approve -var=size=2");
    assert!(cluster.list("statefulsets").is_empty());
    assert_eq!(cluster.get("crd", "stores.example.com"), None);
}
