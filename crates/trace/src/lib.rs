//! The past of a local cluster or of a kept run, read from its files. [`ServerLogs`] turns it into a timeline.

mod causes;
pub mod checks;
mod error;
mod holds;
pub mod logs;
pub mod moment;
mod narrative;
pub mod objects;
mod period;
mod pod_ends;
mod rivals;
pub mod runs;
mod server_logs;
pub mod step_writes;
pub mod summary;

use std::path::Path;

use timeline::Timeline;

pub use self::error::Error;
pub use self::period::{Trace, is_of_config, longest, requests_of};
pub use self::server_logs::ServerLogs;

/// Reads the kept run in a directory, if it is one.
pub fn read_run(dir: &Path) -> Result<Option<Timeline>, Error> {
    Ok(timeline::kept::read(dir, ServerLogs::read)?)
}

/// Reads a kept run, or the data directory of a local cluster, which may run or be a copy.
pub fn read(dir: &Path) -> Result<Trace, Error> {
    match read_run(dir)? {
        Some(run) => Ok(Trace::behind(&run)),
        None => Trace::of_cluster(dir, &logs::read_logs(dir, None)?.servers),
    }
}
