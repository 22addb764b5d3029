//! Compares the undo log with a simple model, which keeps each file twice: in the cache and on the disk.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use disk_model::{
    COMMIT_AFTER, Content, Disk, FileId, PAGE_BYTES, PowerLoss, SECTOR_BYTES, WRITEBACK_AFTER, WriteMode,
};
use proptest::prelude::*;

const FILES: usize = 2;
const LEN_MAX: usize = 16_000;
const PAGE: usize = PAGE_BYTES as usize;

#[derive(Clone, Debug)]
enum Step {
    Write(usize, Range<usize>, WriteMode),
    Resize(usize, usize),
    Close(usize),
    RenameOver(usize),
    ChangeDirectory,
    Sync(usize),
    FailSync(usize),
    SyncAll,
    Wait(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let mode = prop_oneof![6 => Just(WriteMode::Buffered), 1 => Just(WriteMode::Direct), 1 => Just(WriteMode::Mapped)];
    let step = prop_oneof![
        10 => (0..FILES, 0..12_000_usize, 1..4_000_usize, mode).prop_map(|(file, at, len, mode)| Step::Write(file, at..at + len, mode)),
        4 => (0..FILES, prop_oneof![Just(0), 0..LEN_MAX]).prop_map(|(file, len)| Step::Resize(file, len)),
        1 => (0..FILES).prop_map(Step::Close),
        1 => (0..FILES).prop_map(Step::RenameOver),
        2 => Just(Step::ChangeDirectory),
        3 => (0..FILES).prop_map(Step::Sync),
        1 => (0..FILES).prop_map(Step::FailSync),
        1 => Just(Step::SyncAll),
        2 => prop_oneof![1..6_u64, 25..31_u64].prop_map(Step::Wait),
    ];
    prop::collection::vec(step, 0..30)
}

fn fill(bytes: &mut Vec<u8>, range: Range<usize>, value: u8) {
    bytes.resize(bytes.len().max(range.end), 0);
    bytes[range].fill(value);
}

struct Memory {
    bytes: Rc<RefCell<Vec<u8>>>,
    saved: Vec<u8>,
}

fn indexes(range: &Range<u64>) -> Range<usize> {
    range.start as usize..range.end as usize
}

impl Content for Memory {
    fn save(&mut self, range: Range<u64>) -> io::Result<()> {
        self.saved[indexes(&range)].copy_from_slice(&self.bytes.borrow()[indexes(&range)]);
        Ok(())
    }

    fn restore(&mut self, range: Range<u64>) -> io::Result<()> {
        self.bytes.borrow_mut()[indexes(&range)].copy_from_slice(&self.saved[indexes(&range)]);
        Ok(())
    }

    fn zero(&mut self, range: Range<u64>) -> io::Result<()> {
        self.bytes.borrow_mut()[indexes(&range)].fill(0);
        Ok(())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.bytes.borrow_mut().resize(len as usize, 0);
        Ok(())
    }
}

/// Returns the files after the power loss, and the numbers of the undone steps. Each step writes its own number.
fn play(steps: &[Step], loss: PowerLoss) -> (Vec<Vec<u8>>, Vec<u8>) {
    let files: [Rc<RefCell<Vec<u8>>>; FILES] = Default::default();
    let id = |file: usize| FileId(file as u64);
    let open = |file: usize| {
        Ok((Memory { bytes: files[file].clone(), saved: vec![255; LEN_MAX] }, files[file].borrow().len() as u64))
    };
    let mut disk = Disk::default();
    let mut now = Duration::ZERO;
    for (step, number) in steps.iter().cloned().zip(1..) {
        match step {
            Step::Write(file, range, mode) => {
                let offsets = range.start as u64..range.end as u64;
                let apply = || {
                    fill(&mut files[file].borrow_mut(), range, number);
                    Ok(())
                };
                disk.write(id(file), offsets, mode, || open(file), apply).unwrap();
            }
            Step::Resize(file, len) => {
                disk.resize(id(file), len as u64, || open(file), || open(file)?.0.set_len(len as u64)).unwrap();
            }
            Step::Close(file) => disk.close(id(file)),
            Step::RenameOver(file) => disk.order(id(file)),
            Step::ChangeDirectory => disk.record(number),
            Step::Sync(file) => disk.sync(id(file)),
            Step::FailSync(file) => disk.fail_sync(id(file)),
            Step::SyncAll => disk.sync_all(),
            Step::Wait(seconds) => now += Duration::from_secs(seconds),
        }
        disk.advance(now);
    }
    let undone = disk.lose_power(loss).unwrap().changes;
    (files.iter().map(|file| file.take()).collect(), undone)
}

#[derive(Default)]
struct ModelFile {
    cache: Vec<u8>,
    disk: Vec<u8>,
    /// 1 for each dirty byte.
    dirty: Vec<u8>,
    due: Option<Duration>,
    was_emptied: bool,
}

impl ModelFile {
    fn write_back(&mut self) {
        self.disk.resize(self.cache.len(), 0);
        for ((disk, cache), dirty) in
            self.disk.chunks_mut(PAGE).zip(self.cache.chunks(PAGE)).zip(self.dirty.chunks(PAGE))
        {
            if dirty.contains(&1) {
                disk.copy_from_slice(cache);
            }
        }
        self.dirty.clear();
        self.due = None;
        self.was_emptied = false;
    }
}

#[derive(Default)]
struct Model {
    files: [ModelFile; FILES],
    now: Duration,
    commit_due: Option<Duration>,
    changes: Vec<u8>,
    resizes: Vec<(usize, usize)>,
    ordered: BTreeSet<usize>,
}

impl Model {
    fn after(steps: &[Step]) -> Self {
        let mut model = Self::default();
        for (step, number) in steps.iter().cloned().zip(1..) {
            model.step(step, number);
            if !(model.changes.is_empty() && model.resizes.is_empty() && model.ordered.is_empty())
                && *model.commit_due.get_or_insert(model.now + COMMIT_AFTER) <= model.now
            {
                model.commit();
            }
            for file in 0..FILES {
                if model.files[file].due.is_some_and(|due| due <= model.now) {
                    model.step(Step::Sync(file), 0);
                }
            }
        }
        model
    }

    fn commit(&mut self) {
        self.commit_due = None;
        self.changes.clear();
        for (file, len) in self.resizes.drain(..) {
            self.files[file].disk.resize(len, 0);
        }
        for file in std::mem::take(&mut self.ordered) {
            self.files[file].write_back();
        }
    }

    fn step(&mut self, step: Step, number: u8) {
        match step {
            Step::Write(index, range, mode) => {
                let file = &mut self.files[index];
                fill(&mut file.cache, range.clone(), number);
                fill(&mut file.dirty, range.clone(), 1);
                let due = self.now + if mode == WriteMode::Mapped { COMMIT_AFTER } else { WRITEBACK_AFTER };
                file.due = Some(file.due.unwrap_or(due).min(due));
                let last = self.resizes.iter().rfind(|(own, _)| *own == index).map_or(file.disk.len(), |(_, len)| *len);
                let end = range.end.min(last.next_multiple_of(PAGE));
                if mode == WriteMode::Buffered && range.start < end && last < end {
                    self.resizes.push((index, end));
                }
                if mode == WriteMode::Direct {
                    self.step(Step::RenameOver(index), 0);
                }
            }
            Step::Resize(index, len) => {
                let file = &mut self.files[index];
                let is_changed = len != file.cache.len();
                file.cache.resize(len, 0);
                file.dirty.truncate(len);
                file.due.get_or_insert(self.now + WRITEBACK_AFTER);
                file.was_emptied |= len == 0;
                if is_changed {
                    self.resizes.push((index, len));
                    self.step(Step::RenameOver(index), 0);
                }
            }
            Step::Close(file) if !self.files[file].was_emptied => {}
            Step::Close(file) | Step::RenameOver(file) => {
                self.ordered.extend(self.files[file].dirty.contains(&1).then_some(file));
            }
            Step::ChangeDirectory => self.changes.insert(0, number),
            Step::Sync(file) => {
                self.ordered.insert(file);
                self.commit();
            }
            Step::FailSync(index) => {
                self.ordered.remove(&index);
                self.commit();
                let file = &mut self.files[index];
                file.dirty.clear();
                file.disk.resize(file.cache.len(), 0);
            }
            Step::SyncAll => {
                self.ordered.extend(0..FILES);
                self.commit();
            }
            Step::Wait(seconds) => self.now += Duration::from_secs(seconds),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn a_power_loss_leaves_the_disk_of_the_model(steps in steps(), is_committed: bool) {
        let mut model = Model::after(&steps);
        if is_committed {
            model.commit();
        }
        let (files, undone) = play(&steps, if is_committed { PowerLoss::AfterCommit } else { PowerLoss::Plain });
        prop_assert!(files.iter().eq(model.files.iter().map(|file| &file.disk)));
        prop_assert_eq!(undone, model.changes);
    }

    #[test]
    fn a_torn_sector_is_whole_old_or_whole_new(steps in steps(), seed: u64) {
        let mut model = Model::after(&steps);
        model.commit();
        for (found, mut file) in play(&steps, PowerLoss::Torn { seed }).0.into_iter().zip(model.files) {
            prop_assert!((file.disk.len()..=file.cache.len()).contains(&found.len()));
            file.disk.resize(found.len(), 0);
            file.dirty.resize(found.len(), 0);
            for start in (0..found.len()).step_by(SECTOR_BYTES as usize) {
                let sector = || start..found.len().min(start + SECTOR_BYTES as usize);
                let is_new = file.dirty[sector()].contains(&1) && found[sector()] == file.cache[sector()];
                prop_assert!(is_new || found[sector()] == file.disk[sector()]);
            }
        }
    }
}

#[test]
fn the_seed_chooses_the_sectors_that_stay() {
    let write = Step::Write(0, 0..LEN_MAX, WriteMode::Buffered);
    let torn = |seed| play(&[write.clone(), Step::Sync(0), write.clone()], PowerLoss::Torn { seed }).0.remove(0);
    assert!(torn(1).contains(&1) && torn(1).contains(&3));
    assert!(torn(1) == torn(1) && torn(1) != torn(2));
}

#[test]
fn a_commit_leaves_zeros_at_the_end_of_a_log_up_to_the_end_of_its_block() {
    let write = |range| Step::Write(0, range, WriteMode::Buffered);
    for (end, loss, zeros) in
        [(5, PowerLoss::Plain, 0), (5, PowerLoss::AfterCommit, 3), (9_000, PowerLoss::AfterCommit, PAGE - 2)]
    {
        let log = play(&[write(0..2), Step::Sync(0), write(2..end)], loss).0.remove(0);
        assert_eq!(log, [vec![1, 1], vec![0; zeros]].concat());
    }
}

#[test]
fn a_second_sync_does_not_save_the_data_of_a_failed_one() {
    let write = Step::Write(0, 0..2, WriteMode::Buffered);
    let steps = [write.clone(), Step::Sync(0), write, Step::FailSync(0), Step::Sync(0), Step::SyncAll, Step::Wait(60)];
    assert_eq!(play(&steps, PowerLoss::Plain).0[0], [1, 1]);
}

#[test]
fn the_oldest_files_and_changes_become_durable_at_the_limits() {
    let mut disk = Disk::default();
    for number in 0..5_000 {
        disk.advance(Duration::from_micros(number));
        let open = || Ok((Memory { bytes: Rc::default(), saved: Vec::new() }, 0));
        disk.write(FileId(number), 0..1, WriteMode::Buffered, open, || Ok(())).unwrap();
    }
    for number in 0..5_000 {
        disk.advance(Duration::from_secs(1));
        disk.record(number);
    }
    assert!(!disk.is_dirty(FileId(0)) && disk.is_dirty(FileId(4_999)));
    let rollback = disk.lose_power(PowerLoss::Plain).unwrap();
    assert!(rollback.files.len() <= 2_048 && rollback.changes.len() <= 2_048 && rollback.changes[0] == 4_999);
}
