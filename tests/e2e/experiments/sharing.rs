//! `experiment share`: an archive without secrets, from which the run can be repeated.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::outcomes::{Verdict, assert_verdict};
use super::results::blamed;
use super::*;

const PASSWORD: &str = "p@ss w\"0rd/<1>";
/// Its spellings, and the other values of Secrets.
const SPELLINGS: [&str; 8] =
    ["p@ss", "p%40ss", "cEBzcyB3IjByZC88MT4", "0rd", "given-word", "Z2l2ZW4td29yZA", "early-word", "in-the-volume"];

const MANIFESTS: &str = r#"
{apiVersion: v1, kind: Secret, metadata: {name: db}, data: {password: cEBzcyB3IjByZC88MT4=}, stringData: {username: keeper}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo "$username $password"; printf "u:%s" "$password" | base64; exec sleep 1000']
        envFrom: [{secretRef: {name: db}}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}}]
"#;

const SCENARIO: &str = r#"
cluster: {servers: 1, nodes: 1}
with: {word: none}
apply: [MANIFESTS]
setup:
- {do: create secret generic early --from-literal=key=early-word}
- {do: delete secret early}
- {do: "create secret generic given --from-literal=key={word}"}
- {do: exec db-0 -- sh -c 'echo in-the-$(echo volume) > $HOLDFAST_MOUNT_DATA/file; echo early-word db://p%40ss+w%220rd%2F%3C1%3E'}
load:
- name: w
  model: set
  in: pods -l app=db
  settle: 0s
  add: |
    test "$password" = 'PASSWORD' && case $VALUE in 1) ;; 2) echo "$password" >&2; exit 1 ;; *) echo $VALUE >> $HOLDFAST_MOUNT_DATA/values; esac
  read: cat $HOLDFAST_MOUNT_DATA/values
steps:
- {do: exec db-0 -- sh -c 'test -e $HOLDFAST_MOUNT_DATA/values', retry: 60s}
- {do: get secret db -o json}
rest: 0s
"#;

pub(super) fn files_below(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).expect("it is a directory").map(|entry| entry.expect("it can be read").path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

pub(super) fn unpack(place: &Cluster, run: &str) {
    let mut tar = Command::new("tar");
    tar.args(["-xzf", &format!("{run}.tar.gz")]).current_dir(place.working_dir());
    let unpacked = tar.output_in_time().expect("tar starts");
    assert!(unpacked.status.success(), "{unpacked:?}");
}

/// Types the command of the README of an unpacked archive. These scenarios pull no images, so they need trust.
fn repeat(place: &Cluster, run: &str) -> Said {
    let readme = read(place, &format!("{run}/README.txt"));
    let line = readme.lines().find_map(|line| line.strip_prefix("    ")).expect("it has a command");
    alone(place, &format!("{} --trust", line.trim_start_matches("holdfast ")))
}

#[test]
fn an_archive_has_no_secret_no_volume_and_no_path_and_repeats_its_run() {
    let place = Cluster::prepared(&[]);
    place.file("db.yaml", MANIFESTS);
    let own_dir = place.working_dir().display().to_string();
    place
        .file("mine.yaml", &SCENARIO.replace("PASSWORD", PASSWORD).replace("MANIFESTS", &format!("{own_dir}/db.yaml")));
    let first = alone(&place, "experiment run mine.yaml --with word=given-word");
    let loses_first_value = |said: &Said| {
        assert_verdict(&place, said, Verdict::Lost);
        assert_eq!(blamed(&place, said, "w")[0], (1, "db-0".to_owned()), "{said:#?}");
    };
    loses_first_value(&first);
    assert!(alone(&place, "experiment share mine --public name").stderr.contains("such a key"));
    let shared = alone(&place, "experiment share mine --public username");
    assert_eq!((shared.code, shared.stdout.as_str()), (Some(0), "mine-1.tar.gz\n"), "{shared:#?}");

    unpack(&place, "mine-1");
    for path in files_below(&place.working_dir().join("mine-1")) {
        let text = std::fs::read_to_string(&path).unwrap();
        for secret in SPELLINGS.into_iter().chain([own_dir.as_str(), "ByZC88MT"]) {
            assert!(!text.contains(secret), "{secret} in {}: {text}", path.display());
        }
    }
    let log = serde_json::from_str::<Value>(&read(&place, "mine-1/result.json")).unwrap()["logs"][0]["file"].take();
    assert!(read(&place, &format!("mine-1/{}", log.as_str().unwrap())).contains("keeper ‹hidden›"));
    let history = alone(&place, "experiment judge --history mine-1/data/history-w.jsonl --model set");
    assert!(
        history.code == Some(1) && ["lost value is 1,", "by db-0"].iter().all(|part| history.stdout.contains(part)),
        "{history:#?}"
    );

    std::fs::remove_file(place.working_dir().join("db.yaml")).unwrap();
    loses_first_value(&repeat(&place, "mine-1"));
}

#[test]
fn an_archive_repeats_an_overlay_with_its_base_and_a_manifest_named_as_the_scenario() {
    let place = Cluster::prepared(&[]);
    for dir in ["mine", "base", "unused"] {
        std::fs::create_dir(place.working_dir().join(dir)).unwrap();
    }
    let generator = "secretGenerator: [{name: db, envs: [.env], options: {disableNameSuffixHash: true}}]";
    place.file("mine/kustomization.yaml", &format!("resources: [../base]\n{generator}"));
    place.file("mine/.env", "word=first-sesame");
    place.file(
        "base/kustomization.yaml",
        "configMapGenerator: [{name: of-base, options: {disableNameSuffixHash: true}}]",
    );
    place.file("unused/kustomization.yaml", &format!("resources: [missing.yaml]\n{generator}"));
    place.file("unused/.env", "word=other-sesame");
    place.file("mine/db.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: of-manifest}}");
    let steps = "[{do: apply -k .}, {do: get cm of-base of-manifest}, {do: get secret db}, {do: apply -k ../unused}]";
    place.file("mine/db.yml", &format!("{{cluster: {{servers: 1, nodes: 1}}, apply: [db.yaml], steps: {steps}}}"));
    let mut command = command_alone(&place, "experiment run db.yml --out ../holdfast-runs");
    let first = Said::from(command.current_dir(place.working_dir().join("mine")).output_in_time().unwrap());
    assert!(first.stderr.contains("steps[3]"), "{first:#?}");
    let shared = alone(&place, "experiment share last");
    assert!(shared.code == Some(0) && !shared.stderr.contains("warning"), "{shared:#?}");

    unpack(&place, "db-1");
    for path in files_below(&place.working_dir().join("db-1")) {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("sesame"), "{}", path.display());
    }
    let again = repeat(&place, "db-1");
    assert!(again.stdout.contains("of-manifest") && again.stderr.contains("steps[3]"), "{again:#?}");
}
