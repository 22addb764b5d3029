//! A history is stopped at every step, and crashes there in many ways. Its parts must still follow one another.

#![allow(clippy::unwrap_used, reason = "a test fails where it unwraps")]

use journal::testing::MemDisk;
use journal::{Damage, Disk as _, FileError, HistoryStore, Span};

/// Saving a part and deleting another one takes fewer steps.
const STEPS_MAX: u64 = 12;
/// With at most this many losable parts, every combination is tried; with more, a sample.
const PARTS_MAX: u32 = 7;
const SAMPLES: u64 = 48;

/// Saves a part that has a byte for each of its positions.
fn save(store: &mut HistoryStore<MemDisk>, after: u8, upto: u8, floor: u64) -> Result<(), FileError> {
    let positions: Vec<u8> = (after + 1..=upto).collect();
    store.save_with(Span { after: after.into(), upto: upto.into() }, floor, |body| body.write(&positions))
}

/// The positions that lead to this one.
fn leading_to(disk: &MemDisk, end: u64) -> Vec<u8> {
    let store = HistoryStore::open(disk.clone()).unwrap();
    let spans = store.leading_to(end).unwrap();
    spans.into_iter().rev().flat_map(|span| store.read(span).unwrap()).collect()
}

/// A history of two parts, with the positions 1 to 5.
fn two_parts() -> (MemDisk, HistoryStore<MemDisk>) {
    let disk = MemDisk::new();
    let mut store = HistoryStore::open(disk.clone()).unwrap();
    save(&mut store, 0, 3, 0).unwrap();
    save(&mut store, 3, 5, 0).unwrap();
    (disk, store)
}

#[test]
fn a_crash_leaves_no_gap_and_nothing_wrong_in_a_history() {
    for stop_after in 0..=STEPS_MAX {
        let (disk, mut store) = two_parts();
        disk.fail_after(stop_after);
        let is_saved = save(&mut store, 5, 9, 3).is_ok();
        assert!(is_saved || stop_after < STEPS_MAX);
        for crashed in disk.every_crash(PARTS_MAX, SAMPLES) {
            let found = leading_to(&crashed, 5);
            assert!(found == [1, 2, 3, 4, 5] || found == [4, 5], "{stop_after} steps: {found:?}");
            let newest = leading_to(&crashed, 9);
            let is_whole = newest.ends_with(&[4, 5, 6, 7, 8, 9]);
            assert!(is_whole || newest.is_empty() && !is_saved, "{stop_after} steps: {newest:?}");

            // The next part begins at the snapshot that was found, and may end elsewhere.
            let mut store = HistoryStore::open(crashed.clone()).unwrap();
            save(&mut store, 5, 7, 3).unwrap();
            assert_eq!((leading_to(&crashed, 7), leading_to(&crashed, 9)), (vec![4, 5, 6, 7], vec![]));
        }
    }
}

#[test]
fn parts_before_a_gap_are_left_out_and_deleted_once_nobody_needs_them() {
    let (disk, mut store) = two_parts();
    save(&mut store, 7, 9, 4).unwrap();
    assert_eq!((leading_to(&disk, 9), leading_to(&disk, 5), leading_to(&disk, 8)), (vec![8, 9], vec![4, 5], vec![]));
    save(&mut store, 9, 10, 7).unwrap();
    assert_eq!((leading_to(&disk, 10), disk.list().unwrap().len()), (vec![8, 9, 10], 2));
}

#[test]
fn a_damaged_part_is_refused_and_the_newer_ones_can_be_read() {
    let (disk, store) = two_parts();
    let [newer, older] = store.leading_to(5).unwrap().try_into().unwrap();
    let name = store.locate(older);
    for offset in 0..disk.read(&name).unwrap().len() as u64 {
        let damaged = disk.fork();
        damaged.flip_bit(&name, offset);
        let store = HistoryStore::open(damaged).unwrap();
        assert!(matches!(store.read(older), Err(FileError::Damaged { .. })), "byte {offset}");
        assert_eq!(store.read(newer).unwrap(), [4, 5]);
    }
    let mut renamed = disk.fork();
    renamed.rename(&name, &store.locate(Span { after: 1, upto: 3 })).unwrap();
    let refused = HistoryStore::open(renamed).unwrap().read(Span { after: 1, upto: 3 });
    assert!(matches!(refused, Err(FileError::Damaged { damage: Damage::Kind, .. })));
}

#[test]
fn an_interrupted_write_takes_no_room() {
    let (disk, mut store) = two_parts();
    let refused = store.save_with(Span { after: 5, upto: 9 }, 0, |body| {
        body.write(&[6, 7, 8])?;
        // Any error will do.
        HistoryStore::open(MemDisk::new())?.read(Span { after: 0, upto: 1 }).map(drop)
    });
    assert!(refused.is_err());
    assert_eq!(disk.list().unwrap().len(), 2);
}
