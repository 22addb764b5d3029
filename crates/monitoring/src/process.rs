//! The `process_*` metrics, under the names that all client libraries of Prometheus use.

use crate::Page;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::sync::OnceLock;
use std::{fs, io};

/// The unit of times in `/proc`, `USER_HZ`.
const TICKS_PER_SECOND: f64 = 100.0;
/// The position of the start time in `/proc/self/stat`, counted from the end of the program's name.
const START_FIELD: usize = 19;

/// Computed once: the kernel's time of boot moves when the clock is set, which would look like a restart.
static STARTED_AT: OnceLock<f64> = OnceLock::new();

pub(crate) fn write(page: &mut Page) -> io::Result<()> {
    let used = clock_gettime(ClockId::ProcessCPUTime);
    page.counter("process_cpu_seconds_total", "Processor time used", used.tv_sec as f64 + used.tv_nsec as f64 / 1e9);
    page.gauge("process_max_fds", "Limit of open files", getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX));
    page.gauge("process_open_fds", "Open files", fs::read_dir("/proc/self/fd")?.count());
    let status = fs::read_to_string("/proc/self/status")?;
    page.gauge("process_resident_memory_bytes", "Resident memory", number_after(&status, "VmRSS:")? * 1024.0);
    page.gauge("process_virtual_memory_bytes", "Virtual memory", number_after(&status, "VmSize:")? * 1024.0);
    page.gauge("process_threads", "Threads", number_after(&status, "Threads:")?);
    let started_at = STARTED_AT.get().copied().map_or_else(read_start, Ok)?;
    page.gauge("process_start_time_seconds", "Start of the process since 1970", STARTED_AT.get_or_init(|| started_at));
    Ok(())
}

fn read_start() -> io::Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let ticks = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(START_FIELD)?.parse().ok());
    let ticks: f64 = ticks.ok_or_else(|| io::Error::other("the start time is missing"))?;
    Ok(number_after(&fs::read_to_string("/proc/stat")?, "btime")? + ticks / TICKS_PER_SECOND)
}

fn number_after(text: &str, key: &str) -> io::Result<f64> {
    let number = text.lines().find_map(|line| line.strip_prefix(key)?.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("{key} is missing")))
}
