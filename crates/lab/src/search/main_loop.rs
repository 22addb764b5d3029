//! The main loop of a search: it keeps clusters busy with episodes, and replays a failure in a new cluster.

use std::sync::Arc;

use console::error::CliError;
use console::print;
use futures_util::future::Either;
use local_cluster::shell_word;
use report::PAGE_FILE;
use scenario::rate::Rate;
use scenario::writing;
use tokio::sync::mpsc;
use verdict::evidence::FaultEvidence;
use verdict::{Case, Cases, Status, notes};

use super::candidates::{Generator, Table};
use super::cluster::{Cluster, Ending, EpisodeResult, Message};
use super::episode::Episode;
use super::finding::{self, Sighting};
use super::kinds::Kind;
use super::pace::Pace;
use super::results::Results;
use super::runner::{Plan, Runner};
use super::shrinker::Origin;
use super::tally::{self, Tally};
use super::targets::Targets;
use super::trial::Trial;
use super::{Search, Shrinking, UNDECIDED_KEPT, replay};
use crate::pool::Pool;

/// The search ends when so many clusters in a row have not passed without faults.
const UNFIT_MAX: usize = 3;
const SEARCHING: &str = "searching";

struct MainLoop<'a> {
    args: &'a Search,
    runner: &'a mut Runner,
    cases: &'a mut Cases,
    targets: Arc<Targets>,
    seed: u64,
    /// `None` until the first cluster has shown its pods.
    progress: Option<Progress>,
    unfit_in_a_row: usize,
}

/// A failure that is on record or has come again in a new cluster, and its case.
type Confirmed = (Sighting, Case);

struct Progress {
    generator: Generator,
    pace: Pace,
    tally: Tally,
}

/// Adds a case for each episode to `results`. An error is the reason why these prove too little.
pub(super) async fn run(
    args: &Search,
    runner: &mut Runner,
    results: &mut Results<'_>,
    targets: Targets,
    seed: u64,
) -> Result<(), CliError> {
    runner.begin("checking the load", None);
    results.properties.push(("seed", seed.to_string()));
    let cases = &mut results.cases;
    let mut main_loop =
        MainLoop { args, runner, cases, targets: Arc::new(targets), seed, progress: None, unfit_in_a_row: 0 };
    let mut clusters = Pool::new();
    let found = Box::pin(main_loop.find(&mut clusters)).await;
    clusters.stop(None);
    // The search is decided, so the endings of the other clusters do not matter.
    clusters.join().await?;
    let progress = main_loop.progress;
    results.progress = format!("{} runs with faults were judged", results.cases.count_good());
    match (found, progress) {
        (Ok(Some((sighting, case))), progress) => {
            results.cases.add(case);
            let written = results.write_unfinished(results.cases.clone());
            let shrink_ms = if progress.is_some() { args.shrinking.shrink_ms } else { Some(0) };
            let flags = Shrinking { shrink_ms, ..args.shrinking.clone() };
            let dir = finding::report(runner, sighting, Origin::Drawn, &flags).await?;
            results.cases.add_detail(format!("report: {}", dir.join(PAGE_FILE).display()));
            written
        }
        (nothing, Some(Progress { generator, tally, .. })) => {
            tally.print(&results.cases, generator.coverage());
            results.cases.add_gaps(tally.gaps());
            nothing.and_then(|_| tally.doubt(&results.cases).map_or(Ok(()), Err))
        }
        (nothing, None) => nothing.and(Err(interrupted())),
    }
}

fn interrupted() -> CliError {
    CliError::refused("interrupted")
}

impl MainLoop<'_> {
    /// Returns a finding. Other clusters may still run then.
    async fn find(&mut self, clusters: &mut Pool<Result<Ending, CliError>>) -> Result<Option<Confirmed>, CliError> {
        let (messages, mut inbox) = mpsc::channel(1);
        let allows_privileged = self.runner.allows_privileged;
        let cluster = Cluster {
            draft: self.runner.draft.clone(),
            seed: self.seed,
            allows_privileged,
            learns_operations: false,
            messages,
        };
        loop {
            while clusters.len() < if self.progress.is_some() { self.runner.jobs } else { 1 } && self.runner.can_start()
            {
                let learns_operations = self.progress.is_none() && self.args.choice.may_aim_at_files();
                let cluster = Cluster { learns_operations, ..cluster.clone() };
                clusters.spawn(async move |stop| cluster.run(stop).await)?;
            }
            let next = async {
                tokio::select! {
                    // The last messages of a cluster come before its ending.
                    biased;
                    Some(message) = inbox.recv() => Either::Left(message),
                    ending = clusters.next() => Either::Right(ending),
                }
            };
            let message = match self.runner.unless_interrupted(next).await.ok_or_else(interrupted)? {
                Either::Left(message) => message,
                Either::Right(None) => return Ok(None),
                Either::Right(Some(ending)) => match self.on_end(ending??).await? {
                    None => continue,
                    found => return Ok(found),
                },
            };
            match message {
                Message::Quiet { mut trial, began_ms, holders, observations, operations, reply } => {
                    self.unfit_in_a_row = 0;
                    if self.progress.is_none() {
                        self.print(&mut trial, "no fault");
                        let targets = Arc::make_mut(&mut self.targets);
                        targets.learn(&trial.run, self.args.selector.is_some())?;
                        targets.learn_roles(holders, observations, began_ms);
                        targets.learn_operations(operations);
                        self.progress = Some(self.new_progress()?);
                    }
                    // A cluster that has ended meanwhile says so itself.
                    let _ = reply.send(Arc::clone(&self.targets));
                }
                Message::Next(reply) if self.runner.can_start() => {
                    let Progress { generator, pace, .. } = self.progress();
                    let (candidate, seed) = generator.next_candidate();
                    let _ = reply.send(pace.order(candidate, seed));
                }
                Message::Next(_) => {}
                Message::Passed(mut result) => {
                    let case = self.count(&mut result);
                    self.cases.add(case);
                }
            }
        }
    }

    fn new_progress(&mut self) -> Result<Progress, CliError> {
        let Targets { names, roles, actions, workloads, operations, .. } = &*self.targets;
        let kinds = self.args.choice.kinds(&self.targets)?;
        print::sentence(&format!("pods: {}; seed: {}", print::some_names(names), self.seed));
        for (role, pods) in &roles.initial {
            print::sentence(&format!("{}: {}", roles.title(role), print::some_names(pods)));
        }
        if !operations.is_empty() {
            let names: Vec<String> = operations.iter().map(ToString::to_string).collect();
            print::sentence(&format!("file operations: {}", names.join(", ")));
        }
        self.runner.begin(SEARCHING, Some(self.args.for_ms));
        let table = Table {
            kinds: kinds.clone(),
            pods: names.len(),
            roles: roles.to_draw(names.len()),
            actions: actions.len(),
            workloads: workloads.len(),
            operations: operations.len(),
            file_syncs: self.targets.file_syncs(),
            has_pairs: self.args.choice.faults > 1,
        };
        let drawn_actions = if kinds.contains_key(&Kind::Action) { actions.len() } else { 0 };
        let action_names = (0..drawn_actions).map(|index| self.targets.action_name(index).to_owned());
        Ok(Progress {
            generator: Generator::new(table, self.seed),
            tally: Tally::new(kinds.keys().copied(), action_names, roles.clone()),
            pace: Pace::new(kinds, self.args.choice.longest_s * 1_000, names.len()),
        })
    }

    const fn progress(&mut self) -> &mut Progress {
        self.progress.as_mut().expect("invariant: episodes begin after the first quiet cluster")
    }

    fn print(&mut self, trial: &mut Trial, faults: &str) {
        trial.number = self.runner.take_number();
        // No file has the lines of an episode.
        for fault in &trial.faults {
            let without_line = FaultEvidence { line: None, ..fault.clone() }.sentence();
            trial
                .not_covered
                .iter_mut()
                .filter(|part| **part == fault.sentence())
                .for_each(|part| part.clone_from(&without_line));
        }
        self.runner.print_run(trial, &format!("{faults}. {}", trial.headline));
    }

    /// Notes what an episode has covered, and returns its case.
    fn count(&mut self, result: &mut EpisodeResult) -> Case {
        let scopes = scopes(result);
        let EpisodeResult { order, episode, trial, events } = result;
        let fault_steps: Vec<String> =
            episode.fault_steps.iter().map(|fault_step| self.targets.describe(fault_step)).collect();
        let faults = match (&order.candidate.second, fault_steps.get(1)) {
            (Some((anchor, _)), Some(second)) => format!("{}, and {anchor} {second}", fault_steps[0]),
            _ => fault_steps.concat(),
        };
        self.print(trial, &faults);
        let case = self.case(&format!("run {}: {faults}", trial.number), trial, &scopes);
        let Progress { generator, pace, tally } = self.progress();
        if episode.fault_steps[0].kind == Kind::Action {
            tally.add_action(episode.fault_steps[0].index, episode.fault_steps[0].is_done);
            // No fault can meet an event that comes before the action has returned.
            events.retain(|(_, at_ms)| *at_ms >= episode.healed_ms);
        }
        if !tally.has_unsynced_rename
            && let Some(note) = notes::unsynced_rename(&trial.run)
        {
            tally.has_unsynced_rename = true;
            print::note(format!("note: {note}"));
        }
        trial.step_errors.iter().for_each(|error| print::note(format!("note: a step has failed: {error}")));
        let effective = tally.add(trial, episode, case.status().is_good());
        if effective == 2 {
            generator.cover(&order.candidate);
        } else if episode.fault_steps.len() == 1 && episode.fault_steps[0].is_done {
            pace.learn(&order.candidate.first, episode, events);
            generator.learn(&order.candidate.first, events.drain(..).map(|(event, _)| event));
        }
        case
    }

    fn case(&self, name: &str, trial: &Trial, scopes: &[String]) -> Case {
        let mut case = Case::from_run(name, &trial.judgement, scopes);
        case.details.extend(trial.not_covered.iter().map(|part| format!("not covered: {part}")));
        case.details.extend(trial.restarts.iter().cloned());
        self.cases.apply_accepted(case)
    }

    async fn on_end(&mut self, ending: Ending) -> Result<Option<Confirmed>, CliError> {
        match ending {
            Ending::Plain => Ok(None),
            Ending::Unfit(mut trial) => {
                self.print(&mut trial, "no fault");
                let name = format!("run {}: no fault", trial.number);
                if trial.is_failure_recorded() {
                    print::sentence("the scenario fails without any fault");
                    let plans = vec![trial.plan.clone(); 2];
                    return self.confirm(&name, *trial, &[], plans).await;
                }
                self.runner.keep(&trial)?;
                self.cases.add(Case::undecided(&name, &trial.headline).lasting(trial.judgement.took));
                self.unfit_in_a_row += 1;
                match (trial.silence().filter(|_| trial.has_judged_loads), &self.progress) {
                    (Some(silence), _) => return Err(silence),
                    (None, Some(_)) if self.unfit_in_a_row < UNFIT_MAX => {}
                    (None, _) => return Err(trial.refusal("the run without faults must pass first")),
                }
                Ok(None)
            }
            Ending::Failed(mut result, episodes) => {
                let mut case = self.count(&mut result);
                if case.status() == Status::WRONG {
                    let mut plans = self.replays(&episodes);
                    // The first attempt keeps the user's `rest`, which is enough for most findings.
                    for plan in plans.iter_mut().skip(1).filter(|_| result.episode.rest_ms > self.targets.rest_ms) {
                        plan.fields.insert("rest".to_owned(), writing::time(result.episode.rest_ms).into());
                    }
                    let scopes = scopes(&result);
                    return self.confirm(&case.name, result.trial, &scopes, plans).await;
                }
                let status = case.status();
                if status == Status::Accepted {
                    print::sentence(&format!("the failure of run {} is accepted", result.trial.number));
                    case.message.insert_str(0, "Accepted. ");
                }
                self.cases.add(case);
                if status != Status::Accepted && self.cases.count(status) <= UNDECIDED_KEPT {
                    self.runner.keep(&result.trial)?;
                }
                Ok(None)
            }
        }
    }

    /// The last episode alone, twice, then with the one before it, and then with all earlier ones. Its variants come first.
    fn replays(&self, episodes: &[Episode]) -> Vec<Plan> {
        let longer = (2..=episodes.len()).filter(|count| [2, episodes.len()].contains(count));
        let plan = |(count, attempt): (usize, u64)| {
            let mut last = episodes[episodes.len() - count..].to_vec();
            // A role that no pick defines is a guess, so the second attempt keeps the names of the pods.
            if attempt == 1 && !self.targets.roles.are_picks {
                last[0].pod_roles.holders.clone_from(&self.targets.roles.initial);
            }
            replay::plan(&last, &self.targets, &self.runner.draft.document, self.seed.wrapping_add(attempt))
        };
        let variants = episodes.last().into_iter().flat_map(Episode::variants);
        let variants = variants.map(|one| replay::plan(&[one], &self.targets, &self.runner.draft.document, self.seed));
        variants.chain([1, 1].into_iter().chain(longer).zip(0..).map(plan)).collect()
    }

    /// Replays a failed episode until one of the plans fails. If none does, a failure that is on record is a finding all the same, with
    /// the last plan.
    async fn confirm(
        &mut self,
        name: &str,
        mut suspect: Trial,
        scopes: &[String],
        plans: Vec<Plan>,
    ) -> Result<Option<Confirmed>, CliError> {
        self.prefer_new_failures(&mut suspect, scopes);
        let is_recorded = suspect.is_failure_recorded();
        if is_recorded {
            suspect.plan = plans.last().cloned().expect("invariant: an episode has a replay");
            self.runner.draft.save(&suspect.plan, Rate::ONCE)?;
        }
        self.runner.rename_phase("confirming");
        let mut passed = Vec::new();
        let wanted = is_recorded.then_some(&suspect.refuted[0]);
        let found = self.first_failure((name, scopes), plans, wanted, &mut passed).await;
        self.runner.rename_phase(SEARCHING);
        let is_confirmed = matches!(&found, Ok(Some(trial)) if trial.refuted.contains(&suspect.refuted[0]));
        let trial = if is_confirmed {
            found?
        } else if is_recorded {
            if let Some(error) = found.err().filter(|_| !self.runner.is_interrupted) {
                print::error(&error);
            }
            print::note(format!("note: no replay has failed, but the failure of run {} is on record", suspect.number));
            Some(suspect)
        } else {
            let note = format!("no new cluster has confirmed the failure of run {}", suspect.number);
            print::note(format!("note: {note}"));
            self.progress.iter_mut().for_each(|progress| progress.tally.unconfirmed += 1);
            let case = Case::undecided(name, "").described(note, vec![suspect.headline.clone()]);
            self.cases.add(case.lasting(suspect.judgement.took));
            self.runner.keep(&suspect)?;
            found?
        };
        Ok(trial.map(|trial| {
            let is_same = |plan: &&Plan| plan.steps == trial.plan.steps && plan.fields == trial.plan.fields;
            let failures = if is_confirmed { Rate::ONCE.after(true) } else { Rate::ONCE };
            let rate = passed.iter().filter(is_same).fold(failures, |rate, _| rate.after(false));
            let mut case = self.case(name, &trial, scopes);
            case.details.push(format!("again: holdfast experiment run {}", shell_word(&trial.run.source.path)));
            (Sighting { trial, rate }, case)
        }))
    }

    fn prefer_new_failures(&self, trial: &mut Trial, scopes: &[String]) {
        let accepted = self.cases.accepted();
        trial.prefer_failures(|kind| scopes.iter().all(|scope| !accepted.contains(&format!("{scope}:{kind}"))));
    }

    /// Returns the first run that fails, and refutes the `wanted` expectation if there is one. `passed` gets the other plans.
    async fn first_failure(
        &mut self,
        (name, scopes): (&str, &[String]),
        plans: Vec<Plan>,
        wanted: Option<&String>,
        passed: &mut Vec<Plan>,
    ) -> Result<Option<Trial>, CliError> {
        for plan in plans {
            self.runner.start(plan.clone())?;
            let mut trial = self.runner.next().await?.ok_or_else(interrupted)?;
            let is_wrong = self.case(name, &trial, scopes).status() == Status::WRONG;
            if is_wrong && wanted.is_none_or(|text| trial.refuted.contains(text)) {
                self.prefer_new_failures(&mut trial, scopes);
                return Ok(Some(trial));
            }
            passed.push(plan);
            trial.remove()?;
        }
        Ok(None)
    }
}

fn scopes(result: &EpisodeResult) -> Vec<String> {
    let steps = tally::effects(&result.trial, &result.episode);
    accepting_kinds(steps.into_iter().map(|(fault_step, has_met)| (fault_step.kind, has_met)).collect())
}

/// The kinds under which a failure of an episode can be accepted. A fault without an effect does not excuse the failure of another.
fn accepting_kinds(faults: Vec<(Kind, bool)>) -> Vec<String> {
    let has_effect = faults.iter().any(|(_, has_met)| *has_met);
    faults.into_iter().filter(|(_, has_met)| *has_met || !has_effect).map(|(kind, _)| kind.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_without_an_effect_does_not_excuse_another() {
        assert_eq!(accepting_kinds(vec![(Kind::Crash, true), (Kind::Drain, false)]), ["crash"]);
        assert_eq!(accepting_kinds(vec![(Kind::Crash, true), (Kind::Drain, true)]), ["crash", "drain"]);
        assert_eq!(accepting_kinds(vec![(Kind::Drain, false)]), ["drain"]);
    }
}
