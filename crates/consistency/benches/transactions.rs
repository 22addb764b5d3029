//! Measures the processor time and the memory for reading and judging a file of transactions.

#![expect(clippy::print_stdout, reason = "criterion reports only times")]

#[path = "../tests/it/store.rs"]
mod store;

use std::cell::LazyCell;
use std::time::Duration;

use consistency::{History, Level, Model, judge};
use criterion::{Criterion, SamplingMode, Throughput, criterion_group, criterion_main};
use rustix::time::{ClockId, clock_gettime};

const TRANSACTIONS: [usize; 2] = [100_000, 1_000_000];
/// The levels of the simulated store: one gives no cycle, the other very many.
const LEVELS: [Level; 2] = [Level::StrictSerializable, Level::ReadCommitted];

fn json_lines(level: Level, count: usize) -> Vec<u8> {
    let mut file = Vec::new();
    store::simulate(level, count, 1, |mut entry| {
        entry.time = Some(file.len() as u64);
        serde_json::to_writer(&mut file, &entry).expect("memory does not fail");
        file.push(b'\n');
    });
    file
}

fn read_and_judge(file: &[u8], level: Level) {
    let history = History::read(Model::Append, file).expect("the store writes a valid history");
    assert_eq!(judge(&history, 0, Level::StrictSerializable).strongest_level, Some(level));
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("the time is not negative")
}

fn transactions(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("transactions");
    group.sampling_mode(SamplingMode::Flat);
    for level in LEVELS {
        for count in TRANSACTIONS {
            let file = LazyCell::new(|| json_lines(level, count));
            let mut peak_bytes = None;
            group.throughput(Throughput::Elements(count as u64));
            group.bench_function(format!("{level}/{count}"), |bencher| {
                let file = file.as_slice();
                bencher.iter_custom(|iterations| {
                    let start = processor_time();
                    for _ in 0..iterations {
                        peak_bytes = Some(allocation_counter::measure(|| read_and_judge(file, level)).bytes_max);
                    }
                    processor_time() - start
                });
            });
            if let Some(bytes) = peak_bytes {
                println!("peak of the heap: {} MB\n", bytes / 1_000_000);
            }
        }
    }
    group.finish();
}

criterion_group! {
    name = history_transactions;
    config = Criterion::default().sample_size(10).without_plots();
    targets = transactions
}
criterion_main!(history_transactions);
