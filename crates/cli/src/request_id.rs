//! `--request-id`: repeats a change whose outcome is unknown. The servers carry it out once.

use console::error::CliError;

/// Refuses an id for several changes: the servers would answer all of them as the first.
pub(crate) fn check_single_change(request_id: Option<&String>, count: usize) -> Result<(), CliError> {
    if request_id.is_some() && count != 1 {
        return Err(CliError::usage(format!("--request-id repeats one change: expected one object, not {count}")));
    }
    Ok(())
}
