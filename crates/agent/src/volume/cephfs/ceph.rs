//! Asks a Ceph cluster, through its program `ceph`. Every call has a time limit, and may be repeated.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use agent_core::{BLOCK_MS_MIN, is_lasting_block};
use container_runtime::marks::NODE_DIR_VARIABLE;
use domain::driver::{CEPHFS_FILE_SYSTEM, CEPHFS_GROUP};
use domain::storage_client::{Blocked, FormerClient};
use domain::storage_name::split_alias;
use jiff::Timestamp;
use jiff::civil::DateTime;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use crate::volume::{VolumeHandle, programs};

/// `df` counts in blocks of this size, and would show a smaller volume as full.
const QUOTA_BYTES_MIN: u64 = 4 << 20;
/// The files in the directory of `--ceph`, with the names that they have in `/etc/ceph`.
pub(super) const CONFIG_FILE: &str = "ceph.conf";
pub(super) const KEYRING_FILE: &str = "ceph.client.holdfast.keyring";
const USER: &str = "holdfast";

const ANSWER_SECONDS_MAX: u32 = 20;
/// Ten years.
const BLOCK_SECONDS: u64 = 10 * 365 * 86_400;
/// The time for which Ceph blocks a client that it evicts by itself. Such an entry cannot be prolonged.
const EXPIRY_OPTION: &str = "mon_osd_blocklist_default_expire";
/// Without these, Ceph evicts a client and does not block it. Its mount then hangs, and looks alive.
const BLOCKING_OPTIONS: [&str; 2] = ["mds_session_blocklist_on_evict", "mds_session_blocklist_on_timeout"];
/// The source of a daemon's setting that comes from `ceph config set`.
const CENTRAL_SOURCE: &str = "mon";
/// The exit code of `ceph` for something that does not exist.
const NOT_FOUND_CODE: i32 = 2;
/// The error for a command that this release of Ceph does not have.
const UNKNOWN_COMMAND: &str = "Error EINVAL: invalid command";
/// A Ceph that is away is asked so often to evict a client. After that, it ends the session when another client needs that.
const EVICTION_TRIES_MAX: u32 = 6;
/// The key in the metadata of a subvolume for the data directory that has taken it over.
const OWNER_KEY: &str = "holdfast.dev/owner";

/// Why Ceph has not done something. The texts stay the same from one attempt to the next, because each change is reported.
#[derive(Debug, Error)]
pub enum CephError {
    #[error("Ceph does not answer")]
    Silent,
    #[error("Ceph says: {said}")]
    Refused { is_not_found: bool, said: String },
    #[error("this release of Ceph lacks the command `ceph {command}`")]
    UnknownCommand { command: String },
    #[error("the answer to `ceph {command}` cannot be read: {reason}")]
    Unreadable { command: String, reason: String },
    #[error(
        "Ceph forgets an evicted client after {seconds} s, and that client could write again; run: ceph config set mon \
         {EXPIRY_OPTION} {BLOCK_SECONDS}"
    )]
    ShortExpiry { seconds: u64 },
    #[error("Ceph does not block the clients that it evicts for a year; run: ceph config rm {section} {name}")]
    NotBlocking { section: String, name: String },
    #[error(
        "Ceph does not block the clients that it evicts for a year, because {daemon} has a setting of its own; take {name} out of \
         its ceph.conf and its arguments, and restart it or run: ceph tell {daemon} config set {name} {right}"
    )]
    DaemonNotBlocking { daemon: String, name: String, right: String },
    #[error("{daemon} has not reported its settings to the manager of Ceph; see: ceph config show {daemon}")]
    NotReported { daemon: String },
    #[error(
        "Ceph blocks the client {address} only until {until}, and cannot prolong that; to go on at once, run: ceph osd blocklist \
         rm {address}"
    )]
    ShortEntry { address: String, until: String },
    #[error("the blocklist of Ceph lacks the client {address} after it was added")]
    NotListed { address: String },
    #[error("Ceph has no default file system; name one in the parameter {CEPHFS_FILE_SYSTEM} of the class")]
    NoFileSystem,
}

/// A Ceph cluster, by the directory with its configuration and key.
#[derive(Clone, Debug)]
pub(super) struct Ceph {
    dir: PathBuf,
    /// The data directory of the node that makes the calls, if a node does.
    node_dir: Option<PathBuf>,
}

/// The place of a subvolume.
#[derive(Clone, Debug)]
pub(super) struct Subvolume {
    pub(super) file_system: String,
    group: Option<String>,
    name: String,
}

/// A subvolume that exists.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Found {
    /// Its directory in the file system.
    pub(super) path: String,
    /// A number, or the word `infinite`.
    bytes_quota: Value,
}

impl CephError {
    /// Whether Ceph has central settings that would let an evicted client come back.
    pub(crate) const fn is_wrong_setting(&self) -> bool {
        matches!(self, Self::ShortExpiry { .. } | Self::NotBlocking { .. })
    }
}

#[derive(Debug, Deserialize)]
struct Setting {
    /// Only a central setting has one.
    #[serde(default)]
    section: String,
    /// Narrows the section, such as to one host.
    #[serde(default)]
    mask: String,
    /// Where a daemon has got it from.
    #[serde(default)]
    source: String,
    name: String,
    value: String,
}

impl Setting {
    fn is_short_expiry(&self) -> bool {
        self.name == EXPIRY_OPTION
            && self.value.parse().is_ok_and(|seconds: f64| seconds < (BLOCK_MS_MIN / 1_000) as f64)
    }

    fn turns_blocking_off(&self) -> bool {
        BLOCKING_OPTIONS.contains(&self.name.as_str()) && self.value == "false"
    }
}

#[derive(Debug, Deserialize)]
struct Quorum {
    quorum_names: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Entry {
    addr: String,
    until: String,
}

/// The output of `osd blocklist ls`.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Blocklist {
    /// Up to Ceph 20. The ranges follow as a document of their own.
    Array(Vec<Entry>),
    Object {
        blocklist: Vec<Entry>,
    },
}

impl Blocklist {
    /// The time at which each entry expires.
    fn expiries(self) -> BTreeMap<String, String> {
        let (Self::Array(entries) | Self::Object { blocklist: entries }) = self;
        entries.into_iter().map(|entry| (plain_address(&entry.addr).to_owned(), entry.until)).collect()
    }
}

impl Ceph {
    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), node_dir: None }
    }

    pub(super) fn for_node(&self, node_dir: &Path) -> Self {
        Self { dir: self.dir.clone(), node_dir: Some(node_dir.to_owned()) }
    }

    /// The arguments by which Ceph's programs find the cluster.
    pub(super) fn arguments(&self) -> [OsString; 6] {
        let [config, keyring] = [CONFIG_FILE, KEYRING_FILE].map(|name| self.dir.join(name).into());
        ["--conf".into(), config, "--keyring".into(), keyring, "--id".into(), USER.into()]
    }

    fn run(&self, words: &[&str]) -> Result<String, CephError> {
        let mut command = programs::command("timeout");
        command.args(["--signal=KILL", &ANSWER_SECONDS_MAX.to_string(), "ceph"]);
        command.args(self.arguments()).arg("--format=json").args(words);
        if let Some(node_dir) = &self.node_dir {
            command.env(NODE_DIR_VARIABLE, node_dir);
        }
        let ended = programs::run_command(&mut command);
        match ended.code {
            Some(0) => Ok(ended.stdout),
            // `timeout` kills itself with its group.
            None => Err(CephError::Silent),
            Some(_) if without_log(&ended.last_line) == UNKNOWN_COMMAND => {
                Err(CephError::UnknownCommand { command: words.join(" ") })
            }
            Some(code) => {
                let said = without_log(&ended.last_line).to_owned();
                Err(CephError::Refused { is_not_found: code == NOT_FOUND_CODE && said.contains("ENOENT"), said })
            }
        }
    }

    fn read<T: DeserializeOwned>(&self, words: &[&str]) -> Result<T, CephError> {
        parse(words, &self.run(words)?)
    }

    /// Refuses a Ceph whose central settings would let an evicted client come back.
    pub(super) fn check_settings(&self) -> Result<(), CephError> {
        let value: Value = self.read(&["config", "get", "mon", EXPIRY_OPTION])?;
        let seconds = value.as_f64().or_else(|| value.as_str()?.parse().ok()).unwrap_or_default() as u64;
        if seconds < BLOCK_MS_MIN / 1_000 {
            return Err(CephError::ShortExpiry { seconds });
        }
        // A single monitor, or those of one host, may have another value.
        let is_wrong = |one: &Setting| {
            one.turns_blocking_off() || (one.is_short_expiry() && one.section.split('.').next() == Some("mon"))
        };
        let wrong = self.read::<Vec<Setting>>(&["config", "dump"])?.into_iter().find(is_wrong);
        if let Some(Setting { section, mask, name, .. }) = wrong {
            let section = if mask.is_empty() { section } else { format!("{section}/{mask}") };
            return Err(CephError::NotBlocking { section, name });
        }
        Ok(())
    }

    /// The same for the settings of the daemons that run.
    pub(super) fn check_daemons(&self) -> Result<(), CephError> {
        // The manager also knows daemons that have ended, so the monitors say which run.
        for name in self.read::<Quorum>(&["quorum_status"])?.quorum_names {
            self.check_daemon(format!("mon.{name}"), Setting::is_short_expiry, BLOCK_SECONDS.to_string())?;
        }
        for name in running_metadata_servers(&self.read(&["fs", "dump"])?) {
            self.check_daemon(format!("mds.{name}"), Setting::turns_blocking_off, true.to_string())?;
        }
        Ok(())
    }

    /// Checks the settings of a running daemon that override the central ones: those of its file, its arguments and `ceph tell`.
    fn check_daemon(&self, daemon: String, is_wrong: fn(&Setting) -> bool, right: String) -> Result<(), CephError> {
        let words = ["config", "show", &daemon];
        // A manager that has just started gives one of these two answers.
        let report = match self.run(&words) {
            Err(CephError::Refused { is_not_found: true, .. }) => return Err(CephError::NotReported { daemon }),
            Ok(report) if report.trim().is_empty() => return Err(CephError::NotReported { daemon }),
            report => report?,
        };
        let settings: Vec<Setting> = parse(&words, &report)?;
        // A daemon reports a central change some seconds late.
        let wrong = settings.into_iter().find(|one| one.source != CENTRAL_SOURCE && is_wrong(one));
        wrong.map_or(Ok(()), |Setting { name, .. }| Err(CephError::DaemonNotBlocking { daemon, name, right }))
    }

    pub(super) fn locate(&self, handle: &VolumeHandle) -> Result<Subvolume, CephError> {
        let parameter = |key| handle.parameters.get(key).filter(|value| !value.is_empty()).cloned();
        let file_system = match parameter(CEPHFS_FILE_SYSTEM) {
            Some(name) => name,
            None => {
                let map: Value = self.read(&["fs", "dump"])?;
                let mut all = map["filesystems"].as_array().into_iter().flatten();
                let default = all.find(|one| one["id"] == map["default_fscid"]);
                default.and_then(|one| one["mdsmap"]["fs_name"].as_str()).ok_or(CephError::NoFileSystem)?.to_owned()
            }
        };
        Ok(Subvolume { file_system, group: parameter(CEPHFS_GROUP), name: split_alias(&handle.id).0.to_owned() })
    }

    /// Ceph's description of a subvolume, if it has one.
    pub(super) fn describe(&self, subvolume: &Subvolume) -> Result<Option<Value>, CephError> {
        match self.read(&subvolume.command("info", &[])) {
            Err(CephError::Refused { is_not_found: true, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// A subvolume of which only snapshots are left is not found.
    pub(super) fn find(&self, subvolume: &Subvolume) -> Result<Option<Found>, CephError> {
        let info = self.describe(subvolume)?.filter(|info| info["state"] != "snapshot-retained");
        info.map(serde_json::from_value).transpose().map_err(|error| CephError::Unreadable {
            command: subvolume.command("info", &[]).join(" "),
            reason: error.to_string(),
        })
    }

    /// The size is set apart from this: a late repeat would take a growth back.
    pub(super) fn create(&self, subvolume: &Subvolume) -> Result<Found, CephError> {
        if let Some(group) = &subvolume.group {
            // `create` would also reset the owner and the mode of a group that exists.
            let on_group = |verb| self.run(&["fs", "subvolumegroup", verb, &subvolume.file_system, group]);
            match on_group("getpath") {
                Err(CephError::Refused { is_not_found: true, .. }) => on_group("create")?,
                path => path?,
            };
        }
        self.run(&subvolume.command("create", &["--mode", "777", "--namespace-isolated"]))?;
        self.read(&subvolume.command("info", &[]))
    }

    /// Raises the quota of a subvolume. One without a quota gets it only if it `is_new`: others may write to an older one.
    pub(super) fn grow(&self, subvolume: &Subvolume, found: &Found, bytes: u64, is_new: bool) -> Result<(), CephError> {
        let bytes = bytes.max(QUOTA_BYTES_MIN);
        if found.bytes_quota.as_u64().map_or(!is_new, |quota| bytes <= quota) {
            return Ok(());
        }
        self.run(&subvolume.command("resize", &[&bytes.to_string()])).map(drop)
    }

    pub(super) fn delete(&self, subvolume: &Subvolume) -> Result<(), CephError> {
        self.run(&subvolume.command("rm", &["--force"])).map(drop)
    }

    pub(super) fn set_owner(&self, subvolume: &Subvolume, owner: &str) -> Result<(), CephError> {
        self.run(&subvolume.command("metadata set", &[OWNER_KEY, owner])).map(drop)
    }

    /// A subvolume that is gone has none, and neither has one in a Ceph that keeps no metadata.
    pub(super) fn owner(&self, subvolume: &Subvolume) -> Result<Option<String>, CephError> {
        match self.read::<BTreeMap<String, String>>(&subvolume.command("metadata ls", &[])) {
            Ok(mut metadata) => Ok(metadata.remove(OWNER_KEY)),
            Err(CephError::Refused { is_not_found: true, .. } | CephError::UnknownCommand { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Ends the session of a dead client by an entry of the blocklist, as Ceph itself would later. The caller does not wait, because
    /// pods must end while Ceph is away. The entry is a lasting one: it may be the client's fence, and cannot be prolonged.
    pub(super) fn evict_in_background(&self, address: String) -> io::Result<()> {
        let ceph = self.clone();
        let evict = move || {
            let mut tries = (0..EVICTION_TRIES_MAX).map(|_| ceph.add_to_blocklist(&address));
            let result = tries.find(|result| !matches!(result, Err(CephError::Silent)));
            if let Err(error) = result.unwrap_or(Err(CephError::Silent)) {
                tracing::warn!(client = address, %error, "evicting a dead client");
            }
        };
        std::thread::Builder::new().spawn(evict).map(drop)
    }

    fn add_to_blocklist(&self, address: &str) -> Result<(), CephError> {
        self.run(&["osd", "blocklist", "add", address, &BLOCK_SECONDS.to_string()]).map(drop)
    }

    /// Has these clients on the blocklist for years, and reads that back. Returns the entries that the log does not know.
    pub(super) fn block(&self, clients: &[&FormerClient]) -> Result<Vec<Blocked>, CephError> {
        if clients.is_empty() {
            return Ok(Vec::new());
        }
        let mut list = self.blocklist()?;
        let missing: Vec<_> = clients.iter().filter(|client| !list.contains_key(client.address.as_str())).collect();
        for client in &missing {
            self.add_to_blocklist(client.address.as_str())?;
        }
        if !missing.is_empty() {
            list = self.blocklist()?;
        }
        let mut new = Vec::new();
        for client in clients {
            let address = client.address.to_string();
            let Some(until) = list.get(&address) else { return Err(CephError::NotListed { address }) };
            let until = lasting_day(&address, until, Timestamp::now())?;
            new.extend((!client.is_fenced).then(|| Blocked { address: client.address.clone(), until: until.into() }));
        }
        Ok(new)
    }

    pub(super) fn unblock(&self, address: &str) -> Result<(), CephError> {
        self.run(&["osd", "blocklist", "rm", address]).map(drop)
    }

    fn blocklist(&self) -> Result<BTreeMap<String, String>, CephError> {
        self.read(&["osd", "blocklist", "ls"]).map(Blocklist::expiries)
    }
}

impl Subvolume {
    fn command<'a>(&'a self, verb: &'a str, more: &[&'a str]) -> Vec<&'a str> {
        let group = self.group.iter().flat_map(|group| ["--group_name", group]);
        ["fs", "subvolume"]
            .into_iter()
            .chain(verb.split(' '))
            .chain([self.file_system.as_str(), &self.name])
            .chain(more.iter().copied())
            .chain(group)
            .collect()
    }
}

/// The error in a line. Lines of the log, which begin with their times, may come before it and after it.
fn without_log(line: &str) -> &str {
    let Some(from) = ["Error ", "[errno "].iter().filter_map(|mark| line.find(mark)).min() else { return line };
    let is_time = |at: &usize| {
        line.get(*at..at + "2000-01-01T00:00:00".len()).is_some_and(|text| text.parse::<DateTime>().is_ok())
    };
    line[from..(from..line.len()).find(is_time).unwrap_or(line.len())].trim_end()
}

/// The names of the metadata servers that the monitors hear of, also of standbys, in the answer to `fs dump`.
fn running_metadata_servers(map: &Value) -> impl Iterator<Item = &str> {
    let file_systems = map["filesystems"].as_array().into_iter().flatten();
    let active = file_systems.filter_map(|one| one["mdsmap"]["info"].as_object()).flat_map(|all| all.values());
    let all = active.chain(map["standbys"].as_array().into_iter().flatten());
    all.filter(|server| server["laggy_since"].is_null()).filter_map(|server| server["name"].as_str())
}

fn parse<T: DeserializeOwned>(words: &[&str], answer: &str) -> Result<T, CephError> {
    first_value(answer).map_err(|reason| CephError::Unreadable { command: words.join(" "), reason })
}

/// Some answers are several documents, such as the blocklist with its ranges.
fn first_value<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let first = serde_json::Deserializer::from_str(text).into_iter().next();
    first.ok_or("it is empty")?.map_err(|error| error.to_string())
}

/// An address without the version of its protocol.
pub(super) fn plain_address(address: &str) -> &str {
    ["v1:", "v2:", "any:"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address)
}

/// The day on which an entry expires, if that is late enough.
fn lasting_day(address: &str, until: &str, now: Timestamp) -> Result<String, CephError> {
    let unreadable = |error: jiff::Error| CephError::Unreadable {
        command: "osd blocklist ls".to_owned(),
        reason: error.to_string(),
    };
    let end: Timestamp = until.parse().map_err(unreadable)?;
    if !is_lasting_block(u64::try_from(end.as_millisecond() - now.as_millisecond()).unwrap_or(0)) {
        return Err(CephError::ShortEntry { address: address.to_owned(), until: format!("{end:.0}") });
    }
    Ok(end.strftime("%F").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_entry_that_lasts_for_a_year_is_a_fence() {
        let day = |until| lasting_day("a", until, "2026-12-28T08:00:00Z".parse().unwrap());
        assert_eq!(day("2036-12-25T08:17:58.280053+0000").unwrap(), "2036-12-25");
        for short in
            ["2026-12-28T09:00:00.000000+0000", "2027-12-01T00:00:00.000000+0100", "2020-01-01T00:00:00.0+0000"]
        {
            assert!(matches!(day(short), Err(CephError::ShortEntry { .. })), "{short}");
        }
        assert!(matches!(day("soon"), Err(CephError::Unreadable { .. })));
    }

    #[test]
    fn an_error_is_the_same_at_each_attempt() {
        let (error, log) =
            ("[errno 2] RADOS object not found (é)", "2026-12-29T17:06:22.845+0000 7f0a -1 monclient: no");
        for line in [error.to_owned(), format!("{log}{error}"), format!("{error}{log}"), format!("{log} {error} {log}")]
        {
            assert_eq!(without_log(&line), error);
        }
    }

    #[test]
    fn a_metadata_server_that_is_silent_does_not_run() {
        let silent = serde_json::json!({"name": "b", "laggy_since": "2026-12-29T17:06:22.845+0000"});
        let map = serde_json::json!({
            "standbys": [{"name": "c"}],
            "filesystems": [{"mdsmap": {"info": {"gid_1": {"name": "a"}}}}, {"mdsmap": {"info": {"gid_2": silent}}}],
        });
        assert_eq!(running_metadata_servers(&map).collect::<Vec<_>>(), ["a", "c"]);
    }

    #[test]
    fn the_blocklist_is_read_in_both_forms_and_without_its_ranges() {
        let entries = r#"[{"addr":"v1:10.0.0.1:0/123","until":"u"}]"#;
        let ranges = r#"[{"range":"10.0.0.0:0/24","until":"v"}]"#;
        for text in [format!("{entries}{ranges}"), format!(r#"{{"blocklist":{entries},"range_blocklist":{ranges}}}"#)] {
            let expiries = first_value::<Blocklist>(&text).unwrap().expiries();
            assert_eq!(expiries, BTreeMap::from([("10.0.0.1:0/123".to_owned(), "u".to_owned())]), "{text}");
        }
        for unreadable in ["", "{}"] {
            assert!(first_value::<Blocklist>(unreadable).is_err(), "{unreadable}");
        }
    }
}
