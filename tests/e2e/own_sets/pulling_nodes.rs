//! `up --pull`: nodes pull from a real registry, and no program of the machine takes the place of an image.

use super::pulling::push;
use super::registries::Registries;
use super::*;
use crate::harness::{LONG_LEASE, SMALL, Said};

/// A cluster with two nodes, whose mirror of `docker.io` is on loopback.
fn with_pulling_nodes(test: impl Fn(&Cluster, &Registries)) {
    let registries = Registries::start();
    let mirror = format!("--registry-mirror=docker.io=http://{}", registries.plain);
    as_user_and_root(&["--servers=1", "--nodes=2", LONG_LEASE, "--pull", &mirror], |cluster| {
        test(cluster, &registries);
    });
}

fn pod(name: &str, container: &str, more: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}},
          spec: {{terminationGracePeriodSeconds: 0, containers: [{{name: a, {container}}}], {more}}}}}\n---\n"
    )
}

/// Runs a scenario in a cluster of its own.
fn run_scenario(place: &Cluster, file: &str) -> Said {
    let mut run = place.command(&["experiment", "run", file]);
    run.env_remove("HOLDFAST_CLUSTER").output_in_time().expect("the binary starts").into()
}

/// Waits until the container of a pod waits for this reason. Returns its message.
#[track_caller]
fn waits_for(cluster: &Cluster, pod: &str, reason: &str) -> String {
    let mut waiting = None;
    cluster.wait(&format!("{pod} waits with {reason}"), || {
        waiting = cluster.field("pod", pod, "/status/containerStatuses/0/state/waiting");
        waiting.as_ref().is_some_and(|waiting| waiting["reason"] == reason)
    });
    waiting.expect("the wait has found it")["message"].to_string()
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn nodes_pull_an_image_once_and_keep_it_apart_from_loaded_ones() {
    with_pulling_nodes(|cluster, registries| {
        let digest = push(registries, cluster, "1", "");
        let downloads = registries.downloads();
        apply(cluster, &set("db", 2, "      containers: [{name: a, image: 'db:1'}]\n  podManagementPolicy: Parallel"));
        cluster.wait_ready(&["db-0", "db-1"]);
        assert_ne!(cluster.node_of("db-0"), cluster.node_of("db-1"));
        assert_eq!(sh(cluster, "db-1", "cat /version; test -e /usr/bin/env || echo ' alone'"), "1 alone");
        assert_eq!(registries.downloads() - downloads, 3, "the configuration and two layers");
        // A node that comes late finds the copy of the other one, and reports no pull.
        let pulled = format!("pulled image db:1 ({digest})");
        assert!(["db-0", "db-1"].into_iter().any(|name| cluster.ok(&["describe", "pod", name]).contains(&pulled)));
        assert!(ok(cluster, "image ls --pulled").contains("db:1") && !ok(cluster, "image ls").contains("db:1"));

        // The cluster remembers the switch, and a copy needs no registry.
        cluster.ok(&["down"]);
        let said = cluster.refused(&["up", "--detach", "--data-dir", &cluster.data_dir(), "--stand-in"]);
        assert!(said.contains("--stand-in cannot be used") && said.contains("--pull=false"), "{said}");
        let mut offline = cluster.command(&["up", "--detach", "--data-dir", &cluster.data_dir()]);
        assert!(
            offline.env("HOLDFAST_REGISTRIES", "none").output_in_time().expect("the binary starts").status.success()
        );
        apply(cluster, &pod("always", "image: 'db:1', imagePullPolicy: Always", ""));
        cluster.wait_ready(&["db-0", "db-1", "always"]);
        assert!(ok(cluster, "describe pod always").contains("the copy of an earlier pull of image db:1 runs"));

        // The copy does not count with another mirror.
        cluster.ok(&["down"]);
        let nowhere = format!("--registry-mirror=docker.io=http://127.0.0.1:{}", crate::free_port::free_port());
        cluster.ok(&["up", "--detach", "--data-dir", &cluster.data_dir(), &nowhere]);
        assert!(waits_for(cluster, "db-0", "ImagePullBackOff").contains("cannot be reached"));
        assert!(ok(cluster, "image ls --pulled").contains(&format!("http://{}/v2/,docker.io", registries.plain)));

        cluster.ok(&["down"]);
        let said = cluster.run(&["up", "--detach", "--data-dir", &cluster.data_dir(), "--pull=false"]);
        assert!(said.code == Some(0) && said.stderr.contains("in place of the images that were pulled"), "{said:#?}");
        assert!(waits_for(cluster, "db-0", "ImageNotFound").contains("--pull"));
        assert!(ok(cluster, "get pod db-0 -o jsonpath={.status.podIP}").starts_with("127."));
    });
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn a_pod_says_why_it_has_no_image_and_starts_when_that_is_loaded() {
    with_pulling_nodes(|cluster, registries| {
        let pods = [
            pod("absent", "image: 'redis:7', command: [sleep, '1000']", ""),
            pod("never", "image: 'db:latest', imagePullPolicy: Never", ""),
            pod("invalid", "image: 'Db'", ""),
            pod("built-in", "image: holdfast/pause", ""),
        ];
        apply(cluster, &pods.concat());
        let message = waits_for(cluster, "absent", "ImagePullBackOff");
        assert!(message.contains(&format!("{} does not have", registries.plain)), "{message}");
        cluster.wait("why names the image", || {
            cluster.run(&["why", "pod/absent"]).stdout.contains("cannot pull image redis:7")
        });
        assert!(waits_for(cluster, "never", "ErrImageNeverPull").contains("holdfast image load"));
        assert!(waits_for(cluster, "invalid", "InvalidImageName").contains("lower-case"));
        cluster.wait_ready(&["built-in"]);

        push(registries, cluster, "other", "");
        for name in ["redis:7", "db:latest"] {
            ok(cluster, &format!("image load db.tar --tag {name}"));
        }
        cluster.wait_ready(&["absent", "never"]);
    });
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn a_pod_logs_in_with_its_secret_or_with_that_of_its_account() {
    let registries = Registries::start();
    let (cluster, host) = (Cluster::prepared(&[]), &registries.with_password);
    let mut up = cluster.command(&["up", "--detach", "--data-dir", &cluster.data_dir(), "--pull"]);
    up.args(SMALL).env("SSL_CERT_FILE", registries.authority()).env("DOCKER_CONFIG", cluster.working_dir());
    assert!(up.output_in_time().expect("the binary starts").status.success());
    let secret = |password: &str| {
        let logins = serde_json::json!({"auths": {host: {"username": "ann", "password": password}}});
        let secret = serde_json::json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
            "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": logins.to_string()}});
        apply(&cluster, &secret.to_string());
    };
    let [first, second] =
        ["1", "2"].map(|tag| format!("image: '{host}/library/db@{}'", push(&registries, &cluster, tag, "")));

    secret("hunter2");
    apply(&cluster, &(pod("own", &first, "imagePullSecrets: [{name: login}]") + &pod("plain", &second, "")));
    assert!(waits_for(&cluster, "own", "ImagePullBackOff").contains("denies access to the login from secret login"));
    secret("sesame");
    cluster.wait_ready(&["own"]);
    apply(&cluster, &pod("always", &format!("{first}, imagePullPolicy: Always"), ""));
    for name in ["plain", "always"] {
        assert!(waits_for(&cluster, name, "ImagePullBackOff").contains("denies access without a login"));
    }
    apply(
        &cluster,
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, imagePullSecrets: [{name: login}]}",
    );
    cluster.wait_ready(&["plain", "always"]);

    let said = [cluster.log("n1"), cluster.log("s1"), ok(&cluster, "events")].concat();
    assert!(!said.contains("hunter2") && !said.contains("sesame"), "{said}");
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn a_scenario_pulls_and_its_run_records_the_image() {
    let (registries, place) = (Registries::start(), Cluster::prepared(&[]));
    push(&registries, &place, "1", "");
    place.file("set.yaml", &set("db", 1, "      containers: [{name: a, image: 'db:1'}]"));
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 2, pull: true, registry-mirror: ['docker.io=http://{}'], zones: [a, b]}}
apply: [set.yaml]
steps:
- {{do: fault partition zone/a}}
- {{when: wait pod/db-0 --for=condition=Held, do: fault heal}}
rest: 0s
",
        registries.plain
    );
    place.file("pulled.yaml", &scenario);
    let said = run_scenario(&place, "pulled.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
    let result =
        std::fs::read(place.working_dir().join("holdfast-runs/pulled-1/result.json")).expect("the run is kept");
    let images = &serde_json::from_slice::<serde_json::Value>(&result).unwrap()["images"];
    assert!(images[0]["runs"].to_string().contains("sha256:") && images[0]["onMachine"] == false, "{images}");
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn a_scenario_has_no_verdict_while_a_pod_lacks_its_image() {
    let (registries, place) = (Registries::start(), Cluster::prepared(&[]));
    place.file("pod.yaml", &pod("bare", "image: 'db:1'", ""));
    let cluster =
        format!("{{servers: 1, nodes: 1, pull: true, registry-mirror: ['docker.io=http://{}']}}", registries.plain);
    let rest = "apply: [pod.yaml]\nsteps: [{do: get pods}]\nexpect: [{never: two-at-once}]\nrest: 0s";
    place.file("absent.yaml", &format!("cluster: {cluster}\n{rest}"));
    let said = run_scenario(&place, "absent.yaml");
    assert!(said.code == Some(1) && said.stderr.contains("pod/bare: cannot pull image db:1"), "{said:#?}");
    assert!(!said.stdout.contains('✓'), "{said:#?}");
}

#[test]
fn a_program_of_the_machine_takes_the_place_of_an_image_only_with_a_warning() {
    let cluster = Cluster::up_with(&SMALL);
    let pods = pod("replaced", "image: 'vendor/store:3', command: [sleep, '1000']", "")
        + &pod("own", "image: holdfast/pause", "");
    let said = cluster.run(&["apply", "-f", cluster.file("pods.yaml", &pods).to_str().unwrap()]);
    cluster.wait_ready(&["replaced", "own"]);
    let [all, one] = [&["why"][..], &["why", "pod/replaced"]].map(|words| cluster.run(words));
    for text in [said.stderr, all.stderr, one.stdout] {
        assert!(
            text.contains("vendor/store:3") && text.contains("--pull") && !text.contains("holdfast/pause"),
            "{text}"
        );
    }
    assert!(!cluster.working_dir().join("images/pulled").exists());
}
