//! Derives plans from runs without faults. A plan is the user's steps with one fault among them.

use std::collections::{BTreeMap, BTreeSet};

use domain::id::{Key, Revision};
use domain::record::StoreExt as _;
use domain::{ObjectKind, State};
use fault_hooks::{ApiRequest, FailedResponse};
use faults::arguments::{Account, AccountView, Repetition, Timing};
use faults::{Injection, Target};
use scenario::operator::Operator;
use scenario::planned::{PlannedAction, PlannedStep};
use scenario::yaml::Yaml;
use serde_json::Value;
use timeline::Timeline;
use timeline::fields::fields_of;
use trace::objects::Renderer;
use trace::{Trace, step_writes};
use verdict::end_state::{DELETION, EndState};

use super::baseline::is_compared;
use super::requests::{Point, Requests, in_turns};
use crate::search::kinds::Kind;

#[derive(Clone, Debug)]
pub(super) struct FaultPlan {
    pub(super) kind: Kind,
    /// The resource of a lag or a stale view. The same symptom for two resources comes from two bugs.
    pub(super) resource: Option<String>,
    /// For people.
    pub(super) title: String,
    /// Identifies the plan across searches, for shards and accepted failures. Plans that could be merged share it.
    pub(super) key: String,
    pub(super) steps: Vec<PlannedStep>,
    /// The index of the first step whose failure is the operator's. Earlier ones may need what a lag keeps from it.
    pub(super) first_judged_step: usize,
    /// Whether the operator misses states, and so need not bring them about.
    pub(super) skips_states: bool,
    /// The objects that only the states which it skips have brought about.
    pub(super) skipped_objects: BTreeSet<String>,
}

impl FaultPlan {
    pub(super) fn new(kind: Kind, title: String, steps: Vec<PlannedStep>) -> Self {
        Self {
            kind,
            resource: None,
            key: title.clone(),
            title,
            steps,
            first_judged_step: 0,
            skips_states: false,
            skipped_objects: BTreeSet::new(),
        }
    }
}

/// The fields that users write, of all objects of one kind.
type View = BTreeMap<(Key, String), Value>;

/// The moment of a stale view, by the index of a step.
#[derive(Clone, Copy)]
enum Moment {
    /// The objects have the new spec, and still the old status.
    After(usize),
    /// They have the status that the operator has given their former spec.
    Before(usize),
}

/// What one step has done to the objects of one kind.
struct Edit {
    step: usize,
    at_ms: u64,
    before: View,
    after: View,
}

impl Edit {
    /// Whether it gives a field the value back that an earlier edit has taken from it.
    fn undoes(&self, earlier: &Self) -> bool {
        earlier.before.keys().chain(earlier.after.keys()).any(|field| {
            let [first, second, third, fourth] =
                [&earlier.before, &earlier.after, &self.before, &self.after].map(|view| view.get(field));
            let has_object = |view: &View| view.keys().any(|(key, _)| *key == field.0);
            first != second
                && second == third
                && fourth == first
                && has_object(&earlier.before) == has_object(&self.after)
        })
    }

    fn deletes_all(&self) -> bool {
        self.after.keys().all(|(key, _)| self.after.contains_key(&(key.clone(), DELETION.to_owned())))
    }

    /// Such a deletion waits for the operator, which therefore cannot miss it.
    fn waits_for_finalizer(&self) -> bool {
        self.finalizing().next().is_some()
    }

    /// The objects whose deletion waits for a finalizer.
    fn finalizing(&self) -> impl Iterator<Item = &Key> {
        let deleted = self.after.keys().filter(|(_, path)| path == DELETION).map(|(key, _)| key);
        deleted.filter(|&key| self.after.contains_key(&(key.clone(), "metadata.finalizers".to_owned())))
    }
}

pub(super) struct Planner<'a> {
    operator: &'a Operator,
    steps: &'a [PlannedStep],
    runs: &'a [Timeline],
    /// Those of the first run, by the name of their resource.
    edits: BTreeMap<String, Vec<Edit>>,
    /// The resources that the operator or the cluster has changed, each with the steps whose edits have led to that.
    effects: BTreeMap<String, BTreeSet<usize>>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(operator: &'a Operator, steps: &'a [PlannedStep], runs: &'a [Timeline]) -> Self {
        let (run, renderer) = (&Trace::behind(&runs[0]), Renderer::default());
        let mut edits = BTreeMap::<String, Vec<Edit>>::new();
        for step in &run.facts.steps {
            for (kind, revisions) in step_writes::of_step(run, step) {
                let states = revisions.map(|revision| state_at(run, revision));
                let Some(resource) = renderer.resource_of(&states[0], kind) else { continue };
                let [before, after] = states.map(|state| view(&renderer, &state, kind));
                let edit = Edit { step: step.index, at_ms: step.at_ms, before, after };
                edits.entry(resource.row.qualify(&resource.row.plural)).or_default().push(edit);
            }
        }
        let effects = effects(run, &edits);
        Self { operator, steps, runs, edits, effects }
    }

    /// The plans of one kind, the most promising first; or the reason why there is none.
    pub(super) fn plans(&self, kind: Kind) -> Result<Vec<FaultPlan>, &'static str> {
        let (mut plans, lack) = match kind {
            Kind::Stale => (
                in_turns(vec![self.stale_views(), self.stale_effects()]),
                "the steps change no kind that it lists with resourceVersion=0",
            ),
            Kind::Lag => {
                (in_turns(vec![self.lags(), self.lagging_effects()]), "the steps change no kind that it watches")
            }
            Kind::Fail => (self.failures(), "it sends no request during the steps"),
            Kind::Down => (self.downtimes(), "no step changes an object"),
            Kind::Isolate => (self.isolations(), "no two of its pods compete for a Lease"),
            _ => (self.crashes(), "it changes nothing during the steps"),
        };
        let mut titles = BTreeSet::new();
        plans.retain(|plan| titles.insert(plan.title.clone()));
        if plans.is_empty() { Err(lack) } else { Ok(plans) }
    }

    fn account(&self) -> faults::Targets {
        Target::account(&self.operator.account).into()
    }

    fn view_of(&self, resource: &str) -> AccountView {
        AccountView { account: self.account(), kind: resource.to_owned(), timing: Timing::default() }
    }

    fn heal(&self) -> PlannedStep {
        PlannedStep::fault(Injection::Heal { target: Some(self.account()) })
    }

    fn lasting(&self) -> Account {
        Account { account: self.account(), timing: Timing::default() }
    }

    fn own_requests(&self) -> impl Iterator<Item = &ApiRequest> {
        self.runs[0].facts.requests.iter().filter(|one| one.account == self.operator.account)
    }

    fn reads(&self, resource: &str, way: fn(&ApiRequest) -> bool) -> bool {
        self.own_requests().any(|one| one.resource == resource && way(one))
    }

    /// The edits of the resources that the operator has read in some way.
    fn edits_read_by(&self, way: fn(&ApiRequest) -> bool) -> impl Iterator<Item = (&String, &Vec<Edit>)> {
        self.edits.iter().filter(move |(resource, _)| self.reads(resource, way))
    }

    /// Each such resource with each edit that has led to its change. Pods come first, and later edits before earlier ones.
    fn effects_read_by(&self, way: fn(&ApiRequest) -> bool) -> Vec<(&String, &Edit)> {
        let mut all = Vec::new();
        for (resource, steps) in self.effects.iter().filter(|(resource, _)| self.reads(resource, way)) {
            let causes = self.edits.values().flatten().filter(|edit| steps.contains(&edit.step));
            all.extend(causes.map(|edit| (resource, edit)));
        }
        all.sort_by_key(|(resource, edit)| (*resource != "pods", std::cmp::Reverse(edit.step)));
        all
    }

    fn crashes(&self) -> Vec<FaultPlan> {
        let plan = |point: Point| {
            let title = format!("crash --after {}", point.arguments());
            let key = point.key(None);
            let crash = Injection::Crash {
                target: self.account(),
                nth: point.nth(),
                after: Some(point.pattern),
                container: None,
                no_backoff: false,
                repetition: Repetition::default(),
            };
            FaultPlan { key, ..FaultPlan::new(Kind::Crash, title, [&[PlannedStep::fault(crash)], self.steps].concat()) }
        };
        Requests { operator: self.operator, runs: self.runs }.crashes().into_iter().map(plan).collect()
    }

    fn failures(&self) -> Vec<FaultPlan> {
        let plan = |(point, response): (Point, FailedResponse)| {
            let title = format!("fail {response} --request {}", point.arguments());
            let key = point.key(Some(response));
            let failure = Injection::Fail {
                account: self.account(),
                response,
                nth: point.nth(),
                request: point.pattern,
                repetition: Repetition::default(),
            };
            FaultPlan {
                key,
                ..FaultPlan::new(Kind::Fail, title, [&[PlannedStep::fault(failure)], self.steps].concat())
            }
        };
        Requests { operator: self.operator, runs: self.runs }.failures().into_iter().map(plan).collect()
    }

    /// The index of the last edit if that deletes its objects for good, or else the end of the steps.
    fn before_clean_up(&self) -> usize {
        let last = self.edits.values().flatten().max_by_key(|edit| edit.step);
        last.filter(|edit| edit.deletes_all()).map_or(self.steps.len(), |edit| edit.step)
    }

    /// One for each edit: a standby does its work and all later work, and then the former leader returns.
    fn isolations(&self) -> Vec<FaultPlan> {
        let of_leases = self.own_requests().filter(|one| one.is_of_lease() && one.at_ms >= self.runs[0].facts.began_ms);
        let (holders, readers): (Vec<_>, Vec<_>) = of_leases.partition(|one| one.holds_lease());
        let has_standby = |leader: &&ApiRequest| {
            leader.pod.is_some() && readers.iter().any(|one| one.name == leader.name && one.pod != leader.pod)
        };
        if !holders.last().is_some_and(has_standby) {
            return Vec::new();
        }
        let end = self.before_clean_up();
        let plan = |index: usize| {
            let mut steps = self.steps.to_vec();
            insert_before(&mut steps, end, self.heal());
            insert_before(&mut steps, index, PlannedStep::fault(Injection::Isolate(self.lasting())));
            FaultPlan::new(Kind::Isolate, format!("leader isolated from step {}", index + 1), steps)
        };
        (0..end).rev().filter(|index| self.is_edit(*index)).map(plan).collect()
    }

    /// Shows the operator its own objects as they were before an edit.
    fn stale_effects(&self) -> Vec<FaultPlan> {
        let end = self.before_clean_up();
        let effects =
            self.effects_read_by(|request| request.accepts_stale).into_iter().filter(|(_, edit)| edit.step < end);
        effects.map(|(resource, edit)| self.stale_view(resource, Moment::Before(edit.step), end)).collect()
    }

    /// Hides from the operator how its own objects change after an edit.
    fn lagging_effects(&self) -> Vec<FaultPlan> {
        let end = EndState::from_timeline(&self.runs[0]);
        let effects = self
            .effects_read_by(|request| request.verb == "watch")
            .into_iter()
            .filter(|(_, edit)| !edit.waits_for_finalizer());
        // The operator sees each edit, so it has no reason to create an object more often.
        effects
            .map(|(resource, edit)| FaultPlan { skips_states: false, ..self.lag(resource, edit, edit, &end) })
            .collect()
    }

    /// Two for each earlier version of a kind's objects, the newest first. It is shown in the end, or before they are deleted for good.
    fn stale_views(&self) -> Vec<FaultPlan> {
        let mut plans = Vec::new();
        for (resource, edits) in self.edits_read_by(|request| request.accepts_stale) {
            let (edits, place) = match edits.split_last() {
                Some((last, others)) if last.deletes_all() => (others, last.step),
                _ => (&edits[..], self.steps.len()),
            };
            let Some((present, earlier)) = edits.split_last() else { continue };
            let written: Vec<_> = earlier.iter().rev().map(|edit| (Moment::After(edit.step), &edit.after)).collect();
            let settled: Vec<_> = edits.iter().rev().map(|edit| (Moment::Before(edit.step), &edit.before)).collect();
            for versions in [written, settled] {
                let mut shown = vec![&present.after];
                for (moment, view) in versions {
                    if !shown.contains(&view) {
                        shown.push(view);
                        plans.push(self.stale_view(resource, moment, place));
                    }
                }
            }
        }
        plans
    }

    /// Shows the view of a moment before the step at `place`.
    fn stale_view(&self, resource: &str, moment: Moment, mut place: usize) -> FaultPlan {
        let mut steps = self.steps.to_vec();
        let (word, index) = match moment {
            Moment::After(index) => ("after", index),
            Moment::Before(index) => {
                insert_before(&mut steps, index, PlannedStep::idle());
                place += 1;
                ("before", index)
            }
        };
        let name = name_step(&mut steps, index, "earlier");
        insert_before(
            &mut steps,
            place,
            PlannedStep::fault(Injection::Stale { view: self.view_of(resource), at: name }),
        );
        steps.insert(place + 1, self.heal());
        let plan = FaultPlan::new(Kind::Stale, format!("stale {resource} from {word} step {}", index + 1), steps);
        FaultPlan { resource: Some(resource.to_owned()), ..plan }
    }

    fn lags(&self) -> Vec<FaultPlan> {
        let end = EndState::from_timeline(&self.runs[0]);
        let spans = self.spans(|request| request.verb == "watch");
        let missable = spans.into_iter().filter(|(_, first, _)| !first.waits_for_finalizer());
        missable.map(|(resource, first, last)| self.lag(resource, first, last, &end)).collect()
    }

    fn downtimes(&self) -> Vec<FaultPlan> {
        let end = EndState::from_timeline(&self.runs[0]);
        let plan = |(resource, first, last): (&String, &Edit, &Edit)| {
            let mut plan = self.hiding(Kind::Down, "down", Injection::Down(self.lasting()), [first, last], &end);
            // The deletion could not wait during the downtime. If it never ends, later steps or the end state show that.
            for Key { namespace, name } in first.finalizing() {
                let flag = if namespace.as_str().is_empty() { String::new() } else { format!(" -n {namespace}") };
                let mut wait = PlannedStep::command(&format!("wait --for=delete {resource}/{name}{flag}"));
                wait.allow_failure();
                plan.steps.insert(plan.first_judged_step, wait);
            }
            plan
        };
        self.spans(|_| true).into_iter().map(plan).collect()
    }

    /// Each two edits that undo each other, and then each edit alone, with their resource.
    fn spans(&self, way: fn(&ApiRequest) -> bool) -> Vec<(&String, &Edit, &Edit)> {
        let mut spans = Vec::new();
        for (resource, edits) in self.edits_read_by(way) {
            for (first, edit) in edits.iter().enumerate() {
                let undoing = (first + 1..edits.len()).find(|later| edits[*later].undoes(edit));
                spans.extend(undoing.into_iter().chain([first]).map(|last| (resource, &edits[first..=last])));
            }
        }
        spans.retain(|(_, edits)| edits.len() == 1 || !edits.iter().any(Edit::waits_for_finalizer));
        spans.sort_by_key(|(_, edits)| edits.len() == 1);
        spans.into_iter().map(|(resource, edits)| (resource, &edits[0], &edits[edits.len() - 1])).collect()
    }

    fn is_edit(&self, step: usize) -> bool {
        self.edits.values().flatten().any(|edit| edit.step == step)
    }

    /// The resources of which the last step leaves no object.
    pub(super) fn deleted_for_good(&self) -> impl Iterator<Item = &String> {
        self.edits.iter().filter(|(_, edits)| edits.last().is_some_and(Edit::deletes_all)).map(|(resource, _)| resource)
    }

    fn lag(&self, resource: &str, first: &Edit, last: &Edit, end: &EndState) -> FaultPlan {
        let fault = Injection::Lag(self.view_of(resource));
        let plan = self.hiding(Kind::Lag, &format!("lag of {resource}"), fault, [first, last], end);
        FaultPlan { resource: Some(resource.to_owned()), ..plan }
    }

    /// A plan whose fault lasts from the first edit to the last.
    fn hiding(&self, kind: Kind, name: &str, fault: Injection, [first, last]: [&Edit; 2], end: &EndState) -> FaultPlan {
        let mut steps = self.steps[..=first.step].to_vec();
        // Only the operator can end such a deletion.
        if first.waits_for_finalizer()
            && steps[first.step].has_verb("delete")
            && let PlannedAction::Other(words) = &mut steps[first.step].action
        {
            words.retain(|word| !word.starts_with("--wait"));
            words.push("--wait=false".to_owned());
        }
        insert_before(&mut steps, first.step, PlannedStep::fault(fault));
        // The operator does nothing meanwhile, so no step may wait for it. A command in a container may write data.
        for index in first.step + 1..=last.step {
            let mut step = self.steps[index].clone();
            if self.is_edit(index) || step.has_verb("exec") {
                move_timing(&mut step, &mut PlannedStep::idle());
                steps.push(step);
            }
        }
        steps.push(self.heal());
        let first_judged_step = steps.len();
        steps.extend_from_slice(&self.steps[last.step + 1..]);
        if first.step != last.step {
            let waits = (last.step + 1..self.steps.len()).take_while(|index| !self.is_edit(*index)).count();
            excuse_waits(&mut steps, first_judged_step..first_judged_step + waits);
        }
        let skipped = end.objects.iter().filter(|(_, one)| (first.at_ms..last.at_ms).contains(&one.first_created_ms));
        let title = match [first.step + 1, last.step + 1] {
            [first, last] if first == last => format!("{name} over step {first}"),
            [first, last] => format!("{name} over steps {first} to {last}"),
        };
        let skipped_objects = skipped.map(|(name, _)| name.clone()).collect();
        FaultPlan { first_judged_step, skips_states: true, skipped_objects, ..FaultPlan::new(kind, title, steps) }
    }
}

/// Lets the waits among these steps fail, and the conditions of these and of the next one. After two edits that undo each other, the
/// operator may have nothing to do, so the states that they wait for need not come. Any other step may check the data, and must pass.
fn excuse_waits(steps: &mut Vec<PlannedStep>, range: std::ops::Range<usize>) {
    for index in (range.start..steps.len().min(range.end + 1)).rev() {
        let step = &steps[index];
        let is_wait = (step.has_verb("wait") || step.has_verb("rollout")) && !step.has_verb("exec");
        if !(is_wait && range.contains(&index)) {
            if step.when.is_none() {
                continue;
            }
            insert_before(steps, index, PlannedStep::idle());
        }
        steps[index].allow_failure();
    }
}

fn effects(run: &Trace, edits: &BTreeMap<String, Vec<Edit>>) -> BTreeMap<String, BTreeSet<usize>> {
    let renderer = Renderer::default();
    let mut effects = BTreeMap::<String, BTreeSet<usize>>::new();
    for batch in &run.log.batches {
        let cause = edits.values().flatten().filter(|edit| edit.at_ms <= batch.at_ms).map(|edit| edit.step).max();
        let Some(step) = cause else { continue };
        for kind in batch.events.iter().map(|event| event.object().0).filter(|kind| is_compared(*kind)) {
            let Some(resource) = renderer.resource_of(&run.log.end, kind) else { continue };
            let name = resource.row.qualify(&resource.row.plural);
            if edits.get(&name).is_none_or(|own| own.iter().all(|edit| edit.step != step)) {
                effects.entry(name).or_default().insert(step);
            }
        }
    }
    effects
}

fn state_at(run: &Trace, revision: Revision) -> State {
    run.state_after(run.log.batches.partition_point(|batch| batch.revision() <= revision))
}

fn view(renderer: &Renderer, state: &State, kind: ObjectKind) -> View {
    let mut view = View::new();
    let Some(resource) = renderer.resource_of(state, kind) else { return view };
    for record in resource.row.store.by_key(state, &Key::new("", "")) {
        let key = record.key.clone();
        let object = Renderer::render(state, &resource, record);
        let written = fields_of(&object).into_iter().filter(|(path, _)| !path.starts_with("status."));
        view.extend(written.map(|(path, value)| ((key.clone(), path), value.clone())));
    }
    view
}

/// The name of a step. If it has none, it gets `wanted`, with a number if that is taken.
pub(super) fn name_step(steps: &mut [PlannedStep], index: usize, wanted: &str) -> String {
    let mut names = std::iter::once(wanted.to_owned()).chain((2_u64..).map(|number| format!("{wanted}-{number}")));
    let name_of = |step: &PlannedStep| step.name.as_ref().and_then(Yaml::as_str).map(str::to_owned);
    name_of(&steps[index]).unwrap_or_else(|| {
        let name = names.find(|name| steps.iter().all(|step| name_of(step).as_ref() != Some(name)));
        let name = name.expect("invariant: the numbers do not end");
        steps[index].name = Some(name.clone().into());
        name
    })
}

/// Inserts a step that begins when the one at `index` would have. That one follows at once.
fn insert_before(steps: &mut Vec<PlannedStep>, index: usize, mut new: PlannedStep) {
    if let Some(next) = steps.get_mut(index) {
        move_timing(next, &mut new);
    }
    steps.insert(index, new);
}

/// Moves the fields that say when a step begins. Without `when`, `within` is the time for a pick, and stays.
fn move_timing(from: &mut PlannedStep, to: &mut PlannedStep) {
    to.at = from.at.take();
    to.after = from.after.take();
    to.within = from.within.take_if(|_| from.when.is_some());
    to.when = from.when.take();
}

#[cfg(test)]
mod tests {
    use runner::operator::example_requests as requests;
    use scenario::testing::{assert_steps, steps};
    use scenario::{Scenario, writing};
    use serde_json::json;
    use timeline::facts::Facts;

    use super::*;

    fn run(requests: Vec<ApiRequest>) -> Timeline {
        Timeline { facts: Facts { requests, began_ms: 1_000, ..Facts::default() }, ..Timeline::default() }
    }

    fn titles(planner: &Planner<'_>, kind: Kind) -> Vec<String> {
        planner.plans(kind).unwrap().into_iter().map(|plan| plan.title).collect()
    }

    #[test]
    fn each_write_of_all_runs_gets_a_crash_and_deletions_come_first() {
        let both = "0 create early/a, 1 patch s/a, 1 update leases/a, 2 patch s/a, 3 delete s/b, 3 get s/a";
        let runs =
            [", 4 create p/x1, 5 patch s/a", ", 4 create p/x2"].map(|more| run(requests(&format!("{both}{more}"))));
        let expected = ["'delete s/b'", "'create p'", "'patch s/a'", "'patch s/a' --nth 2"];
        let operator = Operator::default();
        assert_eq!(
            titles(&Planner::new(&operator, &[], &runs), Kind::Crash),
            expected.map(|end| format!("crash --after {end}"))
        );
    }

    #[test]
    fn excused_waits_never_skip_the_next_edit() {
        let mut steps = steps("[{do: wait}, {when: a, do: edit}]");
        excuse_waits(&mut steps, 0..1);
        assert_steps(&steps, "[{do: wait, mayFail: true}, {when: a, do: get pods, mayFail: true}, {do: edit}]");
    }

    #[test]
    fn a_check_of_the_data_is_never_excused() {
        let mut steps = steps("[{do: exec a -- wait}, {when: a, do: get cm a}]");
        excuse_waits(&mut steps, 0..2);
        assert_steps(&steps, "[{do: exec a -- wait}, {when: a, do: get pods, mayFail: true}, {do: get cm a}]");
    }

    #[test]
    fn views_and_lags_follow_from_the_edits_of_the_steps() {
        let view =
            |size: u32| View::from_iter((size > 0).then(|| ((Key::new("", "a"), "size".to_owned()), json!(size))));
        let edit = |(step, before, after)| Edit { step, at_ms: 0, before: view(before), after: view(after) };
        let steps = steps(
            &["create", "grow", "wait", "shrink", "delete"]
                .map(|line| format!("- {{after: 1s, do: {line}}}\n"))
                .concat(),
        );
        let watch = ApiRequest { account: "default/a".into(), accepts_stale: true, ..requests("0 watch s").remove(0) };
        let planner = Planner {
            operator: &Operator { account: "default/a".into(), ..Operator::default() },
            steps: &steps,
            runs: &[run(vec![watch])],
            effects: BTreeMap::new(),
            edits: [("s".to_owned(), [(0, 0, 3), (1, 3, 5), (3, 5, 3), (4, 3, 0)].map(edit).into())].into(),
        };
        assert_eq!(
            titles(&planner, Kind::Stale),
            ["after step 2", "before step 4", "before step 1"].map(|end| format!("stale s from {end}"))
        );
        let lines = |kind, index: usize| {
            let line = |step: &Yaml| {
                format!(
                    "{}{}",
                    if step.has("after") { "+" } else { "" },
                    step.clone().into_fields()["do"].as_str().unwrap()
                )
            };
            writing::steps(&planner.plans(kind).unwrap()[index].steps)
                .items()
                .iter()
                .map(line)
                .collect::<Vec<_>>()
                .join("; ")
        };
        let stale =
            "+create; +grow; +wait; +shrink; +fault stale account/a s --at earlier; fault heal account/a; delete";
        assert_eq!(lines(Kind::Stale, 0), stale);
        assert_eq!(lines(Kind::Lag, 1), "+create; +fault lag account/a s; grow; shrink; fault heal account/a; +delete");
        assert_eq!(lines(Kind::Down, 1), "+create; +fault down account/a; grow; shrink; fault heal account/a; +delete");
        assert!(planner.plans(Kind::Isolate).is_err());
    }

    #[test]
    fn a_deletion_with_a_finalizer_gets_a_downtime_but_no_lag() {
        let after =
            [DELETION, "metadata.finalizers"].map(|path| ((Key::new("", "a"), path.to_owned()), json!(1))).into();
        let watch = ApiRequest { account: "default/a".into(), ..requests("0 watch s").remove(0) };
        let planner = Planner {
            operator: &Operator { account: "default/a".into(), ..Operator::default() },
            steps: &steps("[{do: kubectl delete s a}]"),
            runs: &[run(vec![watch])],
            effects: BTreeMap::new(),
            edits: [("s".to_owned(), vec![Edit { step: 0, at_ms: 0, before: View::new(), after }])].into(),
        };
        let expected = "[{do: fault down account/a}, {do: kubectl delete s a --wait=false}, {do: fault heal account/a},
            {do: wait --for=delete s/a, mayFail: true}]";
        assert_steps(&planner.plans(Kind::Down).unwrap()[0].steps, expected);
        assert!(planner.plans(Kind::Lag).is_err());
    }

    #[test]
    fn a_recorded_run_gives_the_recorded_plans() {
        let dir = tempfile::tempdir().unwrap();
        let archive = std::fs::File::open(crate::golden::path("buggy-operator.tar.gz")).unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(dir.path()).unwrap();
        let run = trace::read_run(dir.path()).unwrap().unwrap();
        let scenario = Scenario::from_text(&run.source.text).unwrap();
        let steps = scenario::document::Document::new(&run.source, &scenario).unwrap().steps;
        let operator = Operator { account: "default/store-operator".into(), ..Operator::default() };
        let runs = [run];
        let planner = Planner::new(&operator, &steps, &runs);
        let plans = [Kind::Crash, Kind::Stale, Kind::Lag, Kind::Fail, Kind::Down]
            .into_iter()
            .flat_map(|kind| planner.plans(kind).unwrap());
        let text = |plan: FaultPlan| writing::new_scenario(&[plan.title], json!({}), &plan.steps);
        crate::golden::check("plans.txt", &plans.map(text).collect::<String>());
    }
}
