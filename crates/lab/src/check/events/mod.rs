//! The events of a check. `list.rs` defines each one, out of `requirements.rs` and the steps of `script.rs`. The longer scripts
//! are in `basic.rs`, `thorough.rs`, `upgrade.rs` and `operator.rs`.

mod basic;
mod list;
mod operator;
mod requirements;
mod script;
#[cfg(test)]
mod script_tests;
mod thorough;
mod upgrade;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;

use clap::ValueEnum;
use clap::builder::PossibleValue;
use console::error::CliError;
use futures_util::future::LocalBoxFuture;
use runner::Ability;
use scenario::planned::PlannedStep;
use serde::{Serialize, Serializer};

use self::requirements::Requirement;
use self::script::Script;
pub(super) use self::script::play;
use super::discovery::Target;

/// Something that happens to a release in production. Events are ordered as the rows of the table.
#[derive(Clone, Copy)]
pub(super) struct Event(&'static Definition);

struct Definition {
    /// Its name in `--events`, in `--accept` and in the results.
    name: &'static str,
    /// The title of its row. `{pod}` becomes "the primary", or what the release has in its place.
    title: &'static str,
    /// Whether only `--thorough` and `--events` try it.
    is_thorough: bool,
    /// What it needs of the cluster. `None` if it only changes the objects of the release.
    ability: Option<Ability>,
    /// If several are not met, the table names the first.
    requirements: &'static [Requirement],
    length: Length,
    /// How often it is tried while it passes quickly. What a crash or a power loss costs depends on the program's last flush.
    quick_runs: u32,
    /// Such an event has no row for a release without an operator, unless the user has named it.
    hits_operator: bool,
    /// If its steps hit no pod with data, it counts as not tried, for this reason. Without a reason, the row is undecided.
    reason_for_miss: Option<&'static str>,
    /// Executes its steps. The runner then ends the faults, waits for the recovery, and judges the run.
    script: for<'a> fn(&'a mut Script<'_, '_>) -> LocalBoxFuture<'a, Result<(), CliError>>,
}

/// How long an event takes. Several clusters begin with the long ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Length {
    Short,
    Long,
    /// Its fault lasts until another pod has taken over. The title of the row has that time.
    UntilTakeover,
}

/// An event as it was run.
#[derive(Clone, Debug)]
pub(super) struct TriedEvent {
    pub(super) event: Event,
    /// With the times that repeat it.
    pub(super) steps: Vec<PlannedStep>,
    /// The picks that these use.
    pub(super) picks: BTreeSet<&'static str>,
    /// The index of the step from which the times of the row count. Those before it only prepare the event.
    pub(super) first_step: usize,
}

impl ValueEnum for Event {
    fn value_variants<'a>() -> &'a [Self] {
        list::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        list::ALL.contains(self).then(|| PossibleValue::new(self.0.name))
    }
}

impl PartialEq for Event {
    fn eq(&self, other: &Self) -> bool {
        self.0.name == other.0.name
    }
}

impl Eq for Event {}

impl Ord for Event {
    fn cmp(&self, other: &Self) -> Ordering {
        let row = |event| [&Self::NO_FAULT].into_iter().chain(list::ALL).take_while(|one| *one != event).count();
        row(self).cmp(&row(other))
    }
}

impl PartialOrd for Event {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Validates `EVENT:FAILURE`.
pub(super) fn validate_accepted(text: &str) -> Result<(), String> {
    crate::accepted::validate_scoped::<Event>(text, "event", "crash-all:lost-writes")
}

impl Event {
    /// The names under which its failures can be accepted.
    pub(super) fn scopes(self) -> Vec<String> {
        Vec::from_iter(self.to_possible_value().map(|_| self.to_string()))
    }

    /// Whether a plain check leaves it out.
    pub(super) const fn is_thorough(self) -> bool {
        self.0.is_thorough
    }

    pub(super) const fn ability(self) -> Option<Ability> {
        self.0.ability
    }

    pub(super) const fn hits_operator(self) -> bool {
        self.0.hits_operator
    }

    /// How often it is tried while it passes quickly.
    pub(super) const fn quick_runs(self) -> u32 {
        self.0.quick_runs
    }

    /// Whether its title has the length of its fault.
    pub(super) fn lasts(self) -> bool {
        self.0.length == Length::UntilTakeover
    }

    /// Whether it mostly takes longer than the others.
    pub(super) fn is_slow(self) -> bool {
        self.0.length != Length::Short
    }

    pub(super) fn title(self, target: &Target) -> String {
        if self == Self::UPGRADE && target.adopts_fix {
            return "upgrade from the earlier values".to_owned();
        }
        let pod = match &target.primaries {
            _ if target.pods.names.len() == 1 && target.companions.is_empty() => "the only pod",
            _ if target.pods.names.len() == 1 => "the database's pod",
            Some(primaries) if primaries.len() == 1 => "the primary",
            Some(_) => "a primary",
            None => "one pod",
        };
        self.0.title.replace("{pod}", pod)
    }

    /// The reason why it cannot be tried, or why no such release could survive it.
    pub(super) fn obstacle(self, target: &Target) -> Option<&'static str> {
        let lack = target.lacks.iter().find(|(ability, _)| Some(*ability) == self.0.ability).map(|(_, reason)| *reason);
        let unmet = self.0.requirements.iter().find(|one| !(one.is_met)(target)).map(|one| one.otherwise);
        // No flag helps if the release does not fit the event, but the requirements of a local event describe a local cluster.
        if self.0.ability == Some(Ability::Everything) { lack.or(unmet) } else { unmet.or(lack) }
    }

    /// The reason why it counts as not tried if it has hit no pod with data. Without one, such a row is undecided.
    pub(super) fn reason_for_miss(self, has_failed_step: bool) -> Option<&'static str> {
        // A disruption budget may rightly make a drain fail.
        self.0.reason_for_miss.filter(|_| !has_failed_step || self == Self::DRAIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accepted::parse_lines;
    use crate::check::pods::SetMember;
    use crate::local::disks::DiskFaults;

    #[test]
    fn an_event_that_no_such_release_could_survive_is_not_tried() {
        let target = |count: usize, primaries: usize, is_sharded| {
            let names: Vec<String> = (0..count).map(|ordinal| format!("db-{ordinal}")).collect();
            let member = SetMember { set: "sts/db".into(), replicas: 2 };
            let mut target = Target { is_sharded, has_networks: true, has_volumes: true, ..Target::default() };
            (target.primaries, target.disk_faults) = (Some(names[..primaries].to_vec()), DiskFaults::All);
            target.pods.of_sets = names.iter().map(|name| (name.clone(), member.clone())).collect();
            target.pods.claim_prefixes = names.iter().map(|name| (name.clone(), vec!["data-".into()])).collect();
            target.pods.names = names;
            target
        };
        for (target, expected) in [
            (target(1, 1, false), "lose-node"),
            (target(2, 2, true), "lose-node start-cut-off power-loss-all"),
            (target(2, 2, false), "lose-primary-volume lose-node start-cut-off scale power-loss-all"),
            (
                Target { has_volumes: false, disk_faults: DiskFaults::None, has_networks: false, ..target(2, 1, true) },
                "lose-primary-volume lose-replica-volume lose-node",
            ),
        ] {
            let tried =
                Event::value_variants().iter().filter(|event| event.is_thorough() && event.obstacle(&target).is_none());
            assert_eq!(tried.map(Event::to_string).collect::<Vec<_>>().join(" "), expected);
        }
    }

    #[test]
    fn each_event_has_its_own_name_and_row() {
        let all = [&[Event::NO_FAULT], list::ALL, &[Event::SEARCH]].concat();
        assert!(all.is_sorted_by(|earlier, later| earlier < later), "{all:?}");
        assert!(all.iter().all(|event| !event.0.name.is_empty() && !event.0.title.is_empty()), "{all:?}");
    }

    #[test]
    fn a_file_names_failures_among_comments() {
        let names =
            parse_lines("# a cache\n\n crash-all:lost-writes # by design\r\nupgrade:rejected", validate_accepted);
        assert_eq!(names.unwrap(), ["crash-all:lost-writes", "upgrade:rejected"]);
        for (text, reason) in [
            ("\ncrash-all", "line 2: expected EVENT:FAILURE"),
            ("crash:lost-writes", "unknown event \"crash\": expected crash-primary, "),
            ("no-fault:lost-writes", "unknown event"),
            ("drain:broken-promise", "unknown failure"),
        ] {
            assert!(parse_lines(text, validate_accepted).unwrap_err().contains(reason), "{text}");
        }
    }
}
