//! Termination messages: a container writes the reason for its end into a file, and its status shows that.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use container_runtime::container_dir::log_path;
use container_runtime::logs::{LogFollower, LogQuery};
use domain::id::Name;
use domain::spec::Template;

use crate::pods::kept_fields;

const FILE: &str = "termination-log";
const PATH_DEFAULT: &str = "/dev/termination-log";
// The limits of Kubernetes.
const MESSAGE_BYTES_MAX: u64 = 4_096;
const LOG_BYTES_MAX: usize = 2_048;
const LOG_LINES_MAX: u64 = 80;

/// Makes the empty file of an attempt, to which every user can write. Returns its path in the sandbox and on the host.
pub(super) fn make_file(attempt_dir: &Path, template: &Template, container: &Name) -> io::Result<(PathBuf, PathBuf)> {
    let file = attempt_dir.join(FILE);
    File::create(&file)?.set_permissions(fs::Permissions::from_mode(0o666))?;
    let wanted = kept_fields::termination_message_path(template, container);
    Ok((wanted.unwrap_or_else(|| PATH_DEFAULT.to_owned()).into(), file))
}

/// The end of the file. A plain process has none.
pub(super) fn message(attempt_dir: &Path) -> io::Result<String> {
    let mut file = match File::open(attempt_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
        opened => opened?,
    };
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(MESSAGE_BYTES_MAX)))?;
    let mut end = Vec::new();
    file.take(MESSAGE_BYTES_MAX).read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}

/// The last lines of the log.
pub(super) fn end_of_log(attempt_dir: &Path) -> io::Result<String> {
    let query = LogQuery { tail: Some(LOG_LINES_MAX), is_finite: true, ..LogQuery::default() };
    let (mut log, mut end) = (LogFollower::open(&log_path(attempt_dir), query)?, Vec::new());
    loop {
        let batch = log.next_lines()?;
        if batch.is_empty() {
            return Ok(String::from_utf8_lossy(&end).into_owned());
        }
        end.extend(batch.lines.into_iter().flat_map(|line| line.into_output()));
        end.drain(..end.len().saturating_sub(LOG_BYTES_MAX));
    }
}
