//! Volume drivers through the order of a node's calls: stopped between any two steps, overtaken by another node, filled.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use agent::volume::{
    DirDriver, LoopDriver, NodeVolumes, Use, VolumeDriver, VolumeError, VolumeHandle, VolumeStats, release_volumes,
};
use container_runtime::files;
use domain::id::Uid;
use rustix::fs::OFlags;
use rustix::thread::{CapabilitySet, capabilities};
use time_limit::{ChildInTime as _, CommandInTime as _};

const MIB: u64 = 1 << 20;

/// A driver that does only so many steps; the agent is as good as dead then.
#[derive(Debug)]
struct Dying {
    inner: Arc<dyn VolumeDriver>,
    steps_left: AtomicUsize,
    /// Whether the step at which it dies is still done.
    does_last_step: bool,
}

impl Dying {
    fn step<T>(
        &self,
        handle: &VolumeHandle,
        action: impl FnOnce(&dyn VolumeDriver) -> Result<T, VolumeError>,
    ) -> Result<T, VolumeError> {
        let dead = || VolumeError::NotAttached { handle: handle.id.clone() };
        match self.steps_left.load(Ordering::Relaxed) {
            0 if self.does_last_step => action(&*self.inner).and_then(|_| Err(dead())),
            0 => Err(dead()),
            left => {
                self.steps_left.store(left - 1, Ordering::Relaxed);
                action(&*self.inner)
            }
        }
    }
}

impl VolumeDriver for Dying {
    fn name(&self) -> &str {
        self.inner.name()
    }
    fn stored_fence(&self, handle: &VolumeHandle) -> Result<Option<u64>, VolumeError> {
        self.step(handle, |inner| inner.stored_fence(handle))
    }
    fn create(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.create(handle, capacity_bytes))
    }
    fn delete(&self, handle: &VolumeHandle) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.delete(handle))
    }
    fn controller_publish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.controller_publish(handle, fence))
    }
    fn controller_unpublish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.controller_unpublish(handle, fence))
    }
    fn controller_expand(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.controller_expand(handle, capacity_bytes))
    }
    fn node_stage(&self, handle: &VolumeHandle, fence: u64, staging: &Path) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.node_stage(handle, fence, staging))
    }
    fn node_unstage(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.node_unstage(handle, staging))
    }
    fn node_publish(&self, handle: &VolumeHandle, staging: &Path, target: &Path) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.node_publish(handle, staging, target))
    }
    fn node_unpublish(&self, handle: &VolumeHandle, target: &Path) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.node_unpublish(handle, target))
    }
    fn node_expand(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError> {
        self.step(handle, |inner| inner.node_expand(handle, staging))
    }
    fn node_stats(
        &self,
        handle: &VolumeHandle,
        staging: &Path,
        capacity_bytes: u64,
    ) -> Result<VolumeStats, VolumeError> {
        self.inner.node_stats(handle, staging, capacity_bytes)
    }
}

/// A storage root, and nodes that share it.
struct Place {
    dir: tempfile::TempDir,
    driver: Arc<dyn VolumeDriver>,
}

impl Place {
    fn with_dir() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let driver = Arc::new(DirDriver::new(dir.path().join("storage")));
        Self { dir, driver }
    }

    fn with_images() -> Self {
        let dir = tempfile::tempdir().unwrap();
        if let Err(refusal) = LoopDriver::probe(&dir.path().join("probe")) {
            panic!("this test needs root and loop devices: {refusal}");
        }
        let driver = Arc::new(LoopDriver::new(dir.path().join("storage")));
        Self { dir, driver }
    }

    fn node(&self, name: &str) -> NodeVolumes {
        self.node_with(name, Arc::clone(&self.driver))
    }

    /// An agent that dies at a step.
    fn dying(&self, name: &str, steps: usize, does_last_step: bool) -> NodeVolumes {
        let (inner, steps_left) = (Arc::clone(&self.driver), AtomicUsize::new(steps));
        self.node_with(name, Arc::new(Dying { inner, steps_left, does_last_step }))
    }

    fn node_with(&self, name: &str, driver: Arc<dyn VolumeDriver>) -> NodeVolumes {
        NodeVolumes::new(self.dir.path().join(name), self.dir.path().join("storage"), vec![driver])
    }

    fn wanted(&self, pod: u64, fence: u64) -> Use {
        let driver = self.driver.name().to_owned();
        Use {
            pod: Uid(pod),
            name: "www".to_owned(),
            driver,
            handle: VolumeHandle::new("pv-1"),
            volume: "pv-1".to_owned(),
            stored_fence: 0,
            former_clients: Vec::new(),
            fence,
            capacity_bytes: 16 * MIB,
        }
    }

    /// As an agent does when nothing of a pod is left.
    fn clean(&self, name: &str, pod: u64) {
        self.node(name).detach_all(Uid(pod)).unwrap();
        let dir = agent::layout::pod_dir(&self.dir.path().join(name), Uid(pod));
        files::remove_tree(&dir).unwrap();
    }

    /// Nothing of the volume is on the node, and nothing is mounted anywhere.
    #[track_caller]
    fn assert_detached(&self, name: &str) {
        let here = self.dir.path().to_str().unwrap();
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        assert!(!mounts.contains(here), "a mount is left: {mounts}");
        // Another test that lists the devices at this moment keeps the device open for a while.
        let deadline = Instant::now() + Duration::from_secs(10);
        while !images_below(here).is_empty() && Instant::now() < deadline {
            std::thread::park_timeout(Duration::from_millis(10));
        }
        assert_eq!(images_below(here), [""; 0], "a loop device is left");
        let uses = agent::layout::volume_uses_dir(&self.dir.path().join(name));
        let noted: Vec<PathBuf> =
            fs::read_dir(uses.join(self.driver.name())).into_iter().flatten().flatten().map(|e| e.path()).collect();
        assert_eq!(noted, [""; 0].map(PathBuf::from), "a use is still written down");
        let staged = Path::new("/run/holdfast/volumes").join(here.trim_start_matches('/')).join(name);
        assert!(!staged.exists(), "{} is left", staged.display());
    }
}

/// The files below a directory that are behind loop devices.
fn images_below(here: &str) -> Vec<String> {
    let images = fs::read_dir("/sys/block").unwrap().flatten();
    let files = images.filter_map(|block| fs::read_to_string(block.path().join("loop/backing_file")).ok());
    files.filter(|file| file.contains(here)).collect()
}

impl Drop for Place {
    fn drop(&mut self) {
        // For tests that failed half way.
        let _ = release_volumes(self.dir.path(), &[]);
    }
}

/// Makes two tests of each function: one with directories, and one with images.
macro_rules! with_each_driver {
    ($($test:ident),* $(,)?) => {
        mod with_directories {
            $(#[test]
            fn $test() {
                super::$test(&super::Place::with_dir());
            })*
        }

        mod with_images {
            $(#[test]
            #[ignore = "needs root and loop devices"]
            fn $test() {
                super::$test(&super::Place::with_images());
            })*
        }
    };
}

with_each_driver![
    an_agent_that_dies_between_any_two_steps_of_attaching_leaves_nothing_that_the_next_one_cannot_end_or_finish,
    an_agent_that_dies_between_any_two_steps_of_detaching_leaves_the_rest_to_the_next_one,
    an_agent_that_dies_between_any_two_steps_of_growing_leaves_a_volume_that_the_next_one_lets_grow,
    an_agent_that_dies_while_it_deletes_a_volume_leaves_the_rest_to_the_next_one,
    pods_of_one_node_share_a_volume_and_the_last_one_takes_it_off,
    a_volume_that_was_in_use_is_not_made_again_and_an_older_copy_is_refused,
];

fn an_agent_that_dies_between_any_two_steps_of_attaching_leaves_nothing_that_the_next_one_cannot_end_or_finish(
    place: &Place,
) {
    for step in (0..6).flat_map(|step| [(step, false), (step, true)]) {
        let dying = place.dying("n1", step.0, step.1);
        dying.attach(&place.wanted(1, 5)).unwrap_err();
        if step.0 % 2 == 0 {
            // Meanwhile the pod was deleted.
            place.clean("n1", 1);
            place.assert_detached("n1");
        }
        let content = place.node("n1").attach(&place.wanted(1, 5)).unwrap().content;
        fs::write(content.join("file"), "kept").unwrap();
        place.clean("n1", 1);
        place.assert_detached("n1");
        let content = place.node("n1").attach(&place.wanted(2, 5)).unwrap().content;
        assert_eq!(fs::read_to_string(content.join("file")).unwrap(), "kept");
        place.clean("n1", 2);
    }
}

fn an_agent_that_dies_between_any_two_steps_of_detaching_leaves_the_rest_to_the_next_one(place: &Place) {
    for step in (0..3).flat_map(|step| [(step, false), (step, true)]) {
        place.node("n1").attach(&place.wanted(1, 5)).unwrap();
        place.dying("n1", step.0, step.1).detach_all(Uid(1)).unwrap_err();
        place.clean("n1", 1);
        place.assert_detached("n1");
    }
    // The record of the volume suffices, even if the pod's directory is gone.
    place.node("n1").attach(&place.wanted(1, 5)).unwrap();
    files::remove_tree(&agent::layout::pod_dir(&place.dir.path().join("n1"), Uid(1))).unwrap();
    place.node("n1").detach_forgotten().unwrap();
    place.assert_detached("n1");
}

fn an_agent_that_dies_between_any_two_steps_of_growing_leaves_a_volume_that_the_next_one_lets_grow(place: &Place) {
    let driver = place.driver.name();
    let larger = |pod| Use { capacity_bytes: 32 * MIB, ..place.wanted(pod, 5) };
    for (count, step) in (0..2).flat_map(|step| [(step, false), (step, true)]).enumerate() {
        let content = place.node("n1").attach(&place.wanted(1, 5)).unwrap().content;
        fs::write(content.join("file"), "kept").unwrap();
        // There is no error if the kernel postpones the last step.
        let _ = place.dying("n1", step.0, step.1).expand(driver, &VolumeHandle::new("pv-1"), 32 * MIB);
        if count % 2 == 0 {
            // Meanwhile the pod was deleted.
            place.clean("n1", 1);
            place.assert_detached("n1");
        }
        // The next agent gives the volume its assigned size. If the kernel cannot grow a mounted file system, it
        // grows when it is mounted again.
        place.node("n1").expand(driver, &VolumeHandle::new("pv-1"), 32 * MIB).unwrap();
        place.clean("n1", 1);
        let node = place.node("n1");
        let content = node.attach(&larger(2)).unwrap().content;
        let capacity_bytes = node.stats(driver, &VolumeHandle::new("pv-1"), 32 * MIB).unwrap().capacity_bytes;
        assert!(28 * MIB < capacity_bytes, "{capacity_bytes} bytes after {step:?}");
        assert_eq!(fs::read_to_string(content.join("file")).unwrap(), "kept");
        place.clean("n1", 2);
        place.assert_detached("n1");
        node.delete(driver, &VolumeHandle::new("pv-1")).unwrap();
    }
}

fn an_agent_that_dies_while_it_deletes_a_volume_leaves_the_rest_to_the_next_one(place: &Place) {
    for does_last_step in [false, true] {
        place.node("n1").attach(&place.wanted(1, 5)).unwrap();
        place.clean("n1", 1);
        let driver = place.driver.name();
        place.dying("n1", 0, does_last_step).delete(driver, &VolumeHandle::new("pv-1")).unwrap_err();
        place.node("n1").delete(driver, &VolumeHandle::new("pv-1")).unwrap();
        let left = fs::read_dir(place.dir.path().join("storage")).unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(left.collect::<Vec<_>>(), [".storage-id"], "only the mark of the storage is left");
        place.assert_detached("n1");
    }
}

fn pods_of_one_node_share_a_volume_and_the_last_one_takes_it_off(place: &Place) {
    let node = place.node("n1");
    let [first, second] = [1, 2].map(|pod| node.attach(&place.wanted(pod, 5)).unwrap().content);
    fs::write(first.join("file"), "shared").unwrap();
    place.clean("n1", 1);
    assert_eq!(fs::read_to_string(second.join("file")).unwrap(), "shared");
    place.clean("n1", 2);
    place.assert_detached("n1");
    node.delete(place.driver.name(), &VolumeHandle::new("pv-1")).unwrap();
    node.delete(place.driver.name(), &VolumeHandle::new("pv-1")).unwrap();
    assert!(!place.dir.path().join("storage/pv-1").exists());
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_full_image_is_full_for_its_own_pods_only_and_can_grow() {
    let place = Place::with_images();
    let node = place.node("n1");
    let content = node.attach(&place.wanted(1, 5)).unwrap().content;
    let stats = || node.stats(place.driver.name(), &VolumeHandle::new("pv-1"), 0).unwrap();
    let before = stats();
    assert!((12 * MIB..=16 * MIB).contains(&before.capacity_bytes), "{before:?}");
    let mut file = File::create(content.join("big")).unwrap();
    let fill = |file: &mut File| loop {
        if let Err(error) = file.write_all(&[7; 1 << 16]) {
            return error;
        }
    };
    assert_eq!(fill(&mut file).kind(), io::ErrorKind::StorageFull);
    assert!(stats().available_bytes < 1 << 16, "{:?}", stats());
    fs::write(place.dir.path().join("elsewhere"), [7; 1 << 16]).unwrap();
    node.expand(place.driver.name(), &VolumeHandle::new("pv-1"), 32 * MIB).unwrap();
    node.expand(place.driver.name(), &VolumeHandle::new("pv-1"), 32 * MIB).unwrap();
    // Only with this capability does the kernel grow a mounted file system. Otherwise it grows when it is mounted again.
    if !capabilities(None).unwrap().effective.contains(CapabilitySet::SYS_RESOURCE) {
        assert_eq!(stats().capacity_bytes, before.capacity_bytes);
        drop(file);
        place.clean("n1", 1);
        node.attach(&Use { capacity_bytes: 32 * MIB, ..place.wanted(2, 5) }).unwrap();
        file = File::options().append(true).open(content.join("big")).unwrap();
    }
    assert!(28 * MIB < stats().capacity_bytes, "{:?}", stats());
    file.write_all(&[7; 1 << 20]).unwrap();
    drop(file);
    place.clean("n1", 1);
    place.clean("n1", 2);
    place.assert_detached("n1");
}

#[test]
#[ignore = "needs root and loop devices"]
fn an_image_has_all_of_its_space_and_gets_it_again_when_it_is_attached() {
    let place = Place::with_images();
    let node = place.node("n1");
    let image = place.dir.path().join("storage/pv-1/image");
    let is_reserved = |bytes: u64| bytes <= image.metadata().unwrap().blocks() * 512;
    let content = node.attach(&place.wanted(1, 5)).unwrap().content;
    assert!(is_reserved(16 * MIB));
    node.expand(place.driver.name(), &VolumeHandle::new("pv-1"), 32 * MIB).unwrap();
    assert!(is_reserved(32 * MIB));
    // This gives the unused space back to the disk.
    let trimmed = Command::new("fstrim").arg(content.parent().unwrap()).status_in_time();
    assert!(trimmed.is_ok_and(|status| status.success()) && !is_reserved(32 * MIB));
    place.clean("n1", 1);
    node.attach(&place.wanted(2, 5)).unwrap();
    assert!(is_reserved(32 * MIB));
    // The kernel takes none of it back later.
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
    let mount =
        mounts.lines().find(|line| line.contains(place.dir.path().to_str().unwrap()) && line.contains("/dev/loop"));
    assert!(mount.unwrap().contains("noinit_itable"), "{mount:?}");
    place.clean("n1", 2);
    place.assert_detached("n1");
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_volume_that_does_not_fit_on_its_disk_is_refused_and_leaves_nothing() {
    let place = Place::with_images();
    let storage = place.dir.path().join("storage");
    fs::create_dir_all(&storage).unwrap();
    let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", "size=24m", "tmpfs"]).arg(&storage).status_in_time();
    assert!(mounted.unwrap().success());
    let node = place.node("n1");
    let refused = node.attach(&Use { capacity_bytes: 64 * MIB, ..place.wanted(1, 5) }).unwrap_err();
    assert_eq!(refused.to_string(), "volume pv-1 cannot be made: its disk has no room for 64Mi");
    assert!(usage_bytes(&storage) < MIB, "{} bytes are left", usage_bytes(&storage));
    let content = node.attach(&place.wanted(1, 5)).unwrap().content;
    fs::write(content.join("file"), "kept").unwrap();
    place.clean("n1", 1);
    // A volume that cannot grow keeps its size, and its pods get it.
    let content = node.attach(&Use { capacity_bytes: 64 * MIB, ..place.wanted(2, 5) }).unwrap().content;
    assert_eq!(fs::read_to_string(content.join("file")).unwrap(), "kept");
    place.clean("n1", 2);
}

/// The space that the files below a directory take.
fn usage_bytes(dir: &Path) -> u64 {
    let usage =
        |path: PathBuf| if path.is_dir() { usage_bytes(&path) } else { path.metadata().unwrap().blocks() * 512 };
    fs::read_dir(dir).unwrap().flatten().map(|entry| usage(entry.path())).sum()
}

#[test]
#[ignore = "needs root and loop devices"]
fn an_image_is_taken_from_its_holder_whichever_path_leads_to_it() {
    let place = Place::with_images();
    let first = place.node("n1").attach(&place.wanted(1, 5)).unwrap().content;
    fs::write(first.join("file"), "of the first").unwrap();
    let elsewhere = place.dir.path().join("elsewhere");
    fs::create_dir_all(elsewhere.join("pv-1")).unwrap();
    fs::hard_link(place.dir.path().join("storage/pv-1/image"), elsewhere.join("pv-1/image")).unwrap();
    let driver: Arc<dyn VolumeDriver> = Arc::new(LoopDriver::new(elsewhere.clone()));
    let other = NodeVolumes::new(place.dir.path().join("n2"), elsewhere, vec![driver]);
    let second = other.attach(&place.wanted(2, 1)).unwrap().content;
    assert!(fs::write(first.join("late"), "late").is_err());
    assert_eq!(fs::read_to_string(second.join("file")).unwrap(), "of the first");
    other.detach_all(Uid(2)).unwrap();
    place.clean("n1", 1);
    place.assert_detached("n1");
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_volume_that_cannot_be_released_names_the_process_that_uses_it() {
    let place = Place::with_images();
    let node = place.node("n1");
    let content = node.attach(&place.wanted(1, 1)).unwrap().content;
    let mut user = Command::new("sleep").arg("60").current_dir(&content).spawn().unwrap();
    let refused = node.detach_all(Uid(1)).unwrap_err();
    user.kill().and_then(|()| user.wait_in_time()).unwrap();
    assert!(refused.to_string().contains(&format!("process {} (sleep)", user.id())), "{refused}");
    place.clean("n1", 1);
    place.assert_detached("n1");
}

/// A block that direct I/O can write.
#[repr(align(4096))]
struct Block([u8; 4_096]);

#[test]
#[ignore = "needs root and loop devices"]
fn a_writer_that_was_left_behind_is_cut_off_before_another_node_has_the_image() {
    let place = Place::with_images();
    let (old, new) = (place.node("n1"), place.node("n2"));
    let left_behind = old.attach(&place.wanted(1, 5)).unwrap().content;
    let mut file = File::create(left_behind.join("log")).unwrap();
    file.write_all(b"acknowledged\n").unwrap();
    file.sync_all().unwrap();
    // A database writes to blocks that exist already, past the page cache. That needs no change of the file system.
    let mut options = File::options();
    options.create(true).truncate(false).write(true).custom_flags(OFlags::DIRECT.bits().cast_signed());
    let direct = options.open(left_behind.join("direct")).unwrap();
    direct.write_all_at(&Block([1; 4_096]).0, 0).unwrap();
    // The fence does not depend on the reaction of the file system to errors.
    let staging = left_behind.parent().unwrap();
    assert!(
        Command::new("mount").args(["-o", "remount,errors=continue"]).arg(staging).status_in_time().unwrap().success()
    );

    let content = new.attach(&place.wanted(2, 6)).unwrap().content;
    assert_eq!(fs::read_to_string(content.join("log")).unwrap(), "acknowledged\n");
    assert!(file.write_all(b"late\n").and_then(|()| file.sync_all()).is_err());
    assert!(direct.write_all_at(&Block([2; 4_096]).0, 0).is_err());
    assert_eq!(fs::read(content.join("direct")).unwrap(), [1; 4_096]);
    assert!(fs::write(left_behind.join("more"), "late").is_err());
    let stale = old.attach(&place.wanted(1, 5)).unwrap_err();
    assert!(matches!(stale, VolumeError::StaleFence { offered: 5, highest_seen: 6, .. }), "{stale}");
    fs::write(content.join("log"), "the new one's\n").unwrap();

    // The old node comes back and releases its volume; the new one continues.
    drop((file, direct));
    place.clean("n1", 1);
    assert_eq!(fs::read_to_string(content.join("log")).unwrap(), "the new one's\n");
    fs::write(content.join("more"), "still writable").unwrap();
    place.clean("n2", 2);
    place.assert_detached("n1");
    place.assert_detached("n2");
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_node_that_was_relieved_of_a_volume_can_have_it_again() {
    let place = Place::with_images();
    place.node("n1").attach(&place.wanted(1, 5)).unwrap();
    place.node("n2").attach(&place.wanted(2, 6)).unwrap();
    place.clean("n2", 2);
    let content = place.node("n1").attach(&place.wanted(3, 7)).unwrap().content;
    fs::write(content.join("file"), "writable").unwrap();
    place.clean("n1", 1);
    assert_eq!(fs::read_to_string(content.join("file")).unwrap(), "writable");
    place.clean("n1", 3);
    place.assert_detached("n1");
}

fn a_volume_that_was_in_use_is_not_made_again_and_an_older_copy_is_refused(place: &Place) {
    let (storage, away) = (place.dir.path().join("storage"), place.dir.path().join("away"));
    place.node("n1").attach(&place.wanted(1, 5)).unwrap();
    place.clean("n1", 1);
    let attach = |stored_fence| place.node("n2").attach(&Use { stored_fence, ..place.wanted(2, 9) });

    fs::rename(&storage, &away).unwrap();
    assert!(matches!(attach(5), Err(VolumeError::Missing { found: None, .. })));
    assert!(!storage.exists(), "nothing is made in the place of the mount");
    fs::rename(&away, &storage).unwrap();
    assert!(matches!(attach(7), Err(VolumeError::Missing { found: Some(5), .. })));
    attach(5).unwrap();
    place.clean("n2", 2);
}

#[test]
fn a_new_volume_that_vanishes_under_its_first_pod_is_not_made_again() {
    let place = Place::with_dir();
    let content = place.node("n1").attach(&place.wanted(1, 5)).unwrap().content;
    fs::remove_dir(content).unwrap();
    for pod in [1, 2] {
        let refused = place.node("n1").attach(&place.wanted(pod, 5));
        assert!(matches!(refused, Err(VolumeError::Missing { stored_fence: 5, .. })), "{refused:?}");
    }
}

#[test]
fn a_node_neither_makes_nor_deletes_volumes_in_another_storage_until_a_person_accepts_it() {
    let place = Place::with_dir();
    let node = place.node("n1");
    node.attach(&place.wanted(1, 5)).unwrap();
    place.clean("n1", 1);
    fs::rename(place.dir.path().join("storage"), place.dir.path().join("away")).unwrap();
    let new = Use { handle: VolumeHandle::new("pv-2"), ..place.wanted(2, 6) };
    assert!(matches!(node.delete(&new.driver, &VolumeHandle::new("pv-1")), Err(VolumeError::OtherStorage { .. })));
    let Err(VolumeError::OtherStorage { note, .. }) = node.attach(&new) else { panic!("the volume was made") };
    fs::remove_file(note).unwrap();
    node.attach(&new).unwrap();
}
