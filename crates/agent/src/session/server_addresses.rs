//! The addresses at which an agent looks for the servers: those of its configuration, and those that servers have sent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Addresses by the numbers of their servers.
pub(crate) type ByNumber = BTreeMap<u64, String>;

/// The addresses of the servers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServerAddresses {
    /// A file with addresses. A server that it names is called nowhere else.
    routes: Option<PathBuf>,
    configured: ByNumber,
    unnumbered: Vec<String>,
    /// The members according to the last leader that registered this agent.
    pub(crate) members: ByNumber,
    /// The members according to the last server that answered, which may lag.
    heard: ByNumber,
    /// The server that answered the last call at each address, if any did.
    answers: BTreeMap<String, Option<u64>>,
    /// The number of calls since the last registration.
    attempts: usize,
}

impl ServerAddresses {
    pub(crate) fn new(configured: ByNumber, unnumbered: Vec<String>, routes: Option<PathBuf>) -> Self {
        Self { routes, configured, unnumbered, ..Self::default() }
    }

    /// The best address of each server; reads the file again. Once every member has had its turn, all other addresses follow,
    /// under numbers that no server has. Before that they would only delay the search for a new leader.
    pub(crate) fn current(&self) -> ByNumber {
        let routes = self.read_routes();
        let learned: BTreeSet<u64> = self.members.keys().chain(self.heard.keys()).copied().collect();
        let numbers = if learned.is_empty() { self.configured.keys().copied().collect() } else { learned.clone() };
        let mut current: ByNumber = numbers.into_iter().filter_map(|id| Some((id, self.best(id)?.clone()))).collect();
        current.extend(routes.clone());
        if learned.is_empty() || current.len() <= self.attempts {
            let numbered = self.numbered().filter(|(id, _)| !routes.contains_key(id)).map(|(_, address)| address);
            let mut others: BTreeSet<&String> = numbered.chain(&self.unnumbered).collect();
            others.retain(|other| !current.values().any(|address| address == *other));
            current.extend((0..=u64::MAX).rev().zip(others.into_iter().cloned()));
        }
        current
    }

    /// Every address, the best ones first.
    pub(crate) fn all(self) -> ByNumber {
        Self { attempts: usize::MAX, ..self }.current()
    }

    /// Notes a call. It counts as unanswered until [`Self::note_answer`].
    pub(crate) fn note_call(&mut self, address: &str) {
        let known: BTreeSet<String> =
            self.numbered().map(|(_, known)| known).chain(&self.unnumbered).cloned().collect();
        self.answers.retain(|address, _| known.contains(address));
        self.answers.insert(address.to_owned(), None);
        self.attempts += 1;
    }

    /// Notes which server has an address, and the members that it knows.
    pub(crate) fn note_answer(&mut self, address: &str, server: u64, members: ByNumber) {
        self.answers.insert(address.to_owned(), Some(server));
        self.heard = members;
    }

    /// Notes that the last server that answered is the leader.
    pub(crate) fn note_registration(&mut self) {
        self.attempts = 0;
        if !self.heard.is_empty() {
            self.members.clone_from(&self.heard);
        }
    }

    /// The address at which a server has answered, or else one that has not failed.
    fn best(&self, id: u64) -> Option<&String> {
        let answered = self.answers.iter().find(|(_, server)| **server == Some(id)).map(|(address, _)| address);
        let own = || self.numbered().filter(|(other, _)| **other == id).map(|(_, address)| address);
        answered.or_else(|| own().find(|address| !self.answers.contains_key(*address))).or_else(|| own().last())
    }

    fn numbered(&self) -> impl Iterator<Item = (&u64, &String)> {
        self.configured.iter().chain(&self.heard).chain(&self.members).filter(|(_, address)| !address.is_empty())
    }

    fn read_routes(&self) -> ByNumber {
        let Some(path) = &self.routes else { return ByNumber::new() };
        let read = std::fs::read_to_string(path).map_err(|error| error.to_string());
        read.and_then(|text| api::routes::from_text(&text)).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "the routes cannot be read");
            ByNumber::new()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by_number(text: &str) -> ByNumber {
        api::routes::from_text(&text.replace(' ', "\n")).unwrap()
    }

    fn all(addresses: &ServerAddresses) -> Vec<String> {
        addresses.current().into_values().collect()
    }

    #[test]
    fn one_address_leads_to_all_servers_and_is_tried_again_when_none_of_them_answers() {
        let mut addresses = ServerAddresses::new(ByNumber::new(), vec!["seed:1".to_owned()], None);
        assert_eq!(all(&addresses), ["seed:1"]);
        addresses.note_answer("seed:1", 1, by_number("1=a:1 2=b:1"));
        assert_eq!(addresses.current(), by_number("1=seed:1 2=b:1"));
        addresses.note_answer("b:1", 2, by_number("2=b:1 3=c:1"));
        addresses.note_registration();
        assert_eq!(all(&addresses), ["b:1", "c:1"]);
        addresses.note_call("b:1");
        addresses.note_call("c:1");
        assert_eq!(all(&addresses), ["b:1", "c:1", "seed:1"]);
    }

    #[test]
    fn a_configured_address_yields_when_it_fails_and_a_route_never_does() {
        let routes = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(routes.path(), "3=proxy:3\n").unwrap();
        let mut addresses =
            ServerAddresses::new(by_number("1=a:1 2=old:2"), Vec::new(), Some(routes.path().to_owned()));
        addresses.note_answer("a:1", 1, by_number("1=a:1 2=new:2 3=c:3"));
        assert_eq!(all(&addresses), ["a:1", "old:2", "proxy:3"]);
        ["old:2", "proxy:3", "a:1"].into_iter().for_each(|address| addresses.note_call(address));
        assert_eq!(all(&addresses), ["a:1", "new:2", "proxy:3", "old:2"]);
    }
}
