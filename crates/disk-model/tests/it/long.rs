//! Runs short programs on a real ext4, and looks for the state that it leaves among their crash states.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the judge is a real file system")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use disk_model::crash_states;

use crate::crash_states::{describe, describe_file, record};

const NAMES: [&str; 2] = ["f", "g"];

/// A program in the words of `record`. Each write has a letter of its own.
fn draw(seed: u64) -> String {
    let mut rng = fastrand::Rng::with_seed(seed);
    let size =
        |rng: &mut fastrand::Rng| [rng.u64(1..400), rng.u64(1..400), 4_096, rng.u64(4_097..8_192)][rng.usize(..4)];
    let first = size(&mut rng);
    // The length of each file, and that of its beginning without holes.
    let mut files = BTreeMap::from([("f", (first, first))]);
    let mut lines = Vec::new();
    for letter in ('b'..).take(rng.usize(2..=6)) {
        let [name, other] = if rng.bool() { NAMES } else { [NAMES[1], NAMES[0]] };
        let bytes = size(&mut rng);
        let Some((len, filled)) = files.get_mut(name) else {
            files.insert(name, (bytes, bytes));
            lines.push(format!("create {name}, write {name} 0 {bytes} {letter}"));
            continue;
        };
        lines.push(match rng.u8(..15) {
            0 | 1 => {
                let offset = *len;
                *filled += if *filled == *len { bytes } else { 0 };
                *len += bytes;
                format!("write {name} {offset} {bytes} {letter}")
            }
            2 if *filled > 0 => format!("overwrite {name} 0 {} {letter}", bytes.min(*filled)),
            2 | 3 => {
                (*len, *filled) = (bytes, bytes);
                format!("truncate {name}, write {name} 0 {bytes} {letter}, close {name}")
            }
            4..=6 => {
                (*len, *filled) = (bytes, bytes.min(*filled));
                format!("truncate {name} {bytes}")
            }
            7 | 8 => {
                let moved = files.remove(name).unwrap();
                files.insert(other, moved);
                format!("rename {name} {other}")
            }
            9 => {
                files.remove(name);
                format!("remove {name}")
            }
            10 => format!("chmod {name} {}", ["640", "644"][rng.usize(..2)]),
            11 => format!("setxattr {name}"),
            12 => format!("sync {name}"),
            13 => format!("sync-data {name}"),
            _ => "sync .".to_owned(),
        });
    }
    lines.extend(rng.bool().then(|| "sync .".to_owned()));
    format!("create f, write f 0 {first} a | {}", lines.join(", "))
}

/// Of two writebacks that nobody waits for, only one may end before the commit. A crash state has the same outcome for both, so
/// each file is looked up alone.
fn is_mix_of_writebacks(program: &str, left: &str, states: &BTreeSet<String>) -> bool {
    let writebacks = program.matches("close").count() + program.matches("rename").count();
    let known: BTreeSet<_> =
        states.iter().filter(|state| !state.starts_with("posix")).flat_map(|state| state.split(' ')).collect();
    writebacks > 1 && left.contains('_') && left.split(' ').all(|file| known.contains(file))
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

struct Mounted(PathBuf);

impl Mounted {
    fn new(image: &Path) -> Self {
        let dir = image.with_extension("mounted");
        fs::create_dir_all(&dir).unwrap();
        run(Command::new("mount").args(["-o", "loop"]).args([image, &dir]));
        Self(dir)
    }

    /// Returns the files, which are still open.
    fn execute<'a>(&self, program: &'a str) -> BTreeMap<&'a str, File> {
        let mut files = BTreeMap::from([(".", File::open(&self.0).unwrap())]);
        let open = |name| File::options().create(true).truncate(false).write(true).mode(0o600).open(self.0.join(name));
        let number = |word: &str| word.parse::<u64>().unwrap();
        for line in program.split_inclusive([',', '|']) {
            match line.trim_end_matches([',', '|']).split_whitespace().collect::<Vec<_>>()[..] {
                ["create" | "close", name] => open(name).map(|file| drop(files.insert(name, file))),
                ["write" | "overwrite", name, offset, len, letter] => {
                    self.wait_for_writeback();
                    files[name].write_all_at(letter.repeat(number(len) as usize).as_bytes(), number(offset))
                }
                ["truncate", name] => files[name].set_len(0),
                ["truncate", name, len] => {
                    self.wait_for_writeback();
                    files[name].set_len(number(len))
                }
                ["rename", from, to] => {
                    let file = files.remove(from).unwrap();
                    files.insert(to, file);
                    fs::rename(self.0.join(from), self.0.join(to))
                }
                ["remove", name] => {
                    files.remove(name);
                    fs::remove_file(self.0.join(name))
                }
                ["chmod", name, mode] => {
                    files[name].set_permissions(Permissions::from_mode(u32::from_str_radix(mode, 8).unwrap()))
                }
                ["setxattr", name] => {
                    rustix::fs::fsetxattr(&files[name], "user.test", b"1", rustix::fs::XattrFlags::empty())
                        .map_err(Into::into)
                }
                ["sync", name] => files[name].sync_all(),
                ["sync-data", name] => files[name].sync_data(),
                _ => panic!("unknown operation: {line}"),
            }
            .unwrap();
            if line.ends_with('|') {
                rustix::fs::syncfs(&files["."]).unwrap();
            }
        }
        files
    }

    /// Writes the dirty pages of a file without a commit, as the kernel may at any time, and as a commit does first.
    fn write_back(&self, file: &File) {
        self.wait_for_writeback();
        rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
        self.wait_for_writeback();
    }

    /// A page that changes on its way to the disk can arrive as any mix of its versions.
    fn wait_for_writeback(&self) {
        let device = rustix::fs::stat(&self.0).unwrap().st_dev;
        let requests = format!("/sys/dev/block/{}:{}/inflight", rustix::fs::major(device), rustix::fs::minor(device));
        while fs::read_to_string(&requests).unwrap().split_whitespace().any(|count| count != "0") {
            std::thread::yield_now();
        }
    }

    fn describe(&self) -> String {
        let paths = NAMES.into_iter().map(|name| (name, self.0.join(name))).filter(|(_, path)| path.exists());
        let files = paths.map(|(name, path)| {
            let mode = path.metadata().unwrap().permissions().mode() & 0o777;
            describe_file(name.as_ref(), mode, &fs::read(path).unwrap())
        });
        Vec::from_iter(files).join(" ")
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        rustix::mount::unmount(&self.0, rustix::mount::UnmountFlags::DETACH).unwrap();
    }
}

#[test]
#[ignore = "needs root, loop devices and mkfs.ext4"]
fn each_state_that_ext4_leaves_is_a_crash_state() {
    let dir = tempfile::tempdir().unwrap();
    let empty = dir.path().join("empty.img");
    File::create(&empty).unwrap().set_len(8 << 20).unwrap();
    run(Command::new("mkfs.ext4").args(["-q", "-b", "4096", "-E", "lazy_itable_init=0"]).arg(&empty));
    let mut unknown = Vec::new();
    let mut with_zeros = 0;
    let mut with_zeroed_tail = 0;
    for seed in 0..1_000 {
        let own = tempfile::tempdir_in(&dir).unwrap();
        let disk = own.path().join("disk.img");
        fs::copy(&empty, &disk).unwrap();
        let program = draw(seed);
        let mounted = Mounted::new(&disk);
        let files = mounted.execute(&program);
        // The copy has only the blocks that ext4 has handed to its disk.
        let crash = |name: &str| {
            let crashed = own.path().join(name);
            fs::copy(&disk, &crashed).unwrap();
            Mounted::new(&crashed).describe()
        };
        let at_once = crash("at-once.img");
        let written: &[&str] = [&NAMES[..1], &NAMES[1..], &NAMES][seed as usize % 3];
        for file in written.iter().filter_map(|name| files.get(name)) {
            mounted.write_back(file);
        }
        let after_writeback = crash("after-writeback.img");
        with_zeros += usize::from(at_once.contains("=_"));
        // A writeback puts zeros into a file only after a truncation.
        with_zeroed_tail += usize::from(!at_once.contains('_') && after_writeback.contains("+_"));

        let recording = record(&program);
        let states = crash_states(&recording, 0, 1).unwrap().states;
        let at_end: BTreeSet<_> =
            states.iter().filter(|state| state.at_ms == recording.ended_ms).map(describe).collect();
        for left in BTreeSet::from([at_once, after_writeback]).difference(&at_end) {
            if !is_mix_of_writebacks(&program, left, &at_end) {
                unknown.push(format!("{program}\n  ext4:  {left}\n  model: {at_end:?}"));
            }
        }
    }
    assert!(unknown.is_empty(), "{} states are unknown:\n{}", unknown.len(), unknown.join("\n"));
    assert!(with_zeros > 0 && with_zeroed_tail > 0, "{with_zeros}, {with_zeroed_tail}");
}
