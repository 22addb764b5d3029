//! No secret is in the terminal, or in a file that the manual tells users to publish, however a command ends.

use std::fs::{self, File};
use std::path::Path;

use cli::helmignore::Helmignore;
use rustix::process::{Pid, Signal, kill_process};
use time_limit::ChildInTime as _;

use super::check::{place_with_charts, with_helm};
use super::sharing::{files_below, unpack};
use super::*;
use crate::harness::{PATIENCE, eventually};
use crate::needs;

/// Each secret begins with the first of these. The second is its base64.
const MARKS: [&str; 2] = ["QZXQZX", "UVpYUVpY"];
const PUBLISHED: [&str; 4] = ["report.html", "result.json", "table.md", "results.xml"];

/// Its pod prints its password.
const MANIFESTS: &str = "
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: QZXQZX-word}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo $WORD; cd $HOLDFAST_MOUNT_DATA; touch values; exec sleep 100000']
        env: [{name: WORD, valueFrom: {secretKeyRef: {name: login, key: password}}}]
        readinessProbe: {exec: {command: [sh, -c, 'echo saw $WORD; true']}, periodSeconds: 1}
        ports: [{containerPort: 7000}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}}]
";
/// Its errors have the password.
const RECIPE: &str = r#"
port: 7000
logins: [{password: $WORD}]
denied: go away
add: 'test $VALUE != 2 || { echo saw $WORD >&2; exit 1; }; echo $VALUE >> $HOLDFAST_MOUNT_DATA/values'
read: 'test "$DB_PASSWORD" = "$WORD" || { echo go away, saw $WORD $DB_PASSWORD; exit 1; }; cat $HOLDFAST_MOUNT_DATA/values'
"#;
const SCENARIO: &str = "
cluster: {servers: 1, nodes: 1}
apply: [db.yaml]
setup: [{do: exec db-0 -- sh -c 'echo saw $WORD; true'}]
load: [{name: writes, recipe: ./recipe.yaml, in: pods -l app=db, password: {secret: login, key: password}, settle: 2s}]
rest: 1s
";

const CHECK: &str = "check db.yaml --pull=false --nodes 1 --storage-class standard --events crash-primary \
                     --markdown table.md --junit results.xml";
const SEARCH: &str = "experiment search mine.yaml --faults 1 --kinds crash --repeats 0 --shrink-for 1s";

const LOSES_DATA: (&str, &str) = ("touch values", ": > values");
const HAS_INVALID_SECRET: (&str, &str) = ("{password: QZXQZX-word}", "QZXQZX-word");
const HAS_FAILING_SETUP: (&str, &str) = ("true'}]\nload", "false'}]\nsteps: [{do: get pods}]\nload");

/// One way in which a command ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ending {
    command: &'static str,
    flags: &'static str,
    /// A text of the files, and its replacement.
    change: Option<(&'static str, &'static str)>,
    /// The command is interrupted when it has printed this.
    interrupt_after: Option<&'static str>,
    code: i32,
    /// A part of the output.
    says: &'static str,
}

impl Ending {
    const fn new(command: &'static str, flags: &'static str, code: i32, says: &'static str) -> Self {
        Self { command, flags, change: None, interrupt_after: None, code, says }
    }

    const fn with(self, change: (&'static str, &'static str)) -> Self {
        Self { change: Some(change), ..self }
    }

    const fn interrupted_after(self, text: &'static str) -> Self {
        Self { interrupt_after: Some(text), ..self }
    }
}

/// These end before the first fault.
pub(super) const EARLY_ENDINGS: [Ending; 6] = [
    Ending::new(CHECK, "", 3, "not a string").with(HAS_INVALID_SECRET),
    Ending::new(CHECK, "--timeout 20s", 3, "saw ‹hidden›").with(("true']", "false']")),
    Ending::new(CHECK, "--recipe recipe.yaml --password QZXQZX-wrong", 2, "saw ‹hidden›"),
    Ending::new(SEARCH, "", 2, "not a string").with(HAS_INVALID_SECRET),
    Ending::new(SEARCH, "", 3, "saw ‹hidden›").with(HAS_FAILING_SETUP),
    Ending::new("experiment run mine.yaml", "--junit results.xml", 1, "saw ‹hidden›").with(HAS_FAILING_SETUP),
];
pub(super) const LATE_ENDINGS: [Ending; 8] = [
    Ending::new(CHECK, "--recipe recipe.yaml -o json", 0, "passed 1 of 1"),
    Ending::new(CHECK, "--recipe recipe.yaml", 1, "failed 1 of 1").with(LOSES_DATA),
    Ending::new(CHECK, "", 3, "no data was checked"),
    Ending::new(CHECK, "--recipe recipe.yaml", 3, "interrupted").interrupted_after("trying the"),
    Ending::new(SEARCH, "--for 1s", 0, "1 judged"),
    Ending::new(SEARCH, "", 1, "to send it").with(LOSES_DATA),
    Ending::new(SEARCH, "", 3, "interrupted").interrupted_after("seed: "),
    Ending::new("experiment search mine.yaml", "--account operator --junit results.xml", 3, "saw ‹hidden›")
        .with(HAS_FAILING_SETUP),
];

#[track_caller]
fn assert_unmarked(text: &str, place: impl std::fmt::Debug) {
    let marked = text.lines().find(|line| MARKS.iter().any(|mark| line.contains(mark)));
    assert_eq!(marked, None, "{place:?}");
}

/// Checks the published files, and the archive of each kept run.
fn assert_nothing_published_is_marked(place: &Cluster) {
    for path in files_below(place.working_dir()) {
        if PUBLISHED.iter().any(|name| path.ends_with(name)) {
            assert_unmarked(&fs::read_to_string(&path).expect("it is text"), &path);
        } else if path.ends_with("data/run.json") {
            let run = path.ancestors().nth(2).expect("it is in a run");
            let said = alone(place, &format!("experiment share {} -o sent.tar.gz", run.display()));
            assert_eq!(said.code, Some(0), "{said:#?}");
            assert_unmarked(&format!("{said:?}"), run);
            unpack(place, "sent");
            for packed in files_below(&place.working_dir().join(run.file_name().expect("it has a name"))) {
                assert_unmarked(&fs::read_to_string(&packed).expect("it is text"), &packed);
            }
            let refused = alone(place, &format!("experiment share {} -o missing/sent.tar.gz", run.display()));
            assert_eq!(refused.code, Some(1), "{refused:#?}");
            assert_unmarked(&format!("{refused:?}"), run);
        }
    }
}

pub(super) fn assert_shows_no_secret(ending: &Ending) {
    let place = Cluster::prepared(&[]);
    for (name, text) in [("db.yaml", MANIFESTS), ("recipe.yaml", RECIPE), ("mine.yaml", SCENARIO)] {
        place.file(name, &ending.change.map_or_else(|| text.to_owned(), |(old, new)| text.replace(old, new)));
    }
    let terminal = File::create(place.working_dir().join("terminal")).expect("there is room");
    let mut command = command_alone(&place, &format!("{} {}", ending.command, ending.flags));
    command.stdout(terminal.try_clone().expect("it is open")).stderr(terminal);
    let mut child = command.spawn().expect("the binary starts");
    if let Some(text) = ending.interrupt_after {
        eventually(PATIENCE * 3, || read(&place, "terminal").contains(text));
        kill_process(Pid::from_child(&child), Signal::INT).expect("it is a child");
    }
    let code = child.wait_in_time().expect("it ends").code();
    let terminal = read(&place, "terminal");
    assert!(code == Some(ending.code) && terminal.contains(ending.says), "{ending:?}: {code:?}: {terminal}");
    assert_unmarked(&terminal, ending);
    assert_nothing_published_is_marked(&place);
}

#[test]
fn a_check_that_ends_early_shows_no_secret() {
    EARLY_ENDINGS.iter().filter(|ending| ending.command == CHECK).for_each(assert_shows_no_secret);
}

#[test]
fn a_search_or_a_run_that_ends_early_shows_no_secret() {
    EARLY_ENDINGS.iter().filter(|ending| ending.command != CHECK).for_each(assert_shows_no_secret);
}

#[test]
fn a_step_prints_no_secret_that_only_the_cluster_has() {
    let cluster = Cluster::up();
    ok(&cluster, "create secret generic login --from-literal=password=QZXQZX-word");
    cluster.file("mine.yaml", "{steps: [{do: get secret login -o yaml, prints: UVpYUVpY}], rest: 0s}");
    let said = cluster.run(&["experiment", "run", "mine.yaml"]);
    assert!(said.code == Some(0) && said.stdout.contains("password: ‹hidden›"), "{said:#?}");
}

#[test]
fn the_password_of_a_container_is_not_published_and_that_of_a_load_is_in_no_command_line() {
    let place = Cluster::prepared(&[]);
    let manifests = MANIFESTS.replace("env: [", "env: [{name: DB_ROOT_PASSWORD, value: QZXQZX-root}, ");
    place.file("db.yaml", &manifests.replace("echo $WORD;", "echo $DB_ROOT_PASSWORD;"));
    // The quotes keep the pattern itself from matching.
    let search = r#"read: '! grep -qs QZX""QZX /proc/$$/cmdline && test "$DB_PASSWORD" = "$WORD" && "#;
    let recipe = RECIPE.lines().map(|line| match line.starts_with("read: ") {
        true => format!("{search}cat $HOLDFAST_MOUNT_DATA/values'"),
        false => line.to_owned(),
    });
    place.file("recipe.yaml", &recipe.collect::<Vec<_>>().join("\n"));
    let step = "{do: \"exec db-0 -- sh -c 'echo $DB_ROOT_PASSWORD; test -s $HOLDFAST_MOUNT_DATA/values'\", retry: 60s}";
    place.file("mine.yaml", &format!("{SCENARIO}steps: [{step}]"));
    let said = alone(&place, "experiment run mine.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_unmarked(&format!("{said:?}"), "the terminal");
    assert_nothing_published_is_marked(&place);
}

fn write_files(place: &Cluster, files: &[(&str, &str)]) {
    for (path, text) in files {
        let dir = place.working_dir().join(path).with_file_name("");
        fs::create_dir_all(dir).expect("there is room");
        place.file(path, text);
    }
}

#[test]
#[ignore = "needs helm-4 and user namespaces"]
fn the_archive_of_a_chart_with_a_packed_subchart_has_no_secret_and_runs_confined() {
    let place = place_with_charts();
    let secret =
        "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: '{{ .Values.password }}'}}";
    let map =
        r#"{apiVersion: v1, kind: ConfigMap, metadata: {name: db}, data: {my.cnf: {{ .Files.Get "my.cnf" | quote }}}}"#;
    write_files(
        &place,
        &[
            ("sub/Chart.yaml", "{apiVersion: v2, name: sub, version: 0.1.0}"),
            ("sub/values.yaml", "password: QZXQZX-packed"),
            ("sub/prod.txt", "QZXQZX-unused"),
            ("sub/templates/all.yaml", &format!("---\n# A Secret.\n{secret}")),
            (
                "db/Chart.yaml",
                "{apiVersion: v2, name: db, version: 0.1.0, dependencies: [{name: sub, version: 0.1.0}]}",
            ),
            ("db/my.cnf", "[client]\npassword=QZXQZX-client\nport=3306"),
            ("db/templates/all.yaml", &format!("---\n# A ConfigMap.\n{map}")),
            ("db/templates/NOTES.txt", "Log in with {{ .Values.sub.password }}."),
        ],
    );
    let line = format!("cd {} && helm-4 package sub -d db/charts && helm-4 package db", place.working_dir().display());
    needs::success_of(&line, "helm-4");
    let steps = "[{do: helm install db ./db}, {do: helm upgrade db ./db-0.1.0.tgz}, {do: get secret login}, \
                 {do: get cm db -o yaml, prints: port=3306}]";
    place.file("mine.yaml", &format!("{{cluster: {{servers: 1, nodes: 1, pull: true}}, steps: {steps}, rest: 0s}}"));
    let said = with_helm(&place, "experiment run mine.yaml");
    assert!(said.code == Some(0) && said.stdout.contains("Log in with ‹hidden›"), "{said:#?}");
    assert_unmarked(&format!("{said:?}"), "the terminal");
    assert_nothing_published_is_marked(&place);
    let again = with_helm(&place, "experiment run sent.tar.gz");
    assert_eq!(again.code, Some(0), "{again:#?}");
    assert!(read(&place, "mine-1/db/charts/sub-0.1.0-tgz/templates/all.yaml").contains("{{ .Values.password }}"));
}

#[test]
#[ignore = "needs helm-4"]
fn a_check_hides_the_token_of_a_values_file_that_it_cannot_get() {
    let place = place_with_charts();
    let url = format!("http://QZXQZX-user@127.0.0.1:{}/values.yaml?token=QZXQZX-query", crate::free_port::free_port());
    let said = with_helm(&place, &format!("{} -f {url}", CHECK.replace("db.yaml", "cache")));
    assert!(said.code == Some(3) && said.stderr.contains("token=‹hidden›"), "{said:#?}");
    assert_unmarked(&format!("{said:?}"), "the terminal");
    assert_nothing_published_is_marked(&place);
}

#[test]
#[ignore = "needs helm-3 and helm-4"]
fn helmignore_leaves_out_the_same_files_as_helm_package() {
    let place = Cluster::prepared(&[]);
    let paths =
        ["README.md", "ci/a.yaml", "ci/a/b.yaml", "keys/a.key", "templates/.draft", "templates/a/.b", "values.yaml"];
    paths.iter().for_each(|path| write_files(&place, &[(&format!("db/{path}"), "")]));
    place.file("db/Chart.yaml", "{apiVersion: v2, name: db, version: 0.1.0}");
    for text in [
        "",
        "\u{feff}*.md\r\n ci/ \r\n",
        "!*.yaml",
        "![A-Zcv]*",
        "/a.key\nci/*.yaml\n# *\nvalues.yaml/",
        "?.[^y]*",
        "ci/**",
    ] {
        place.file("db/.helmignore", text);
        let rules = Helmignore::of_chart(&place.working_dir().join("db")).ok();
        let kept = rules.map(|rules| paths.map(|path| !rules.ignores(Path::new(path), false)));
        for helm in ["helm-3", "helm-4"] {
            needs::program(helm);
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", &format!("{helm} package db && tar -tzf db-0.1.0.tgz")]).current_dir(place.working_dir());
            let said = Said::from(shell.output_in_time().unwrap());
            let is_packed = |path| said.stdout.lines().any(|line| line.strip_prefix("db/") == Some(path));
            assert_eq!(kept, (said.code == Some(0)).then(|| paths.map(is_packed)), "{helm}: {text:?}: {said:#?}");
        }
    }
}
