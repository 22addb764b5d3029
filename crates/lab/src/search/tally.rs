//! What a search that has found nothing has covered.

use std::collections::{BTreeMap, BTreeSet};

use console::error::CliError;
use console::print::{self, Table};
use verdict::{Cases, Status};

use super::episode::Episode;
use super::fault_steps::FaultStep;
use super::kinds::Kind;
use super::roles::Roles;
use super::trial::Trial;

pub(super) struct Tally {
    /// The episodes that have failed by a timeout, but not again in a new cluster.
    pub(super) unconfirmed: usize,
    /// Whether a note has named a rename without a sync.
    pub(super) has_unsynced_rename: bool,
    /// The name of each action, and whether it has ever succeeded; `None` until it is tried.
    actions: Vec<(String, Option<bool>)>,
    /// The expectations whose periods no judged episode has had; `None` before the first.
    missing_periods: Option<BTreeSet<String>>,
    /// The acknowledged writes of the judged episodes.
    writes: usize,
    kinds: BTreeMap<Kind, Coverage>,
    roles: Roles,
    /// In the judged episodes. `None` stands for pods without a role.
    hits: BTreeMap<(Kind, Option<String>), usize>,
    /// The kinds and roles that any episode has hit.
    tried: BTreeSet<(Kind, Option<String>)>,
}

/// The best that any run has shown for a kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage {
    NotTried,
    MetNothing,
    Undecided,
    Judged,
}

impl Tally {
    pub(super) fn new(kinds: impl Iterator<Item = Kind>, actions: impl Iterator<Item = String>, roles: Roles) -> Self {
        let kinds = kinds.map(|kind| (kind, Coverage::NotTried)).collect();
        Self {
            unconfirmed: 0,
            has_unsynced_rename: false,
            actions: actions.map(|action| (action, None)).collect(),
            missing_periods: None,
            writes: 0,
            kinds,
            roles,
            hits: BTreeMap::new(),
            tried: BTreeSet::new(),
        }
    }

    pub(super) fn add_action(&mut self, index: usize, has_succeeded: bool) {
        let (_, best) = &mut self.actions[index];
        *best = Some(has_succeeded).max(*best);
    }

    fn add_missing_periods(&mut self, missing: &BTreeSet<String>) {
        self.missing_periods.get_or_insert_with(|| missing.clone()).retain(|text| missing.contains(text));
    }

    /// Returns how many of its steps have met something, if it was judged.
    pub(super) fn add(&mut self, trial: &Trial, episode: &Episode, is_judged: bool) -> usize {
        let fault_steps = effects(trial, episode);
        self.count(is_judged, fault_steps.iter().map(|(fault_step, has_met)| (fault_step.kind, *has_met)));
        let effective = || fault_steps.iter().filter(|(_, has_met)| *has_met);
        let mut cells = Vec::new();
        for (fault_step, _) in effective() {
            let roles: BTreeSet<_> =
                fault_step.pods.iter().map(|pod| episode.pod_roles.roles_of(pod).next().cloned()).collect();
            // Only an action itself knows its pods.
            let roles = if fault_step.kind == Kind::Action { [None].into() } else { roles };
            cells.extend(roles.into_iter().map(|role| (fault_step.kind, role)));
        }
        self.tried.extend(cells.iter().cloned());
        if !is_judged {
            return 0;
        }
        self.add_missing_periods(&trial.judgement.missing_periods());
        self.writes +=
            trial.run.facts.changes.iter().filter(|write| write.is_done && write.at_ms >= episode.began_ms).count();
        for cell in cells {
            *self.hits.entry(cell).or_default() += 1;
        }
        effective().count()
    }

    /// The lines `not covered:` of the whole search.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for (coverage, reason) in
            [(Coverage::MetNothing, "met nothing"), (Coverage::NotTried, "not tried in this time")]
        {
            gaps.extend(self.kinds_with(coverage).map(|kinds| format!("{kinds} ({reason})")));
        }
        for (action, _) in self.actions.iter().filter(|(_, has_succeeded)| has_succeeded.is_none()) {
            gaps.push(format!("action {action} (not tried in this time)"));
        }
        gaps.extend(self.missing_periods.iter().flatten().map(|text| format!("{text} (no run had such a period)")));
        for (kind, role) in self.tried.iter().filter(|cell| !self.hits.contains_key(cell)) {
            gaps.push(format!("{kind}, for {} (no run was judged)", self.title(role.as_deref())));
        }
        gaps
    }

    fn title(&self, role: Option<&str>) -> String {
        match role {
            Some(role) => self.roles.title(role),
            None if self.roles.initial.is_empty() => "pods".to_owned(),
            None => "other pods".to_owned(),
        }
    }

    /// Each kind comes with whether it has met something.
    fn count(&mut self, is_judged: bool, faults: impl Iterator<Item = (Kind, bool)>) {
        for (kind, has_met) in faults {
            let shown = match (has_met, is_judged) {
                (true, true) => Coverage::Judged,
                (true, false) => Coverage::Undecided,
                (false, _) => Coverage::MetNothing,
            };
            self.kinds.entry(kind).and_modify(|best| *best = shown.max(*best));
        }
    }

    fn kinds_with(&self, coverage: Coverage) -> Option<String> {
        let kinds: Vec<String> =
            self.kinds.iter().filter(|(_, best)| **best == coverage).map(|(kind, _)| kind.to_string()).collect();
        (!kinds.is_empty()).then(|| kinds.join(", "))
    }

    /// The error if the search proves too little. Runs with harmless faults do not make up for those with another kind.
    pub(super) fn doubt(&self, cases: &Cases) -> Option<CliError> {
        if self.unconfirmed > 0 {
            return Some(refusal(&format!(
                "{} of its runs failed, but not again in a new cluster; they are kept",
                self.unconfirmed
            )));
        }
        if let Some((action, _)) = self.actions.iter().find(|(_, has_succeeded)| *has_succeeded == Some(false)) {
            return Some(refusal(&format!("the action {action} has never succeeded")));
        }
        let of_kinds = || match (self.kinds_with(Coverage::Undecided), self.kinds_with(Coverage::Judged)) {
            (Some(kinds), _) => Some(refusal(&format!("all runs with these faults were undecided: {kinds}"))),
            (None, None) => Some(refusal("none of its faults has met anything")),
            (None, Some(_)) => None,
        };
        doubt(cases).or_else(of_kinds)
    }

    pub(super) fn print(&self, cases: &Cases, (covered, pairs): (usize, usize)) {
        let judged = cases.count_good();
        let undecided = cases.count(Status::UNDECIDED);
        let writes = self.writes;
        let result = match cases.count(Status::Accepted) {
            _ if self.unconfirmed > 0 => "nothing confirmed".to_owned(),
            0 => "nothing found".to_owned(),
            count => format!("nothing new found, and the failures of {count} runs are accepted"),
        };
        print::sentence(&format!(
            "{result}. Runs with faults: {judged} judged, {undecided} undecided. The judged ones had {writes} \
             acknowledged writes, and their faults have hit:"
        ));
        let roles: Vec<Option<String>> = self.roles.initial.keys().cloned().map(Some).chain([None]).collect();
        let titles = roles.iter().map(|role| self.title(role.as_deref()));
        let mut table = Table::new(std::iter::once("fault".to_owned()).chain(titles).map(|title| title.to_uppercase()));
        for kind in self.kinds.keys() {
            let counts = roles.iter().map(|role| self.hits.get(&(*kind, role.clone())).unwrap_or(&0).to_string());
            table.row(std::iter::once(kind.to_string()).chain(counts).collect());
        }
        table.print();
        if let Some(percent) = (covered * 100).checked_div(pairs) {
            print::sentence(&format!("pairs of faults: {covered} of the {pairs} known ones were covered ({percent}%)"));
        }
        for gap in self.gaps() {
            print::sentence(&format!("not covered: {gap}"));
        }
    }
}

/// Each step of an episode, and whether it has met something.
pub(super) fn effects<'a>(trial: &Trial, episode: &'a Episode) -> Vec<(&'a FaultStep, bool)> {
    let mut faults = trial.faults.iter();
    let mut has_met = |fault_step: &FaultStep| match fault_step.kind {
        Kind::Action | Kind::Scale | Kind::VolumeLoss => fault_step.is_done,
        kind => faults.find(|fault| fault.verb == kind.verb()).is_some_and(|fault| fault.effect.is_possible()),
    };
    episode.fault_steps.iter().map(|fault_step| (fault_step, has_met(fault_step))).collect()
}

/// The error of a search that has found nothing, and proves too little with so many runs.
pub(super) fn doubt(cases: &Cases) -> Option<CliError> {
    let judged = cases.count_good();
    let reason = match judged {
        _ if cases.iter().count() - judged > judged => "most of its runs were undecided",
        0 => "its time was over before the first run with faults",
        _ => return None,
    };
    Some(refusal(reason))
}

pub(super) fn refusal(reason: &str) -> CliError {
    CliError::refused(format!("the search is undecided: {reason}"))
}

#[cfg(test)]
mod tests {
    use verdict::Case;
    use verdict::testing::{MET, WITHOUT_PERIOD, judged};

    use super::*;

    #[test]
    fn harmless_kinds_do_not_outvote_a_fatal_one() {
        let crash = |is_judged| (is_judged, Kind::Crash, true);
        let pause = (true, Kind::Pause, true);
        let idle = (true, Kind::Partition, false);
        for (runs, doubt, met_nothing) in [
            (&[crash(false), pause, pause, pause][..], Some("undecided: crash"), None),
            (&[crash(false), (true, Kind::Crash, false), pause], Some("undecided: crash"), None),
            (&[crash(false), crash(true), pause], None, None),
            (&[idle, pause], None, Some("partition")),
            (&[idle, idle], Some("has met anything"), Some("partition")),
        ] {
            let mut tally = Tally::new(
                [Kind::Crash, Kind::Pause, Kind::Partition].into_iter(),
                std::iter::empty(),
                Roles::default(),
            );
            let mut cases = Cases::default();
            for &(is_judged, kind, has_met) in runs {
                tally.count(is_judged, [(kind, has_met)].into_iter());
                let judgement = judged("do: get pods", &[if is_judged { MET } else { WITHOUT_PERIOD }], |_| {});
                cases.add(Case::from_run("", &judgement, &[]));
            }
            assert_eq!(
                tally.doubt(&cases).map(|error| error.message.ends_with(doubt.unwrap())),
                doubt.map(|_| true),
                "{runs:?}"
            );
            assert_eq!(tally.kinds_with(Coverage::MetNothing).as_deref(), met_nothing);
        }
    }

    #[test]
    fn an_expectation_whose_period_never_came_is_not_covered() {
        let mut tally = Tally::new(std::iter::empty(), std::iter::empty(), Roles::default());
        for missing in [&["early", "late"][..], &["late"], &["early", "late"]] {
            tally.add_missing_periods(&missing.iter().map(ToString::to_string).collect());
        }
        assert_eq!(tally.gaps(), ["late (no run had such a period)"]);
    }

    #[test]
    fn a_harmless_role_does_not_hide_one_whose_runs_were_all_undecided() {
        let mut tally = Tally::new(std::iter::empty(), std::iter::empty(), Roles::default());
        tally.tried = [(Kind::Delete, Some("w".to_owned())), (Kind::Delete, None)].into();
        tally.hits.insert((Kind::Delete, None), 3);
        assert_eq!(tally.gaps(), ["delete, for primary for w (no run was judged)"]);
    }
}
