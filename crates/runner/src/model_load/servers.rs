//! Asks the servers of a load with a ready-made client for their versions, and whether they are primaries.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;

use super::adapter::Adapter;
use super::clients::lock;
use super::recorder::Answer;
use crate::{now_ms, roles};

const PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of distinct server versions that are recorded.
const VERSIONS_MAX: usize = 16;
const VERSION_CHARS_MAX: usize = 200;

/// The versions and roles that the servers have reported so far.
#[derive(Debug, Default)]
pub(super) struct Servers {
    pub(super) versions: BTreeSet<String>,
    pub(super) primaries: roles::Record,
}

/// Polls a server while `goes_on` returns true. `name_of` maps an address to a server's name, and `note_primary` gets the
/// primary's address after each poll.
pub(super) async fn watch(
    servers: &Mutex<Servers>,
    load: &str,
    name_of: impl Fn(&str) -> String,
    note_primary: impl Fn(Option<&str>),
    goes_on: impl Fn() -> bool,
    mut adapter: Adapter<'_>,
) {
    let mut former: Option<String> = None;
    let mut record = |primary: Option<String>| {
        for server in former.iter().chain(&primary) {
            let is_primary = primary.as_ref() == Some(server);
            lock(servers).primaries.add(format!("primary for {load}"), server, is_primary, now_ms());
        }
        former = primary;
    };
    while goes_on() {
        // A server that does not respond counts as not primary. The error is ignored here, because the clients' operations record it.
        let status = if let Answer::Done(status) = adapter.call("status").await.answer { status } else { Value::Null };
        let primary = status["address"].as_str().filter(|_| status["primary"] == true);
        note_primary(primary);
        record(primary.map(&name_of));
        if let Some(version) = status["version"].as_str() {
            let versions = &mut lock(servers).versions;
            if versions.len() < VERSIONS_MAX {
                versions.insert(consistency::shorten(version, VERSION_CHARS_MAX));
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    note_primary(None);
    record(None);
}
