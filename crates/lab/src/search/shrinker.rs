//! Proposes shorter lists of steps: first fewer steps, then fewer targets, then shorter times. It runs nothing.

use std::collections::{BTreeMap, BTreeSet};

use faults::{FaultLine, Injection};
use scenario::expectation::RECOVERS;
use scenario::planned::{PlannedStep, Time};
use scenario::rate::Rate;

/// A failure depends on chance, so a step or a target counts as needed only after so many runs without it.
pub(super) const TRIES: u32 = 3;
/// A shorter time is not halved.
const HALVED_MS_MIN: u64 = 4_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// By a search, whose first step needs no precautions against earlier faults.
    Drawn,
    Written,
}

/// One way to make the steps shorter. Steps are named by their first positions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cut {
    /// Leaves out half of the units.
    Half(Vec<usize>),
    /// Leaves out a unit: a step, and the step that ends its fault.
    Unit(Vec<usize>),
    /// Leaves out one name among the targets of a unit.
    Target(Vec<usize>, String),
    /// Halves the time of `--for`.
    Length(usize),
    /// Halves the time of `after`.
    Pause(usize),
    /// Brings the `at` of a step and of all later ones forward.
    Earlier(usize),
}

impl Cut {
    /// Its place in the order, and how often it is tried.
    const fn stage_and_tries(&self) -> (u8, u32) {
        match self {
            Self::Half(_) => (0, 1),
            Self::Unit(_) => (1, TRIES),
            Self::Target(..) => (2, TRIES),
            Self::Length(_) | Self::Pause(_) | Self::Earlier(_) => (3, 1),
        }
    }
}

type Steps = BTreeMap<usize, PlannedStep>;

pub(super) struct Shrinker {
    steps: Steps,
    origin: Origin,
    /// How many passes show that a step or a target is needed, by the rate of the failure.
    tries_min: u32,
    tries: BTreeMap<Cut, u32>,
    /// Once neither half could go, the halves of one unit less are not worth their runs.
    tries_halves: bool,
    /// The shorter times that have failed once.
    unconfirmed: BTreeSet<Cut>,
}

impl Shrinker {
    pub(super) fn new(steps: &[PlannedStep], origin: Origin) -> Self {
        Self {
            steps: steps.iter().cloned().enumerate().collect(),
            origin,
            tries_min: 1,
            tries: BTreeMap::new(),
            tries_halves: true,
            unconfirmed: BTreeSet::new(),
        }
    }

    /// Tries each step and each target so often that a rare failure would have shown.
    pub(super) fn for_rate(self, rate: Rate) -> Self {
        Self { tries_min: rate.times(), ..self }
    }

    fn tries_max(&self, cut: &Cut) -> u32 {
        let usual = if self.origin == Origin::Drawn { 1 } else { cut.stage_and_tries().1 };
        if matches!(cut, Cut::Unit(_) | Cut::Target(..)) { usual.max(self.tries_min) } else { usual }
    }

    pub(super) fn tries(&self, cut: &Cut) -> u32 {
        self.tries.get(cut).copied().unwrap_or(0)
    }

    /// The next cut with its steps. It counts as tried.
    pub(super) fn propose(&mut self) -> Option<(Cut, Vec<PlannedStep>)> {
        let mut open = self.cuts();
        open.retain(|cut| self.tries(cut) < self.tries_max(cut));
        open.sort_by_key(|cut| (cut.stage_and_tries().0, self.tries(cut)));
        let (steps, cut) = open.into_iter().find_map(|cut| Some((self.after(&cut)?, cut)))?;
        *self.tries.entry(cut.clone()).or_default() += 1;
        Some((cut, steps.into_values().collect()))
    }

    /// Notes that the steps of a cut have failed, and returns whether that is enough. A shorter time, and each cut of a
    /// search, is proposed once more, because one that fails only now and then would spoil the result.
    pub(super) fn is_confirmed_by_failure(&mut self, cut: &Cut) -> bool {
        let is_of_time = matches!(cut, Cut::Length(_) | Cut::Pause(_) | Cut::Earlier(_));
        let is_first = (is_of_time || self.origin == Origin::Drawn) && self.unconfirmed.insert(cut.clone());
        if is_first {
            self.tries.remove(cut);
        }
        !is_first
    }

    /// Goes on from the steps of a cut, which have failed. The `cancelled` tries have had no result.
    pub(super) fn accept(&mut self, cut: &Cut, cancelled: impl Iterator<Item = Cut>) {
        self.steps = self.after(cut).expect("invariant: it was proposed for these steps");
        for other in cancelled {
            self.tries.entry(other).and_modify(|tries| *tries -= 1);
        }
        self.tries.remove(cut);
        self.tries_halves = matches!(cut, Cut::Half(_));
        self.unconfirmed.clear();
    }

    fn cuts(&self) -> Vec<Cut> {
        let units = self.units();
        let halves = units.chunks(units.len().div_ceil(2).max(1)).filter(|half| self.tries_halves && half.len() > 1);
        let mut cuts: Vec<Cut> = halves.rev().map(|half| Cut::Half(half.concat())).collect();
        for unit in units.iter().rev() {
            cuts.push(Cut::Unit(unit.clone()));
            if let Some(line) = self.steps[&unit[0]].fault_line()
                && !matches!(line.injection, Injection::Bridge(_) | Injection::Ring(_))
            {
                cuts.extend(
                    line.injection.targets().iter().map(|target| Cut::Target(unit.clone(), target.to_string())),
                );
            }
        }
        for cut in [Cut::Earlier, Cut::Length, Cut::Pause] {
            cuts.extend(self.steps.keys().copied().map(cut));
        }
        cuts
    }

    fn units(&self) -> Vec<Vec<usize>> {
        let mut units: Vec<Vec<usize>> = Vec::new();
        for (&id, step) in &self.steps {
            let belongs = |unit: &&mut Vec<usize>| {
                let first = &self.steps[&unit[0]];
                unit.len() == 1 && ends(step, first) || self.origin == Origin::Drawn && completes(step, first)
            };
            match units.iter_mut().rfind(belongs) {
                Some(unit) => unit.push(id),
                None => units.push(vec![id]),
            }
        }
        units
    }

    /// The steps after a cut, if it can be made.
    fn after(&self, cut: &Cut) -> Option<Steps> {
        let mut steps = self.steps.clone();
        let half = |ms: u64| (ms >= HALVED_MS_MIN).then(|| ms.div_ceil(2_000) * 1_000);
        match cut {
            Cut::Half(ids) | Cut::Unit(ids) => ids.iter().for_each(|id| remove(&mut steps, *id)),
            Cut::Target(ids, name) => {
                for id in ids {
                    let targets = steps.get_mut(id)?.injection_mut()?.targets_mut()?;
                    targets.retain(|target| target.to_string() != *name);
                    if targets.is_empty() {
                        return None;
                    }
                }
            }
            Cut::Length(id) if steps[id].fault_line()?.has_parameter_in_length() => return None,
            Cut::Length(id) => {
                let for_ms = steps.get_mut(id)?.injection_mut()?.for_ms_mut()?.as_mut()?;
                *for_ms = half(*for_ms)?;
            }
            Cut::Pause(id) => {
                let after = steps.get_mut(id)?.after.as_mut()?;
                *after = Time::from_ms(half(after.ms()?)?);
            }
            Cut::Earlier(id) => {
                let before_ms = steps.range(..id).rev().find_map(|(_, step)| step.at.as_ref()?.ms());
                let gap_ms = steps[id]
                    .at
                    .as_ref()?
                    .ms()?
                    .checked_sub(before_ms.unwrap_or(0))
                    .filter(|ms| *ms >= HALVED_MS_MIN)?;
                // Before the first step, the load only has to begin.
                let by_ms = if before_ms.is_some() { gap_ms / 2_000 * 1_000 } else { gap_ms - HALVED_MS_MIN / 2 };
                for at in steps.range_mut(id..).filter_map(|(_, step)| step.at.as_mut()) {
                    *at = Time::from_ms(at.ms()?.saturating_sub(by_ms));
                }
            }
        }
        if self.origin == Origin::Drawn {
            // Without any step, it has passed already.
            let first = steps.values_mut().next()?;
            // The event of a second fault comes from the first.
            if first.when.take().is_some_and(|when| when.as_str() != Some(RECOVERS)) {
                return None;
            }
            let at = first.at.take();
            if first.fault_line().is_some() {
                *first = PlannedStep::new(first.action.clone());
            }
            (first.at, first.after, first.pick, first.within) = (at, None, None, None);
        }
        Some(steps)
    }
}

/// Removes a step. The next one takes over its times, so that it comes no earlier.
fn remove(steps: &mut Steps, id: usize) {
    let Some(gone) = steps.remove(&id) else { return };
    let Some((_, next)) = steps.range_mut(id..).next().filter(|(_, next)| next.at.is_none()) else { return };
    let Some(after_ms) = next.after.as_ref().map_or(Some(0), Time::ms) else { return };
    for (field, of_gone) in [(&mut next.at, gone.at), (&mut next.after, gone.after)] {
        if let Some(ms) = of_gone.and_then(|time| time.ms()) {
            *field = Some(Time::from_ms(ms.saturating_add(after_ms)));
        }
    }
}

/// Whether a step completes the operation of an earlier one. A correct program need not survive half of it.
fn completes(step: &PlannedStep, earlier: &PlannedStep) -> bool {
    let pairs =
        [("drain", "uncordon"), ("rollout", "status"), ("scale", "status"), ("scale", "scale"), ("pvc", "delete")];
    step.when.is_none() && pairs.iter().any(|(first, second)| earlier.has_verb(first) && step.has_verb(second))
}

/// Whether a step ends the fault that an earlier one has begun.
fn ends(step: &PlannedStep, earlier: &PlannedStep) -> bool {
    let namespace = |line: &FaultLine| line.namespace.clone().filter(|name| name != "default");
    let lines = step.fault_line().zip(earlier.fault_line());
    lines
        .is_some_and(|(line, earlier)| namespace(line) == namespace(earlier) && line.injection.ends(&earlier.injection))
}

#[cfg(test)]
mod tests {
    use scenario::testing::{assert_steps, steps};

    use super::*;

    /// Steps fail if they have all of `needed`, but only in every `nth` run of the same steps.
    fn shrunk(text: &str, origin: Origin, needed: &[&str], nth: u32) -> Vec<PlannedStep> {
        let rate = if nth > TRIES { Rate::new(4, 4 * nth).unwrap() } else { Rate::ONCE };
        let mut shrinker = Shrinker::new(&steps(text), origin).for_rate(rate);
        let mut runs = BTreeMap::<String, u32>::new();
        while let Some((cut, steps)) = shrinker.propose() {
            let text = format!("{:?}", scenario::writing::steps(&steps));
            let count = runs.entry(text.clone()).or_default();
            *count += 1;
            if needed.iter().all(|part| text.contains(part))
                && count.is_multiple_of(nth)
                && shrinker.is_confirmed_by_failure(&cut)
            {
                shrinker.accept(&cut, std::iter::empty());
            }
        }
        shrinker.steps.into_values().collect()
    }

    #[test]
    fn steps_targets_and_times_get_fewer() {
        let drawn = "
- {at: 2s, do: fault delay pod/a 1s --for 9s}
- {at: 10s, do: 'fault pause pod/{p} --for 30s', pick: p, within: 2s, mayFail: true}
- {at: 11s, do: fault reset pod/a, mayFail: true}
- {at: 22s, do: 'fault power-loss node of pod/a,node of pod/b,node of pod/c', mayFail: true}";
        let expected = "[{at: 2s, do: 'fault pause pod/{p} --for 2s'}, {at: 5s, do: fault power-loss node of pod/b, mayFail: true}]";
        assert_steps(&shrunk(drawn, Origin::Drawn, &["pause", "pod/b"], 1), expected);
    }

    #[test]
    fn a_lucky_pass_keeps_no_step_of_a_rare_failure() {
        let drawn = "[{at: 2s, do: fault crash pod/a}, {do: fault reset pod/b}]";
        for origin in [Origin::Drawn, Origin::Written] {
            assert_steps(&shrunk(drawn, origin, &["crash"], 5), "[{at: 2s, do: fault crash pod/a}]");
        }
    }

    #[test]
    fn a_drain_of_a_search_keeps_its_uncordon() {
        let drawn = "[{at: 2s, do: drain n1, mayFail: true}, {do: uncordon n1}]";
        assert_steps(&shrunk(drawn, Origin::Drawn, &["drain"], 1), drawn);
    }

    #[test]
    fn a_shorter_time_must_fail_twice_in_a_row() {
        let mut shrinker = Shrinker::new(&steps("[{at: 2s, do: fault pause pod/a --for 30s}]"), Origin::Drawn);
        let first = shrinker.propose().unwrap();
        assert!(!shrinker.is_confirmed_by_failure(&first.0));
        assert_eq!([shrinker.propose(), shrinker.propose()], [Some(first), None]);
    }

    #[test]
    fn a_fault_goes_with_its_end_and_the_others_keep_their_times() {
        let written = "
- {at: 3s, do: fault partition pod/a}
- {do: fault pause pod/a}
- {after: 1s, do: fault heal pod/a}
- {after: 2s, do: fault resume pod/a}";
        let expected = "[{at: 3s, do: fault pause pod/a}, {after: 3s, do: fault resume pod/a}]";
        assert_steps(&shrunk(written, Origin::Written, &["pause"], TRIES), expected);
    }

    #[test]
    fn every_spelling_of_a_fault_shrinks_to_the_same_steps() {
        let expected = "[{do: fault pause pod/b --for 2s -n shop}, {do: fault kill node of pod/b}, {do: fault restart node of pod/b}]";
        for pause in [
            "'fault pause pod/a,pod/b --for 30s -n shop'",
            "[fault, pause, 'pod/a,pod/b', --for, 30, -n, shop]",
            "'-n shop fault pause pod/a,pod/b --for=30s'",
            "'fault --namespace=shop pause --for 0.5m po/a,po/b'",
        ] {
            let text = format!(
                "[{{do: {pause}}}, {{do: [fault, kill, 'n1,node of pod/b']}}, {{do: 'fault restart n1,node of pod/b'}}]"
            );
            let mut shrinker = Shrinker::new(&steps(&text), Origin::Written);
            let hits_b = |step: &PlannedStep| {
                step.fault_line().unwrap().injection.targets().iter().any(|target| target.to_string().ends_with("/b"))
            };
            while let Some((cut, steps)) = shrinker.propose() {
                if steps.len() == 3 && steps.iter().all(hits_b) {
                    shrinker.accept(&cut, std::iter::empty());
                }
            }
            assert_steps(&Vec::from_iter(shrinker.steps.into_values()), expected);
        }
    }

    #[test]
    fn a_step_keeps_the_parameters_that_are_single_arguments() {
        for (written, expected) in [
            ("[{do: 'fault {reboot} n1,node of pod/{p}'}]", "[{do: 'fault restart node of pod/{p} --new-boot'}]"),
            (
                "[{after: '{cut}', do: 'fault pause pod/a,pod/{p} --for {cut}'}]",
                "[{after: '{cut}', do: 'fault pause pod/{p} --for {cut}'}]",
            ),
            (
                r#"[{do: 'fault damage pod/a,pod/{p} "{file}" bit'}]"#,
                "[{do: [fault, damage, 'pod/{p}', '{file}', bit]}]",
            ),
        ] {
            assert_steps(&shrunk(written, Origin::Written, &["{p}"], 1), expected);
        }
    }
}
