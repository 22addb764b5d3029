//! The name servers and the search list of `resolv.conf`.

use std::net::SocketAddr;

const DNS_PORT: u16 = 53;
/// The C library ignores further name servers.
const SERVERS_MAX: usize = 3;

pub(super) struct ResolvConf {
    pub(super) servers: Vec<SocketAddr>,
    search: Vec<String>,
    ndots: usize,
}

impl ResolvConf {
    pub(super) fn parse(text: &str) -> Self {
        let mut config = Self { servers: Vec::new(), search: Vec::new(), ndots: 1 };
        for line in text.lines() {
            let mut words = line.split_whitespace().take_while(|word| !word.starts_with(['#', ';']));
            match words.next() {
                Some("nameserver") => {
                    if let Some(Ok(address)) = words.next().map(str::parse) {
                        config.servers.push(SocketAddr::new(address, DNS_PORT));
                    }
                }
                Some("search" | "domain") => config.search = words.map(str::to_owned).collect(),
                Some("options") => {
                    if let Some(ndots) = words.filter_map(|word| word.strip_prefix("ndots:")?.parse().ok()).last() {
                        config.ndots = ndots;
                    }
                }
                _ => {}
            }
        }
        config.servers.truncate(SERVERS_MAX);
        config
    }

    /// The absolute names for which a host may stand, in the order in which they are tried.
    pub(super) fn candidates(&self, host: &str) -> Vec<String> {
        if host.ends_with('.') {
            return vec![host.to_owned()];
        }
        let domains = self.search.iter().map(|domain| domain.trim_end_matches('.')).filter(|domain| !domain.is_empty());
        let mut names: Vec<String> = domains.map(|domain| format!("{host}.{domain}.")).collect();
        let position = if host.matches('.').count() >= self.ndots { 0 } else { names.len() };
        names.insert(position, format!("{host}."));
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_few_dots_is_searched_first() {
        for (text, host, expected) in [
            ("search a b. .", "db", "db.a. db.b. db."),
            ("search a", "db.x", "db.x. db.x.a."),
            ("search a\noptions ndots:1 edns0 ndots:5", "db.x", "db.x.a. db.x."),
            ("search a\nsearch b # c", "db", "db.b. db."),
            ("search a", "db.", "db."),
        ] {
            assert_eq!(ResolvConf::parse(text).candidates(host).join(" "), expected, "{text}");
        }
    }

    #[test]
    fn only_valid_name_servers_count() {
        let config = ResolvConf::parse("nameserver x\n; nameserver 127.0.0.8\nnameserver 127.0.0.9\n");
        assert_eq!(config.servers, [SocketAddr::from(([127, 0, 0, 9], 53))]);
    }
}
