//! A snapshot: the whole state without its indexes, with each template written once. It may be as large as the memory
//! allows, so it is written in pieces, and decoded by two threads.

use super::texts::{RecentTexts, Texts};
use super::wire::{Decoder, Encoder, Field, Value, write_entry};
use super::{CodecError, Record};
use domain::id::Key;
use domain::object::Pod;
use domain::spec::Template;
use domain::workload::ByKind;
use domain::workload::WorkloadKind;
use domain::{EventLevel, PodIndex, Requests, State};
use imbl::OrdMap;
use std::convert::Infallible;
use std::sync::Arc;

/// The field number of the pods.
const PODS: u32 = 5;

/// The field number of the templates. They come last, because only then are all of them known.
const TEMPLATE: u32 = 15;

/// The first bytes of a snapshot if the event level is not 0. The released program knows no levels and skips unknown fields,
/// so it would misread the snapshot. To it, these bytes are a template with a volume whose source has an unknown kind: it
/// refuses the snapshot, because it "was written by a newer version".
const RAISED: &[u8] = &[0x7a, 7, 0x52, 5, 0x12, 3, 0xfa, 0x07, 0];

/// The field number of the event level. It comes right after these bytes,
const LEVEL: u32 = 19;
/// and after it the first version of the program that knows the level.
const VERSION: u32 = 20;

/// The field number of the identity of the cluster. There is none before event level 1.
const IDENTITY: u32 = 28;

/// The field number of the pods that only a user called dead. There are none before event level 1.
const LEFT_BEHIND: u32 = 21;

/// The field number of the data for roll calls. There is none before event level 1.
const PAST: u32 = 23;

/// The field number of the tokens and the authorities. There are none before event level 1.
const ACCESS: u32 = 22;

/// The field number of the namespaces. There are none before event level 2.
const NAMESPACES: u32 = 29;
/// The same of deployments, replica sets, and the objects of the stored kinds.
const DEPLOYMENTS: u32 = 30;
const REPLICA_SETS: u32 = 31;
const STORED: u32 = 32;
/// The field number of the revision that raised the event level to 2.
const LEVEL_TWO_SINCE: u32 = 40;

/// The field numbers of the rules, and of the places of pods. There are none before event level 5.
const RULES: u32 = 60;
const PLACES: u32 = 61;

/// The field number of the plain calls that are remembered. There are none before event level 6.
const PLAIN_REQUESTS: u32 = 62;

/// The field numbers of daemon sets, jobs and cron jobs.
const DAEMON_SETS: u32 = 50;
const JOBS: u32 = 51;
const CRON_JOBS: u32 = 52;
/// The fields of the workloads, in the order in which they are written.
const WORKLOADS: [(WorkloadKind, u32); WorkloadKind::ALL.len()] = [
    (WorkloadKind::Deployment, DEPLOYMENTS),
    (WorkloadKind::DaemonSet, DAEMON_SETS),
    (WorkloadKind::Job, JOBS),
    (WorkloadKind::CronJob, CRON_JOBS),
    (WorkloadKind::ReplicaSet, REPLICA_SETS),
];

/// The target size of a piece; a single object may make it larger.
pub(super) const PIECE_BYTES: usize = 1 << 20;

/// A smaller snapshot is decoded faster than a second thread starts.
const PARALLEL_BYTES_MIN: usize = 1 << 20;

/// Encodes a state in pieces and passes each to `take`, because the whole encoding would need as much memory as the
/// state.
///
/// # Errors
/// The first error of `take`.
pub fn encode_in_pieces<E>(state: &State, mut take: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    let mut out = Encoder::with_capacity(PIECE_BYTES);
    encode(state, &mut out, |out| take_piece(out, &mut take))?;
    take(out.as_bytes())
}

/// Passes the bytes to `take` and removes them, if they are enough for a piece.
pub(super) fn take_piece<E>(out: &mut Encoder, take: &mut impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    if PIECE_BYTES / 2 < out.len_bytes() {
        take(out.as_bytes())?;
        out.clear();
    }
    Ok(())
}

/// Encodes a state, and calls `written` after each object, which may take the bytes out of `out`.
fn encode<E>(
    state: &State,
    out: &mut Encoder,
    mut written: impl FnMut(&mut Encoder) -> Result<(), E>,
) -> Result<(), E> {
    if state.event_level != EventLevel::default() {
        out.raw(RAISED);
        state.event_level.write_field(LEVEL, out);
        out.bytes(VERSION, state.event_level.version().as_bytes());
    }
    out.begin_templates();
    state.revision.write_field(1, out);
    state.at_ms.write_field(2, out);
    state.cluster.write_field(3, out);
    state.identity.write_field(IDENTITY, out);
    encode_map(&state.sets, 4, out, &mut written)?;
    encode_map(&state.pods, PODS, out, &mut written)?;
    encode_map(&state.claims, 6, out, &mut written)?;
    encode_map(&state.volumes, 7, out, &mut written)?;
    state.classes.write_field(8, out);
    encode_map(&state.services, 9, out, &mut written)?;
    encode_map(&state.nodes, 10, out, &mut written)?;
    encode_map(&state.node_incarnations, 11, out, &mut written)?;
    let mut requests: Vec<_> = state.requests.iter().map(|(request, at)| (request.clone(), at)).collect();
    requests.sort_unstable();
    requests.write_field(12, out);
    for request in state.requests.plain() {
        request.write(PLAIN_REQUESTS, out);
        written(out)?;
    }
    state.budgets.write_field(13, out);
    state.servers.write_field(16, out);
    state.founders.write_field(17, out);
    state.last_server.write_field(18, out);
    state.past.write_field(PAST, out);
    state.left_behind.write_field(LEFT_BEHIND, out);
    state.access.write_field(ACCESS, out);
    state.rules.write_field(RULES, out);
    state.places.write_field(PLACES, out);
    state.level_two_since.write_field(LEVEL_TWO_SINCE, out);
    encode_map(&state.namespaces, NAMESPACES, out, &mut written)?;
    for (kind, number) in WORKLOADS {
        encode_map(&state.workloads[kind], number, out, &mut written)?;
    }
    encode_map(&state.stored, STORED, out, &mut written)?;
    encode_map(&state.configs, 14, out, &mut written)?;
    for template in out.end_templates() {
        out.bytes(TEMPLATE, &template);
        written(out)?;
    }
    Ok(())
}

fn encode_map<K: Value + Ord, V: Value, E>(
    map: &OrdMap<K, V>,
    field: u32,
    out: &mut Encoder,
    written: &mut impl FnMut(&mut Encoder) -> Result<(), E>,
) -> Result<(), E> {
    for (key, value) in map {
        write_entry(key, value, field, out);
        written(out)?;
    }
    Ok(())
}

impl Record for State {
    fn encode_fields(&self, out: &mut Encoder) {
        let Ok(()) = encode(self, out, |_| Ok::<(), Infallible>(()));
    }

    fn decode_fields(input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        let (whole, texts) = (input.rest(), Texts::default());
        let bytes = whole.strip_prefix(RAISED).unwrap_or(whole);
        // Each thread has its own cache.
        let recent = || RecentTexts::new(Some(&texts), bytes.len());
        let room = input.room();
        let decoder = || Decoder::new(bytes).strict().within(room);
        let templates = templates(decoder().with_texts(&recent()))?;
        let read_pods = || pods(decoder().with_texts(&recent()).with_templates(&templates));
        let read_rest = || all_but_pods(decoder().with_texts(&recent()).with_templates(&templates));
        let (pods, rest) = if bytes.len() < PARALLEL_BYTES_MIN {
            (read_pods(), read_rest())
        } else {
            std::thread::scope(|scope| {
                let pods = scope.spawn(read_pods);
                let rest = read_rest();
                (pods.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), rest)
            })
        };
        let ((pods, index), mut state) = (pods?, rest?);
        state.pods = pods;
        state.reindex(index);
        Ok(state)
    }
}

/// Decodes a snapshot for a program that knows events up to this level.
///
/// # Errors
/// If the bytes are not a snapshot, or were written by a newer version.
pub fn decode_state(snapshot: &[u8], known: EventLevel) -> Result<State, CodecError> {
    decode_snapshot(Decoder::new(snapshot), known)
}

/// Decodes a snapshot from outside of the cluster. A few bytes can stand for a large record, so the records may take only `bytes_max`.
///
/// # Errors
/// As [`decode_state`], and if the records take more.
pub fn decode_state_within(snapshot: &[u8], known: EventLevel, bytes_max: usize) -> Result<State, CodecError> {
    decode_snapshot(Decoder::new(snapshot).within(Some(&bytes_max.into())), known)
}

fn decode_snapshot(mut input: Decoder<'_>, known: EventLevel) -> Result<State, CodecError> {
    if let Some(raised) = input.rest().strip_prefix(RAISED) {
        check_level(Decoder::new(raised), known)?;
    }
    State::decode_fields(&mut input)
}

/// Decodes only the revision and the time of a snapshot.
///
/// # Errors
/// If the bytes are not a snapshot.
pub fn decode_revision_and_time(snapshot: &[u8]) -> Result<(domain::id::Revision, u64), CodecError> {
    let (mut input, mut revision, mut at_ms) = (Decoder::new(snapshot), None, None);
    while let Some((number, wire)) = input.key()? {
        match number {
            1 => Field::read_field(&mut revision, wire, &mut input)?,
            2 => Field::read_field(&mut at_ms, wire, &mut input)?,
            _ => input.skip(number, wire)?,
        }
    }
    Ok((Field::finish(revision)?, Field::finish(at_ms)?))
}

/// Reads only the level and its version, because the rest may have unknown fields.
fn check_level(mut input: Decoder<'_>, known: EventLevel) -> Result<(), CodecError> {
    let (mut level, mut version) = (None, None);
    while let Some((number, wire)) = input.key()? {
        match number {
            LEVEL => Field::read_field(&mut level, wire, &mut input)?,
            VERSION => Field::read_field(&mut version, wire, &mut input)?,
            _ => break,
        }
    }
    let level: EventLevel = Field::finish(level)?;
    if known < level {
        return Err(CodecError::LevelUnknown { level, version: Field::finish(version)? });
    }
    Ok(())
}

/// Decodes only the templates, and skips all other objects.
fn templates(mut input: Decoder<'_>) -> Result<Vec<Arc<Template>>, CodecError> {
    let mut templates = Vec::new();
    while let Some((number, wire)) = input.key()? {
        match number {
            TEMPLATE => templates.push(Arc::new(Template::read(wire, &mut input)?)),
            _ => input.skip(number, wire)?,
        }
    }
    Ok(templates)
}

/// Decodes only the pods, which take half of the time.
fn pods(mut input: Decoder<'_>) -> Result<(OrdMap<Key, Arc<Pod>>, PodIndex), CodecError> {
    let mut pods: Option<Vec<_>> = None;
    while let Some((number, wire)) = input.key()? {
        match number {
            PODS => Field::read_field(&mut pods, wire, &mut input)?,
            _ => input.skip(number, wire)?,
        }
    }
    let pods = domain::packed(pods.unwrap_or_default());
    let index = PodIndex::new(&pods);
    Ok((pods, index))
}

#[allow(clippy::too_many_lines, reason = "a table")]
fn all_but_pods(mut input: Decoder<'_>) -> Result<State, CodecError> {
    let (mut revision, mut at_ms, mut cluster, mut identity) = (None, None, None, None);
    let (mut sets, mut claims, mut volumes) = (None, None::<Vec<_>>, None::<Vec<_>>);
    let (mut classes, mut services, mut budgets, mut nodes) = (None, None, None, None);
    let (mut servers, mut founders, mut last_server) = (None, None, None);
    let (mut node_incarnations, mut requests, mut configs, mut past) = (None, None, None, None);
    let (mut rules, mut places) = (None, None);
    let (mut event_level, mut left_behind, mut access, mut namespaces) = (None, None, None, None);
    let mut workloads: ByKind<Option<_>> = ByKind::default();
    let mut stored = None;
    let mut plain_requests = None;
    let mut level_two_since = None;
    while let Some((number, wire)) = input.key()? {
        match number {
            // They are decoded separately.
            PODS | TEMPLATE => input.skip(number, wire)?,
            1 => Field::read_field(&mut revision, wire, &mut input)?,
            2 => Field::read_field(&mut at_ms, wire, &mut input)?,
            3 => Field::read_field(&mut cluster, wire, &mut input)?,
            IDENTITY => Field::read_field(&mut identity, wire, &mut input)?,
            4 => Field::read_field(&mut sets, wire, &mut input)?,
            6 => Field::read_field(&mut claims, wire, &mut input)?,
            7 => Field::read_field(&mut volumes, wire, &mut input)?,
            8 => Field::read_field(&mut classes, wire, &mut input)?,
            9 => Field::read_field(&mut services, wire, &mut input)?,
            10 => Field::read_field(&mut nodes, wire, &mut input)?,
            11 => Field::read_field(&mut node_incarnations, wire, &mut input)?,
            12 => Field::read_field(&mut requests, wire, &mut input)?,
            PLAIN_REQUESTS => Field::read_field(&mut plain_requests, wire, &mut input)?,
            13 => Field::read_field(&mut budgets, wire, &mut input)?,
            16 => Field::read_field(&mut servers, wire, &mut input)?,
            17 => Field::read_field(&mut founders, wire, &mut input)?,
            18 => Field::read_field(&mut last_server, wire, &mut input)?,
            14 => Field::read_field(&mut configs, wire, &mut input)?,
            LEVEL => Field::read_field(&mut event_level, wire, &mut input)?,
            // Only a program that does not know the level needs it.
            VERSION => input.skip(number, wire)?,
            PAST => Field::read_field(&mut past, wire, &mut input)?,
            LEFT_BEHIND => Field::read_field(&mut left_behind, wire, &mut input)?,
            RULES => Field::read_field(&mut rules, wire, &mut input)?,
            PLACES => Field::read_field(&mut places, wire, &mut input)?,
            ACCESS => Field::read_field(&mut access, wire, &mut input)?,
            LEVEL_TWO_SINCE => Field::read_field(&mut level_two_since, wire, &mut input)?,
            NAMESPACES => Field::read_field(&mut namespaces, wire, &mut input)?,
            DEPLOYMENTS => Field::read_field(&mut workloads[WorkloadKind::Deployment], wire, &mut input)?,
            DAEMON_SETS => Field::read_field(&mut workloads[WorkloadKind::DaemonSet], wire, &mut input)?,
            JOBS => Field::read_field(&mut workloads[WorkloadKind::Job], wire, &mut input)?,
            CRON_JOBS => Field::read_field(&mut workloads[WorkloadKind::CronJob], wire, &mut input)?,
            REPLICA_SETS => Field::read_field(&mut workloads[WorkloadKind::ReplicaSet], wire, &mut input)?,
            STORED => Field::read_field(&mut stored, wire, &mut input)?,
            _ => input.unknown("State", number, wire)?,
        }
    }
    let mut state = State::default();
    state.revision = Field::finish(revision)?;
    state.at_ms = Field::finish(at_ms)?;
    state.cluster = Field::finish(cluster)?;
    state.identity = Field::finish(identity)?;
    state.sets = Field::finish(sets)?;
    state.claims = domain::packed(claims.unwrap_or_default());
    state.volumes = domain::packed(volumes.unwrap_or_default());
    state.classes = Field::finish(classes)?;
    state.services = Field::finish(services)?;
    state.nodes = Field::finish(nodes)?;
    state.node_incarnations = Field::finish(node_incarnations)?;
    state.requests = Requests::restored(Field::finish(requests)?, Field::finish(plain_requests)?);
    state.budgets = Field::finish(budgets)?;
    state.servers = Field::finish(servers)?;
    state.founders = Field::finish(founders)?;
    state.last_server = Field::finish(last_server)?;
    state.past = Field::finish(past)?;
    state.configs = Field::finish(configs)?;
    state.event_level = Field::finish(event_level)?;
    state.left_behind = Field::finish(left_behind)?;
    state.rules = Field::finish(rules)?;
    state.places = Field::finish(places)?;
    state.access = Field::finish(access)?;
    state.level_two_since = Field::finish(level_two_since)?;
    state.namespaces = Field::finish(namespaces)?;
    for kind in WorkloadKind::ALL {
        state.workloads[kind] = Field::finish(workloads[kind].take())?;
    }
    state.stored = Field::finish(stored)?;
    Ok(state)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode;

    #[test]
    fn the_released_program_refuses_a_snapshot_with_a_raised_event_level() {
        let mut state = State::default();
        state.event_level = EventLevel(1);
        // This is the first thing that the released program does with a snapshot.
        let refused = templates(Decoder::new(&encode(&state))).map(|_| ());
        assert_eq!(refused, Err(CodecError::VariantUnknown { kind: "LocalSource", number: 127 }));
        assert_eq!(templates(Decoder::new(&encode(&State::default()))), Ok(Vec::new()));
    }
}
