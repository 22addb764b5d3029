//! Shares the allocations of equal texts while a snapshot or a large entry is decoded.

use domain::id::ArcStr;
use foldhash::fast::FixedState;
use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::{Mutex, PoisonError};

/// The texts that were decoded so far. In a large state most texts repeat: the names of namespaces, nodes and labels in
/// every pod, and a pod's own name in the objects that refer to it. Threads that decode parts of one snapshot share them.
#[derive(Debug, Default)]
pub(super) struct Texts {
    hasher: foldhash::fast::RandomState,
    /// By digest: comparing digests avoids most reads of the texts, which are rarely in the processor's caches.
    known: [Mutex<HashMap<u64, ArcStr, foldhash::fast::RandomState>>; Self::PARTS],
}

impl Texts {
    const PARTS: usize = 16;

    /// The shared copy of a text.
    fn share(&self, text: &str, digest: u64) -> ArcStr {
        let part = &self.known[digest as usize % Self::PARTS];
        let mut known = part.lock().unwrap_or_else(PoisonError::into_inner);
        let found = known.entry(digest).or_insert_with(|| text.into());
        // Two texts with one digest are rare: the second is not shared.
        if found.as_str() == text { found.clone() } else { text.into() }
    }
}

/// One thread's cache in front of [`Texts`]: a text that repeats soon needs neither the lock nor the large table.
#[derive(Debug)]
pub(super) struct RecentTexts<'a> {
    /// `None` for an entry of the log, in which equal texts are near each other, and most others occur once.
    all: Option<&'a Texts>,
    /// Each text has one place, which its digest gives. A place has two texts, so that two frequent ones do not push each other out.
    recent: RefCell<Vec<[ArcStr; 2]>>,
}

impl<'a> RecentTexts<'a> {
    const PLACES_MAX: usize = 1 << 11;

    /// A cache whose size fits the number of bytes to decode: small inputs have few texts and are decoded often.
    pub(super) fn new(all: Option<&'a Texts>, len_bytes: usize) -> Self {
        let places = (len_bytes / 128).next_power_of_two().min(Self::PLACES_MAX);
        Self { all, recent: RefCell::new(vec![[ArcStr::new(), ArcStr::new()]; places]) }
    }

    /// The shared copy of a text.
    pub(super) fn share(&self, text: &str) -> ArcStr {
        // With a fixed seed, a log takes the same memory in every process.
        let digest = self.all.map_or_else(|| FixedState::default().hash_one(text), |all| all.hasher.hash_one(text));
        let mut recent = self.recent.borrow_mut();
        let place = (digest >> 32) as usize % recent.len();
        let [newer, older] = &mut recent[place];
        if newer.as_str() != text {
            std::mem::swap(newer, older);
            if newer.as_str() != text {
                *newer = self.all.map_or_else(|| text.into(), |all| all.share(text, digest));
            }
        }
        newer.clone()
    }
}
