//! Images from archives, and stand-ins for those that are missing.

use local_cluster::HOST_PROGRAMS_VARIABLE;
use serde_json::json;
use time_limit::CommandInTime as _;

use super::*;
use crate::harness::{SMALL, SMALL_WITHOUT_HOLDS, Said};

fn shell_image(name: &str, is_oci: bool) -> serde_json::Value {
    let start = "#!/bin/sh\ntrap 'echo asked > /srv/data/end; exit' INT\necho \"$@ $GREETING $PWD\"\nwhile :; do sleep 0.1; done\n";
    let lower = json!({
        "programs": ["/bin/sh", "/bin/sleep", "/bin/cat", "/bin/ls"],
        "files": {"/etc/gone": "", "/opt/old": "", "/start": start},
        "links": {"/data": "/srv/data", "/etc/hosts": "/../../../../../../../../../tmp/no-file-of-the-machine"},
    });
    let upper = json!({"files": {"/etc/.wh.gone": "", "/opt/.wh..wh..opq": "", "/opt/new": name}});
    let config = json!({"Entrypoint": ["/start"], "Cmd": ["usual"], "Env": ["GREETING=$hi"], "WorkingDir": "/opt", "StopSignal": "SIGINT"});
    json!({"name": name, "oci": is_oci, "config": config, "layers": [lower, upper]})
}

const SHELL_SET: &str = "      containers: [{name: main, image: 'docker.io/library/shell:1', volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}";

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_loaded_image_is_the_root_of_its_containers() {
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        cluster.file("set.yaml", &set("db", 1, SHELL_SET));
        let said = cluster.run(&["apply", "--dry-run", "-f", "set.yaml"]);
        assert!(
            said.stderr.contains("shell:1 is not loaded") && said.stderr.contains("holdfast image load"),
            "{said:#?}"
        );
        make_image(cluster, "one.tar", &shell_image("shell:1", false));
        make_image(cluster, "two.tar", &shell_image("example.com/shell:2", true));
        assert_eq!(
            ok(cluster, "image load one.tar") + &ok(cluster, "image load two.tar"),
            "image/shell:1 loaded\nimage/example.com/shell:2 loaded\n"
        );
        let layers =
            || std::fs::read_dir(cluster.working_dir().join("images/layers")).expect("the store exists").count();
        assert_eq!((ok(cluster, "image ls").lines().count(), layers()), (3, 3), "the lower layer is stored once");

        ok(cluster, "apply --wait -f set.yaml");
        cluster.wait("it has started as its image says", || ok(cluster, "logs db-0") == "usual $hi /opt\n");
        let seen = sh(
            cluster,
            "db-0",
            "ls /opt /usr/bin/python3 /etc/gone 2>/dev/null; echo own > /opt/new; cat /etc/hostname",
        );
        assert_eq!(seen, "/opt:\nnew\ndb-0");
        ok(cluster, "cp set.yaml db-0:/data/copy");
        replace(cluster, "db-0");
        assert_eq!(sh(cluster, "db-0", "cat /data/end /opt/new; echo; ls /srv/data"), "asked\nshell:1\ncopy\nend");

        assert!(cluster.refused(&["bench", "start", "--image", "absent"]).contains("image absent is not loaded"));

        ok(cluster, "image rm shell:1 example.com/shell:2");
        assert_eq!(
            (sh(cluster, "db-0", "cat /opt/new").as_str(), layers()),
            ("shell:1", 2),
            "a running container keeps its layers"
        );
        let archive = cluster.working_dir().join("one.tar");
        let mut bytes = std::fs::read(&archive).expect("it was written");
        bytes[20_000] ^= 1;
        for (damaged, expected) in [
            (&bytes[..], "is damaged"),
            (&bytes[..30_000], "cannot load one.tar"),
            (&[0; 1024], "neither manifest.json"),
        ] {
            std::fs::write(&archive, damaged).expect("it can be replaced");
            assert!(cluster.refused(&["image", "load", "one.tar"]).contains(expected), "{expected}");
        }
        assert_eq!(ok(cluster, "image ls"), "");
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn the_volumes_and_the_stop_signal_of_an_image_apply_and_its_container_never_runs_without_it() {
    const POD: &str = "      containers:
      - name: main
        image: app:1
        command: [sh, -c, 'trap \"echo stopped > /data/end; exit\" 37; echo new > /scratch/new; while :; do sleep 0.1; done']
        readinessProbe: {exec: {command: [ls, /scratch/new]}, timeoutSeconds: 20}
        securityContext: {readOnlyRootFilesystem: true}
        volumeMounts: [{name: node, mountPath: /data}]
      volumes: [{name: node, hostPath: {path: /data}}]";
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        let layer = json!({"programs": ["/bin/sh", "/bin/sleep", "/bin/cat", "/bin/ls"], "files": {"/scratch/seed": ""},
            "entries": [{"path": "dev/sda", "type": "4"}]});
        let config = json!({"Volumes": {"/scratch": {}, "/data/below": {}}, "StopSignal": "SIGRTMIN+3"});
        make_image(cluster, "app.tar", &json!({"name": "app:1", "config": config, "layers": [layer]}));
        let said = cluster.run(&["image", "load", "app.tar"]);
        assert!(said.stderr.contains(r#"image app:1: devices are left out: "/dev/sda""#), "{said:#?}");
        apply(cluster, &set("db", 1, POD));
        cluster.wait_ready(&["db-0"]);
        replace(cluster, "db-0");
        assert_eq!(
            sh(cluster, "db-0", "ls /scratch; cat /data/end; ls /data; true > /file || echo refused"),
            "new\nseed\nstopped\nend\nrefused"
        );

        ok(cluster, "image rm app:1");
        let waits = || cluster.run(&["why", "pod/db-0"]).stdout.contains("image app:1 has run here before");
        ok(cluster, "fault crash pod/db-0");
        cluster.wait("the container waits", waits);
        let uid = cluster.uid("db-0");
        ok(cluster, "delete pod db-0");
        cluster.wait("so does the next pod", || {
            cluster.field("pod", "db-0", "/metadata/uid").is_some_and(|next| next != uid) && waits()
        });
        ok(cluster, "image load app.tar");
        cluster.wait_ready(&["db-0"]);
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn with_the_profile_kubernetes_a_volume_of_an_image_covers_its_part_of_a_claim() {
    const POD: &str = "      containers:
      - name: main
        image: app:1
        command: [sh, -c, 'trap exit TERM; while :; do sleep 0.1; done']
        securityContext: {readOnlyRootFilesystem: true}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}}";
    as_user_and_root(&[&SMALL_WITHOUT_HOLDS[..], &["--profile=kubernetes"]].concat(), |cluster| {
        let layer = json!({"programs": ["/bin/sh", "/bin/sleep"], "files": {"/data/below/seed": ""}});
        let config = json!({"Volumes": {"/data": {}, "/data/below": {}}});
        make_image(cluster, "app.tar", &json!({"name": "app:1", "config": config, "layers": [layer]}));
        ok(cluster, "image load app.tar");
        apply(cluster, &set("db", 1, POD));
        cluster.wait_ready(&["db-0"]);
        assert_eq!(
            sh(cluster, "db-0", "cd /data; true > kept; true > below/lost; echo below/*"),
            "below/lost below/seed"
        );
        replace(cluster, "db-0");
        assert_eq!(sh(cluster, "db-0", "cd /data; echo * below/*"), "below kept below/seed");
        let events = cluster.ok(&["events", "--for", "pod/db-0"]);
        assert!(events.contains("files below /data/below in pod db-0 end with container main"), "{events}");
    });
}

#[test]
#[ignore = "needs root and python3"]
fn a_container_that_fails_names_the_wrong_owners_of_its_image() {
    needs::root();
    needs::python();
    let cluster = crate::sandbox::sandboxes_with(&SMALL);
    make_image(&cluster, "shell.tar", &shell_image("shell:1", false));
    ok(&cluster, "image load shell.tar");
    // As if a user without subordinate ids had loaded it.
    let path = std::fs::read_dir(cluster.working_dir().join("images/images")).unwrap().next().unwrap().unwrap().path();
    let mut record: serde_json::Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    record["owners"] = "one user".into();
    std::fs::write(path, record.to_string()).unwrap();

    apply(&cluster, &set("db", 1, "      containers: [{name: main, image: 'shell:1', command: [sh, -c, 'exit 1']}]"));
    cluster.wait("why names the cure", || cluster.run(&["why", "pod/db-0"]).stdout.contains("load it again"));
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_pod_that_waits_for_its_image_names_the_store_and_starts_before_its_back_off_ends() {
    needs::python();
    let cluster = crate::pod_networks::of_user(&SMALL_WITHOUT_HOLDS);
    make_image(&cluster, "shell.tar", &shell_image("shell:1", false));
    apply(&cluster, &set("db", 1, SHELL_SET));
    let log = || std::fs::read_to_string(cluster.path("logs/n1.log")).expect("the agent has a log");
    let failed_starts = || log().matches("is neither loaded").count();
    // After five failures, the back-off has 16 s.
    cluster.wait("it has failed five times", || 5 <= failed_starts());
    let store = cluster.working_dir().join("images");
    assert!(cluster.run(&["why", "pod/db-0"]).stdout.contains(&format!("has its images in {}", store.display())));
    ok(&cluster, "image load shell.tar");
    cluster.wait_ready(&["db-0"]);
    assert!(log().contains("the image has arrived"), "{}", log());
}

#[test]
fn a_stand_in_runs_for_any_other_image() {
    let cluster = Cluster::up_with(&[&SMALL[..], &["--stand-in"]].concat());
    let pod = SHELL_SET.replace("image:", "command: [absent], readinessProbe: {exec: {command: [absent]}}, image:");
    let first = "      securityContext: {runAsUser: 1234}\n      initContainers: [{name: first, image: other, command: [absent]}]\n";
    cluster.file("set.yaml", &set("db", 1, &format!("{first}{pod}")));
    assert!(!cluster.run(&["apply", "-f", "set.yaml"]).stderr.contains("is not loaded"));
    cluster.wait_ready(&["db-0"]);
    let (uid, file) =
        (cluster.uid("db-0"), cluster.volume_of("data-db-0").expect("it has a volume").join("stand-in.log"));
    cluster.wait("it writes to its volume", || std::fs::read_to_string(&file).is_ok_and(|text| text.starts_with(&uid)));
}

/// Runs the program without the variable that the harness sets.
fn by_default(cluster: &Cluster, line: &str) -> Said {
    let mut command = cluster.command(&line.split(' ').collect::<Vec<_>>());
    command.env_remove(HOST_PROGRAMS_VARIABLE).output_in_time().expect("the binary starts").into()
}

#[test]
fn a_wait_for_a_missing_image_fails_with_the_ways_on_and_up_remembers_host_programs() {
    let cluster = Cluster::prepared(&[]);
    let spec = |image: &str| json!({"containers": [{"name": "main", "image": image, "command": ["sleep", "1000"]}]});
    let workload = |kind: &str, name: &str, image: &str| {
        let labels = json!({"app": name});
        let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec(image)}});
        json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"}, "spec": spec("busybox:broken")});
    for (name, object) in [
        ("db", workload("StatefulSet", "db", "redis:3.2.12")),
        ("web", workload("Deployment", "web", "nginx:1.161")),
        ("mended", workload("Deployment", "web", "nginx:1.16")),
        ("one", pod),
    ] {
        cluster.file(&format!("{name}.json"), &object.to_string());
    }
    for (line, image) in [
        ("up --detach --servers=1 --nodes=1 -f db.json", "redis:3.2.12"),
        ("apply --wait --timeout=1h -f web.json", "nginx:1.161"),
        ("up -f one.json", "busybox:broken"),
    ] {
        let said = by_default(&cluster, line);
        let error = said.stderr.lines().find(|line| line.starts_with("error:")).unwrap_or_default();
        let parts = [image, "--pull", "image load", "--stand-in", "--host-programs"];
        assert!(said.code == Some(1) && parts.iter().all(|part| error.contains(part)), "{said:#?}");
    }
    let said = by_default(&cluster, "apply --wait -f mended.json");
    assert_eq!(said.code, Some(0), "the pods of other images do not count: {said:#?}");

    let is_on = || cluster.field("node", "n1", "/status/nodeInfo/features/host-programs") == Some(json!("on"));
    for (line, expected) in [("--host-programs", true), ("-f db.json", true), ("--host-programs=false", false)] {
        cluster.ok(&["down"]);
        let said = by_default(&cluster, &format!("up --detach {line}"));
        assert!(said.code == Some(0) && is_on() == expected, "{line}: {said:#?}");
    }
    // An earlier release did not write the field.
    cluster.ok(&["down"]);
    let mut description = cluster.description();
    description.as_object_mut().unwrap().remove("has_host_programs").unwrap();
    std::fs::write(cluster.path("cluster.json"), description.to_string()).unwrap();
    assert!(by_default(&cluster, "up --detach").code == Some(0) && is_on());
}

#[test]
fn a_scenario_runs_host_programs_only_with_the_field_or_with_needs() {
    let place = Cluster::prepared(&[]);
    place.file("db.yaml", &set("db", 1, "      containers: [{name: main, image: 'db:1', command: [sleep, '1000']}]"));
    for (field, needs, runs) in [
        ("", "", false),
        (", host-programs: true", "", true),
        ("", "sh: dash", true),
        (", host-programs: false", "sh: dash", false),
    ] {
        let text = format!(
            "cluster: {{servers: 1, nodes: 1{field}}}\nneeds: {{{needs}}}\napply: [db.yaml]\nsteps: []\nrest: 0s"
        );
        place.file("mine.yaml", &text);
        let mut command = place.command(&["experiment", "run", "mine.yaml"]);
        command.env_remove(HOST_PROGRAMS_VARIABLE).env_remove("HOLDFAST_CLUSTER").env("TMPDIR", place.working_dir());
        let said = Said::from(command.output_in_time().unwrap());
        assert_eq!(said.stderr.contains("is neither loaded nor built in"), !runs, "{text}: {said:#?}");
        assert_eq!(said.code == Some(0), runs, "{text}: {said:#?}");
    }
}
