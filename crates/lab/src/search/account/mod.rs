//! `experiment search --account` looks for the bugs of an operator. docs/reference/operator-search.md has the rules.
//!
//! The scenario first runs without faults. From these *plain* runs, `pace.rs` learns when the operator is at rest, `plans.rs` derives
//! the faults, and `baseline.rs` knows how a run should end. `alarm.rs` turns a difference into expectations, so a finding is an
//! ordinary scenario that fails. `examination.rs` decides whether an alarm is one, and `results.rs` reports the search.

mod alarm;
mod baseline;
mod examination;
mod flags;
mod pace;
mod plans;
mod requests;
mod results;
mod tally;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;

use cli::commands::fault::accounts::check_exists;
use console::error::CliError;
use console::print;
use faults::parse_account;
use scenario::expectation::WHOLE_LOG;
use scenario::operator::{BACKOFF_MS_DEFAULT, Operator};
use scenario::planned::PlannedStep;
use scenario::writing::time;
use scenario::yaml::Yaml;
use timeline::Timeline;
use timeline::facts::Facts;
use trace::Trace;
use verdict::{Case, Conclusion, Status};

use self::alarm::{Attempt, Symptom, Symptoms};
use self::baseline::Ending;
use self::flags::FailureName;
pub(super) use self::flags::{Shard, validate_accepted};
use self::plans::{FaultPlan, Planner};
use self::tally::Tally;
use super::draft::Draft;
use super::kinds::Kind;
use super::results::Results;
use super::runner::{Plan, Runner};
use super::trial::Trial;
use super::{Search, UNDECIDED_KEPT};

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
    shard: Option<Shard>,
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
        if let Some(step) = scenario.steps.iter().find(|step| step.action.injection().is_some()) {
            return refusal(format!("{}: expected a scenario without faults: the search adds its own", step.place));
        }
        let operator =
            scenario.operator.unwrap_or_else(|| Operator { account: account.clone(), ..Operator::default() });
        if operator.account != account {
            return refusal(format!("operator: its account is {}, and --account names {account}", operator.account));
        }
        Ok(Self {
            operator,
            kinds: args.choice.of_account()?,
            rest_ms: scenario.rest_ms,
            seed,
            for_ms: args.for_ms,
            shard: args.shard,
        })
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
    symptoms: Vec<Symptom>,
}

struct OperatorSearch<'a, 'r> {
    order: &'a Order,
    results: &'a mut Results<'r>,
    runner: &'a mut Runner,
    plain_runs: Vec<Timeline>,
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
    /// The names of the symptoms of all alarms.
    occurred: BTreeSet<FailureName>,
    /// The scenarios of the alarms that have not come again.
    unconfirmed: Vec<PathBuf>,
}

/// Adds a case for each plan to `results`. An error is the reason why these prove too little.
pub(super) async fn search(order: &Order, runner: &mut Runner, results: &mut Results<'_>) -> Result<(), CliError> {
    let mut search = OperatorSearch {
        order,
        results,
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
        occurred: BTreeSet::new(),
        unconfirmed: Vec::new(),
    };
    let ended = search.run().await;
    let ended = ended.and(search.runner.stop().await.map_err(CliError::from));
    search.conclude(ended)
}

impl OperatorSearch<'_, '_> {
    async fn run(&mut self) -> Result<(), CliError> {
        self.run_plain().await?;
        self.make_plans()?;
        let ended = self.run_plans().await;
        self.print_result();
        ended
    }

    async fn run_plain(&mut self) -> Result<(), CliError> {
        self.runner.begin("learning", None);
        let mut started = 0;
        while self.plain_runs.len() < PLAIN_RUNS {
            while self.runner.can_start() && started < PLAIN_RUNS {
                let operator = Operator { ignored: self.operator.ignored.clone(), ..self.order.operator.clone() };
                let mut plan = self.with_operator(self.runner.draft.steps().to_vec(), &operator);
                plan.fields.insert("rest".to_owned(), time(self.order.rest_ms.max(PLAIN_REST_MS_MIN)).into());
                self.runner.start(plan)?;
                started += 1;
            }
            let trial = self.runner.next_silently().await?.ok_or_else(|| CliError::refused("interrupted"))?;
            let has_heartbeat =
                is_only_restless(&trial) && !pace::heartbeats(&self.order.operator, &trial.run.facts).is_empty();
            let summary = if has_heartbeat {
                "no fault. The operator has periodic writes".to_owned()
            } else {
                format!("no fault. {}", trial.headline)
            };
            self.runner.print_run(&trial, &summary);
            if trial.run.failure.is_none() {
                self.learn(&trial)?;
            }
            if trial.conclusion() != Conclusion::Passed && !has_heartbeat {
                return self.refuse_plain(&trial);
            }
            trial.remove()?;
        }
        Ok(())
    }

    fn refuse_plain(&self, trial: &Trial) -> Result<(), CliError> {
        let dir = self.runner.keep(trial)?;
        let mut logs = trial.run.facts.container_logs.iter().enumerate();
        if let Some((index, log)) = logs.find(|(_, log)| log.node.is_empty()) {
            print::command(format!("the operator's log: {}", dir.join(log.file(index)).display()));
        }
        let refusal = trial.refusal("each run without faults must pass");
        if is_only_restless(trial) {
            return Err(refusal
                .hint("in `operator`, `ignore` names the writes that go on at rest, and `within` allows more time"));
        }
        Err(refusal)
    }

    fn learn(&mut self, plain: &Trial) -> Result<(), CliError> {
        let trace = plain.run.clone();
        check_record(&trace, &self.operator.account)?;
        self.plain_ends.push(Ending::of(&trace, &self.operator.account));
        self.plain_runs.push(trace);
        self.operator = pace::learn(&self.order.operator, &self.plain_runs);
        Ok(())
    }

    /// The kinds take turns, so that a short search has tried each.
    fn make_plans(&mut self) -> Result<(), CliError> {
        let planner = Planner::new(&self.operator, self.runner.draft.steps(), &self.plain_runs);
        let mut lists = Vec::new();
        for &kind in &self.order.kinds {
            match planner.plans(kind) {
                Ok(plans) => lists.push(plans),
                Err(reason) => print::sentence(&format!("left out: {kind} ({reason})")),
            }
        }
        self.deleted_for_good = planner.deleted_for_good().cloned().collect();
        self.print_gaps();
        self.plans = requests::in_turns(lists).into();
        if self.plans.is_empty() {
            return Err(CliError::refused("there is no plan: the steps must give the operator work"));
        }
        if let Some(shard) = self.order.shard {
            let all = self.plans.len();
            self.plans.retain(|plan| shard.has(&plan.key));
            print::sentence(&format!("shard {shard} has {} of {all} plans", self.plans.len()));
            if self.plans.is_empty() {
                return Ok(());
            }
        }
        for plan in &self.plans {
            *self.tally.planned.entry(plan.kind).or_default() += 1;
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
            self.write_unfinished()?;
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
        let mut operator = self.operator.clone();
        if symptoms.is_some() {
            operator.quiet_ms = operator.quiet_ms.map(|ms| ms.saturating_mul(REPEAT_PATIENCE));
            // The first run may have taken another request for the retry.
            if plan.kind == Kind::Fail {
                operator.backoff_ms.get_or_insert(BACKOFF_MS_DEFAULT);
            }
        }
        let mut scenario = self.with_operator(plan.steps.clone(), &operator);
        // A pod that the fault has replaced may still be starting when the operator is at rest. The steps have waited for such a start.
        if symptoms.is_some_and(Symptoms::has_status) {
            let rest_ms = self.order.rest_ms.max(pace::steps_ms(&self.plain_runs));
            scenario.fields.insert("rest".to_owned(), time(rest_ms).into());
        }
        let given = self.runner.draft.expectations();
        // A state that the operator has not seen need not come about.
        let is_kept = |one: &&Yaml| !matches!(plan.kind, Kind::Lag | Kind::Down) || !(one.has("ever") || one.has("by"));
        let mut expectations = symptoms.map(|found| found.expectations(&mut scenario.steps)).unwrap_or_default();
        expectations.extend(given.iter().filter(is_kept).cloned());
        // Only a whole run can be compared with the plain ones.
        if symptoms.is_none() {
            expectations.push(serde_json::json!({"always": WHOLE_LOG}).into());
        }
        if expectations != given {
            scenario.fields.insert("expect".to_owned(), Yaml::List(expectations));
        }
        scenario
    }

    /// It lasts longer than the run of the alarm, because an operator may do something merely after some time.
    fn control_for(&self, alarm: &Attempt) -> Plan {
        let mut scenario = self.with_operator(self.runner.draft.steps().to_vec(), &self.operator);
        let rest_ms = self.order.rest_ms.max(length_ms(&alarm.trial.run.facts));
        scenario.fields.insert("rest".to_owned(), time(rest_ms).into());
        scenario
    }

    fn with_operator(&self, steps: Vec<PlannedStep>, operator: &Operator) -> Plan {
        let mut scenario = Plan::new(steps, self.order.seed);
        scenario
            .fields
            .insert("operator".to_owned(), pace::to_field(operator, self.runner.draft.document.field("operator")));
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

    fn symptom_list(&self, attempt: &Attempt) -> Vec<Symptom> {
        self.symptoms(attempt).list(&attempt.plan)
    }

    fn on_try(&mut self, plan: FaultPlan, trial: Trial) -> Result<(), CliError> {
        let attempt = Attempt::new(plan, trial, &self.operator.account);
        let symptoms = self.symptom_list(&attempt);
        if !symptoms.is_empty() {
            return self.raise(attempt, &symptoms);
        }
        let Attempt { plan, trial, .. } = attempt;
        let words = if trial.conclusion() == Conclusion::Passed { "Passed" } else { &trial.headline };
        self.runner.print_run(&trial, &format!("{}. {words}", plan.title));
        let status = self.add_case(&plan, without_symptoms(&plan, &trial).described(words, Vec::new()));
        if status != Status::PASSED && self.results.cases.count(status) <= UNDECIDED_KEPT {
            self.runner.keep(&trial)?;
        }
        Ok(trial.remove()?)
    }
}

/// The case of a run that shows no effect of its fault. If it has failed all the same, that says nothing about the plan.
fn without_symptoms(plan: &FaultPlan, trial: &Trial) -> Case {
    match trial.conclusion() {
        Conclusion::Passed => Case::from_run(&plan.title, &trial.judgement, &[]),
        _ => Case::undecided(&plan.title, &trial.headline).lasting(trial.judgement.took),
    }
}

/// The case of a run that differs from the plain ones in these ways.
fn with_symptoms(attempt: &Attempt, symptoms: &[Symptom]) -> Case {
    let names = symptoms.iter().map(|symptom| symptom.name.to_string());
    let names = names.map(|name| validate_accepted(&name).is_ok().then_some(name));
    Case::from_differences(&attempt.plan.title, &summary(symptoms), names.collect())
        .lasting(attempt.trial.judgement.took)
}

/// Whether a run has failed only because the operator has not come to rest.
const fn is_only_restless(trial: &Trial) -> bool {
    trial.run.facts.operator_unrest.is_some() && trial.refuted.len() == 1
}

const fn length_ms(run: &Facts) -> u64 {
    run.ended_ms - run.began_ms
}

fn summary(symptoms: &[Symptom]) -> String {
    match symptoms {
        [] => String::new(),
        [only] => only.text.clone(),
        [first, others @ ..] => format!("{}, and {} more", first.text, others.len()),
    }
}

/// Refuses a plain run from which no plans can be derived, or only some.
fn check_record(run: &Timeline, account: &str) -> Result<(), CliError> {
    let callers: BTreeSet<&str> = run.facts.requests.iter().map(|one| &*one.account).collect();
    let Some(first) = run.facts.requests.iter().find(|request| request.account == account) else {
        let others = if callers.is_empty() { "none".to_owned() } else { print::some_names(callers) };
        return Err(CliError::usage(format!("the account {account} has sent no request; these have: {others}")));
    };
    let log = Trace::behind(run).log;
    if check_exists(&log.start, account).is_err() {
        return Err(CliError::usage("the operator must be installed in `apply` or `setup`, and not in `steps`"));
    }
    let caller = format!("account/{account}");
    let first_write = log.batches.iter().find(|batch| batch.caller.as_str() == caller);
    if run.facts.lacks_first_batches || first_write.is_some_and(|batch| batch.at_ms + 1_000 < first.at_ms) {
        return Err(CliError::refused(
            "the scenario is too long: the cluster has dropped its first events or requests",
        ));
    }
    Ok(())
}
