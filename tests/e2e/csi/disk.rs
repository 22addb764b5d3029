//! A disk with ext4 that each node reaches through a loop device of its own. As on real machines, two nodes that mount it have
//! separate caches, and corrupt it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use time_limit::CommandInTime as _;

const SIZE_BYTES: u64 = 16 << 20;

pub(super) struct Disk {
    image: String,
    /// The path of the device of each node.
    pub(super) devices: BTreeMap<String, String>,
    /// The kernel removes each device when its last user ends, also if the test is killed.
    _open: Vec<File>,
}

impl Disk {
    pub(super) fn create(image: &Path, nodes: &[String]) -> Self {
        File::create(image).and_then(|file| file.set_len(SIZE_BYTES)).expect("the test's directory is writable");
        let image = image.display().to_string();
        run("mkfs.ext4", &["-q", &image]);
        let mut devices = BTreeMap::new();
        let mut open = Vec::new();
        for node in nodes {
            let device = run("losetup", &["--find", "--show", &image]);
            open.push(File::open(&device).expect("root can open a device"));
            run("losetup", &["--detach", &device]);
            devices.insert(node.clone(), device);
        }
        Self { image, devices, _open: open }
    }

    /// The nodes that have the file system in any mount namespace, such as "n1 rw".
    pub(super) fn mounts(&self) -> Vec<String> {
        let mount = |(node, device): (&String, &String)| {
            let options = fs::read_to_string(device.replace("/dev", "/proc/fs/ext4") + "/options").ok()?;
            Some(format!("{node} {}", options.lines().next()?))
        };
        self.devices.iter().filter_map(mount).collect()
    }

    #[track_caller]
    pub(super) fn assert_intact(&self) {
        assert_eq!(self.mounts(), Vec::<String>::new());
        run("e2fsck", &["-fn", &self.image]);
    }
}

#[track_caller]
fn run(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output_in_time().expect("this test needs e2fsprogs and losetup");
    assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
