//! `History.Diff`: the objects of events, before and after their batches.

use crate::registry::{Context, PastReader, Registry, check_role};
use access::Caller;
use api::kinds::{EVENT, Verb};
use api::{ApiError, reason, v1};
use domain::id::Revision;
use domain::revisions_of;
use prost::Message as _;
use resources::changes;
use server_store::past::{Past, PastError, Recent, Replay, Target};
use std::time::{Duration, Instant};

const REVISIONS_MAX: usize = 10_000;
/// A reply ends with the difference that brings it to this size, or to this time. Other reads of the past wait meanwhile.
const REPLY_BYTES: usize = 1 << 20;
const REPLY_TIME: Duration = Duration::from_millis(300);

pub(super) async fn find(
    registry: &Registry,
    context: Context,
    v1::DiffRequest { revisions }: v1::DiffRequest,
) -> Result<v1::DiffReply, ApiError> {
    check_role(&context.caller, Verb::Get, &EVENT)?;
    if REVISIONS_MAX < revisions.len() {
        let rule = format!("may have {REVISIONS_MAX} entries, and has {}", revisions.len());
        return Err(ApiError::invalid("revisions", &rule));
    }
    let last = revisions.last().filter(|_| revisions[0] != 0 && revisions.is_sorted_by(|one, next| one < next));
    let last = last.ok_or_else(|| ApiError::invalid("revisions", "must have revisions of events, in rising order"))?;
    registry.reach(Target::Containing(Revision(*last)), false, context.deadline).await?;
    let search = Search { reader: registry.past().clone(), caller: context.caller, revisions, items: Vec::new() };
    registry.past().read(move |past, recent| search.run(past, recent)).await
}

struct Search {
    reader: PastReader,
    caller: Caller,
    revisions: Vec<u64>,
    /// One for each of the first revisions.
    items: Vec<v1::Difference>,
}

impl Search {
    fn run(mut self, past: &Past, recent: &Recent) -> Result<v1::DiffReply, PastError> {
        let (began_at, mut replay, mut bytes) = (Instant::now(), None, 0);
        while let Some(&revision) = self.revisions.get(self.items.len())
            && (self.items.is_empty() || bytes < REPLY_BYTES && began_at.elapsed() < REPLY_TIME)
        {
            match self.add_batch(&mut replay, Revision(revision), REPLY_BYTES - bytes, past, recent) {
                Ok(added) => bytes += added,
                Err(PastError::Compacted { oldest }) => {
                    let rest = &self.revisions[self.items.len()..];
                    let lost = &rest[..rest.partition_point(|one| *one <= oldest.revision.0).max(1)];
                    self.items.extend(lost.iter().map(|one| unavailable(*one, reason::COMPACTED)));
                    replay = None;
                }
                Err(error) => return Err(error),
            }
        }
        replay.iter().for_each(|replay| past.remember(replay));
        Ok(v1::DiffReply { items: self.items })
    }

    /// Adds the wanted differences in the batch of a revision, as far as there is room, and returns their size.
    fn add_batch(
        &mut self,
        replay: &mut Option<Replay>,
        revision: Revision,
        room: usize,
        past: &Past,
        recent: &Recent,
    ) -> Result<usize, PastError> {
        let earlier = Revision(revision.0 - 1);
        let replay = match replay {
            Some(replay) => past.advance(replay, earlier, recent).map(|()| replay)?,
            None => replay.insert(past.seek(Target::NotBeyond(earlier), recent)?),
        };
        let before = replay.state().clone();
        let batch = past.step(replay, recent)?.expect("invariant: the server has reached the revision");
        let (events, after, mut bytes) = (Vec::from_iter(revisions_of(&batch)), replay.state(), 0);
        while let Some(&revision) = self.revisions.get(self.items.len()).filter(|one| **one <= after.revision.0)
            && bytes < room
        {
            let event = events[events.partition_point(|(own, _)| own.0 < revision)];
            let transition = changes::of_event(self.reader.definitions(), event, [&before, after]);
            let item = match transition.resource().map(|one| check_role(&self.caller, Verb::Get, &one.row)) {
                // A roll call has skipped it.
                _ if event.0.0 != revision => unavailable(revision, reason::COMPACTED),
                Some(Err(refusal)) => unavailable(revision, refusal.reason()),
                _ => v1::Difference { revision, batch_revision: after.revision.0, ..transition.difference() },
            };
            bytes += item.encoded_len();
            self.items.push(item);
        }
        Ok(bytes)
    }
}

fn unavailable(revision: u64, reason: &str) -> v1::Difference {
    v1::Difference { revision, unavailable: reason.to_owned(), ..v1::Difference::default() }
}
