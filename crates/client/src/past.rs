//! Reads of the past.

use std::time::{SystemTime, UNIX_EPOCH};

use messages::v1::history_client::HistoryClient;
use messages::{reason, v1};
use tonic::Status;

use crate::connection::{Client, REPLY_BYTES_MAX};
use crate::error::Error;

/// How many differences are asked for at once.
const DIFF_PAGE: usize = 10_000;

/// A moment of the past. The events of a batch take effect together, so it stands for the end of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// After the batch that has this revision.
    Revision(u64),
    /// After the last batch up to this time, by the leader's clock.
    Time(SystemTime),
}

impl From<u64> for Moment {
    fn from(revision: u64) -> Self {
        Self::Revision(revision)
    }
}

impl From<SystemTime> for Moment {
    fn from(time: SystemTime) -> Self {
        Self::Time(time)
    }
}

impl From<Moment> for v1::Moment {
    fn from(moment: Moment) -> Self {
        let moment = match moment {
            Moment::Revision(revision) => v1::moment::Moment::Revision(revision),
            Moment::Time(time) => {
                let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
                v1::moment::Moment::TimeMs(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
            }
        };
        Self { moment: Some(moment) }
    }
}

impl Client {
    /// A client with the same connections that gets, lists and explains the objects of a moment: a revision, or a [`SystemTime`].
    /// Secrets have no values there.
    ///
    /// # Errors
    /// As [`Client::read`]; the reason `Compacted` if no server keeps the moment, and `RevisionAhead` if it is in the future.
    pub async fn at(&self, moment: impl Into<Moment>) -> Result<Self, Error> {
        let request = v1::FindMomentRequest { at: Some(moment.into().into()) };
        let found = self.read_past(|channel| async move { HistoryClient::new(channel).find_moment(request).await });
        let mut client = self.clone();
        client.past = Some(found.await?);
        Ok(client)
    }

    /// For a client of the past: the revision and the time of the last batch that it sees.
    #[must_use]
    pub const fn moment(&self) -> Option<v1::FindMomentReply> {
        self.past
    }

    /// The field `at` for a request of this client.
    #[must_use]
    pub fn at_field(&self) -> Option<v1::Moment> {
        self.past.map(|past| Moment::Revision(past.revision).into())
    }

    /// Checks the revision of the reply to such a request.
    ///
    /// # Errors
    /// If the server has answered with the present. One of version 0.6.0 does that during an upgrade.
    pub fn check_moment(&self, revision: u64) -> Result<u64, Error> {
        match self.past {
            Some(past) if past.revision != revision => {
                Err(Error::Status(Status::unimplemented("a server is too old to read the past: finish the upgrade")))
            }
            _ => Ok(revision),
        }
    }

    /// The objects of the events with these revisions, before and after their batches. The revisions must rise.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn diff(&self, revisions: &[u64]) -> Result<Vec<v1::Difference>, Error> {
        let mut differences = Vec::new();
        while differences.len() < revisions.len() {
            differences.extend(self.diff_page(&revisions[differences.len()..]).await?);
        }
        Ok(differences)
    }

    /// The same for the first of the revisions, and at least one: for events whose objects should not all be in memory.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn diff_page(&self, revisions: &[u64]) -> Result<Vec<v1::Difference>, Error> {
        let is_lost = |item: &v1::Difference| item.unavailable == reason::COMPACTED;
        let mut page = self.diff_once(revisions).await?;
        // A server that has been away lacks a part of the past. So a page has only lost items, or none.
        for _ in 1..self.addresses().count() {
            if !is_lost(&page[0]) {
                break;
            }
            self.prefer_next();
            let lost = page.iter().take_while(|item| is_lost(item)).count();
            page = self.diff_once(&revisions[..lost]).await?;
        }
        page.truncate(page.iter().take_while(|item| is_lost(item) == is_lost(&page[0])).count());
        Ok(page)
    }

    async fn diff_once(&self, revisions: &[u64]) -> Result<Vec<v1::Difference>, Error> {
        let call = |channel| {
            let request = v1::DiffRequest { revisions: revisions.iter().copied().take(DIFF_PAGE).collect() };
            async move { HistoryClient::new(channel).max_decoding_message_size(REPLY_BYTES_MAX).diff(request).await }
        };
        Some(self.read(call).await?.items).filter(|items| !items.is_empty()).ok_or(Error::NoObject)
    }
}
