//! The faults of service accounts, and the files by which the launcher and the servers share them.
//!
//! A server reads the file for each request of an account. A signal would be cheaper, but a fault must be in effect at all
//! servers as soon as its command returns.
//!
//! If a server drops the moment of a stale view while the fault lasts, it responds to the stale lists with 503 and the reason.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use crate::ApiRequest;

const RULES_FILE: &str = "accounts.imposed";
const WRITE_VERBS: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];
const READ_VERBS: [&str; 2] = ["get", "list"];
/// Stands in place of a pod for an operator that is a command of the machine.
pub const COMMAND_CALLER: &str = "command";

/// A fault of the requests of one account. Resources are plurals with their groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountFault {
    /// The `nth` such write is committed and gets no response, and the containers of its pod are killed.
    Crash { after: RequestPattern, nth: u32, container: Option<String> },
    /// Lists that accept any state get that of this revision, and watches send no changes.
    Stale { resource: String, revision: u64 },
    /// Watches send no changes, and expire when the fault ends.
    Lag { resource: String },
    /// The `nth` such request fails.
    Fail { request: RequestPattern, nth: u32, response: FailedResponse },
    /// The programs of the account do not run, and restart when the fault ends.
    Down,
    /// The requests of the pod `NAMESPACE/NAME` time out, and its watches are delayed. The launcher fills in the leader.
    Isolate { pod: String },
    /// The command of the account is killed, as a part of another fault. This takes no time.
    Kill,
}

/// The way in which a request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailedResponse {
    /// Another write of the object comes first.
    Conflict,
    TooManyRequests,
    InternalError,
    /// The write is committed, and the client gets 504.
    Lost,
}

impl FailedResponse {
    /// Whether kube-apiserver can fail a request with this verb in this way.
    pub fn fits(self, verb: &str) -> bool {
        match self {
            Self::Conflict => ["update", "patch", "delete"].contains(&verb),
            Self::TooManyRequests | Self::InternalError => true,
            Self::Lost => WRITE_VERBS.contains(&verb),
        }
    }
}

impl fmt::Display for FailedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Conflict => "409",
            Self::TooManyRequests => "429",
            Self::InternalError => "500",
            Self::Lost => "lost",
        })
    }
}

impl FromStr for FailedResponse {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let all = [Self::Conflict, Self::TooManyRequests, Self::InternalError, Self::Lost];
        all.into_iter().find(|response| response.to_string() == text).ok_or("expected 409, 429, 500 or lost")
    }
}

impl AccountFault {
    /// The number of the request for which the fault waits, if it waits for one.
    pub const fn nth(&self) -> Option<u32> {
        if let Self::Crash { nth, .. } | Self::Fail { nth, .. } = self { Some(*nth) } else { None }
    }

    /// The resource whose watches are held back.
    pub fn held_resource(&self) -> Option<&str> {
        match self {
            Self::Crash { .. } | Self::Fail { .. } | Self::Down | Self::Isolate { .. } | Self::Kill => None,
            Self::Stale { resource, .. } | Self::Lag { resource } => Some(resource),
        }
    }
}

/// Some requests, as `VERB KIND[/NAME[/SUBRESOURCE]]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestPattern {
    pub verb: String,
    pub resource: String,
    /// Empty for all objects with all their subresources.
    pub name: String,
    pub subresource: String,
}

impl RequestPattern {
    /// The pattern for the verb and the object of a request.
    pub fn of(request: &ApiRequest) -> Self {
        let ApiRequest { verb, resource, name, subresource, .. } = request.clone();
        Self { verb, resource, name, subresource }
    }

    /// Whether a request is one of these, and has changed something.
    pub fn matches(&self, request: &ApiRequest) -> bool {
        request.is_change && self.names(request)
    }

    /// Whether a request is one of these, with any result.
    pub fn names(&self, request: &ApiRequest) -> bool {
        let is_its_object = self.name == request.name && self.subresource == request.subresource;
        self.verb == request.verb && self.resource == request.resource && (self.name.is_empty() || is_its_object)
    }

    /// Parses a write, a get or a list.
    pub fn parse_any(text: &str) -> Result<Self, String> {
        let pattern = Self::parse(text, &[&WRITE_VERBS[..], &READ_VERBS].concat())?;
        if ["list", "deletecollection"].contains(&pattern.verb.as_str()) && !pattern.name.is_empty() {
            return Err(format!("expected a kind without a name after {}", pattern.verb));
        }
        Ok(pattern)
    }

    fn parse(text: &str, verbs: &[&str]) -> Result<Self, String> {
        let expected = || "expected VERB KIND[/NAME[/SUBRESOURCE]], such as 'create secrets/tls'".to_owned();
        let [verb, object] = text.split_whitespace().collect::<Vec<_>>()[..] else { return Err(expected()) };
        if !verbs.contains(&verb) {
            return Err(format!("expected one of the verbs {}, not {verb:?}", verbs.join(", ")));
        }
        let parts: Vec<&str> = object.split('/').collect();
        if parts.len() > 3 || parts.contains(&"") {
            return Err(expected());
        }
        let [resource, name, subresource] = [0, 1, 2].map(|at| parts.get(at).copied().unwrap_or_default().to_owned());
        Ok(Self { verb: verb.to_owned(), resource, name, subresource })
    }
}

/// Parses a write.
impl FromStr for RequestPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, &WRITE_VERBS)
    }
}

impl fmt::Display for RequestPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        [&self.name, &self.subresource].iter().filter(|part| !part.is_empty()).try_for_each(|part| write!(f, "/{part}"))
    }
}

/// An active fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRule {
    pub id: u64,
    /// `NAMESPACE/NAME`.
    pub account: String,
    pub fault: AccountFault,
}

/// The files of the active faults, in the directory of the records.
#[derive(Clone, Debug)]
pub struct AccountRules(PathBuf);

impl AccountRules {
    pub fn new(records: &Path) -> Self {
        Self(records.to_owned())
    }

    /// Those of the cluster of this process, if that is a local one.
    pub fn own() -> Option<Self> {
        crate::own_records().map(Self)
    }

    pub fn read(&self) -> io::Result<Vec<AccountRule>> {
        let bytes = unless_absent(fs::read(self.0.join(RULES_FILE)))?;
        Ok(bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose()?.unwrap_or_default())
    }

    /// Replaces the active faults at once. `former` are those of the last call.
    pub fn write(&self, rules: &[AccountRule], former: &[AccountRule]) -> io::Result<()> {
        let counts = |rule: &&AccountRule| rule.fault.nth().is_some();
        for new in rules.iter().filter(counts).filter(|rule| !former.contains(rule)) {
            File::create(self.writers_file(new))?;
        }
        let path = self.0.join(RULES_FILE);
        fs::write(path.with_extension("new"), serde_json::to_vec(rules)?)?;
        fs::rename(path.with_extension("new"), path)?;
        for ended in former.iter().filter(counts).filter(|rule| !rules.contains(rule)) {
            fs::remove_file(self.writers_file(ended))?;
        }
        Ok(())
    }

    /// Has one line for each request that a fault has counted. Appends are atomic, so all servers share the count.
    fn writers_file(&self, rule: &AccountRule) -> PathBuf {
        self.0.join(format!("crash-{}.writers", rule.id))
    }

    /// Has the process that supervises the command of an account, as long as there is one.
    pub fn supervisor_file(&self, account: &str) -> PathBuf {
        self.0.join(format!("{}.supervisor", account.replace('/', "_")))
    }

    /// The pod of a request, or [`COMMAND_CALLER`]. `None` for a client that no fault can kill.
    pub fn caller<'a>(&self, request: &'a ApiRequest) -> Option<&'a str> {
        request.pod.as_deref().or_else(|| self.supervisor_file(&request.account).exists().then_some(COMMAND_CALLER))
    }

    /// Counts a request if a crash waits for it. Returns whether its caller is now to be killed.
    pub fn count(&self, rule: &AccountRule, request: &ApiRequest) -> io::Result<bool> {
        match (&rule.fault, self.caller(request)) {
            (AccountFault::Crash { after, .. }, Some(caller)) if after.matches(request) => self.append(rule, caller),
            _ => Ok(false),
        }
    }

    /// Counts a request for which a failure waits. Returns whether it is the one that fails.
    pub fn count_for_failure(&self, rule: &AccountRule) -> io::Result<bool> {
        static SERIAL: AtomicU64 = AtomicU64::new(0);
        self.append(rule, &format!("{}-{}", std::process::id(), SERIAL.fetch_add(1, Ordering::Relaxed)))
    }

    /// Returns whether the line for which the fault waits has this text.
    fn append(&self, rule: &AccountRule, line: &str) -> io::Result<bool> {
        let Some(nth) = rule.fault.nth() else { return Ok(false) };
        // The launcher removes the file as soon as it has the victim, so it is read through the same handle.
        let opened = File::options().read(true).append(true).open(self.writers_file(rule));
        let Some(mut file) = unless_absent(opened)? else { return Ok(false) };
        if nth_line(&mut file, nth)?.is_none() {
            file.write_all(format!("{line}\n").as_bytes())?;
        }
        Ok(nth_line(&mut file, nth)?.as_deref() == Some(line))
    }

    /// The line of the request for which a fault waits, once that has come. For a crash, it is the caller.
    pub fn victim(&self, rule: &AccountRule) -> io::Result<Option<String>> {
        let Some(nth) = rule.fault.nth() else { return Ok(None) };
        unless_absent(File::open(self.writers_file(rule)))?.map_or(Ok(None), |mut file| nth_line(&mut file, nth))
    }
}

/// Counts from 1, and only complete lines.
fn nth_line(file: &mut File, nth: u32) -> io::Result<Option<String>> {
    io::Seek::rewind(file)?;
    let text = io::read_to_string(file)?;
    let line = text.split_inclusive('\n').nth(nth.saturating_sub(1) as usize);
    Ok(line.and_then(|line| line.strip_suffix('\n')).map(str::to_owned))
}

fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(text: &str, pod: &str) -> ApiRequest {
        let RequestPattern { verb, resource, name, subresource } = text.parse().unwrap();
        ApiRequest { verb, resource, name, subresource, pod: Some(pod.into()), is_change: true, ..Default::default() }
    }

    #[test]
    fn a_pattern_matches_its_verb_and_object() {
        for (pattern, request, expected) in [
            ("create secrets/a", "create secrets/a", true),
            ("create secrets/a", "create secrets/ab", false),
            ("create secrets/a", "update secrets/a", false),
            ("create secrets", "create configmaps/a", false),
            ("patch pods", "patch pods/a/status", true),
            ("patch pods/a", "patch pods/a/status", false),
        ] {
            let parsed: RequestPattern = pattern.parse().unwrap();
            assert_eq!(parsed.matches(&write(request, "p")), expected, "{pattern}: {request}");
            assert!(!parsed.matches(&ApiRequest { is_change: false, ..write(request, "p") }));
        }
    }

    #[test]
    fn every_short_text_is_refused_or_comes_back_unchanged() {
        let pieces = ["create", "get", " ", "/", "é/b", ""];
        let mut accepted = 0;
        for number in 0..6_usize.pow(6) {
            let text: String = (0..6).map(|place| pieces[number / 6_usize.pow(place) % 6]).collect();
            if let Ok(pattern) = text.parse::<RequestPattern>() {
                assert!(pattern.to_string().split(' ').eq(text.split_whitespace()), "{text}");
                accepted += 1;
            }
        }
        assert!(accepted > 100);
    }

    #[test]
    fn the_pod_of_the_nth_write_is_the_victim_and_a_new_fault_counts_anew() {
        let dir = tempfile::tempdir().unwrap();
        let files = AccountRules::new(dir.path());
        let fault = AccountFault::Crash { after: "create secrets".parse().unwrap(), nth: 2, container: None };
        let rules = [AccountRule { id: 1, account: "default/a".into(), fault }];
        files.write(&rules, &[]).unwrap();
        let writes =
            [("create secrets/a", "p"), ("create pods/a", "p"), ("create secrets/b", "q"), ("create secrets/c", "p")];
        let hits = writes.map(|(text, pod)| files.count(&rules[0], &write(text, pod)).unwrap());
        assert_eq!(hits, [false, false, true, false]);
        files.write(&rules, &rules).unwrap();
        assert_eq!(files.victim(&rules[0]).unwrap().as_deref(), Some("q"));
        files.write(&rules, &[]).unwrap();
        assert_eq!(files.victim(&rules[0]).unwrap(), None);
    }
}
