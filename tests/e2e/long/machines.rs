//! The page for operators, followed on several machines.

#![allow(clippy::print_stdout, reason = "the tests print the pauses of writes, and the logs after a failure")]

mod page;
mod promises;
mod site;

use std::collections::BTreeSet;
use std::process::Command;
use time_limit::CommandInTime as _;

use self::page::{PAGES, Step, section, sections, steps};
use self::promises::{Writes, items, lives, text, wait_whole};
use self::site::{DESK, Site};
use crate::harness::{PRESENT, Said};
use crate::needs;
use crate::transcripts::{read, repository};

const SERVERS: [&str; 3] = ["cp1", "cp2", "cp3"];
const NODES: [&str; 3] = ["node1", "node2", "node3"];

/// Starts a machine with an empty disk, and installs the program.
fn install(site: &Site, machine: &str) {
    site.power_on(machine);
    site.follow("Installing", &[("cp1", machine)]);
}

fn install_six(site: &Site) {
    for (number, machine) in (1..).zip(SERVERS).chain((11..).zip(NODES)) {
        site.name(machine, number);
        install(site, machine);
    }
}

/// The commands that add a server or a node.
fn adding(machine: &str) -> Vec<Step> {
    let Some(number) = machine.strip_prefix("node") else { return section("Adding a server", &[("cp2", machine)]) };
    let (cidr, local) = (format!("cidr: 10.1.{number}"), format!("local 10.1.{number}"));
    section("Adding a node", &[("node1", machine), ("cidr: 10.1.1", &cidr), ("local 10.1.1", &local)])
}

fn add_new(site: &Site, machine: &str) {
    install(site, machine);
    site.type_in(&adding(machine));
}

/// Without sandboxes, pods have neither the names nor the paths of the page.
fn assert_has_sandboxes(site: &Site) {
    let found = text(&site.json("get node node1")["status"]["nodeInfo"]["features"]["sandbox"]);
    assert!(!found.starts_with("off"), "this test needs sandboxes, which are {found}");
}

/// The machine of the leader.
fn leader(site: &Site) -> String {
    let leading = |list: &serde_json::Value| {
        let leader = items(list, "members").iter().find(|member| member["leader"] == true)?;
        Some(leader["address"].as_str()?.trim_end_matches(":7000").to_owned())
    };
    leading(&site.wait("a server leads", "member list", |list| leading(list).is_some())).expect("it was waited for")
}

/// Does something with one server after another. Returns how many of them led at their turn.
fn in_turn(site: &Site, servers: &[&str], mut work: impl FnMut(&str)) -> u64 {
    let mut leaders = 0;
    for server in servers {
        leaders += u64::from(leader(site) == *server);
        work(server);
    }
    leaders
}

#[test]
#[ignore = "needs ip, curl, bash, and root or user namespaces"]
fn machines_start_in_any_order_restart_and_get_new_addresses() {
    let site = &Site::open(None);
    install_six(site);
    start_in_reverse_order(site);
    assert_has_sandboxes(site);
    site.follow("Trying it", &[]);
    let nodes: BTreeSet<String> = lives(site).into_values().map(|life| life.node).collect();
    assert_eq!(nodes.len(), NODES.len(), "the pods reach each other across machines");

    let mut writes = Writes::default();
    writes.during(site, "restarts", || {
        let leaders = in_turn(site, &SERVERS, |server| site.follow("Restarting a server", &[("cp1", server)]));
        NODES.iter().for_each(|node| site.follow("Restarting an agent", &[("node1", node)]));
        wait_whole(site, 3);
        leaders
    });
    move_all_servers_at_once(site);
    reboot_nodes(site);
    writes.during(site, "new addresses", || change_addresses(site));
    replace_lost_tokens(site);
}

fn replace_lost_tokens(site: &Site) {
    let pods = lives(site);
    site.ok(DESK, "rm admin-token");
    site.follow("No administrator has a token", &[]);
    site.ok(DESK, "holdfast token revoke node/node1");
    site.wait("the node is refused", "status", |status| status["nodesReady"] == 2);
    site.follow("A node is refused", &[]);
    wait_whole(site, 3);
    assert_eq!(lives(site), pods);
}

/// The first server makes the tokens, and is then the last one to start.
fn start_in_reverse_order(site: &Site) {
    site.follow("The first server", &[]);
    let remaining = ["node3", "node2", "node1", "cp3", "cp2"].map(|machine| {
        let mut steps = adding(machine);
        let start = steps.iter().position(|step| step.command.starts_with("systemctl")).expect("a unit is started");
        site.type_in(&steps[..start]);
        steps.split_off(start)
    });
    site.power_off("cp1");
    remaining.iter().for_each(|steps| site.type_in(&steps[..1]));
    site.power_on("cp1");
    remaining.iter().for_each(|steps| site.type_in(&steps[1..]));
}

/// All servers lose their power, and come back with other addresses behind their names.
fn move_all_servers_at_once(site: &Site) {
    let pods = lives(site);
    SERVERS.iter().for_each(|server| site.power_off(server));
    for (number, server) in (21..).zip(SERVERS.into_iter().rev()) {
        site.name(server, number);
        site.power_on(server);
    }
    wait_whole(site, 3);
    assert_eq!(lives(site), pods);
}

/// One node loses its power, and another one is rebooted. Only their own pods start again.
fn reboot_nodes(site: &Site) {
    let before = lives(site);
    site.power_off(&before["web-2"].node);
    site.ok(DESK, "holdfast wait --for=condition=Held pod/web-2");
    site.power_on(&before["web-2"].node);
    wait_whole(site, 3);
    site.follow("Rebooting a node", &[("node1", &before["web-0"].node)]);
    wait_whole(site, 3);
    let after = lives(site);
    assert_ne!(after["web-0"].node, before["web-0"].node, "the pod has moved before its node went down");
    assert_eq!(after["web-1"], before["web-1"]);
    assert_ne!(after["web-2"], before["web-2"]);
}

/// Returns how often the leader had to change.
fn change_addresses(site: &Site) -> u64 {
    // A name resolves differently, and no process is restarted.
    site.ok(DESK, "holdfast member transfer-leader cp2");
    site.readdress("cp2", 32);
    site.name("cp2", 32);
    site.wait("another server leads", "--cluster cp1:7000 status", |_| true);
    wait_whole(site, 3);

    // The agents follow a leader whose address is in none of their files.
    site.readdress("cp3", 33);
    site.follow("A new address for a server", &[]);
    site.ok(DESK, "holdfast member transfer-leader cp3");
    wait_whole(site, 3);

    site.readdress("node2", 42);
    site.name("node2", 42);
    NODES.iter().for_each(|node| site.follow("A new address for a node", &[("node1", node)]));
    wait_whole(site, 3);
    4
}

#[test]
#[ignore = "needs ip, curl, bash, and root or user namespaces"]
fn lost_machines_are_replaced_and_so_is_each_of_five_servers() {
    let site = &Site::open(None);
    install_six(site);
    site.follow("The first server", &[]);
    SERVERS[1..].iter().chain(&NODES).for_each(|machine| site.type_in(&adding(machine)));
    assert_has_sandboxes(site);
    site.follow("Trying it", &[]);
    replace_a_node(site);

    let mut writes = Writes::default();
    writes.during(site, "five servers", || replace_five_servers(site));
    let pods = lives(site);

    // The leader has all acknowledged changes.
    site.ok(DESK, "holdfast member transfer-leader cp3");
    ["cp1", "cp2"].iter().for_each(|server| site.destroy(server));
    site.follow("Two servers are lost", &[]);
    ["cp1", "cp2"].iter().for_each(|server| add_new(site, server));
    wait_whole(site, 3);
    writes.write(site);
    writes.are_kept(site);
    assert_eq!(lives(site), pods);

    site.follow("Saving a backup", &[]);
    SERVERS.iter().for_each(|server| site.destroy(server));
    install(site, "cp1");
    site.follow("All servers are lost", &[]);
    ["cp2", "cp3"].iter().for_each(|server| add_new(site, server));
    wait_whole(site, 3);
    writes.write(site);
    writes.are_kept(site);
    assert_eq!(lives(site), pods);
}

/// The node of `web-1` is lost. The pod finds its page again on another node.
fn replace_a_node(site: &Site) {
    let mut before = lives(site);
    let lost = before.remove("web-1").expect("the pod exists");
    site.destroy(&lost.node);
    site.ok(DESK, "holdfast wait --for=condition=Held pod/web-1");
    site.follow("Replacing a node", &[("node2", &lost.node)]);
    add_new(site, &lost.node);
    wait_whole(site, 3);
    let mut after = lives(site);
    assert_ne!(after.remove("web-1"), Some(lost));
    assert_eq!(after, before);
}

/// Three servers become five, each is replaced, and three remain. Returns how often the leader had to change.
fn replace_five_servers(site: &Site) -> u64 {
    for (number, server) in [(4, "cp4"), (5, "cp5")] {
        site.name(server, number);
        add_new(site, server);
    }
    wait_whole(site, 5);
    let remove = |server: &str| site.follow("Replacing a server", &[("cp2", server)]);
    let lost = in_turn(site, &["cp1", "cp4"], |server| {
        site.destroy(server);
        remove(server);
        add_new(site, server);
        wait_whole(site, 5);
    });
    let retired = in_turn(site, &["cp2", "cp3", "cp5"], |server| {
        remove(server);
        site.destroy(server);
        add_new(site, server);
        wait_whole(site, 5);
    });
    // No file of an agent names this server.
    site.ok(DESK, "holdfast member transfer-leader cp5");
    wait_whole(site, 5);
    let removed = in_turn(site, &["cp4", "cp5"], remove);
    wait_whole(site, 3);
    lost + retired + 1 + removed
}

/// Fails unless a unit runs the program `present` or `released`. Both may have the same version.
fn assert_runs(site: &Site, machine: &str, unit: &str, program: &str) {
    let path = site.ok(machine, &format!("read -r main _ < /run/units/{unit}; readlink /proc/$main/exe"));
    assert!(path.trim_end().ends_with(&format!("/{program}")), "{unit} of {machine} runs {path}");
}

/// Gives servers the program `present` or `released`. Returns how many of them led at their turn.
fn upgrade_servers(site: &Site, program: &str, servers: &[&str]) -> u64 {
    site.unpack(program);
    in_turn(site, servers, |server| {
        site.follow("Upgrading the servers", &[("cp1", server)]);
        assert_runs(site, server, "holdfast-server", program);
    })
}

/// Gives an agent the program `present` or `released`.
fn upgrade_agent(site: &Site, program: &str, node: &str) {
    site.unpack(program);
    site.follow("Upgrading the agents", &[("node1", node), ("+holdfast.0.7.0", "+holdfast.…")]);
    wait_whole(site, 3);
    assert_runs(site, node, "holdfast-agent", program);
}

#[test]
#[ignore = "needs HOLDFAST_RELEASED, ip, curl, bash, and root or user namespaces"]
fn the_released_program_is_upgraded_under_load() {
    let site = &Site::open(Some(&needs::released_program("HOLDFAST_RELEASED")));
    site.unpack("released");
    install_six(site);
    site.follow("The first server", &[]);
    SERVERS[1..].iter().chain(&NODES).for_each(|machine| site.type_in(&adding(machine)));
    assert_has_sandboxes(site);
    site.follow("Trying it", &[]);
    assert_runs(site, "cp1", "holdfast-server", "released");

    let mut writes = Writes::default();
    writes.during(site, "an upgrade that is taken back", || {
        let mut leaders = upgrade_servers(site, "present", &["cp1", "cp2"]);
        site.follow("The end of an upgrade", &[]);
        // Each of the two programs leads the other one.
        for server in ["cp1", "cp3"] {
            site.ok(DESK, &format!("holdfast member transfer-leader {server}"));
            wait_whole(site, 3);
            leaders += 1;
        }
        leaders + upgrade_servers(site, "released", &["cp2", "cp1"])
    });
    writes.during(site, "an upgrade", || {
        let leaders = upgrade_servers(site, "present", &SERVERS);
        NODES.iter().for_each(|node| upgrade_agent(site, "present", node));
        upgrade_agent(site, "released", "node1");
        upgrade_agent(site, "present", "node1");
        let status = site.ok(DESK, "holdfast status");
        assert!(!status.contains("missing"), "{status}");
        leaders
    });
}

#[test]
#[ignore = "needs ip, curl, bash, and root or user namespaces"]
fn an_open_cluster_is_closed_under_its_pods() {
    let site = &Site::open(None);
    start_open_cluster(site);
    assert_has_sandboxes(site);
    // The servers have other names than those of the page.
    site.type_in(&section("Trying it", &[])[1..]);

    let pods = lives(site);
    site.follow("Closing an open cluster", &[]);
    let refused = site.run(DESK, "HOLDFAST_TOKEN_FILE= holdfast get pods");
    assert!(refused.stderr.contains("token"), "{refused:?}");
    wait_whole(site, 3);
    Writes::default().write(site);
    assert_eq!(lives(site), pods);
}

/// Starts six machines whose servers have `--id` and `--cluster-id`, and so demand no tokens.
fn start_open_cluster(site: &Site) {
    install_six(site);
    let start = |machine: &str, verb: &str, flags: String| {
        let flags = format!("--cluster-id open --data-dir /var/lib/holdfast/{verb} {flags}");
        site.ok(machine, &format!("sed -i 's|--config .*|{flags}|' /etc/systemd/system/holdfast-{verb}.service"));
        site.ok(machine, &format!("systemctl enable --now holdfast-{verb}"));
    };
    let others = |flag: &str, own: u8| {
        (1..=3).filter(|id| *id != own).map(|id| format!("{flag} {id}=cp{id}:7000")).collect::<Vec<_>>().join(" ")
    };
    for (id, server) in (1..).zip(SERVERS) {
        let peers = others("--peer", id);
        start(
            server,
            "server",
            format!("--name s{id} --id {id} --listen 0.0.0.0:7000 --advertise {server}:7000 {peers}"),
        );
    }
    for (number, node) in (1..).zip(NODES) {
        let mut routes = adding(node);
        routes.retain(|step| step.command.contains("pod-routes"));
        site.type_in(&routes);
        let servers = others("--server", 0);
        start(
            node,
            "agent",
            format!("--name {node} --storage-root /srv/volumes --pod-cidr 10.1.{number}.0/24 {servers}"),
        );
    }
    site.ok(DESK, "export HOLDFAST_CLUSTER=cp1:7000,cp2:7000,cp3:7000");
    site.wait("the nodes are ready", "status", |status| status["nodesReady"] == 3);
}

#[test]
fn every_section_with_commands_is_followed() {
    let tests = include_str!("machines.rs");
    for (heading, text) in PAGES.map(read).iter().flat_map(|page| sections(page)) {
        assert!(steps(text).is_empty() || tests.contains(&format!("({heading:?}, ")), "no test follows {heading:?}");
    }
}

#[test]
#[ignore = "needs systemd-analyze"]
fn systemd_accepts_the_units() {
    needs::program("systemd-analyze");
    let dir = tempfile::tempdir().unwrap();
    let mut verify = Command::new("systemd-analyze");
    verify.arg("verify");
    for unit in std::fs::read_dir(repository().join("cluster-config/systemd")).unwrap().map(Result::unwrap) {
        // The programs of a unit must exist.
        let text = std::fs::read_to_string(unit.path()).unwrap();
        let copy = dir.path().join(unit.file_name());
        std::fs::write(&copy, text.replace("/usr/local/bin/holdfast", PRESENT).replace("=ip ", "=true ")).unwrap();
        verify.arg(copy);
    }
    let said = Said::from(verify.output_in_time().expect("systemd-analyze starts"));
    // An unknown setting is only a warning. Other units of this machine may have some, too.
    assert!(said.code == Some(0) && !said.stderr.contains("holdfast-"), "{said:#?}");
}
