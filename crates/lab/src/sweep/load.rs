//! Watches the load of the machine during a run.

use std::time::Duration;

use anyhow::Context as _;

const SAMPLE_EVERY: Duration = Duration::from_millis(250);
/// The machine is overloaded if, on average over a run, more tasks than this compete for each processor.
const TASKS_PER_PROCESSOR_MAX: usize = 2;

/// Runs `work`, and returns its result with whether the machine was overloaded meanwhile.
pub(super) async fn watching<T>(work: impl Future<Output = T>) -> anyhow::Result<(T, bool)> {
    let (mut work, mut ticks) = (std::pin::pin!(work), tokio::time::interval(SAMPLE_EVERY));
    let (mut excess, mut failure) = (0, None);
    loop {
        tokio::select! {
            result = &mut work => return failure.map_or(Ok((result, excess > 0)), Err),
            // After a stall of the whole machine, the missed ticks follow at once, and all see its backlog.
            _ = ticks.tick() => match std::fs::read_to_string("/proc/stat").context("reading /proc/stat") {
                Ok(statistics) => excess += excess_tasks(&statistics),
                Err(error) => failure = Some(error),
            },
        }
    }
}

/// How many more tasks run or wait for a disk than the processors can take. It is negative on an idle machine.
fn excess_tasks(statistics: &str) -> isize {
    let processors = statistics.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count();
    let count = |line: &str| line.strip_prefix("procs_")?.split_once(' ')?.1.parse::<isize>().ok();
    // This process is running, too.
    statistics.lines().filter_map(count).sum::<isize>() - 1 - (TASKS_PER_PROCESSOR_MAX * processors).cast_signed()
}

#[cfg(test)]
mod tests {
    #[test]
    fn running_and_blocked_tasks_count() {
        let statistics = "cpu  1 2\ncpu0 1\ncpu1 1\nprocesses 900\nprocs_running 6\nprocs_blocked 2\n";
        assert_eq!(super::excess_tasks(statistics), 3);
    }
}
