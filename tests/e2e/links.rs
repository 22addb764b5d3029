//! Transfers end behind slow links that buffer, and commands notice that their server is cut off or frozen.

use crate::harness::{Cluster, Follower, SMALL};
use crate::sets::{idle, set, unplaceable};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::time::Duration;

const BYTES_PER_S: u32 = 256 << 10;
/// This takes longer than any end waits for a ping.
const LARGE_BYTES: usize = 3 << 20;

/// Makes config maps of so many bytes together, and returns their names.
fn create_large(cluster: &Cluster) -> Vec<String> {
    let content = cluster.file("content", &"x".repeat(LARGE_BYTES / 4));
    let names: Vec<String> = (0..4).map(|number| format!("large-{number}")).collect();
    for name in &names {
        cluster.ok(&["create", "configmap", name, "--from-file", &content.display().to_string()]);
    }
    names
}

/// A link to a server that takes everything at once, and passes it on slowly. Returns its address.
fn slow_link(server: String) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let address = listener.local_addr().expect("it has an address").to_string();
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let Ok(server) = TcpStream::connect(&server) else { return };
            pass_slowly(
                client.try_clone().expect("a stream can be shared"),
                server.try_clone().expect("a stream can be shared"),
            );
            pass_slowly(server, client);
        }
    });
    address
}

fn pass_slowly(mut from: TcpStream, mut to: TcpStream) {
    let (pieces, buffered) = mpsc::channel::<Vec<u8>>();
    std::thread::spawn(move || {
        let mut bytes = [0; 8_192];
        while let Ok(count @ 1..) = from.read(&mut bytes)
            && pieces.send(bytes[..count].to_vec()).is_ok()
        {}
    });
    std::thread::spawn(move || {
        for piece in buffered {
            std::thread::sleep(Duration::from_secs(piece.len() as u64) / BYTES_PER_S);
            if to.write_all(&piece).is_err() {
                return;
            }
        }
        // The other end may be gone.
        let _ = to.shutdown(Shutdown::Write);
    });
}

#[test]
fn a_snapshot_arrives_behind_a_slow_link() {
    let flags = ["--nodes=1", "--server-argument=--snapshot-entries=5", "--server-argument=--keep-entries=1"];
    let cluster = Cluster::up_with(&flags);
    let behind = cluster.leader().1[0];
    cluster.ok(&["fault", "kill", behind]);
    create_large(&cluster);
    for number in 0..12 {
        cluster.ok(&["create", "configmap", &format!("small-{number}")]);
    }
    cluster.ok(&["fault", "bandwidth", behind, "256Ki"]);
    cluster.ok(&["fault", "restart", behind]);
    cluster.wait_same_digest();
}

#[test]
fn a_large_assignment_reaches_a_node_behind_a_slow_link() {
    let cluster = Cluster::up_with(&SMALL);
    let volume = |name: &String| format!("{{name: {name}, configMap: {{name: {name}}}}}");
    let volumes: Vec<String> = create_large(&cluster).iter().map(volume).collect();
    cluster.ok(&["fault", "bandwidth", "n1", "256Ki"]);
    cluster.apply(&cluster.file("set.yaml", &idle("web", 1, &format!("volumes: [{}]", volumes.join(", ")))));
    cluster.wait_ready(&["web-0"]);
}

#[test]
fn lists_backups_copies_and_logs_end_behind_slow_links() {
    let cluster = Cluster::up_with(&SMALL);
    create_large(&cluster);
    let talker = format!("yes $(printf %01023d 0) | head -c {LARGE_BYTES}; echo end; exec sleep 1000");
    let spec = format!("      containers: [{{name: main, image: busybox, command: [sh, -c, '{talker}']}}]\n");
    cluster
        .apply(&cluster.file("set.yaml", &set("web", 1, &format!("      terminationGracePeriodSeconds: 1\n{spec}"))));
    cluster.wait("the log is written", || cluster.run(&["logs", "web-0", "--tail=1"]).stdout == "end\n");
    let content = "x".repeat(LARGE_BYTES);
    cluster.file("sent", &content);
    let [sent, fetched, backup] = ["sent", "fetched", "backup"].map(|name| cluster.working_dir().join(name));
    let [sent, fetched, backup] = [&sent, &fetched, &backup].map(|path| path.to_str().unwrap());
    cluster.ok(&["cp", sent, "web-0:there"]);

    cluster.ok(&["fault", "bandwidth", "n1", "256Ki"]);
    let link = slow_link(cluster.address("s1"));
    let slowly = |arguments: &[&str]| cluster.ok(&[&["--cluster", &link], arguments].concat());
    std::thread::scope(|scope| {
        scope.spawn(|| slowly(&["get", "configmaps"]));
        scope.spawn(|| slowly(&["backup", "save", backup]));
        scope.spawn(|| slowly(&["cp", sent, "web-0:arrived"]));
        scope.spawn(|| slowly(&["cp", "web-0:there", fetched]));
        assert_eq!(slowly(&["logs", "web-0"]).len(), LARGE_BYTES + "end\n".len());
    });
    assert!(fs::read_to_string(fetched).unwrap() == content);
    cluster.ok(&["exec", "web-0", "--", "cmp", "there", "arrived"]);
}

#[test]
fn a_watch_leaves_a_server_that_is_cut_off_or_frozen_or_says_so() {
    for fault in ["partition", "pause"] {
        let cluster = Cluster::up_with(&["--nodes=1"]);
        cluster.apply(&cluster.file("set.yaml", &unplaceable("set")));
        let [alone, with_others] = [cluster.address("s1"), cluster.addresses().join(",")].map(|servers| {
            let watch = Follower::start(&cluster, &["get", "sts", "-w", "-o", "name", "--cluster", &servers]);
            watch.expect("statefulset.apps/set");
            watch
        });
        cluster.ok(&["scale", "sts", "set", "--replicas=0"]);
        [&alone, &with_others].iter().for_each(|watch| watch.expect("statefulset.apps/set"));
        cluster.ok(&["fault", fault, "s1"]);
        let later = cluster.file("later.yaml", &unplaceable("later"));
        cluster.wait("the others go on", || cluster.run(&["apply", "-f", later.to_str().unwrap()]).code == Some(0));
        with_others.expect("statefulset.apps/later");
        let said = alone.end(&cluster);
        assert!(said.code == Some(3) && said.stderr.starts_with("warning: the server is lost"), "{fault}: {said:#?}");
    }
}
