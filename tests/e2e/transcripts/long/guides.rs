//! The guides, each typed from its first command to its last. A test first prepares the things that its guide presumes.

use std::path::Path;

use serde_json::json;
use time_limit::CommandInTime as _;

use crate::free_port::free_port;
use crate::harness::{Cluster, Said};
use crate::needs;
use crate::own_sets::make_image;
use crate::own_sets::registries::Registries;
use crate::transcripts::blocks::blocks;
use crate::transcripts::terminal::{Terminal, replaced};
use crate::transcripts::{parts_of_readme, read};

const PUBLISHED_CHART: &str = "oci://registry-1.docker.io/cloudpirates/redis";
const UP_SMALL: &str = "holdfast up --detach --servers=1 --nodes=1";

fn terminal(programs: &[&str]) -> Terminal {
    programs.iter().copied().for_each(needs::program);
    Terminal::with_bash(Cluster::prepared(&[]))
}

/// A registry on loopback serves the chart in `chart/`, and its image.
fn terminal_with_chart() -> (Terminal, Registries) {
    let mut terminal = terminal(&["helm-4", "redis-server"]);
    let registries = Registries::start();
    let registry = &registries.plain;
    let image = json!({"name": "db", "oci": true, "config": {}, "layers": [{"programs": ["/bin/sh", "redis-server"]}]});
    make_image(&terminal.cluster, "image.tar", &image);
    registries.push(&terminal.cluster.working_dir().join("image.tar"), "7.0.15", "");
    terminal.ok("export HOLDFAST_REGISTRIES=127.0.0.1 HOLDFAST_IMAGE_STORE=$PWD/images");
    terminal.ok(r#"ln -s "$(command -v helm-4)" bin/helm; helm package tests/e2e/transcripts/chart"#);
    terminal.ok(&format!("helm push redis-*.tgz oci://{registry}/charts --plain-http"));
    (terminal, registries)
}

#[test]
#[ignore = "needs bash, helm-4, redis-server, docker-registry, skopeo and user namespaces"]
fn readme_with_a_chart() {
    let (mut terminal, registries) = terminal_with_chart();
    let registry = &registries.plain;
    let text = read("README.md");
    let [_, _, walk, _] = parts_of_readme(&text);
    let chart = format!("oci://{registry}/charts/redis --registry-mirror docker.io=http://{registry}");
    let replacements = [
        (PUBLISHED_CHART, chart.as_str()),
        ("image.tag=7.0.15", "image.tag=7.0.15 --events crash-primary --storage-class standard -- --plain-http"),
        ("7.0.15 lost all 228", "… lost …"),
    ];
    terminal.follow(&blocks(&replaced(walk, &replacements)));
    terminal.ok("mv *.tar.gz found-1.tar.gz");
    repeat_as_another_user(&terminal.cluster.working_dir().join("found-1.tar.gz"), registry);
}

#[test]
#[ignore = "needs bash, helm-4, redis-server, docker-registry, skopeo and user namespaces"]
fn search() {
    let (mut terminal, registries) = terminal_with_chart();
    let registry = &registries.plain;
    let chart = format!("oci://{registry}/charts/redis --plain-http");
    let cluster = format!("pull: true, registry-mirror: docker.io=http://{registry}}}\nrest: 2s");
    let replacements = [
        (PUBLISHED_CHART, chart.as_str()),
        ("pull: true}", cluster.as_str()),
        ("--save found.yaml", "--save found.yaml --longest 3s --faults 1 --jobs 3 --seed 1"),
        // On a busy machine, the counts may have a single digit.
        ("all data from before the fault is gone: 30 acknowledged writes are lost", "… acknowledged writes … lost"),
        ("all 118", "all …"),
    ];
    terminal.follow_guide("search", &replacements);
    terminal.ok("tar tf found-*.tar.gz | grep found.yaml");
    repeat_as_another_user(&terminal.cluster.working_dir().join("found-1.tar.gz"), registry);

    terminal.ok(&format!("cp -r tests/e2e/transcripts/chart my-chart; sed -i 's|{chart}|./my-chart|' fixed.yaml"));
    terminal.ok("holdfast experiment run fixed.yaml");
    terminal.ok("holdfast experiment share last && tar tf fixed-*.tar.gz | grep my-chart/templates/redis.yaml");
}

/// The recipient has only the archive and Helm.
fn repeat_as_another_user(archive: &Path, registry: &str) {
    let place = Cluster::prepared(&[]).of_ordinary_user();
    let dir = place.working_dir().display();
    let line =
        format!("cp {} {dir} && mkdir {dir}/bin && cp \"$(command -v helm-4)\" {dir}/bin/helm", archive.display());
    needs::success_of(&line, "a copy of Helm");
    let mut command = place.command(&["experiment", "run", "found-1.tar.gz"]);
    command.env_remove("HOLDFAST_CLUSTER").env("PATH", format!("{dir}/bin:/usr/bin:/bin"));
    let said = Said::from(command.output_in_time().expect("the binary starts"));
    let hosts = format!(
        "images: docker.io\ntheir mirrors: docker.io=http://{registry}\nsources of charts: {registry}\nstarting"
    );
    assert!(said.stderr.contains(&hosts), "{said:#?}");
    assert!(said.code == Some(1) && said.stdout.contains("The first lost value"), "{said:#?}");
}

#[test]
#[ignore = "needs bash, and python3 with holdfast-client"]
fn readme_with_python() {
    needs::success_of("python3 -c 'import holdfast_client'", "the package holdfast-client");
    let text = read("README.md").replace("target/venv/bin/python", "python3");
    let [.., walk] = parts_of_readme(&text);
    terminal(&[]).follow(&blocks(walk));
}

#[test]
#[ignore = "needs bash, and python3 with holdfast-client"]
fn sweeps() {
    needs::success_of("python3 -c 'import holdfast_client'", "the package holdfast-client");
    terminal(&[]).follow_guide("sweeps", &[]);
}

#[test]
#[ignore = "needs bash"]
fn access() {
    let mut terminal = terminal(&[]);
    terminal.ok(UP_SMALL).follow_guide("access", &[]);
    terminal.ok("grep 'BEGIN CERTIFICATE' ca.pem").ok("holdfast token list | grep my-program");
}

#[test]
#[ignore = "needs bash"]
fn backups() {
    let mut terminal = terminal(&[]);
    terminal.ok("holdfast example web | holdfast up --detach -f -").follow_guide("backups", &[]);
    terminal.ok("holdfast rollout status sts/web");
}

#[test]
#[ignore = "needs bash, root, FUSE and Ceph"]
fn ceph() {
    needs::root();
    let mut terminal = terminal(&["ceph-mon", "ceph-fuse"]);
    terminal.cleanup =
        Some("set +e; holdfast down --purge --data-dir .holdfast; cluster-config/ceph/small-ceph.sh down ceph");
    terminal.ok(&format!("export PORT={}", free_port()));
    terminal.follow_guide("ceph", &[("/var/lib/small-ceph", "$PWD/ceph")]);
    terminal.ok("test ! -e .holdfast && test ! -e ceph");
}

#[test]
#[ignore = "needs bash and user namespaces"]
fn ci() {
    let mut terminal = terminal(&[]);
    terminal.ok("export HOLDFAST_REGISTRIES=127.0.0.1 HOLDFAST_IMAGE_STORE=$PWD/images");
    terminal.ok("holdfast experiment scenarios crashing-container > scenario.yaml").follow_guide("ci", &[]);
    terminal.ok("grep '<testsuite' results.xml && tar tf run.tar.gz | grep report.html && test ! -e .holdfast");
}

#[test]
#[ignore = "needs bash, and python3 with grpcio-tools"]
fn clients() {
    needs::success_of("python3 -c 'import grpc_tools'", "the package grpcio-tools");
    let address = r"$(holdfast member list | tail -n 1 | grep -o '127\.0\.0\.1:[0-9]*')";
    terminal(&[]).follow_guide("clients", &[("127.0.0.1:35077", address)]);
}

#[test]
#[ignore = "needs bash and awk"]
fn experiments() {
    // All steps of a seed would take minutes.
    let three_steps =
        ("--save seed42.yaml", "--save all.yaml; awk '!/^- .at:/ || ++steps <= 3' all.yaml > seed42.yaml");
    terminal(&["awk"])
        .follow_guide("experiments", &[three_steps, ("--for 3m", "--for 10s"), ("--seeds 200", "--seeds 2")]);
}

#[test]
#[ignore = "needs bash, curl and user namespaces"]
fn faults() {
    let any_user_and_leader = [("user/1000", "…"), ("(s1)\ns1 is", "(…)\n… is")];
    terminal(&["curl"]).follow_guide("faults", &any_user_and_leader);
}

#[test]
#[ignore = "needs bash, kubectl, helm-4 and user namespaces"]
fn kubectl() {
    let mut terminal = terminal(&["kubectl", "helm-4"]);
    terminal.ok(r#"ln -s "$(command -v helm-4)" bin/helm; helm create my-chart"#);
    terminal.follow_guide("kubectl", &[("(n1)\nn1 is", "(…)\n… is")]);
}

#[test]
#[ignore = "needs bash"]
fn monitoring() {
    terminal(&[]).ok(UP_SMALL).follow_guide("monitoring", &[]);
}

#[test]
#[ignore = "needs bash"]
fn operating() {
    // Other tests have clusters, too.
    let own_cluster = ("$ holdfast clusters", r#"$ holdfast clusters | grep -F -e DIRECTORY -e "$PWD""#);
    let varying = ["/home/ann/ab", "41        41", "follower   ", "leader     "].map(|words| (words, "… "));
    terminal(&[]).follow_guide("operating", &[&varying[..], &[own_cluster]].concat());
}

#[test]
#[ignore = "needs bash and kubectl"]
fn operators() {
    terminal(&["kubectl"]).follow_guide("operators", &[]);
}

#[test]
#[ignore = "needs bash, make and kopf"]
fn operator_in_ci() {
    terminal(&["make", "kopf"]).follow_guide("operator-in-ci", &[]);
}

#[test]
#[ignore = "needs bash, redis-server and user namespaces"]
fn own_program() {
    terminal(&["redis-server"]).follow_guide("own-program", &[]);
}

#[test]
#[ignore = "needs bash, redis-server and user namespaces"]
fn own_sets() {
    let files = "mkdir manifests conf; holdfast example redis > manifests/redis.yaml; echo debug > conf/level";
    terminal(&["redis-server"]).ok(files).follow_guide("own-sets", &[]);
}

#[test]
#[ignore = "needs bash"]
fn troubleshooting() {
    terminal(&[]).ok(UP_SMALL).ok("holdfast run db --image=example.com/db:1").follow_guide("troubleshooting", &[]);
}

/// The program stays the same here. The module `upgrades` replaces those of the releases.
#[test]
#[ignore = "needs bash"]
fn upgrading() {
    let no_build = ("cargo install --locked --path crates/holdfast", "true");
    terminal(&[]).ok("holdfast up --detach --network=host").follow_guide("upgrading", &[no_build]);
}
