//! The stored form never changes: one pinned line per event, and every decoded value equals the encoded one.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should stop")]

#[allow(dead_code, reason = "the tests of `api` use the rest")]
#[path = "../samples/mod.rs"]
mod samples;

use codec::{
    CodecError, EntryWriter, Record, Variants, decode, decode_entry, decode_history, decode_state, decode_strictly,
    encode, encode_history, encode_with_level, state_digest, template_hash,
};
use domain::event::{Batch, Event, Registration};
use domain::id::{Fence, Key, Ordinal, RequestId, Revision, Uid};
use domain::object::{LeftBehind, Node, Pod, WrittenVolume};
use domain::security::{PodSecurity, Sysctl};
use domain::spec::{ClaimTemplate, Template};
use domain::workload::WorkloadKind;
use domain::{AppliedBatch, Command, EventLevel, ObjectKind, Request, State};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt::{Debug, Write as _};
use std::path::Path;
use std::sync::Arc;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a String takes everything");
        text
    })
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("hex digits");
    (0..text.len()).step_by(2).map(digits).collect()
}

#[track_caller]
fn assert_comes_back<T: Record + PartialEq + Debug>(value: &T) {
    let bytes = encode(value);
    assert_eq!(Ok(value), decode_strictly::<T>(&bytes).as_ref());
}

#[test]
fn every_event_is_written_as_it_always_was() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/events.txt");
    let mut golden = std::fs::read_to_string(&path).unwrap_or_default();
    for line in golden.lines() {
        let (name, bytes) = line.split_once(' ').expect("a name and bytes");
        let event = decode_strictly::<Event>(&unhex(bytes)).unwrap();
        assert_eq!((name, bytes), (event.variant_name(), hex(&encode(&event)).as_str()), "written otherwise today");
    }
    let mut missing = Vec::new();
    for event in samples::events() {
        let line = format!("{} {}", event.variant_name(), hex(&encode(&event)));
        if golden.lines().any(|pinned| pinned == line) {
            continue;
        }
        // With UPDATE=1 lines are added, and never altered: a changed line would make written logs unreadable.
        match std::env::var_os("UPDATE") {
            Some(_) => writeln!(golden, "{line}").unwrap(),
            None => missing.push(line),
        }
    }
    assert!(missing.is_empty(), "not pinned in {}:\n{}", path.display(), missing.join("\n"));
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        #[expect(clippy::disallowed_methods, reason = "a developer asked for new lines")]
        std::fs::write(&path, golden).unwrap();
    }
}

#[test]
fn every_event_has_a_sample() {
    let sampled: BTreeSet<_> = samples::events().iter().map(Variants::variant_name).collect();
    assert_eq!(sampled, Event::NAMES.iter().copied().collect());
}

#[test]
fn every_value_comes_back() {
    samples::events().iter().for_each(assert_comes_back);
    samples::commands().into_iter().for_each(|command| {
        assert_comes_back(&Request {
            actor: "user".into(),
            caller: "user/1000".into(),
            id: Some(RequestId::new("r-1")),
            is_plain: false,
            expected: Some(Revision(0)),
            command: command.clone(),
        });
        assert_comes_back(&Request::new("user", command));
    });
    samples::from_agents().iter().for_each(assert_comes_back);
    samples::to_agents().iter().for_each(assert_comes_back);
    assert_comes_back(&samples::ledger_change());
    assert_comes_back(&Batch {
        is_plain: true,
        base: Revision(7),
        at_ms: 1_700_000_000_000,
        actor: "planner".into(),
        request: None,
        events: samples::events(),
        planned: 3,
        begins_term: true,
        caller: "token/anna".into(),
    });
    assert_comes_back(&Batch::default());
}

#[test]
fn a_snapshot_keeps_the_ids_of_plain_calls() {
    let mut state = State::default();
    for (base, is_plain) in [(0, true), (1, false)] {
        let request = Some(RequestId::new(&format!("r-{base}")));
        let events = vec![Event::TokensRequired];
        assert!(state.apply_batch(&Batch { at_ms: 7, request, is_plain, events, ..batch_at(base) }));
    }
    let decoded: State = decode(&encode(&state)).unwrap();
    let plain = domain::AppliedRequest { id: RequestId::new("r-0"), revision: Revision(1), at_ms: 7 };
    assert_eq!(decoded.requests.plain().collect::<Vec<_>>(), [&plain]);
}

fn batch_at(base: u64) -> Batch {
    let events = vec![Event::NodeCordoned { node: "n1".into() }];
    Batch { base: Revision(base), actor: "user".into(), events, ..Batch::default() }
}

#[test]
fn an_entry_of_many_batches_is_written_as_it_always_was() {
    let mut entry = EntryWriter::default();
    assert_eq!(entry.take(), None);
    entry.push(&batch_at(3));
    entry.push(&batch_at(4));
    let bytes = entry.take().unwrap();
    let pinned = "000a1108031a04757365722a07ca06040a026e310a1108041a04757365722a07ca06040a026e31";
    assert_eq!(hex(&bytes), pinned);
    assert_eq!(decode_entry(&bytes, EventLevel(0)), Ok(vec![batch_at(3), batch_at(4)]));
    assert_eq!((entry.len_bytes(), entry.take()), (0, None));
}

#[test]
fn an_entry_of_one_batch_is_read_as_it_was_written_at_first() {
    assert_eq!(decode_entry(&encode(&batch_at(3)), EventLevel(0)), Ok(vec![batch_at(3)]));
}

#[test]
fn a_version_that_knows_entries_of_one_batch_alone_refuses_one_of_many() {
    let mut entry = EntryWriter::default();
    entry.push(&batch_at(3));
    let refused = decode::<Batch>(&entry.take().unwrap());
    assert!(matches!(refused, Err(CodecError::Malformed(_))), "{refused:?}");
}

fn applied(batch: Batch) -> AppliedBatch {
    let (revision, subjects) = (Revision(batch.base.0 + 1), vec![None, Some(Uid(2))]);
    AppliedBatch { batch, revision, cluster: "c".into(), subjects, log_bytes: 9 }
}

fn history_of(batches: &[AppliedBatch]) -> Vec<Vec<u8>> {
    let mut pieces = Vec::new();
    let Ok(()) = encode_history(batches, |piece| {
        pieces.push(piece.to_vec());
        Ok::<(), Infallible>(())
    });
    pieces
}

#[test]
fn a_part_of_a_history_is_written_as_it_always_was() {
    let batches = [applied(batch_at(3)), applied(batch_at(4))];
    let bytes = history_of(&batches).concat();
    let pinned = "0a1e0a1108031a04757365722a07ca06040a026e3110041a0163200020032809";
    assert_eq!(hex(&bytes), [pinned, &pinned.replace("0803", "0804").replace("1004", "1005")].concat());
    assert_eq!(decode_history(&bytes), Ok(batches.to_vec()));
    let newer = [bytes, UNKNOWN_FIELD.to_vec()].concat();
    assert_eq!(decode_history(&newer), Err(CodecError::FieldUnknown { kind: "history", number: 127 }));
}

#[test]
fn a_large_part_of_a_history_is_written_in_pieces() {
    let events = vec![Event::NodeCordoned { node: "n".repeat(300_000).into() }];
    let batches: Vec<_> = (3..9).map(|base| applied(Batch { events: events.clone(), ..batch_at(base) })).collect();
    let pieces = history_of(&batches);
    assert_eq!(pieces.len(), 4, "two batches make a piece, and the last one is empty");
    assert_eq!(decode_history(&pieces.concat()), Ok(batches));
}

#[test]
fn every_command_and_message_has_a_sample() {
    fn names<T: Variants>(values: &[T]) -> BTreeSet<&'static str> {
        values.iter().map(Variants::variant_name).collect()
    }
    fn all<T: Variants>(_: &[T]) -> BTreeSet<&'static str> {
        T::NAMES.iter().copied().collect()
    }
    let (commands, up, down) = (samples::commands(), samples::from_agents(), samples::to_agents());
    assert_eq!(names(&commands), all(&commands));
    assert_eq!(names(&up), all(&up));
    assert_eq!(names(&down), all(&down));
}

#[test]
fn a_snapshot_is_the_state_with_its_indexes() {
    let mut state = samples::state();
    let left = LeftBehind {
        node: "n1".into(),
        at_ms: 5,
        volumes: [WrittenVolume { name: "disk".into(), handle: "pvc-1".into() }].into(),
    };
    state.left_behind.insert((Key::new("default", "web-2"), Uid(7)), left);
    samples::access_events().iter().filter(|event| !matches!(event, Event::AuthorityRemoved { .. })).for_each(
        |event| {
            state.apply(event);
        },
    );
    assert!(state.access.is_required && state.access.authorities.len() == 1 && 3 <= state.access.tokens.len());
    let back: State = decode(&encode(&state)).unwrap();
    assert_eq!(format!("{state:#?}"), format!("{back:#?}"));
    assert_eq!(state_digest(&state), state_digest(&back));
}

/// The sample state at a level, after the events that fill in fields of level 2.
fn state_at_level(level: EventLevel) -> State {
    let mut state = samples::state();
    let registration = Registration { info: [("address".into(), "10.0.0.1".into())].into(), ..Default::default() };
    let (volume, fence) = ("pv-1".into(), Fence(7));
    for event in [
        raised(level.0, level.version()),
        Event::NodeUpdated { node: "n1".into(), registration },
        Event::PodBound { pod: Key::new("default", "web-3"), node: "n1".into(), address: 2 },
        Event::VolumeAttached { volume, node: "n1".into(), fence },
        Event::RevisionTargeted {
            set: Key::new("default", "web"),
            revision: "web-2".into(),
            number: 2,
            is_collision: false,
        },
    ] {
        state.apply(&event);
    }
    state
}

#[test]
fn a_snapshot_has_notes_and_the_other_fields_of_level_2() {
    let mut state = state_at_level(EventLevel(2));
    assert_eq!(encode_with_level(&state).1, EventLevel(2));
    samples::notes().iter().chain(&samples::owners::additions()).for_each(|event| state.apply(event));
    samples::jobs::events().iter().for_each(|event| state.apply(event));
    assert!(
        !state.workloads[WorkloadKind::DaemonSet].is_empty()
            && !state.workloads[WorkloadKind::Job].is_empty()
            && !state.workloads[WorkloadKind::CronJob].is_empty()
    );
    assert!(
        !state.workloads[WorkloadKind::Deployment].is_empty()
            && !state.workloads[WorkloadKind::ReplicaSet].is_empty()
            && !state.stored.is_empty()
    );
    let back: State = decode_state(&encode(&state), EventLevel(2)).unwrap();
    assert_eq!(format!("{state:#?}"), format!("{back:#?}"));
}

#[test]
fn a_snapshot_at_level_1_has_no_field_of_level_2() {
    assert!(encode_with_level(&state_at_level(EventLevel(1))).1 <= EventLevel(1));
}

#[test]
fn notes_need_level_2() {
    assert!(samples::notes().iter().all(|event| encode_with_level(event).1 == EventLevel(2)));
}

#[test]
fn owners_stored_kinds_and_workloads_need_level_2() {
    assert!(samples::owners::events().iter().all(|event| encode_with_level(event).1 == EventLevel(2)));
    assert!(samples::owners::commands().iter().all(|command| encode_with_level(command).1 == EventLevel(2)));
}

#[test]
fn the_metadata_of_derived_endpoints_needs_level_4() {
    let details = domain::extra::Details { endpoints: "{}".to_owned().into(), ..Default::default() };
    assert_eq!(encode_with_level(&details).1, EventLevel(4));
    assert_comes_back(&details);
}

#[test]
fn the_alias_of_a_volume_needs_level_4() {
    let spec = domain::spec::VolumeSpec { alias: "archive@7".into(), ..Default::default() };
    assert_eq!(encode_with_level(&spec).1, EventLevel(4));
    assert_comes_back(&spec);
}

#[test]
fn csi_drivers_need_level_4() {
    let topology = [("zone".into(), "a".into())].into();
    let driver =
        domain::csi::NodeDriver { name: "disk.example.com".into(), node_id: "i-1".into(), topology, volumes_max: 8 };
    let registration = domain::event::Registration { csi_drivers: vec![driver], ..Default::default() };
    let spec = domain::spec::VolumeSpec { claim_uid: "7".into(), ..Default::default() };
    let details = domain::extra::Details { resize: "{}".to_owned().into(), ..Default::default() };
    for event in [
        Event::NodeUpdated { node: "n1".into(), registration },
        Event::VolumeCreated { volume: "v".into(), spec, labels: Default::default(), annotations: Default::default() },
        Event::DetailsChanged { kind: ObjectKind::PersistentVolumeClaim, object: Key::default(), details },
        Event::StoredRemoved { kind: domain::StoredKind::CSINode, object: Key::default() },
        Event::StoredRemoved { kind: domain::StoredKind::VolumeAttachment, object: Key::default() },
    ] {
        assert_eq!(encode_with_level(&event).1, EventLevel(4), "{event:?}");
        assert_comes_back(&event);
    }
}

#[test]
fn sysctls_ephemeral_volumes_and_deadlines_need_level_4() {
    let sysctls = vec![Sysctl { name: "net.ipv4.tcp_syncookies".into(), value: "1".into() }];
    for template in [
        Template { security: PodSecurity { sysctls, ..PodSecurity::default() }, ..Template::default() },
        Template {
            ephemeral: vec![ClaimTemplate { name: "scratch".into(), ..Default::default() }],
            ..Template::default()
        },
        Template { deadline_ms: 1_000, ..Template::default() },
    ] {
        assert_eq!(encode_with_level(&template).1, EventLevel(4));
        assert_comes_back(&template);
    }
}

#[test]
fn a_snapshot_keeps_rules_places_and_notices() {
    let mut state = samples::state();
    let (pod, uid) =
        state.pods.iter().find(|(_, pod)| pod.binding.is_some()).map(|(key, pod)| (key.clone(), pod.meta.uid)).unwrap();
    let events = vec![
        Event::RulesChanged {
            rules: domain::profile::Rules { admits_pods: false, ..domain::profile::Profile::Kubernetes.rules() },
        },
        Event::PodPlaceTaken { pod: pod.clone(), uid, predecessor: domain::id::Uid(1) },
        Event::PodPlaceKept { pod: pod.clone(), uid },
        Event::PodNoticed { pod, uid, notice: domain::notice::PodNotice::default() },
    ];
    state.apply_batch(&domain::event::Batch { base: state.revision, events, ..Default::default() });
    assert_eq!(state.places.len(), 1);
    assert_eq!(encode_with_level(&state).1, EventLevel(5));
    let back: State = decode(&encode(&state)).unwrap();
    assert_eq!((back.rules, &back.places, &back.pods), (state.rules, &state.places, &state.pods));
}

#[test]
fn a_snapshot_keeps_orphaned_revisions() {
    let mut state = samples::state();
    let set = state.sets.keys().next().unwrap().clone();
    state.event_level = EventLevel(6);
    for name in ["web-1", "web-2"] {
        state.apply(&Event::RevisionTargeted {
            set: set.clone(),
            revision: name.into(),
            number: 2,
            is_collision: false,
        });
    }
    state.apply(&Event::RevisionOrphaned { set, revision: "web-1".into() });
    assert!(state.stored.values().any(|orphan| orphan.facts.revision.is_some()));
    let back: State = decode(&encode(&state)).unwrap();
    assert_eq!((&back.sets, &back.stored), (&state.sets, &state.stored));
}

#[test]
fn commands_that_are_nested_too_deeply_are_refused() {
    let put = |inner, _| Command::Put { kind: ObjectKind::Pod, object: Key::default(), commands: vec![inner] };
    assert_comes_back(&(0..10).fold(Command::PassTime, put));
    let refused = decode::<Command>(&encode(&(0..100).fold(Command::PassTime, put)));
    assert_eq!(refused, Err(CodecError::TooDeep));
    assert!(!CodecError::TooDeep.needs_newer_version());
}

#[test]
fn an_unknown_kind_needs_a_newer_version() {
    let mut bytes = encode(&Event::DeletionRequested { kind: ObjectKind::Pod, object: Key::default() });
    let at = bytes.windows(3).position(|name| name == b"Pod").unwrap();
    bytes[at..at + 3].copy_from_slice(b"Toy");
    let refused = decode::<Event>(&bytes).unwrap_err();
    assert!(refused == CodecError::KindUnknown("Toy".to_owned()) && refused.needs_newer_version(), "{refused}");
}

#[test]
fn a_written_revision_needs_level_four() {
    for (kind, level) in [(domain::StoredKind::Role, 2), (domain::StoredKind::ControllerRevision, 4)] {
        assert_eq!(encode_with_level(&Event::StoredRemoved { kind, object: Key::default() }).1, EventLevel(level));
    }
}

#[test]
fn pods_of_a_snapshot_share_their_template() {
    let back: State = decode(&encode(&samples::state())).unwrap();
    let set = back.sets.get(&Key::new("default", "web")).unwrap();
    let pods: Vec<_> = back.pods.values().collect();
    assert!(2 <= pods.len());
    assert!(pods.iter().all(|pod| Arc::ptr_eq(&pod.template, &set.spec.template)));
}

#[test]
fn the_digest_does_not_depend_on_who_shares_a_template_with_whom() {
    let shared = samples::state();
    let mut apart = shared.clone();
    for (key, pod) in &shared.pods {
        let template = Arc::new((*pod.template).clone());
        apart.pods.insert(key.clone(), Arc::new(Pod { template, ..(**pod).clone() }));
    }
    assert_eq!(state_digest(&shared), state_digest(&apart));
    assert_ne!(state_digest(&shared), state_digest(&State::default()));
}

#[test]
fn a_template_is_digested_without_its_digest() {
    let template = samples::template();
    let hash = template_hash(&template);
    assert_eq!(hash, template_hash(&Template { hash, ..template.clone() }));
    assert_eq!(hash, template_hash(&Template { spelling: "{}".to_owned().into(), ..template.clone() }));
    assert_ne!(hash, template_hash(&Template { grace_ms: 1, ..template }));
    // Pinned: another number would roll every set at the next upgrade.
    assert_eq!(template_hash(&Template::default()), 0xcbf2_9ce4_8422_2325);
    assert_eq!(template_hash(&samples::template()), samples::TEMPLATE_HASH);
}

#[test]
fn defaults_cost_nothing_and_options_keep_their_zero() {
    assert_eq!(encode(&Batch::default()), Vec::<u8>::new());
    let scaled = Event::SetScaled { set: Key::default(), replicas: 0 };
    assert_eq!(hex(&encode(&scaled)), "6200");
    assert_comes_back(&scaled);
    let command =
        domain::Command::ScaleSet { set: Key::default(), replicas: 0, current: Some(0), force_unready: false };
    assert_comes_back(&Request {
        actor: "".into(),
        caller: "".into(),
        id: Some(RequestId::new("")),
        is_plain: false,
        expected: None,
        command,
    });
}

/// Field 127 with two bytes.
const UNKNOWN_FIELD: [u8; 5] = [0xfa, 0x07, 0x02, 0xff, 0xff];

#[test]
fn unknown_fields_are_refused_in_events_and_skipped_in_messages_of_agents() {
    let batch = Batch { at_ms: 5, ..Batch::default() };
    let bytes = [encode(&batch), UNKNOWN_FIELD.to_vec()].concat();
    let refused = CodecError::FieldUnknown { kind: "Batch", number: 127 };
    assert_eq!(decode_entry(&bytes, EventLevel::NEWEST), Err(refused.clone()));
    assert_eq!(refused.to_string(), "Batch has no field 127: it was written by a newer version");
    assert!(refused.needs_newer_version() && !CodecError::CutShort.needs_newer_version());
    assert_eq!(decode(&bytes), Ok(batch));

    let newer = decode::<Event>(&[0xfa, 0x07, 0x00]);
    assert_eq!(newer, Err(CodecError::VariantUnknown { kind: "Event", number: 127 }));
    assert_eq!(decode::<Event>(&[]), Err(CodecError::Missing { kind: "Event" }));
}

#[test]
fn unknown_fields_are_refused_at_any_depth() {
    // `SetScaled` with a key that has an unknown field.
    let field = |number: u8, bytes: &[u8]| [&[number << 3 | 2, u8::try_from(bytes.len()).unwrap()], bytes].concat();
    let event = field(12, &field(1, &UNKNOWN_FIELD));
    assert_eq!(decode_strictly::<Event>(&event), Err(CodecError::FieldUnknown { kind: "Key", number: 127 }));
    assert_eq!(decode(&event), Ok(Event::SetScaled { set: Key::default(), replicas: 0 }));
}

fn raised(level: u32, version: &str) -> Event {
    Event::EventLevelRaised { level: EventLevel(level), version: version.into() }
}

#[test]
fn an_entry_needs_the_level_of_its_newest_event() {
    let mut entry = EntryWriter::default();
    entry.push(&batch_at(3));
    assert_eq!(entry.level(), EventLevel(0));
    entry.push(&Batch { events: vec![raised(1, "0.2.0")], ..batch_at(4) });
    entry.push(&batch_at(5));
    assert_eq!(entry.level(), EventLevel(1));
    entry.take().unwrap();
    assert_eq!(entry.level(), EventLevel(0));
    let command = Command::RaiseEventLevel { level: EventLevel(1) };
    assert_eq!(encode_with_level(&command), (encode(&command), EventLevel(1)));
}

#[test]
fn an_event_level_that_is_not_known_is_refused_with_the_version_that_is_needed() {
    let refused = CodecError::LevelUnknown { level: EventLevel(2), version: "0.3.0".to_owned() };
    assert_eq!(refused.to_string(), "the cluster has events of level 2, which need version 0.3.0 or newer");
    let mut entry = EntryWriter::default();
    entry.push(&Batch { events: vec![raised(2, "0.3.0")], ..batch_at(3) });
    let mut bytes = entry.take().unwrap();
    assert_eq!(decode_entry(&bytes, EventLevel(2)).map(|batches| batches.len()), Ok(1));
    // After it, the entry may have anything.
    bytes.extend(UNKNOWN_FIELD);
    assert_eq!(decode_entry(&bytes, EventLevel(1)), Err(refused));
}

#[test]
fn a_snapshot_says_its_event_level_first_unless_it_is_0() {
    let state = samples::state();
    assert_eq!(state.event_level, EventLevel(0));
    let mut raised = state.clone();
    raised.event_level = EventLevel(1);
    let (bytes, raised_bytes) = (encode(&state), encode(&raised));
    assert!(raised_bytes.ends_with(&bytes), "the rest is the same");
    assert_eq!(decode_state(&bytes, EventLevel(0)).map(|state| state.event_level), Ok(EventLevel(0)));
    assert_eq!(decode_state(&raised_bytes, EventLevel(1)).map(|state| state.event_level), Ok(EventLevel(1)));
    let refused = CodecError::LevelUnknown { level: EventLevel(1), version: EventLevel(1).version().to_owned() };
    let newer = [raised_bytes, UNKNOWN_FIELD.to_vec()].concat();
    assert_eq!(decode_state(&newer, EventLevel(0)).map(|_| ()), Err(refused));
    let unknown = CodecError::FieldUnknown { kind: "State", number: 127 };
    assert_eq!(decode_state(&newer, EventLevel(1)).map(|_| ()), Err(unknown));
}

#[test]
fn a_node_and_a_registration_that_list_ended_boots_are_read_all_the_same() {
    let ended =
        |field: u8, boot: &str| [&[field << 3 | 2, u8::try_from(boot.len()).unwrap()], boot.as_bytes()].concat();
    let node = Node { is_cordoned: true, boot_id: "boot-2".into(), ..Node::default() };
    let node_bytes = [encode(&node), ended(15, "boot-0"), ended(15, "boot-1")].concat();
    assert_eq!(decode_strictly(&node_bytes), Ok(node));
    let registration = Registration { boot_id: "boot-2".into(), ..Registration::default() };
    let registration_bytes = [encode(&registration), ended(9, "boot-0"), ended(9, "boot-1")].concat();
    assert_eq!(decode_strictly(&registration_bytes), Ok(Registration { former_boot: "boot-1".into(), ..registration }));
}

#[test]
fn long_messages_have_long_lengths() {
    let leftovers = (0..100_000).map(domain::id::Uid).collect();
    assert_comes_back(&Event::NodeReturned { node: "n1".into(), leftovers });
    assert_comes_back(&Event::PodCreated {
        set: Key::new("default", &"x".repeat(122)),
        ordinal: Ordinal(u32::MAX),
        revision: "x".repeat(20_000).into(),
        claims: Vec::new(),
    });
}

proptest! {
    #[test]
    fn damaged_bytes_never_panic(at in 0_usize..100_000, byte: u8, cut in 0_usize..100_000) {
        let mut bytes = encode(&Batch { events: samples::events(), ..Batch::default() });
        let (at, cut) = (at % bytes.len(), cut % bytes.len());
        bytes[at] = byte;
        let _ = decode::<Batch>(&bytes);
        let _ = decode::<Batch>(&bytes[..cut]);
        let _ = decode::<State>(&bytes);
    }

    #[test]
    fn any_bytes_never_panic(bytes: Vec<u8>) {
        let _ = decode::<Batch>(&bytes);
        let _ = decode_entry(&bytes, EventLevel::NEWEST);
        let _ = decode_history(&bytes);
        let _ = decode::<Event>(&bytes);
        let _ = decode_state(&bytes, EventLevel::NEWEST);
    }

    #[test]
    fn numbers_come_back(exit: i32, large: u64, small: u32) {
        let mut status = samples::pod_status();
        status.containers[0].last_exit = Some(exit);
        status.containers[0].pid = small;
        status.started_at_ms = large;
        let event = Event::PodReported { pod: Key::default(), uid: domain::id::Uid(large), status };
        prop_assert_eq!(&event, &decode::<Event>(&encode(&event)).unwrap());
    }
}

#[test]
fn small_records_count_with_their_memory() {
    let container = domain::spec::Container::default();
    let template = Arc::new(Template { containers: vec![container.clone(); 1_000], ..Template::default() });
    let memory = 1_000 * size_of_val(&container);
    assert!(encode(&*template).len() < memory / 32 && codec::size_in_memory(&*template) >= memory);

    let mut state = State::default();
    state.pods.insert(Key::new("default", "one"), Arc::new(Pod { template, ..Pod::default() }));
    let within = |room| codec::decode_state_within(&encode(&state), EventLevel::NEWEST, room).map(drop);
    assert_eq!([within(memory / 2), within(4 * memory)], [Err(CodecError::TooLarge), Ok(())]);
}
