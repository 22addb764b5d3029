//! A copy of all objects of one kind, which a watch keeps up to date.

use std::collections::BTreeMap;

use messages::object::{Object, Typed};
use messages::{reason, v1};

use crate::connection::{Client, ROUND_PAUSE};
use crate::error::Error;
use crate::objects;
use crate::typed::resource;
use crate::watch::Watch;

/// The namespace and the name of an object.
type Key = (String, String);

/// The objects of one kind, as they were at one revision. They change only while a method with `&mut self` runs. These wait for a
/// cluster that does not answer, for as long as it takes, and may be dropped at any time.
#[derive(Debug)]
pub struct Cache<T> {
    client: Client,
    namespace: String,
    objects: BTreeMap<Key, T>,
    revision: u64,
    /// The changes of replies that continue in the next one. `None` stands for an object that is gone.
    pending: BTreeMap<Key, Option<T>>,
    source: Source,
}

#[derive(Debug)]
enum Source {
    /// The objects have to be listed.
    Unknown,
    /// The objects and the pending changes have all up to this revision.
    Since(u64),
    Watch(u64, Box<Watch>),
}

impl Client {
    /// A cache of the objects in a namespace, or in all if it is empty. It is up to date when this returns.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn cache<T: Typed + PartialEq>(&self, namespace: &str) -> Result<Cache<T>, Error> {
        let namespace = if T::KIND.is_namespaced { namespace.to_owned() } else { String::new() };
        let (objects, pending) = (BTreeMap::new(), BTreeMap::new());
        let mut cache =
            Cache { client: self.clone(), namespace, objects, revision: 0, pending, source: Source::Unknown };
        while cache.step().await?.is_none() {}
        Ok(cache)
    }
}

impl<T: Typed + PartialEq> Cache<T> {
    /// One object. The namespace of kinds without one is ignored.
    #[must_use]
    pub fn get(&self, namespace: &str, name: &str) -> Option<&T> {
        let namespace = if T::KIND.is_namespaced { messages::object::namespace_of(namespace) } else { "" };
        self.objects.get(&(namespace.to_owned(), name.to_owned()))
    }

    /// All objects, by namespace and name.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.objects.values()
    }

    /// The revision at which the cluster had these objects.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Waits until objects have changed, and returns the namespace and the name of each.
    ///
    /// # Errors
    /// A refusal that does not pass: the token has expired, or another cluster has the addresses.
    pub async fn changed(&mut self) -> Result<Vec<(String, String)>, Error> {
        loop {
            let changed = self.advance().await?;
            if !changed.is_empty() {
                return Ok(changed);
            }
        }
    }

    /// Waits until a condition is true.
    ///
    /// # Errors
    /// As [`Cache::changed`].
    pub async fn until(&mut self, mut is_met: impl FnMut(&Self) -> bool) -> Result<(), Error> {
        while !is_met(self) {
            self.advance().await?;
        }
        Ok(())
    }

    /// Goes to the next revision that the watch reports.
    async fn advance(&mut self) -> Result<Vec<Key>, Error> {
        loop {
            match self.step().await {
                Ok(Some(changed)) => return Ok(changed),
                Ok(None) => {}
                Err(error) if error.is_unavailable() => tokio::time::sleep(ROUND_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Lists, begins to watch, or reads one reply. Returns the changed objects if it has reached a revision.
    async fn step(&mut self) -> Result<Option<Vec<Key>>, Error> {
        let (since, error) = match &mut self.source {
            Source::Unknown => return self.list().await.map(|()| None),
            &mut Source::Since(since) => {
                let (kinds, namespace) = (vec![T::KIND.kind.to_owned()], self.namespace.clone());
                let request = v1::WatchRequest {
                    since_revision: Some(since),
                    kinds,
                    namespace,
                    with_objects: true,
                    ..Default::default()
                };
                match Watch::start(&self.client, request).await {
                    Ok(watch) => {
                        self.source = Source::Watch(since, Box::new(watch));
                        return Ok(None);
                    }
                    Err(error) => (since, error),
                }
            }
            Source::Watch(since, watch) => match watch.next().await.and_then(|reply| reply.ok_or(Error::NoObject)) {
                Ok(reply) => {
                    *since = reply.revision;
                    return Ok(self.take(reply));
                }
                Err(error) => (*since, error),
            },
        };
        if [reason::COMPACTED, reason::REVISION_AHEAD].contains(&error.reason()) {
            self.source = Source::Unknown;
            return Ok(None);
        }
        self.source = Source::Since(since);
        Err(error)
    }

    /// The pages have several revisions, so they count only together with the first reply of the watch.
    async fn list(&mut self) -> Result<(), Error> {
        let (revision, listed) = objects::list(&self.client, resource::<T>(), &self.namespace, "").await?;
        let entry = |object: Object| ((object.namespace().to_owned(), object.name().to_owned()), T::of(object));
        self.pending = self.objects.keys().map(|key| (key.clone(), None)).collect();
        self.pending.extend(listed.into_iter().map(entry));
        self.source = Source::Since(revision);
        Ok(())
    }

    fn take(&mut self, reply: v1::WatchReply) -> Option<Vec<Key>> {
        for watched in reply.objects {
            self.pending
                .insert((watched.namespace, watched.name), watched.object.and_then(|object| T::of(object.into())));
        }
        if reply.has_more {
            return None;
        }
        self.revision = reply.revision;
        let mut changed = Vec::new();
        for (key, object) in std::mem::take(&mut self.pending) {
            if self.objects.get(&key) != object.as_ref() {
                changed.push(key.clone());
                match object {
                    Some(object) => self.objects.insert(key, object),
                    None => self.objects.remove(&key),
                };
            }
        }
        Some(changed)
    }
}
