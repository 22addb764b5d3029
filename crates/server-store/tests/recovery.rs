//! A server recovers all durable data, and refuses to run without it.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should stop")]

use control_core::{Config, Control, Input, Output, Recovered, TICK_MS};
use journal::testing::MemDisk;
use journal::{Disk as _, Options, TornTail};
use server_store::{Directory, Owner, Part, ServerStore, StoreError};
use std::io;

/// The first start takes fewer steps on each disk.
const STEPS_MAX: u64 = 16;
const CRASHES: u64 = 8;
const TICKS: u64 = 40;

#[derive(Debug, Default)]
struct Disks([MemDisk; 4]);

impl Disks {
    fn part(&self, part: Part) -> &MemDisk {
        match part {
            Part::Top => &self.0[0],
            Part::Journal => &self.0[1],
            Part::Snapshots => &self.0[2],
            Part::History => &self.0[3],
        }
    }

    fn open_as(&self, server: u64) -> Result<(ServerStore<MemDisk>, Recovered), StoreError> {
        let owner = Owner { server, cluster: "test".to_owned() };
        ServerStore::open(self, owner, Options { segment_bytes_max: 4 << 10 })
    }

    fn crashed(&self, seed: u64) -> Self {
        let crashed = Self(self.0.each_ref().map(MemDisk::fork));
        crashed.0.iter().for_each(|disk| disk.crash(seed));
        crashed
    }
}

impl Directory for Disks {
    type Disk = MemDisk;

    fn open(&self, part: Part) -> io::Result<MemDisk> {
        Ok(self.part(part).clone())
    }

    fn has_journal(&self) -> bool {
        !self.part(Part::Journal).list().unwrap().is_empty()
    }

    fn note_torn_tail(&self, _: &TornTail) {}
}

/// Runs a server that is alone in its cluster for a while, and returns the records that it made durable.
fn run(disks: &Disks) -> Vec<Vec<u8>> {
    let (mut store, recovered) = disks.open_as(1).unwrap();
    let mut records = recovered.records.clone();
    let mut control = Control::recover(Config::new(1, vec![1], "test".into(), 7), recovered).unwrap();
    for tick in 1..=TICKS {
        for output in control.step(tick * TICK_MS, tick * TICK_MS, vec![Input::Tick]) {
            if let Output::Persist { record, .. } = output {
                store.log.append(&record).unwrap();
                store.log.sync().unwrap();
                records.push(record.to_vec());
            }
        }
    }
    records
}

#[test]
fn every_crash_during_the_first_start_leaves_a_directory_that_opens() {
    for part in [Part::Top, Part::Journal, Part::Snapshots, Part::History] {
        for steps in 0..STEPS_MAX {
            let disks = Disks::default();
            disks.part(part).fail_after(steps);
            let is_open = disks.open_as(1).is_ok();
            assert!(is_open || steps < STEPS_MAX - 1, "{part:?} needs more than {steps} steps");
            for seed in 0..CRASHES {
                if let Err(error) = disks.crashed(seed).open_as(1) {
                    panic!("{part:?} failed after {steps} steps, crash {seed}: {error}");
                }
            }
        }
    }
}

#[test]
fn durable_records_survive_every_crash() {
    let disks = Disks::default();
    let records = run(&disks);
    assert!(!records.is_empty());
    for seed in 0..CRASHES {
        let (_, recovered) = disks.crashed(seed).open_as(1).unwrap();
        assert_eq!(recovered.records, records);
    }
    assert!(records.len() < run(&disks).len(), "the server goes on where it was");
}

#[test]
fn a_record_that_a_server_reads_after_a_failed_sync_is_durable() {
    let disks = Disks::default();
    let records = run(&disks);
    for (steps, seed) in (0..4).flat_map(|steps| (0..CRASHES).map(move |seed| (steps, seed))) {
        let failing = Disks(disks.0.each_ref().map(MemDisk::fork));
        let (mut store, _) = failing.open_as(1).unwrap();
        failing.part(Part::Journal).fail_after(steps);
        let last = records.last().unwrap();
        let _ = store.log.append(last).and_then(|()| Ok(store.log.sync()?));
        drop(store);
        failing.part(Part::Journal).forget_unsynced(seed);
        let (_, read) = failing.open_as(1).unwrap();
        failing.part(Part::Journal).crash_with(|_| false);
        assert_eq!(failing.open_as(1).unwrap().1.records, read.records, "{steps} steps, seed {seed}");
    }
}

#[test]
fn the_newest_record_stays_whatever_a_snapshot_covers() {
    let disks = Disks::default();
    let records = run(&disks);
    let (mut store, _) = disks.open_as(1).unwrap();
    store.log.drop_covered(u64::MAX).unwrap();
    drop(store);
    let (_, recovered) = disks.open_as(1).unwrap();
    assert_eq!(recovered.records.last(), records.last(), "it holds the vote");
}

#[test]
fn the_newest_snapshot_is_recovered() {
    let disks = Disks::default();
    let (mut store, recovered) = disks.open_as(1).unwrap();
    assert!(recovered.snapshot.is_none());
    for index in [3, 5] {
        store.snapshots.save(index, 1, &[7]).unwrap();
    }
    let snapshot = disks.open_as(1).unwrap().1.snapshot.unwrap();
    assert_eq!((snapshot.index, snapshot.term, &snapshot.bytes[..]), (5, 1, &[7][..]));
}

#[test]
fn a_server_without_its_journal_is_refused() {
    let disks = Disks::default();
    drop(disks.open_as(1).unwrap());
    let [top, _, snapshots, history] = disks.0;
    let disks = Disks([top, MemDisk::new(), snapshots, history]);
    for _ in 0..2 {
        assert!(matches!(disks.open_as(1), Err(StoreError::JournalGone)));
    }
    assert_eq!(disks.part(Part::Journal).step_count(), 0, "nothing was created in its place");
}

#[test]
fn another_servers_directory_is_refused_as_it_is() {
    let disks = Disks::default();
    drop(disks.open_as(1).unwrap());
    let steps = disks.part(Part::Journal).step_count();
    let refused = disks.open_as(2).unwrap_err();
    assert!(matches!(&refused, StoreError::OtherOwner { owner } if owner == "server 1 of cluster test"), "{refused}");
    assert_eq!(disks.part(Part::Journal).step_count(), steps);
}

#[test]
fn a_removed_server_does_not_start_again() {
    let disks = Disks::default();
    let (mut store, _) = disks.open_as(1).unwrap();
    store.owner.note_removed().unwrap();
    drop(store);
    assert!(matches!(disks.crashed(0).open_as(1), Err(StoreError::Removed)));
}

fn founders(disks: &Disks, given: &[u64]) -> Vec<u64> {
    let owner = Owner { server: 1, cluster: "test".to_owned() };
    let given = given.iter().map(|id| (*id, format!("host-{id}:7000"))).collect();
    server_store::founders(disks, &owner, Options { segment_bytes_max: 4 << 10 }, given).unwrap().into_keys().collect()
}

#[test]
fn the_founders_of_the_options_count_until_the_server_has_run() {
    let disks = Disks::default();
    assert_eq!(founders(&disks, &[1, 2]), [1, 2]);
    assert_eq!(founders(&disks, &[1, 2, 3]), [1, 2, 3]);
    disks.open_as(1).unwrap();
    assert_eq!(founders(&disks.crashed(1), &[1]), [1, 2, 3]);
}

#[test]
fn a_directory_without_the_file_has_the_founders_of_its_log() {
    let disks = Disks::default();
    run(&disks);
    assert_eq!(founders(&disks, &[1, 2, 3]), [1]);
}
