//! Files to and from containers, through every server, as plain processes and in sandboxes.

use crate::exec::run_with_input;
use crate::harness::{Cluster, Said};
use crate::sandbox::sandboxes;
use crate::sets::writers;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::process::Stdio;
use time_limit::ChildInTime as _;

#[test]
fn files_are_copied_both_ways_through_every_server() {
    let cluster = Cluster::up();
    copies(&cluster);
}

#[test]
#[ignore = "needs root or user namespaces"]
fn files_are_copied_to_and_from_sandboxes() {
    let cluster = sandboxes();
    copies(&cluster);
}

/// A shell in the volume of web-0.
fn shell(cluster: &Cluster, script: &str) -> String {
    cluster.ok(&["exec", "web-0", "--", "sh", "-c", &format!("cd $HOLDFAST_MOUNT_DATA && {script}")])
}

fn copies(cluster: &Cluster) {
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let tree = cluster.file("placeholder", "").with_file_name("tree");
    fs::create_dir_all(tree.join("deep/er")).expect("a directory");
    fs::write(tree.join("run"), "#!/bin/sh\necho it runs\n").expect("a file");
    fs::set_permissions(tree.join("run"), fs::Permissions::from_mode(0o750)).expect("a mode");
    let content: String = (0..200_000).map(|number| format!("{number}\n")).collect();
    fs::write(tree.join("deep/er/long"), &content).expect("a file");
    symlink("deep/er/long", tree.join("inner")).expect("a link");
    let path = tree.display().to_string();
    for (number, address) in cluster.addresses().iter().enumerate() {
        let cp = |source: &str, target: &str| cluster.run(&["--cluster", address, "cp", source, target]);
        let there = format!("web-0:/data/copy{number}");
        let said = cp(&path, &there);
        assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{said:#?}");
        let seen = shell(cluster, &format!("cd copy{number}; stat -c %a run; ./run; readlink inner; wc -l < inner"));
        assert_eq!(seen, "750\nit runs\ndeep/er/long\n200000\n");
        // Into what is there.
        assert_eq!(cp(&format!("{path}/run"), &there).code, Some(0));
        assert_eq!(cp(&path, &there).code, Some(0));
        assert_eq!(shell(cluster, &format!("ls copy{number} copy{number}/tree | grep -c run")), "2\n");

        let back = format!("{path}-{number}");
        let said = cp(&format!("default/{there}/tree"), &back);
        assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{said:#?}");
        assert_eq!(fs::read_to_string(format!("{back}/inner")).expect("the copy"), content);
        let mode = fs::metadata(format!("{back}/run")).expect("the copy").permissions().mode();
        assert_eq!(mode & 0o777, 0o750);
        assert_eq!(cp(&format!("{there}/run"), &back).code, Some(0));
    }
    shell(cluster, "truncate -s 50M holes; echo end >> holes");
    cluster.ok(&["cp", "web-0:/data/holes", "holes"]);
    let holes = fs::metadata(cluster.working_dir().join("holes")).expect("the copy");
    assert!(holes.len() == (50 << 20) + 4 && holes.blocks() * 512 < 5 << 20, "{holes:?}");
    cluster.file("dump-22:34.sql", "a name with a colon");
    cluster.ok(&["cp", "dump-22:34.sql", "web-0:/data/"]);
    assert_eq!(shell(cluster, "cat dump-22:34.sql"), "a name with a colon");
    let stream = cluster.ok(&["cp", "web-0:/data/copy0/run", "-"]);
    let said = run_with_input(cluster, &["cp", "-", "web-0:/data/streamed"], stream.as_bytes());
    assert_eq!((said.code, shell(cluster, "./streamed").as_str()), (Some(0), "it runs\n"), "{said:#?}");

    // Each of the last two links is harmless alone.
    shell(
        cluster,
        "mkdir partly; cd partly; ln -s /etc/passwd bad; ln -s . r; ln -s r/r/../../../x worse; echo good > good",
    );
    let said = cluster.run(&["cp", "web-0:/data/partly", &format!("{path}/partly")]);
    assert!(said.code == Some(1) && said.stderr.contains("bad: the link leads out of what is copied"), "{said:#?}");
    assert!(said.stderr.contains("worse: the link leads out of what is copied"), "{said:#?}");
    assert!(tree.join("partly/good").exists());
    assert!(["bad", "worse"].iter().all(|name| tree.join("partly").join(name).symlink_metadata().is_err()));
    for (source, target, part) in [
        ("web-0:/data/none", path.as_str(), "/none: No such file"),
        ("/no/such/file", "web-0:/data", "/no/such/file: No such file"),
        ("web-7:/data", path.as_str(), "not found"),
        (path.as_str(), "web-0:/dev/null/x", "making /dev/null: File exists"),
        (path.as_str(), path.as_str(), "expected POD:PATH"),
    ] {
        let said = cluster.run(&["cp", source, target]);
        assert!(matches!(said.code, Some(1 | 2)) && said.stderr.contains(part), "{source} {target}: {said:#?}");
    }
}

#[test]
fn a_copy_whose_way_breaks_says_so() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    // More than is on its way at once.
    shell(&cluster, "head -c 64000000 /dev/zero > large");
    let node = cluster.node_of("web-0");
    let mut command = cluster.command(&["cp", "web-0:/data/large", "-"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let stdout = child.stdout.as_mut().expect("stdout is a pipe");
    stdout.read_exact(&mut [0; 512]).expect("the copy begins");
    cluster.ok(&["fault", "kill", &node]);
    let said = Said::from(child.wait_with_output_in_time().expect("a child can be waited for"));
    assert!(
        said.code == Some(3) && said.stderr.contains(&format!("the connection to node {node} broke")),
        "{:?}",
        said.stderr
    );
    cluster.ok(&["fault", "restart", &node]);
    cluster.wait("copies work again", || cluster.run(&["cp", "web-0:/data/log", "log"]).code == Some(0));
    cluster.ok(&["fault", "partition", &node]);
    let said = cluster.run(&["cp", "web-0:/data/log", "log"]);
    assert!(said.code == Some(3) && said.stderr.contains(&format!("node {node} cannot be reached")), "{said:#?}");
}
