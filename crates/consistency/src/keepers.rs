//! Decides whether the server that acknowledged a missing value may still have it. Until that is ruled out, the value is not lost.

use foldhash::{HashMap, HashSet};

use crate::reading::{History, NULL, Operation, Symbol};

/// The latest writes and reads of the named servers of a history.
pub(crate) struct Keepers<'a> {
    history: &'a History,
    /// The acknowledged write that began last, and the last one at any other server.
    last_writes: [Option<&'a Operation>; 2],
    /// The last successful read by server and key, with its values.
    last_reads: HashMap<(Symbol, Symbol), (&'a Operation, HashSet<Symbol>)>,
}

impl<'a> Keepers<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut named: Vec<&Operation> = history.operations.iter().filter(|one| one.server != NULL).collect();
        named.sort_by_key(|one| std::cmp::Reverse(one.began));
        let mut writes = named.iter().copied().filter(|one| one.is_acknowledged_write());
        let last = writes.next();
        let elsewhere = last.and_then(|last| writes.find(|one| one.server != last.server));
        let mut keepers = Self { history, last_writes: [last, elsewhere], last_reads: HashMap::default() };
        for read in named {
            for (key, values) in read.results() {
                keepers
                    .last_reads
                    .entry((read.server, key))
                    .or_insert_with(|| (read, values.iter().copied().collect()));
            }
        }
        keepers
    }

    /// Whether the server of a write may still have its value. If another server has taken writes since, the database has gone on
    /// without the value.
    pub(crate) fn may_have(&self, write: &Operation, key: Symbol, value: Symbol) -> bool {
        let is_replaced =
            self.last_writes.iter().flatten().any(|other| other.server != write.server && other.began > write.last());
        write.server != NULL
            && !self.history.removed_servers.contains(&write.server)
            && !is_replaced
            && self.read_without(write, key, value).is_none()
    }

    /// The last read at the server of a write, if it has followed the write and lacks its value.
    pub(crate) fn read_without(&self, write: &Operation, key: Symbol, value: Symbol) -> Option<&'a Operation> {
        let (read, values) = self.last_reads.get(&(write.server, key))?;
        (read.began > write.last() && !values.contains(&value)).then_some(*read)
    }

    /// The reason why missing values, of which this write has one, are not called lost.
    pub(crate) fn doubt(&self, write: &Operation) -> String {
        let server = self.history.name(write.server);
        format!(
            "{server}, which acknowledged them, was not read in the end, and no other server has taken a write since"
        )
    }
}
