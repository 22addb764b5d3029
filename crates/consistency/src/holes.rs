//! Tells a replica that has skipped a write for good from one that is only behind. The client of a final read stands for a replica.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashSet};

use crate::entry::Kind;
use crate::reading::{History, Moment, NULL, Operation, Symbol};
use crate::verdict::length;

/// Final reads that follow each other faster than this give a replica no time to catch up.
const STEADY_NS_MIN: u64 = 500_000_000;

/// A successful read of one key, with its values.
type Read<'a> = (&'a Operation, &'a [Symbol]);

/// The replicas whose final reads have stopped changing.
pub(crate) struct SteadyReplicas<'a> {
    history: &'a History,
    by_client: BTreeMap<Symbol, Replica>,
}

struct Replica {
    /// How long the reads of all keys have stayed the same.
    steady_ns: u64,
    /// The source of the last read of each key.
    sources: BTreeMap<Symbol, Source>,
    /// The beginning of the latest write that each source has.
    newest: BTreeMap<Source, Moment>,
}

/// Reads that certainly show the data of one server. Behind a service, each operation of a client may meet another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Server(Symbol),
    Operation(Moment),
}

impl<'a> SteadyReplicas<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let mut finals = BTreeMap::<Symbol, Vec<&Operation>>::new();
        let mut written_at = HashMap::<(Symbol, Symbol), Moment>::default();
        for operation in &history.operations {
            if operation.is_final {
                finals.entry(operation.client).or_default().push(operation);
            }
            for value in operation.added() {
                let first = written_at.entry(value).or_insert(operation.began);
                *first = operation.began.min(*first);
            }
        }
        let by_client = finals
            .into_iter()
            .filter_map(|(client, reads)| Replica::from_reads(reads, &written_at).map(|replica| (client, replica)))
            .filter(|(_, replica)| !history.has_times || replica.steady_ns >= STEADY_NS_MIN)
            .collect();
        Self { history, by_client }
    }

    /// Whether a replica that lacks a write to a key is steady, and has a write that began after its acknowledgement.
    pub(crate) fn has_skipped(&self, client: Symbol, key: Symbol, write: &Operation) -> bool {
        let newest = self.by_client.get(&client).and_then(|replica| replica.newest.get(replica.sources.get(&key)?));
        newest.is_some_and(|began| *began > write.last())
    }

    /// A sentence about a replica for which [`Self::has_skipped`] holds. `count` is such as `2 of 9 acknowledged writes`.
    pub(crate) fn describe(&self, client: Symbol, count: &str, values: &str) -> String {
        let name = self.history.name(client);
        let time = if self.history.has_times {
            format!(" for {}", length(self.by_client[&client].steady_ns))
        } else {
            String::new()
        };
        format!(
            "{name} lacks {count} ({values}), although it has later ones. Its final reads have stayed the same{time}"
        )
    }
}

impl Replica {
    /// Returns `None` unless the final reads of a client have stayed the same at all keys, and to the end.
    fn from_reads(mut finals: Vec<&Operation>, written_at: &HashMap<(Symbol, Symbol), Moment>) -> Option<Self> {
        finals.sort_by_key(|read| read.began);
        // A replica that has stopped answering may be loading a fresh copy of the data.
        if finals.last()?.outcome != Kind::Ok {
            return None;
        }
        let mut keys = BTreeMap::<Symbol, Vec<Read<'_>>>::new();
        for read in finals {
            let results: BTreeMap<_, _> = read.results().collect();
            for (key, values) in results {
                keys.entry(key).or_default().push((read, values));
            }
        }
        let mut sources = BTreeMap::new();
        let mut newest = BTreeMap::<Source, Moment>::new();
        let mut starts = BTreeSet::<Moment>::new();
        let mut ends = BTreeSet::<Moment>::new();
        for (key, reads) in &keys {
            starts.insert(steady_since(reads)?);
            let (read, values) = *reads.last()?;
            ends.insert(read.last());
            let source = if read.server == NULL { Source::Operation(read.began) } else { Source::Server(read.server) };
            sources.insert(*key, source);
            let latest = newest.entry(source).or_default();
            *latest =
                values.iter().filter_map(|value| written_at.get(&(*key, *value))).copied().fold(*latest, Ord::max);
        }
        let since = *starts.last()?;
        let until = *ends.first()?;
        (since < until).then(|| Self { steady_ns: until.0 - since.0, sources, newest })
    }
}

/// The beginning of the last series of equal reads at one server. It must be the longest series, because a replica may catch up in
/// bursts, and a service may choose the same server twice by chance.
fn steady_since(reads: &[Read<'_>]) -> Option<Moment> {
    let mut series = reads.chunk_by(|left, right| left.0.server == right.0.server && is_same(left.1, right.1));
    let last = series.next_back()?;
    (last.len() > 1 && series.all(|earlier| earlier.len() < last.len())).then_some(last[0].0.began)
}

/// Whether two reads have the same values in any order.
fn is_same(left: &[Symbol], right: &[Symbol]) -> bool {
    left == right || left.iter().collect::<HashSet<_>>() == right.iter().collect::<HashSet<_>>()
}
