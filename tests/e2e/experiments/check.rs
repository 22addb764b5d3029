//! `check`: a table of events for a chart or for manifests, without a scenario.

use std::fs::File;

use rustix::process::{Pid, Signal, kill_process};
use time_limit::ChildInTime as _;

use super::results::{found, mentions, table_of, text};
use super::*;
use crate::harness::{PATIENCE, eventually};
use crate::needs;

/// Its only program is a shell, and its port is that of no known database. It keeps its first password in its volume.
pub(super) const FILES: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: files}
spec:
  selector: {matchLabels: {app: files}}
  template:
    metadata: {labels: {app: files}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'cd $HOLDFAST_MOUNT_DATA; touch values; test -e word || echo $WORD > word; exec sleep 100000']
        env: [{name: WORD, value: open sesame}]
        ports: [{containerPort: 7000}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}}]
";
pub(super) const RECIPE: &str = r#"
port: 7000
logins: [{password: $WORD}]
denied: go away
add: cd $HOLDFAST_MOUNT_DATA && test "$DB_PASSWORD" = "$(cat word)" && echo $VALUE >> values
read: 'cd $HOLDFAST_MOUNT_DATA; if test "$DB_PASSWORD" = "$(cat word)"; then cat values; else echo go away; exit 1; fi'
"#;

/// A directory with the charts of the tests, and with `helm` in `bin`.
pub(super) fn place_with_charts() -> Cluster {
    needs::program("helm-4");
    let place = Cluster::prepared(&[]);
    let charts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/e2e/experiments/charts");
    let dir = place.working_dir().display();
    let line = format!("cp -r {charts}/* {dir} && mkdir {dir}/bin && ln -s \"$(command -v helm-4)\" {dir}/bin/helm");
    needs::success_of(&line, "its charts");
    place
}

pub(super) fn with_helm(place: &Cluster, line: &str) -> Said {
    let path = format!("{}/bin:{}", place.working_dir().display(), std::env::var("PATH").expect("it is set"));
    let said = command_alone(place, line).env("PATH", path).output_in_time().expect("the binary starts").into();
    super::agreement::assert_outputs_agree(place, line, &said);
    said
}

/// The event, the conclusion and the failures of each row.
pub(super) fn rows(table: &Value) -> Vec<String> {
    let row = |row: &Value| format!("{} {} {}", row["event"], row["conclusion"], row["failures"]).replace('"', "");
    table["rows"].as_array().expect("it has rows").iter().map(row).collect()
}

#[test]
fn a_mistake_is_refused_before_a_cluster_starts() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", FILES);
    for (flags, reason) in [
        ("./missing", "no such chart"),
        ("files.yaml --set a=b", "need a chart"),
        ("files.yaml --protocol oracle", "expected postgresql, mysql, redis"),
        ("files.yaml --recipe files.yaml", "--recipe: files.yaml: "),
        ("files.yaml --accept crash:lost-writes", "unknown event"),
        ("files.yaml --events upgrade", "needs --upgrade-from"),
        ("files.yaml --save missing/all.yaml", "missing/all.yaml: it cannot be written"),
        ("files.yaml --save files.yaml", "is not a scenario"),
    ] {
        let said = alone(&place, &format!("check {flags}"));
        assert!(said.code == Some(2) && said.stderr.contains(reason), "{flags}: {said:#?}");
    }
    assert_eq!(names_in(&place), ["files.yaml"]);
}

#[test]
fn an_unknown_protocol_gets_times_of_recovery_and_never_passes() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", FILES);
    let said =
        alone(&place, "check files.yaml --pull=false --nodes 1 --events crash-primary,crash-all --junit a/b.xml");
    assert_eq!(said.code, Some(3), "{said:#?}");
    let table = table_of(&place, &said);
    assert!(matches!(found(&table, "protocol"), ("unknown", source) if source.contains("7000")), "{said:#?}");
    // The cell of such a row does not say "passed".
    assert!(table["rows"][0]["lostWrites"].is_null() && said.stdout.contains("recovers; no data"), "{said:#?}");
    assert_eq!(rows(&table), ["crash-primary passed []", "crash-all notTried []"]);
    assert_eq!(table["rows"][0]["untilReady"]["hasEnded"], true, "{table}");
    assert!(read(&place, "a/b.xml").contains(r#"<testsuites tests="2" failures="0" errors="1" "#));
}

#[test]
fn a_recipe_of_the_user_gets_the_login_of_the_container() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", FILES);
    place.file("recipe.yaml", RECIPE);
    let check = "check files.yaml -n shop --pull=false --nodes 1 --events delete-pod --recipe recipe.yaml";
    let said = alone(&place, &format!("{check} --password wrong"));
    assert!(said.code == Some(2) && said.stderr.contains("files-0 rejected every login"), "{said:#?}");

    let said = alone(&place, &format!("{check} --markdown table.md"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_eq!(found(&table_of(&place, &said), "password"), ("accepted", "WORD"));
    assert!(read(&place, "table.md").contains("| deletion of the only pod | 0 | "));
    let report = read(&place, "holdfast-runs/files-check-2/delete-pod/report.html");
    let title = result(&place, "files-check-2/delete-pod")["title"].take();
    assert!(mentions(&title, &["writes after", "deletion", "only pod"]), "{title}");
    assert!(report.contains(&format!("{}</h1>", text(&title))), "{report}");
    assert!(!report.contains("<b>holds</b>") && !format!("{said:?}").contains("sesame"), "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_chart_that_loses_writes_fails_only_its_rows_and_can_be_accepted() {
    let place = place_with_charts();
    let flags = "--events crash-primary,crash-replica --accept crash-primary:lost-writes,crash-replica:lost-writes";
    let said = with_helm(&place, &format!("check cache --pull=false {flags} -o json"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let table = table_of(&place, &said);
    assert_eq!(serde_json::from_str::<Value>(&said.stdout).unwrap(), table);
    let (_, source) = found(&table, "password");
    assert!(["REDIS_PASSWORD_FILE", "key word", "Secret cache"].iter().all(|part| source.contains(part)), "{source}");
    assert_eq!(rows(&table), ["crash-primary accepted [lost-writes]", "crash-replica passed []"]);
    assert!(mentions(&table["notes"][0], &["crash-replica:lost-writes", "not occur"]), "{table}");
    let row = &table["rows"][0];
    assert!(mentions(&row["sentence"], &["Redis ", "from before", "crash of its primary"]), "{row}");
    assert!(mentions(&row["causes"][0], &["appendonly is no", "redis.conf", "ConfigMap settings"]), "{row}");

    let run = "holdfast-runs/cache-check-1/crash-primary";
    assert!(!read(&place, &format!("{run}/report.html")).contains("appendonly no"));
    let said = alone(&place, &format!("experiment share {run} --show-config -o run.tar.gz"));
    assert!(said.stderr.contains("data/configmaps: settings"), "{said:#?}");
    let archive = place.working_dir().join("run.tar.gz").display().to_string();
    for file in ["data/configmaps/settings/redis.conf", "report.html"] {
        needs::success_of(&format!("tar -xOf {archive} crash-primary/{file} | grep -q 'appendonly no'"), file);
    }
}

#[test]
#[ignore = "needs helm-4, etcd and user namespaces"]
fn an_upgrade_of_a_chart_with_a_volume_keeps_its_data() {
    let place = place_with_charts();
    let said = with_helm(&place, "check keys --pull=false --nodes 1 -n shop --upgrade-from keys --events upgrade");
    let table = table_of(&place, &said);
    let (protocol, source) = found(&table, "protocol");
    assert!(said.code == Some(0) && protocol == "etcd" && source.starts_with("port 2379"), "{said:#?}");
    assert_eq!(rows(&table), ["upgrade passed []"]);
    assert!(table["rows"][0]["untilReady"]["ms"].as_u64() > Some(0), "{table}");
}

#[test]
fn an_upgrade_that_changes_the_secret_but_not_the_password_of_the_server_fails() {
    let place = Cluster::prepared(&[]);
    let manifests = |word: &str| {
        let set = FILES.replace("value: open sesame", "valueFrom: {secretKeyRef: {name: login, key: word}}");
        let set = set.replace("main\n", &format!("main\n        args: [{word}]\n"));
        format!("{set}---\n{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, stringData: {{word: {word}}}}}")
    };
    place.file("old.yaml", &manifests("open sesame"));
    place.file("new.yaml", &manifests("open barley"));
    place.file("recipe.yaml", RECIPE);
    let flags = "--pull=false --nodes 1 --recipe recipe.yaml --timeout 10s";
    let said = alone(&place, &format!("check new.yaml --upgrade-from old.yaml --events upgrade {flags}"));
    assert_eq!(said.code, Some(1), "{said:#?}");
    assert_eq!(rows(&result(&place, "new-check-1")), ["upgrade wrong [no-recovery]"]);
}

#[test]
fn an_upgrade_that_kubernetes_would_reject_fails() {
    let place = Cluster::prepared(&[]);
    place.file("old.yaml", FILES);
    place.file("new.yaml", &FILES.replace("16Mi", "32Mi"));
    for (profile, reason) in [
        ("kubernetes", ["spec.volumeClaimTemplates", "may not be changed"]),
        ("quick", ["volumeClaimTemplates of sts/files", "would reject"]),
    ] {
        let flags = format!("--events upgrade --pull=false --nodes 1 --profile {profile}");
        let said = alone(&place, &format!("check new.yaml --upgrade-from old.yaml {flags}"));
        let table = table_of(&place, &said);
        assert!(mentions(&table["notes"], &["no Service selects"]), "{said:#?}");
        assert!(mentions(&table["rows"][0], &reason), "{said:#?}");
        assert_eq!(rows(&table), ["upgrade wrong [rejected]"]);
    }
}

#[test]
fn the_table_is_written_before_the_search_begins() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", FILES);
    place.file("recipe.yaml", RECIPE);
    let table = place.file("table.md", "");
    let flags = "--pull=false --nodes 1 --recipe recipe.yaml --events crash-primary --search 10m --markdown table.md";
    let output = File::create(place.working_dir().join("output")).unwrap();
    let mut command = command_alone(&place, &format!("check files.yaml {flags}"));
    let mut check = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
    eventually(PATIENCE * 3, || read(&place, "output").contains("; seed: "));
    let during = std::fs::read_to_string(table).unwrap();
    kill_process(Pid::from_child(&check), Signal::INT).unwrap();
    assert_eq!(check.wait_in_time().unwrap().code(), Some(3), "{}", read(&place, "output"));
    assert!(
        during.contains("| crash of the only pod | 0 | ") && during.contains("before the end of the search"),
        "{during}"
    );
    assert_eq!(rows(&result(&place, "files-check-1")), ["crash-primary passed []", "search undecided []"]);
}

#[test]
fn a_loss_of_all_earlier_writes_is_named_so_and_has_no_negative_time() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", &FILES.replace("touch values", ": > values"));
    place.file("recipe.yaml", RECIPE);
    let said = alone(
        &place,
        "check files.yaml --events crash-primary --pull=false --nodes 1 --recipe recipe.yaml --junit a.xml",
    );
    assert_eq!(said.code, Some(1), "{said:#?}");
    let table = table_of(&place, &said);
    assert_eq!(rows(&table), ["crash-primary wrong [lost-writes]"]);
    let row = &table["rows"][0];
    assert!(mentions(&row["sentence"], &["from before", "crash of its only pod"]), "{row}");
    assert!(mentions(&row["notes"], &["all data", "s before the start"]), "{row}");
    let report = read(&place, "holdfast-runs/files-check-1/crash-primary/report.html");
    // Only the labels of the ruler are negative.
    let mut parts = report.split("<div class=ruler>");
    let start = parts.next().unwrap().to_owned();
    let report = parts.fold(start, |text, part| text + part.split_once("</div>").unwrap().1);
    for text in [said.stdout, report] {
        let mut times = text
            .split([' ', '>'])
            .filter_map(|word| word.split('<').next()?.trim_end_matches(['.', ':']).strip_suffix('s'));
        let is_negative = |time: &&str| time.parse::<f64>().is_ok_and(f64::is_sign_negative);
        assert_eq!(times.find(is_negative), None, "{text}");
    }
}

#[test]
fn an_upgrade_that_moves_the_password_to_another_key_passes() {
    let place = Cluster::prepared(&[]);
    let set = FILES.replace("value: open sesame", "valueFrom: {secretKeyRef: {name: login, key: word}}");
    for (file, key) in [("old.yaml", "word"), ("new.yaml", "renamed")] {
        let secret = format!("{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, data: {{{key}: c2VzYW1l}}}}");
        place.file(file, &format!("{}---\n{secret}", set.replace("key: word", &format!("key: {key}"))));
    }
    place.file("recipe.yaml", RECIPE);
    let flags = "--pull=false --nodes 1 --recipe recipe.yaml";
    let said = alone(&place, &format!("check new.yaml --upgrade-from old.yaml --events upgrade {flags}"));
    assert_eq!(rows(&result(&place, "new-check-1")), ["upgrade passed []"], "{said:#?}");
}

#[test]
fn a_password_in_a_configuration_file_is_found_and_hidden() {
    let place = Cluster::prepared(&[]);
    let set = FILES.replace("echo $WORD > word", "echo open-$0 > word").replace("100000']", "100000', sesame]");
    let set = set.replace("env: [{name: WORD, value: open sesame}]", "").replace(
        "/data}]\n",
        "/data}, {name: config, mountPath: /config}]\n      volumes: [{name: config, configMap: {name: config}}]\n",
    );
    let config = "{apiVersion: v1, kind: ConfigMap, metadata: {name: config}, data: {a.conf: requirepass open-sesame}}";
    place.file("files.yaml", &format!("{set}---\n{config}"));
    place.file(
        "recipe.yaml",
        &format!("{RECIPE}env: {{HOME: null, A: b}}").replace("read: '", "read: '[ $A$HOME = b ] || exit; "),
    );
    place.file("accepted.txt", "\u{feff}# none\r\n");
    let flags = "--pull=false --nodes 1 --events crash-primary --recipe recipe.yaml --accept-file accepted.txt";
    let said = alone(&place, &format!("check files.yaml {flags} --show-config --markdown table.md"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    let table = table_of(&place, &said);
    let (password, source) = found(&table, "password");
    assert!(
        password == "accepted" && source.starts_with("requirepass") && source.ends_with("ConfigMap config"),
        "{said:#?}"
    );
    let report = read(&place, "holdfast-runs/files-check-1/crash-primary/report.html");
    assert!(report.contains("requirepass"), "{report}");
    for text in [said.stdout, said.stderr, report, read(&place, "table.md")] {
        assert!(!text.contains("open-sesame"), "{text}");
    }
}

#[test]
#[ignore = "needs helm-4, etcd and user namespaces"]
fn the_variables_of_etcdctl_do_not_disturb_its_recipe() {
    let place = place_with_charts();
    let variables = ["API=2", "ENDPOINTS=localhost:1", "USER=a:b", "PASSWORD=", "COMMAND_TIMEOUT=1s", "WRITE_OUT=json"];
    let variables = variables.map(|pair| format!("{{name: ETCDCTL_{}'}}", pair.replace('=', ", value: '")));
    let file = std::fs::read_dir(place.working_dir().join("keys/templates")).unwrap().next().unwrap().unwrap().path();
    let with_env = format!("image: etcd\n        env: [{}]", variables.join(", "));
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("image: etcd", &with_env)).unwrap();
    let said = with_helm(&place, "check keys --pull=false --nodes 1 --events crash-primary");
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_eq!(rows(&result(&place, "keys-check-1")), ["crash-primary passed []"]);
}

/// A chart with [`FILES`], and with a hook that cannot start, and that Helm deletes when it gives up.
fn place_with_hook(hook: &str) -> Cluster {
    let place = place_with_charts();
    std::fs::create_dir_all(place.working_dir().join("files/templates")).expect("it can be made");
    place.file("files/Chart.yaml", "{apiVersion: v2, name: files, version: 0.1.0}");
    place.file("files/templates/set.yaml", FILES);
    let job = "
apiVersion: batch/v1
kind: Job
metadata: {name: schema, annotations: {helm.sh/hook: HOOK, helm.sh/hook-delete-policy: hook-failed}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: busybox, command: ['true'], envFrom: [{secretRef: {name: absent}}]}]
";
    place.file("files/templates/hook.yaml", &job.replace("HOOK", hook));
    place
}

fn names_the_hook(output: &str) -> bool {
    output.lines().any(|line| line.contains("has not succeeded: pod schema-") && line.contains("absent"))
}

#[test]
#[ignore = "needs helm-4"]
fn a_hook_that_cannot_start_is_named_when_the_upgrade_times_out() {
    let place = place_with_hook("pre-upgrade");
    let flags = "--pull=false --nodes 1 --timeout 10s -o json";
    let said = with_helm(&place, &format!("check files --upgrade-from files --events upgrade {flags}"));
    assert!(said.code == Some(1) && names_the_hook(&said.stdout), "{said:#?}");
    assert_eq!(read(&place, "holdfast-runs/files-check-1/upgrade.yaml").matches("../files --timeout 10s").count(), 2);
}

#[test]
#[ignore = "needs helm-4"]
fn a_hook_that_cannot_start_is_named_when_the_installation_times_out() {
    let said = with_helm(&place_with_hook("pre-install"), "check files --pull=false --nodes 1 --timeout 5s");
    assert!(said.code == Some(3) && names_the_hook(&said.stderr), "{said:#?}");
}

#[test]
fn the_profile_is_printed_and_saved_and_the_quick_one_gives_lower_bounds() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", FILES);
    for (run, flag, profile) in [("files-check-1", "", "kubernetes"), ("files-check-2", " --profile quick", "quick")] {
        let said = alone(&place, &format!("check files.yaml --pull=false --nodes 1 --events crash-primary{flag}"));
        assert!(said.stderr.contains(&format!("profile: {profile}\n")), "{said:#?}");
        assert_eq!(said.stdout.contains("lower bounds"), profile == "quick", "{said:#?}");
        assert_eq!(result(&place, run)["profile"], profile);
        for scenario in ["crash-primary.yaml", "all-events.yaml"] {
            let text = read(&place, &format!("holdfast-runs/{run}/{scenario}"));
            assert!(text.contains(&format!("profile: {profile}")), "{text}");
        }
    }
}

#[test]
fn each_row_begins_without_a_back_off() {
    let place = Cluster::prepared(&[]);
    place.file("files.yaml", &FILES.replace("spec:\n  selector", "spec:\n  replicas: 2\n  selector"));
    let said = alone(&place, "check files.yaml --pull=false --nodes 1 --events crash-primary,crash-all --jobs 1");
    assert_eq!(rows(&result(&place, "files-check-1")), ["crash-primary passed []", "crash-all passed []"]);
    assert!(!said.stdout.contains("back-off"), "{said:#?}");
}

#[test]
#[ignore = "needs root and user namespaces"]
fn a_row_names_the_group_that_has_broken_a_private_directory_and_the_signal_that_was_ignored() {
    needs::root();
    let place = Cluster::prepared(&[]);
    let strict = "mkdir -p -m 700 /data/pg; test -z \"$(find /data/pg -perm /g=w)\" || exit; cd $HOLDFAST_MOUNT_DATA;";
    let set = FILES.replace("cd $HOLDFAST_MOUNT_DATA;", strict).replace("exec sleep 100000", "sleep 100000; true");
    place.file("recipe.yaml", RECIPE);
    for (policy, code) in [("Always", 1), ("OnRootMismatch", 0)] {
        let security = format!("securityContext: {{runAsUser: 999, fsGroup: 999, fsGroupChangePolicy: {policy}}}");
        place.file("files.yaml", &set.replace("containers:", &format!("{security}\n      containers:")));
        let said = alone(
            &place,
            "check files.yaml --pull=false --nodes 1 --events delete-pod --recipe recipe.yaml --timeout 20s",
        );
        assert_eq!(said.code, Some(code), "{said:#?}");
        let table = table_of(&place, &said);
        assert!(mentions(&table, &["files-0 ignored SIGTERM", " 1s"]), "{said:#?}");
        assert_eq!(mentions(&table["rows"], &["fsGroup", "/data/pg", "files-0"]), code == 1, "{said:#?}");
    }
}

#[test]
#[ignore = "needs user namespaces and /dev/fuse"]
fn a_power_loss_says_that_an_empty_dir_has_kept_unsynced_data() {
    let place = Cluster::prepared(&[]);
    let mounts = "/data}, {name: scratch, mountPath: /scratch}]\n      volumes: [{name: scratch, emptyDir: {}}]\n";
    place.file("files.yaml", &FILES.replace("/data}]\n", mounts).replace("MOUNT_DATA", "MOUNT_SCRATCH"));
    place.file("recipe.yaml", &RECIPE.replace("MOUNT_DATA", "MOUNT_SCRATCH"));
    let said = alone(&place, "check files.yaml --pull=false --nodes 1 --events power-loss --recipe recipe.yaml");
    let table = table_of(&place, &said);
    assert!(mentions(&table["rows"][0]["notes"], &["emptyDir scratch", "files-0", "kept its files"]), "{said:#?}");
}
