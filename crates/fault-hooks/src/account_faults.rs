//! The faults of service accounts, and the files by which the launcher and the servers share them.
//!
//! A server reads the file for each request of an account. A signal would be cheaper, but a fault must be in effect at all
//! servers as soon as its command returns.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ApiRequest;

const RULES_FILE: &str = "accounts.imposed";
const WRITE_VERBS: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];

/// A fault of the requests of one account. Resources are plurals with their groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountFault {
    /// The `nth` such write is committed and gets no response, and the containers of its pod are killed.
    Crash { after: WritePattern, nth: u32, container: Option<String> },
    /// Lists that accept any state get that of this revision, and watches send no changes.
    Stale { resource: String, revision: u64 },
    /// Watches send no changes, and expire when the fault ends.
    Lag { resource: String },
}

impl AccountFault {
    /// The resource whose watches are held back.
    pub fn held_resource(&self) -> Option<&str> {
        match self {
            Self::Crash { .. } => None,
            Self::Stale { resource, .. } | Self::Lag { resource } => Some(resource),
        }
    }
}

/// Some writes, as `VERB KIND[/NAME[/SUBRESOURCE]]`. Only those that change something count.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WritePattern {
    pub verb: String,
    pub resource: String,
    /// Empty for all objects with all their subresources.
    pub name: String,
    pub subresource: String,
}

impl WritePattern {
    /// The pattern for the verb and the object of a request.
    pub fn of(request: &ApiRequest) -> Self {
        let ApiRequest { verb, resource, name, subresource, .. } = request.clone();
        Self { verb, resource, name, subresource }
    }

    pub fn matches(&self, request: &ApiRequest) -> bool {
        let is_its_object = self.name == request.name && self.subresource == request.subresource;
        request.is_change
            && self.verb == request.verb
            && self.resource == request.resource
            && (self.name.is_empty() || is_its_object)
    }
}

impl FromStr for WritePattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = || "expected VERB KIND[/NAME[/SUBRESOURCE]], such as 'create secrets/tls'".to_owned();
        let [verb, object] = text.split_whitespace().collect::<Vec<_>>()[..] else { return Err(expected()) };
        if !WRITE_VERBS.contains(&verb) {
            return Err(format!("expected one of the verbs {}, not {verb:?}", WRITE_VERBS.join(", ")));
        }
        let parts: Vec<&str> = object.split('/').collect();
        if parts.len() > 3 || parts.contains(&"") {
            return Err(expected());
        }
        let [resource, name, subresource] = [0, 1, 2].map(|at| parts.get(at).copied().unwrap_or_default().to_owned());
        Ok(Self { verb: verb.to_owned(), resource, name, subresource })
    }
}

impl fmt::Display for WritePattern {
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
        crate::own_path()?.parent().map(Self::new)
    }

    pub fn read(&self) -> io::Result<Vec<AccountRule>> {
        let bytes = unless_absent(fs::read(self.0.join(RULES_FILE)))?;
        Ok(bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose()?.unwrap_or_default())
    }

    /// Replaces the active faults at once. `former` are those of the last call.
    pub fn write(&self, rules: &[AccountRule], former: &[AccountRule]) -> io::Result<()> {
        let is_crash = |rule: &&AccountRule| matches!(rule.fault, AccountFault::Crash { .. });
        for new in rules.iter().filter(is_crash).filter(|rule| !former.contains(rule)) {
            File::create(self.writers_file(new))?;
        }
        let path = self.0.join(RULES_FILE);
        fs::write(path.with_extension("new"), serde_json::to_vec(rules)?)?;
        fs::rename(path.with_extension("new"), path)?;
        for ended in former.iter().filter(is_crash).filter(|rule| !rules.contains(rule)) {
            fs::remove_file(self.writers_file(ended))?;
        }
        Ok(())
    }

    /// Has one line with the pod of each write that a crash has counted. Appends are atomic, so all servers share the count.
    fn writers_file(&self, rule: &AccountRule) -> PathBuf {
        self.0.join(format!("crash-{}.writers", rule.id))
    }

    /// Counts a request if a crash waits for it. Returns whether its pod is now to be killed.
    pub fn count(&self, rule: &AccountRule, request: &ApiRequest) -> io::Result<bool> {
        let AccountFault::Crash { after, nth, .. } = &rule.fault else { return Ok(false) };
        let Some(pod) = request.pod.as_ref().filter(|_| after.matches(request)) else { return Ok(false) };
        // The launcher removes the file as soon as it has the victim, so it is read through the same handle.
        let opened = File::options().read(true).append(true).open(self.writers_file(rule));
        let Some(mut file) = unless_absent(opened)? else { return Ok(false) };
        if nth_line(&mut file, *nth)?.is_none() {
            file.write_all(format!("{pod}\n").as_bytes())?;
        }
        Ok(nth_line(&mut file, *nth)?.as_ref() == Some(pod))
    }

    /// The pod that has made the write for which a crash waits.
    pub fn victim(&self, rule: &AccountRule) -> io::Result<Option<String>> {
        let AccountFault::Crash { nth, .. } = rule.fault else { return Ok(None) };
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
        let WritePattern { verb, resource, name, subresource } = text.parse().unwrap();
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
            let parsed: WritePattern = pattern.parse().unwrap();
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
            if let Ok(pattern) = text.parse::<WritePattern>() {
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
