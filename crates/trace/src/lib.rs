//! The past of a local cluster or of a kept run. It is read from files, and never changed. Expectations and reports read nothing else.

mod error;
pub mod facts;
pub mod kept;
pub mod logs;
pub mod moment;
pub mod objects;
pub mod recovery;
mod rivals;
pub mod runs;
pub mod secrets;
pub mod server;
pub mod source;
pub mod spans;
pub mod summary;

use std::path::Path;

pub use self::error::Error;
use self::facts::Trace;

/// Reads a kept run, or the data directory of a local cluster, which may run or be a copy.
pub fn read(dir: &Path) -> Result<Trace, Error> {
    match kept::read(dir)? {
        Some(run) => Ok(run.trace()),
        None => Trace::of_cluster(dir, &logs::read_logs(dir, None)?.servers),
    }
}
