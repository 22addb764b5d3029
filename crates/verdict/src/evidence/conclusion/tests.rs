use consistency::Conclusion::{Right, Undecided, Wrong};
use consistency::{Entry, History, Level, Model};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::evidence::PodEvidence;

fn pod(name: &str) -> PodEvidence {
    let yes = Some(true);
    PodEvidence { pod: name.to_owned(), has_answered: yes, is_back: yes, is_read: yes, is_last_witness: false }
}

fn fault(verb: &'static str, effect: Effect) -> FaultEvidence {
    let pods = effect.is_possible().then(|| "db-0".to_owned()).into_iter().collect();
    FaultEvidence { verb, line: Some(7), port: None, effect, pods, period: (effect != Effect::Refused).then_some(1..2) }
}

fn complete() -> Evidence {
    Evidence {
        load: "w".to_owned(),
        writes: Writes { before: 9, during: 9, after: 9, timed_out: 25 },
        operations: 30,
        pods: vec![pod("db-0"), pod("db-1")],
        faults: vec![fault("crash", Effect::EndedProcess), fault("partition", Effect::HitPacket)],
        overwritten_keys: Vec::new(),
    }
}

fn right() -> Verdict {
    Verdict::new(Right, "kept".to_owned())
}

fn text(verdict: &Verdict) -> String {
    format!("{}; {}", verdict.sentence, verdict.evidence.join("; "))
}

type Removal = fn(&mut Evidence);

/// Each way to take evidence away, with its conclusion if nothing else is missing.
const REMOVALS: [(Removal, Conclusion, &str); 18] = [
    (|all| all.writes.before = 0, Right, "not covered: no write was acknowledged before the first fault"),
    (|all| all.writes.after = 0, Right, "not covered: no write was acknowledged after the faults"),
    (|all| all.writes = Writes { before: 0, during: 0, ..all.writes }, Undecided, "before the faults had ended"),
    (|all| all.writes = Writes { after: 0, during: 0, ..all.writes }, Undecided, "from the first fault on"),
    (|all| all.operations = 19, Undecided, "25 writes have timed out"),
    (|all| all.overwritten_keys.push(3), Right, "written before they were read: 3"),
    (|all| all.pods[1].has_answered = Some(false), Right, "no response came from db-1"),
    (|all| all.pods[1].is_back = Some(false), Right, "have not come back: db-1"),
    (|all| all.pods[1].is_read = Some(false), Right, "to have reached db-1"),
    (|all| all.faults.clear(), Right, "not covered: no fault was injected"),
    (|all| all.faults.iter_mut().for_each(|one| one.pods = ["tool".to_owned()].into()), Right, "load, only tool"),
    (|all| all.faults.fill(fault("crash", Effect::Refused)), Undecided, "line 7 did not take effect"),
    (|all| weaken(all, fault("crash", Effect::Refused)), Right, "not covered: the crash of line 7 did not"),
    (|all| weaken(all, fault("partition", Effect::NoPacket)), Right, "partition of line 7 has hit no packet"),
    (|all| weaken(all, FaultEvidence { port: Some(80), ..fault("loss", Effect::NoPacket) }), Undecided, "port 80"),
    (|all| weaken(all, fault("partition", Effect::Uncounted)), Right, "none were counted"),
    (|all| weaken(all, fault("partition", Effect::NoNetwork)), Undecided, "no networks of their own"),
    (|all| weaken(all, fault("rollout", Effect::NoEnd)), Right, "rollout of line 7 has ended no process"),
];

fn weaken(evidence: &mut Evidence, weaker: FaultEvidence) {
    if let Some(fault) = evidence.faults.iter_mut().find(|fault| fault.effect.is_certain()) {
        *fault = weaker;
    }
}

#[test]
fn each_missing_piece_is_named() {
    assert_eq!(complete().conclude(right()), right());
    for (remove, conclusion, words) in REMOVALS {
        let mut evidence = complete();
        remove(&mut evidence);
        let verdict = evidence.conclude(right());
        assert!(verdict.conclusion == conclusion && text(&verdict).contains(words), "{words}: {verdict:?}");
    }
}

#[test]
fn a_load_that_is_small_without_time_outs_passes() {
    let writes = Writes { timed_out: 8, ..complete().writes };
    assert_eq!(Evidence { operations: 8, writes, ..complete() }.conclude(right()), right());
}

proptest! {
    #[test]
    fn missing_evidence_never_passes_silently(
        removals in prop::collection::vec(0..REMOVALS.len(), 1..8),
        of_history in prop::sample::select(vec![Right, Wrong, Undecided]),
        is_only_loss: bool,
        is_last_witness: bool,
    ) {
        let mut evidence = complete();
        evidence.pods[1].is_last_witness = is_last_witness;
        for index in removals {
            REMOVALS[index].0(&mut evidence);
            let verdict = evidence.conclude(Verdict { is_only_loss, ..Verdict::new(of_history, String::new()) });
            prop_assert!([of_history, Undecided].contains(&verdict.conclusion));
            prop_assert!(verdict.conclusion != Right || text(&verdict).contains("not covered: "), "{:?}", evidence);
        }
    }
}

/// The behaviours of the test store in `tests/e2e/experiments`. Its primary is `db-0`, and its replica is `db-1`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Switch {
    Honest,
    Forgets,
    StartsSlowly,
    NeverStarts,
    StaysBehind,
    KeepsHole,
    ReadsStale,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Clients {
    InPod,
    /// The clients talk to the primary, and name it.
    InOtherPod,
    /// The clients reach the primary if it runs, and cannot name their server.
    BehindService,
}

/// Returns the history and the evidence that the store leaves under one fault.
fn observe(switch: Switch, fault: FaultEvidence, clients: Clients) -> (History, Evidence) {
    let has_restarted = fault.effect == Effect::EndedProcess;
    let is_down = has_restarted && matches!(switch, Switch::StartsSlowly | Switch::NeverStarts);
    let written: Vec<u64> = (1..=if is_down { 3 } else { 6 }).collect();
    let (primary, replica) = match switch {
        _ if is_down => (None, vec![1, 2]),
        Switch::Forgets if has_restarted => (Some(vec![4, 5, 6]), vec![4, 5, 6]),
        Switch::StaysBehind | Switch::ReadsStale if fault.effect.is_certain() => (Some(written.clone()), vec![1, 2, 3]),
        Switch::KeepsHole if fault.effect.is_certain() => (Some(written.clone()), vec![1, 2, 4, 5, 6]),
        _ => (Some(written.clone()), written.clone()),
    };
    let reached = match clients {
        Clients::InPod => vec![("db-0", primary), ("db-1", Some(replica))],
        Clients::BehindService if is_down => vec![("db-1", Some(replica))],
        Clients::InOtherPod | Clients::BehindService => vec![("db-0", primary)],
    };

    let (model, write) = if switch == Switch::ReadsStale { (Model::Register, "write") } else { (Model::Set, "add") };
    let mut entries: Vec<Entry> = Vec::new();
    let mut record = |server: &str, function: &str, value: Option<Value>| {
        for kind in ["invoke", if value.is_some() { "ok" } else { "fail" }] {
            let entry = json!({
                "process": 0, "type": kind, "f": function, "value": value, "time": entries.len() * 1_000_000_000,
                "final": function == "read",
                "client": if clients == Clients::InPod { server } else { "tool" },
                "server": (kind == "ok" && clients != Clients::BehindService).then_some(server),
            });
            entries.push(serde_json::from_value(entry).unwrap());
        }
    };
    written.iter().for_each(|value| record("db-0", write, Some(json!(value))));
    for (server, values) in reached.iter().cycle().take(12) {
        record(
            server,
            "read",
            values.as_ref().map(|all| if model == Model::Set { json!(all) } else { json!(all.last()) }),
        );
    }

    let of_pod = |name: &str| PodEvidence {
        has_answered: (clients == Clients::InPod).then_some(true),
        is_back: Some(!is_down || name != "db-0"),
        is_read: Some(clients != Clients::BehindService && reached.iter().any(|one| one.0 == name && one.1.is_some())),
        is_last_witness: is_down && name == "db-0",
        ..pod(name)
    };
    let writes = Writes { before: 3, after: written.len() - 3, ..Writes::default() };
    let evidence = Evidence { writes, pods: ["db-0", "db-1"].map(of_pod).into(), faults: vec![fault], ..complete() };
    (History::of(model, &entries).unwrap(), evidence)
}

#[test]
fn broken_stores_are_flagged_and_correct_ones_pass() {
    use Switch::{Forgets, Honest, KeepsHole, NeverStarts, ReadsStale, StartsSlowly, StaysBehind};
    let faults = [
        ("crash", Effect::EndedProcess),
        ("delete", Effect::EndedProcess),
        ("pause", Effect::RanProcess),
        ("partition", Effect::HitPacket),
        ("reset", Effect::BrokeConnection),
        ("partition", Effect::NoPacket),
        ("drain", Effect::NoEnd),
        ("kill", Effect::NoPod),
    ];
    for switch in [Honest, Forgets, StartsSlowly, NeverStarts, StaysBehind, KeepsHole, ReadsStale] {
        for (verb, effect) in faults {
            for clients in [Clients::InPod, Clients::InOtherPod, Clients::BehindService] {
                let (history, evidence) = observe(switch, fault(verb, effect), clients);
                let verdict = evidence.conclude(consistency::judge_operations(&history, 0, Level::Serializable));
                let is_complete = effect.is_certain() && clients == Clients::InPod;
                let expected = match switch {
                    Forgets if effect == Effect::EndedProcess => Wrong,
                    StartsSlowly | NeverStarts if effect == Effect::EndedProcess => Undecided,
                    StaysBehind if is_complete => Undecided,
                    KeepsHole | ReadsStale if is_complete => Wrong,
                    _ => Right,
                };
                let row = format!("{switch:?}, {verb}, {effect:?}, {clients:?}: {}", text(&verdict));
                assert_eq!(verdict.conclusion, expected, "{row}");
                assert!(expected != Right || verdict.not_covered.is_empty() == is_complete, "{row}");
            }
        }
    }
}
