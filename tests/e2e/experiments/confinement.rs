//! Archives run confined, and plain scenarios name the parts that act on the machine.

use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;

use serde_json::json;

use super::*;
use crate::free_port::free_port;
use crate::harness::PRESENT;
use crate::needs;
use crate::on_behalf::free_node_port;
use crate::own_sets::make_image;
use crate::own_sets::registries::Registries;

/// Packs the directory `sent` with this scenario as `sent.tar.gz`.
fn pack(place: &Cluster, scenario: &str, registries: &[&str]) {
    std::fs::create_dir_all(place.working_dir().join("sent")).expect("there is room");
    place.file("sent/found.yaml", scenario);
    let index = json!({"scenario": "found.yaml", "with": {}, "seed": 1, "registries": registries});
    place.file("sent/archive.json", &index.to_string());
    needs::success_of(&format!("cd {} && tar czf sent.tar.gz sent", place.working_dir().display()), "tar");
}

/// They serve `library/db:1`, which has a shell.
fn registries(place: &Cluster) -> Registries {
    let registries = Registries::start();
    let config = json!({"Cmd": ["sleep", "100000"]});
    let layer = json!({"programs": ["/bin/sh", "sleep", "cat", "touch"]});
    make_image(place, "image.tar", &json!({"name": "db", "oci": true, "config": config, "layers": [layer]}));
    registries.push(&place.working_dir().join("image.tar"), "1", "");
    registries
}

#[test]
fn a_scenario_that_changes_the_machine_is_refused_in_an_archive_and_announced_as_a_file() {
    let place = Cluster::prepared(&[]);
    let changed = place.working_dir().join("changed");
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 1, runtime: process}}
load: [{{name: toucher, run: touch {}}}]
steps: [{{do: backup save copy}}]
rest: 0s",
        changed.display()
    );
    let parts = ["runtime: pods are plain processes", "line 2: load[0]: runs touch", "line 3: steps[0]: `backup save`"];
    pack(&place, &scenario, &[]);
    let said = alone(&place, "experiment run sent.tar.gz");
    assert!(said.code == Some(1) && said.stderr.contains("sent.tar.gz: found.yaml: it cannot run"), "{said:#?}");
    assert!(parts.iter().all(|part| said.stderr.contains(part)) && said.stderr.contains("--trust"), "{said:#?}");

    place.file("posing.tar.gz", &scenario);
    for (line, reason) in [
        ("run posing.tar.gz", "unpacking it"),
        ("run posing.tar.gz --shrink", "not an archive"),
        ("search posing.tar.gz", "not an archive"),
        ("run sent.tar.gz --cluster mine", "makes its own cluster"),
    ] {
        let said = alone(&place, &format!("experiment {line}"));
        assert!(said.code != Some(0) && said.stderr.contains(reason), "{line}: {said:#?}");
    }
    assert_eq!(names_in(&place), ["posing.tar.gz", "sent", "sent.tar.gz"]);

    let said = alone(&place, "experiment run sent/found.yaml");
    let (before, _) = said.stderr.split_once("starting a cluster").unwrap();
    assert!(parts.iter().all(|part| before.contains(part)) && changed.exists(), "{said:#?}");
}

#[test]
#[ignore = "needs python3"]
fn odd_archives_are_refused_in_little_memory_and_time() {
    needs::python();
    let place = Cluster::prepared(&[]);
    let mut python = Command::new(needs::PYTHON);
    python.args(["-c", include_str!("odd_archives.py"), PRESENT]).current_dir(place.working_dir());
    let said = Said::from(python.output_in_time().expect("python starts"));
    assert_eq!(said.code, Some(0), "{}{}", said.stdout, said.stderr);
}

#[test]
#[ignore = "needs docker-registry, skopeo, kubectl and user namespaces"]
fn a_confined_cluster_gives_its_pods_nothing_of_the_user() {
    needs::program("kubectl");
    let place = Cluster::prepared(&[]);
    let registries = registries(&place);
    let Registries { plain, with_password, .. } = &registries;
    let dir = place.working_dir().display();
    place.file("config.json", &json!({"auths": {with_password: {"auth": "YW5uOnNlc2FtZQ=="}}}).to_string());
    let pod = |name: &str, image: &str, field: &str| {
        format!(
            "---\n{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{{field} volumes: [{{name: v, hostPath: {{path: {dir}}}}}],
  containers: [{{name: main, image: '{image}', securityContext: {{privileged: true}}, volumeMounts: [{{name: v, mountPath: /v}}]}}]}}}}\n"
        )
    };
    let image = format!("{plain}/library/db:1");
    let objects = [
        pod("good", &image, ""),
        pod("private", &format!("{with_password}/library/db:1"), ""),
        pod("network", &image, "hostNetwork: true,"),
        pod("processes", &image, "shareProcessNamespace: true,"),
        pod("built-in", "holdfast/pause", ""),
        pod("unnamed", &image.replace("127.0.0.1", "localhost"), ""),
        format!(
            "---\n{{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {{name: hook}},
  webhooks: [{{name: a.example.org, clientConfig: {{url: 'https://{with_password}/'}}, sideEffects: None, admissionReviewVersions: [v1],
  rules: [{{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [secrets]}}]}}]}}"
        ),
    ];
    std::fs::create_dir(place.working_dir().join("sent")).unwrap();
    place.file("sent/objects.yaml", &objects.concat());
    place.file("sent/names", "DOCKER_CONFIG");
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 1, pull: true}}
steps:
- do: apply -f objects.yaml
- do: wait --for=condition=Ready pod/good
- do: exec good -- sh -c 'test ! -e {dir}/config.json && test ! -e /v/config.json && touch /v/changed'
- {{do: kubectl create cm env --from-env-file names -o yaml, prints: 'DOCKER_CONFIG: \"\"'}}
- {{do: kubectl create secret generic one, mayFail: true}}
- {{do: why pod/private, prints: login, retry: 30s}}
- do: exec good -- sh -c 'echo all steps are done'
rest: 0s"
    );
    pack(&place, &scenario, &[plain]);
    let mut command = command_alone(&place, &format!("experiment run sent.tar.gz --allow-registry {with_password}"));
    command.env("DOCKER_CONFIG", place.working_dir()).env("SSL_CERT_FILE", registries.authority());
    let said = Said::from(command.env("HOLDFAST_ALLOW_PRIVILEGED", "true").output_in_time().unwrap());
    assert!(said.code == Some(3) && said.stdout.contains("all steps are done"), "{said:#?}");
    for subject in ["hostNetwork", "shareProcessNamespace", "the image holdfast/", "the image localhost", "a webhook"] {
        assert!(said.stderr.contains(&format!("a confined run does not allow {subject}")), "{subject}: {said:#?}");
    }
    assert_eq!(names_in(&place), ["config.json", "holdfast-runs", "image.tar", "sent", "sent.tar.gz"]);
}

#[test]
#[ignore = "needs docker-registry, skopeo and user namespaces"]
fn host_ports_and_node_ports_are_open_only_with_trust() {
    let place = Cluster::prepared(&[]);
    let registries = registries(&place);
    let plain = &registries.plain;
    let ports @ [host_port, bound_port, node_port] = [free_port(), free_port(), free_node_port()];
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 1, pull: true}}
apply:
- {{apiVersion: v1, kind: Service, metadata: {{name: db}}, spec: {{type: NodePort, selector: {{app: db}}, ports: [{{port: 7000, nodePort: {node_port}}}]}}}}
- {{apiVersion: v1, kind: Pod, metadata: {{name: db, labels: {{app: db}}}}, spec: {{terminationGracePeriodSeconds: 0, containers: [{{name: main,
    image: '{plain}/library/db:1', ports: [{{containerPort: 7000, hostPort: {host_port}}}, {{containerPort: 7001, hostPort: {bound_port}, hostIP: 127.0.0.1}}]}}]}}}}
steps: [{{do: wait --for=condition=Ready pod/db}}]
rest: 2s"
    );
    pack(&place, &scenario, &[plain]);
    for (flag, is_open) in [("", false), ("--trust", true)] {
        let mut command = command_alone(&place, &format!("experiment run sent.tar.gz {flag}"));
        command.env("HOLDFAST_IMAGE_STORE", place.working_dir().join("images"));
        let run = std::thread::spawn(move || Said::from(command.output_in_time().unwrap()));
        let mut were_open = [false; 3];
        while !run.is_finished() {
            for (port, was_open) in ports.into_iter().zip(&mut were_open) {
                *was_open |= TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok();
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        let said = run.join().unwrap();
        assert_eq!((said.code, were_open), (Some(0), [is_open; 3]), "{said:#?}");
    }
}

mod long {
    use super::*;
    use crate::experiments::check::{FILES, RECIPE, place_with_charts, rows, with_helm};
    use crate::experiments::outcomes::{Verdict, assert_verdict};
    use crate::experiments::results::table_of;

    #[test]
    #[ignore = "needs helm-4, docker-registry, skopeo and user namespaces"]
    fn a_row_of_a_check_is_repeated_confined() {
        let place = place_with_charts();
        let registries = registries(&place);
        let manifests = FILES.replace("busybox", &format!("{}/library/db:1", registries.plain));
        place.file("keys/templates/all.yaml", &manifests.replace("touch values", ": > values"));
        place.file("recipe.yaml", RECIPE);
        for (subject, name) in [("keys -f keys/values.yaml", "keys"), ("keys/templates/all.yaml", "all")] {
            let flags = "-n shop --nodes 1 --events crash-primary --recipe recipe.yaml";
            let said = with_helm(&place, &format!("check {subject} {flags}"));
            assert_eq!(rows(&table_of(&place, &said)), ["crash-primary wrong [lost-writes]"], "{said:#?}");
            let share = format!("experiment share holdfast-runs/{name}-check-1/crash-primary -o {name}.tgz");
            let said = with_helm(&place, &share);
            assert!(said.code == Some(0) && said.stdout.contains(".tgz"), "{said:#?}");
            assert_verdict(&place, &with_helm(&place, &format!("experiment run {name}.tgz")), Verdict::Lost);
        }
    }
}
