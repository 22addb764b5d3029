//! `experiment search --account` looks for the bugs of an operator. docs/reference/operator-search.md has the rules.
//!
//! The scenario first runs without faults. From these *plain* runs, `pace.rs` learns when the operator is at rest, `plans.rs` derives
//! the faults, and `baseline.rs` knows how a run should end. `alarm.rs` turns a difference into expectations, so a finding is an
//! ordinary scenario that fails.

mod alarm;
mod baseline;
mod pace;
mod plans;
mod tally;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;

use cli::commands::fault::accounts::check_exists;
use console::error::CliError;
use console::print;
use faults::parse_account;
use trace::facts::{Facts, Trace};

use self::alarm::{Attempt, Proof, Symptoms};
use self::baseline::Ending;
use self::plans::{FaultPlan, Planner};
use self::tally::{Fate, Tally};
use super::draft::Draft;
use super::kinds::Kind;
use super::runner::{Plan, Runner};
use super::trial::Trial;
use super::{Search, UNDECIDED_KEPT, finding};
use crate::report::Conclusion;
use crate::scenario::operator::Operator;
use crate::scenario::planned::PlannedStep;
use crate::scenario::writing::{self, time};
use crate::scenario::yaml::Yaml;

const PLAIN_RUNS: usize = 2;
/// The least `rest` of the first plain runs. It shows the writes that go on at rest.
const PLAIN_REST_MS_MIN: u64 = 10_000;
/// The repeat of an alarm waits so many times as long for the rest, so that a slow operator is not taken for a wrong one.
const REPEAT_PATIENCE: u64 = 2;

/// What the command line and the scenario ask for.
pub(super) struct Order {
    operator: Operator,
    kinds: Vec<Kind>,
    rest_ms: u64,
    seed: u64,
    for_ms: u64,
}

impl Order {
    pub(super) fn new(args: &Search, account: &str, namespace: &str, draft: &Draft) -> Result<Self, CliError> {
        let account =
            parse_account(account, namespace).map_err(|error| CliError::usage(format!("--account: {error}")))?;
        let seed = args.seed.or(draft.seed).map_or_else(cli::commands::fault::draw_seed, Ok)?;
        let scenario = draft.parse(&Plan::new(draft.steps().to_vec(), seed))?;
        let refusal = |reason: String| Err(CliError::usage(format!("{}: {reason}", args.file.display())));
        if scenario.steps.is_empty() {
            return refusal("expected `steps` that create and change the operator's objects".to_owned());
        }
        if let Some(step) = scenario.steps.iter().find(|step| step.command.injection().is_some()) {
            return refusal(format!("{}: expected a scenario without faults: the search adds its own", step.place));
        }
        let operator =
            scenario.operator.unwrap_or_else(|| Operator { account: account.clone(), ..Operator::default() });
        if operator.account != account {
            return refusal(format!("operator: its account is {}, and --account names {account}", operator.account));
        }
        Ok(Self { operator, kinds: args.choice.of_account()?, rest_ms: scenario.rest_ms, seed, for_ms: args.for_ms })
    }
}

/// The purpose of a run.
enum Task {
    Try(FaultPlan),
    /// A further plain run. It waits for the operator as the plans do, and may show that an alarm is noise.
    Control(Attempt),
    Repeat(Attempt),
}

struct Finding {
    path: PathBuf,
    plan: FaultPlan,
    symptoms: Vec<String>,
}

struct Hunt<'a> {
    order: &'a Order,
    runner: &'a mut Runner,
    plain_runs: Vec<Trace>,
    plain_ends: Vec<Ending>,
    /// That of the order, with all that was learnt.
    operator: Operator,
    /// True until a control has taught nothing new.
    needs_control: bool,
    /// The resources of which the steps leave no object.
    deleted_for_good: Vec<String>,
    plans: VecDeque<FaultPlan>,
    /// The attempts that have ended otherwise than the plain runs.
    alarms: VecDeque<Attempt>,
    /// By the number of the run.
    running: BTreeMap<usize, Task>,
    findings: Vec<Finding>,
    tally: Tally,
}

/// Returns whether something was found.
pub(super) async fn search(order: &Order, runner: &mut Runner) -> Result<bool, CliError> {
    let mut hunt = Hunt {
        order,
        runner,
        plain_runs: Vec::new(),
        plain_ends: Vec::new(),
        operator: order.operator.clone(),
        needs_control: true,
        deleted_for_good: Vec::new(),
        plans: VecDeque::new(),
        alarms: VecDeque::new(),
        running: BTreeMap::new(),
        findings: Vec::new(),
        tally: Tally::default(),
    };
    hunt.run_plain().await?;
    hunt.make_plans()?;
    let ended = hunt.run_plans().await;
    hunt.print_result();
    match ended {
        Err(error) if hunt.findings.is_empty() => return Err(error),
        Err(error) => print::error(&error),
        Ok(()) => {}
    }
    match super::tally::doubt(hunt.tally.count(Fate::Passed), hunt.tally.count(Fate::Undecided)) {
        Some(doubt) if hunt.findings.is_empty() => Err(doubt),
        _ => Ok(!hunt.findings.is_empty()),
    }
}

impl Hunt<'_> {
    async fn run_plain(&mut self) -> Result<(), CliError> {
        let mut plan = Plan::new(self.runner.draft.steps().to_vec(), self.order.seed);
        plan.fields.insert("rest".to_owned(), time(self.order.rest_ms.max(PLAIN_REST_MS_MIN)).into());
        let mut plans = std::iter::repeat_n(plan, PLAIN_RUNS);
        self.runner.begin("learning", None);
        while self.plain_runs.len() < PLAIN_RUNS {
            while self.runner.can_start()
                && let Some(plan) = plans.next()
            {
                self.runner.start(plan)?;
            }
            let trial = self.runner.next().await?.ok_or_else(|| CliError::refused("interrupted"))?;
            if trial.conclusion != Conclusion::Passed {
                return self.refuse_plain(&trial);
            }
            self.learn(&trial)?;
            trial.remove()?;
        }
        Ok(())
    }

    fn refuse_plain(&self, trial: &Trial) -> Result<(), CliError> {
        self.runner.keep(trial)?;
        Err(trial.refusal("each run without faults must pass"))
    }

    fn learn(&mut self, plain: &Trial) -> Result<(), CliError> {
        let trace = plain.run.trace();
        check_record(&trace, &self.operator.account)?;
        self.plain_ends.push(Ending::of(&trace, &self.operator.account));
        self.plain_runs.push(trace);
        self.operator = pace::learn(&self.order.operator, &self.plain_runs);
        Ok(())
    }

    /// The kinds take turns, so that a short search has tried each.
    fn make_plans(&mut self) -> Result<(), CliError> {
        let planner = Planner::new(&self.operator, self.runner.draft.steps(), &self.plain_runs);
        let mut ranked = Vec::new();
        for &kind in &self.order.kinds {
            match planner.plans(kind) {
                Ok(plans) => {
                    self.tally.planned.insert(kind, plans.len());
                    ranked.extend(plans.into_iter().enumerate());
                }
                Err(reason) => print::sentence(&format!("left out: {kind} ({reason})")),
            }
        }
        self.deleted_for_good = planner.deleted_for_good().cloned().collect();
        self.print_gaps();
        ranked.sort_by_key(|(rank, _)| *rank);
        self.plans = ranked.into_iter().map(|(_, plan)| plan).collect();
        if self.plans.is_empty() {
            return Err(CliError::refused("there is no plan: the steps must give the operator work"));
        }
        for write in &self.operator.ignored {
            print::sentence(&format!("left out: '{write}' (it also does that at rest)"));
        }
        let counts: Vec<String> = self.tally.planned.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let quiet = time(self.operator.quiet_ms.unwrap_or_default());
        print::sentence(&format!("plans: {}; at rest after {quiet} without a change", counts.join(", ")));
        Ok(())
    }

    /// An alarm is examined even when the time is over. Only one is at a time, because the next may turn out to be the same.
    async fn run_plans(&mut self) -> Result<(), CliError> {
        self.runner.begin("searching", Some(self.order.for_ms));
        loop {
            while self.runner.has_room()
                && self.running.values().all(|task| matches!(task, Task::Try(_)))
                && let Some(alarm) = self.alarms.pop_front()
            {
                let is_longest =
                    self.plain_runs.iter().all(|run| length_ms(&run.facts) < length_ms(&alarm.trial.run.facts));
                self.examine(alarm, self.needs_control || is_longest)?;
            }
            while self.runner.can_start()
                && let Some(plan) = self.plans.pop_front()
            {
                self.try_plan(plan)?;
            }
            let Some(trial) = self.runner.next_silently().await? else { break };
            match self.running.remove(&trial.number).expect("invariant: each run has a task") {
                Task::Try(plan) => self.on_try(plan, trial)?,
                Task::Control(alarm) => self.on_control(alarm, trial)?,
                Task::Repeat(alarm) => self.on_repeat(alarm, trial)?,
            }
        }
        if self.runner.is_interrupted { Err(CliError::refused("interrupted")) } else { Ok(()) }
    }

    /// The scenario of a plan. With symptoms, it is the one that a finding saves.
    fn scenario_for(&self, plan: &FaultPlan, symptoms: Option<&Symptoms>) -> Plan {
        let mut scenario = self.with_operator(plan.steps.clone(), symptoms.map_or(1, |_| REPEAT_PATIENCE));
        let given = self.runner.draft.expectations();
        // A state that the operator has not seen need not come about.
        let is_kept = |one: &&Yaml| plan.kind != Kind::Lag || !(one.has("ever") || one.has("by"));
        let mut expectations = symptoms.map(|found| found.expectations(&mut scenario.steps)).unwrap_or_default();
        expectations.extend(given.iter().filter(is_kept).cloned());
        if expectations != given {
            scenario.fields.insert("expect".to_owned(), Yaml::List(expectations));
        }
        scenario
    }

    /// It lasts longer than the run of the alarm, because an operator may do something merely after some time.
    fn control_for(&self, alarm: &Attempt) -> Plan {
        let mut scenario = self.with_operator(self.runner.draft.steps().to_vec(), 1);
        let rest_ms = self.order.rest_ms.max(length_ms(&alarm.trial.run.facts));
        scenario.fields.insert("rest".to_owned(), time(rest_ms).into());
        scenario
    }

    fn with_operator(&self, steps: Vec<PlannedStep>, patience: u64) -> Plan {
        let mut scenario = Plan::new(steps, self.order.seed);
        scenario.fields.insert("operator".to_owned(), pace::to_field(&self.operator, patience).into());
        scenario
    }

    fn start(&mut self, scenario: Plan, task: Task) -> Result<(), CliError> {
        self.runner.keeps_volumes = matches!(task, Task::Repeat(_));
        self.running.insert(self.runner.start(scenario)?, task);
        Ok(())
    }

    fn try_plan(&mut self, plan: FaultPlan) -> Result<(), CliError> {
        let scenario = self.scenario_for(&plan, None);
        // An expectation may name a step that a lag leaves out.
        if let Err(refusal) = self.runner.draft.parse(&scenario) {
            print::sentence(&format!("left out: {} ({})", plan.title, refusal.message));
            return Ok(());
        }
        self.start(scenario, Task::Try(plan))
    }

    fn symptoms(&self, attempt: &Attempt) -> Symptoms {
        Symptoms::of(attempt, &self.plain_ends, self.runner.draft.steps())
    }

    fn on_try(&mut self, plan: FaultPlan, trial: Trial) -> Result<(), CliError> {
        let attempt = Attempt::new(plan, trial, &self.operator.account);
        let names = self.symptoms(&attempt).names();
        if !names.is_empty() {
            self.runner.print_run(&attempt.trial, &format!("{}. Alarm: {}", attempt.plan.title, summary(&names)));
            self.alarms.push_back(attempt);
            return Ok(());
        }
        let Attempt { plan, trial, .. } = attempt;
        let (fate, words) = match trial.conclusion {
            Conclusion::Passed if trial.run.facts.lacks_first_batches => {
                (Fate::Undecided, "Undecided: its log is incomplete")
            }
            Conclusion::Passed => (Fate::Passed, "Passed"),
            _ => (Fate::Undecided, trial.headline.as_str()),
        };
        self.runner.print_run(&trial, &format!("{}. {words}", plan.title));
        self.close(&plan, trial, fate)
    }

    fn close(&mut self, plan: &FaultPlan, trial: Trial, fate: Fate) -> Result<(), CliError> {
        self.tally.add(plan.kind, fate);
        if fate == Fate::Undecided && self.tally.count(fate) <= UNDECIDED_KEPT {
            self.runner.keep(&trial)?;
        }
        Ok(trial.remove()?)
    }

    /// Closes an alarm by what is known by now, or starts the next run for it.
    fn examine(&mut self, alarm: Attempt, with_control: bool) -> Result<(), CliError> {
        let symptoms = self.symptoms(&alarm);
        let (names, number) = (symptoms.names(), alarm.trial.number);
        if names.is_empty() {
            print::sentence(&format!("the alarm of run {number} is noise: runs without faults differ in that, too"));
            let fate = if alarm.trial.conclusion == Conclusion::Passed { Fate::Passed } else { Fate::Undecided };
            return self.close(&alarm.plan, alarm.trial, fate);
        }
        let covers = |known: &&Finding| {
            known.plan.kind == alarm.plan.kind && names.iter().all(|name| known.symptoms.contains(name))
        };
        if let Some(known) = self.findings.iter().find(covers) {
            print::sentence(&format!("the alarm of run {number} is that of {}", known.path.display()));
            self.close(&alarm.plan, alarm.trial, Fate::Failed)
        } else if with_control {
            self.start(self.control_for(&alarm), Task::Control(alarm))
        } else {
            self.start(self.scenario_for(&alarm.plan, Some(&symptoms)), Task::Repeat(alarm))
        }
    }

    fn on_control(&mut self, alarm: Attempt, control: Trial) -> Result<(), CliError> {
        self.runner.print_run(&control, &format!("no fault. {}", control.headline));
        let has_passed = control.conclusion == Conclusion::Passed;
        // The first runs were too short to show a slow heartbeat.
        let is_only_restless = control.run.facts.operator_unrest.is_some() && control.refuted.len() == 1;
        let (names, ignored) = (self.symptoms(&alarm).names(), self.operator.ignored.len());
        if has_passed || is_only_restless {
            self.learn(&control)?;
        }
        if !has_passed && self.operator.ignored.len() == ignored {
            return self.refuse_plain(&control);
        }
        control.remove()?;
        self.needs_control = !has_passed || self.symptoms(&alarm).names() != names;
        self.examine(alarm, !has_passed)
    }

    fn on_repeat(&mut self, first: Attempt, repeat: Trial) -> Result<(), CliError> {
        let repeat = Attempt::new(first.plan.clone(), repeat, &self.operator.account);
        let [before, again] = [&first, &repeat].map(|attempt| self.symptoms(attempt).names());
        let (plan, first, repeat) = (first.plan, first.trial, repeat.trial);
        let common: Vec<String> = before.iter().filter(|name| again.contains(name)).cloned().collect();
        let is_repeated = repeat.conclusion == Conclusion::Wrong && !common.is_empty();
        let words = if is_repeated { "The alarm has come again" } else { "The alarm has not come again" };
        self.runner.print_run(&repeat, &format!("repeat of run {}. {words}", first.number));
        let (shown, symptoms, count) = match Proof::of(is_repeated, [first.is_grave, repeat.is_grave]) {
            Some(Proof::Both) => (&repeat, common, 2),
            Some(Proof::First) => (&first, before, 1),
            Some(Proof::Repeat) => (&repeat, again, 1),
            None => {
                repeat.remove()?;
                return self.close(&plan, first, Fate::Undecided);
            }
        };
        let note = format!(
            "this has happened in {count} of 2 runs with the fault ({}), and in none of {} runs without it",
            plan.title,
            self.plain_runs.len()
        );
        let path = repeat.run.source.path.clone();
        writing::save_privately(&repeat.run.source)?;
        self.runner.draft.take_next_path();
        self.runner.best = format!("{} found", self.findings.len() + 1);
        print::sentence(&format!("found: {}", path.display()));
        self.findings.push(Finding { path, plan: plan.clone(), symptoms });
        finding::print_sharing(&finding::publish(self.runner, shown, &note)?);
        repeat.remove()?;
        self.close(&plan, first, Fate::Failed)
    }

    fn print_gaps(&self) {
        for resource in &self.deleted_for_good {
            print::sentence(&format!(
                "not covered: damage that the deletion of all {resource} removes; search without that step, too"
            ));
        }
    }

    fn print_result(&self) {
        self.tally.print();
        let open = self.alarms.len() + self.running.values().filter(|task| !matches!(task, Task::Try(_))).count();
        if open > 0 {
            print::sentence(&format!("alarms that were not examined, and count as not run: {open}"));
        } else if self.findings.is_empty() {
            let planned: usize = self.tally.planned.values().sum();
            print::sentence(&format!(
                "nothing found: {} of {planned} plans have passed",
                self.tally.count(Fate::Passed)
            ));
            self.print_gaps();
        }
        for Finding { path, plan, symptoms } in &self.findings {
            print::sentence(&format!("{}: {}: {}", path.display(), plan.title, summary(symptoms)));
        }
    }
}

const fn length_ms(run: &Facts) -> u64 {
    run.ended_ms - run.began_ms
}

fn summary(symptoms: &[String]) -> String {
    match symptoms {
        [first, _, ..] => format!("{first}, and {} more", symptoms.len() - 1),
        _ => symptoms.concat(),
    }
}

/// Refuses a plain run from which no plans can be derived, or only some.
fn check_record(run: &Trace, account: &str) -> Result<(), CliError> {
    let callers: std::collections::BTreeSet<&str> = run.facts.requests.iter().map(|one| &*one.account).collect();
    let Some(first) = run.facts.requests.iter().find(|request| request.account == account) else {
        let others = if callers.is_empty() { "none".to_owned() } else { print::some_names(callers) };
        return Err(CliError::usage(format!("the account {account} has sent no request; these have: {others}")));
    };
    if check_exists(&run.log.start, account).is_err() {
        return Err(CliError::usage("the operator must be installed in `apply` or `setup`, and not in `steps`"));
    }
    let caller = format!("account/{account}");
    let first_write = run.log.batches.iter().find(|batch| batch.caller.as_str() == caller);
    if run.facts.lacks_first_batches || first_write.is_some_and(|batch| batch.at_ms + 1_000 < first.at_ms) {
        return Err(CliError::refused(
            "the scenario is too long: the cluster has dropped its first events or requests",
        ));
    }
    Ok(())
}
