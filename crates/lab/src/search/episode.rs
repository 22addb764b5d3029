//! Runs one candidate on a running cluster.

use std::time::Duration;

use console::duration::now_ms;
use console::error::CliError;
use regex_lite::Regex;
use runner::Stage;
use runner::observations::Seen;
use sim::chance::{Chance, Stream};

use super::candidates::{Anchor, Candidate, Event, Move, Role};
use super::fault_steps::{FaultStep, Trigger};
use super::kinds::Kind;
use super::reaction::{Reaction, reaction};
use super::roles::PodRoles;
use super::targets::Targets;

const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Writes are looked at less often than events.
const JUDGE_EVERY_MS: u64 = 250;
/// A first fault outlasts a second one by so long at least, unless that came at its end.
const OVERLAP_MS: u64 = 4_000;
/// In a new cluster, an event may come so much later.
const EVENT_SLACK_MS: u64 = 15_000;
/// In the same cluster, an event is waited for twice as long as it has taken, and so much longer.
const AFTERMATH_SLACK_MS: u64 = 3_000;
/// In a saved scenario, a fault just before the end of another one comes so much earlier.
const BEFORE_END_MS: u64 = 1_000;
const REST_MS_MIN: u64 = 10_000;
const VARIANTS: u64 = 1_000_000;

/// A candidate, with what earlier episodes have taught about it.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub(super) candidate: Candidate,
    pub(super) seed: u64,
    /// Whether it is a single fault that has not been tried yet.
    pub(super) is_new: bool,
    /// Whether its fault lasts to its limit if clients notice nothing. A program may evict a silent replica long after it has
    /// logged the silence.
    pub(super) is_patient: bool,
    /// The most pods that its first fault may hit.
    pub(super) pods_max: usize,
    /// A lasting fault ends after this time without a reaction, and in any case after the second.
    pub(super) limit_ms: u64,
    pub(super) longest_ms: u64,
    /// For how long after its end the first fault has caused events.
    pub(super) aftermath_ms: u64,
}

/// What has happened.
#[derive(Clone, Debug, Default)]
pub(super) struct Episode {
    /// The second is missing if its anchor has not come.
    pub(super) fault_steps: Vec<FaultStep>,
    pub(super) pod_roles: PodRoles,
    pub(super) has_readers: bool,
    pub(super) began_ms: u64,
    /// The end of its faults.
    pub(super) healed_ms: u64,
    /// The time from its beginning to the program's reaction.
    pub(super) reaction_ms: Option<u64>,
    /// The unusual line that the pod of the second fault printed just before that fault, and its time.
    pub(super) last_line: Option<(Event, u64)>,
    /// The pause before its recovery is judged.
    pub(super) rest_ms: u64,
}

impl Episode {
    /// The same episode with a better time for its second fault. A finding may be luck as it is, and so seldom repeat: a fault just
    /// after the end of the first races with the repair, and any fault may have followed a later line than its anchor.
    pub(super) fn variants(&self) -> Vec<Self> {
        let [first, second] = self.fault_steps.as_slice() else { return Vec::new() };
        let mut triggers = Vec::new();
        if let (Trigger::After(after_ms), Some(for_ms)) = (&second.trigger, first.for_ms)
            && *after_ms == for_ms
            && !second.kind.lasts()
        {
            triggers.push(Trigger::After(for_ms.saturating_sub(BEFORE_END_MS)));
        }
        if let Some((line, at_ms)) = &self.last_line
            && !matches!(&second.trigger, Trigger::When { event, .. } if event == line)
        {
            triggers.push(trigger_of_event(line, at_ms.saturating_sub(self.began_ms), true));
        }
        let with_trigger = |trigger| Self {
            fault_steps: vec![first.clone(), FaultStep { trigger, ..second.clone() }],
            ..self.clone()
        };
        triggers.into_iter().map(with_trigger).collect()
    }
}

/// The trigger for an event that has come `after_ms` after the first fault.
fn trigger_of_event(event: &Event, after_ms: u64, hits_its_pod: bool) -> Trigger {
    let within_ms = (after_ms * 2 + EVENT_SLACK_MS).next_multiple_of(1_000);
    Trigger::When { event: event.clone(), within_ms, hits_its_pod }
}

pub(super) struct EpisodeRunner<'a, 'b> {
    stage: &'a mut Stage<'b>,
    targets: &'a Targets,
    order: &'a Order,
    chance: Chance,
    episode: Episode,
    /// The beginning of each step.
    times_ms: Vec<u64>,
}

pub(super) async fn execute(
    stage: &mut Stage<'_>,
    targets: &Targets,
    order: &Order,
    pod_roles: PodRoles,
) -> Result<Episode, CliError> {
    let Candidate { first, second } = &order.candidate;
    let mut chance = Chance::new(order.seed, Stream::Faults);
    let mut victims = pod_roles.victims(&first.role, &[], &mut chance);
    if !first.kind.is_of_group() {
        victims.truncate(order.pods_max);
    }
    // A client that also writes hangs in its first write, and so sees no stale read.
    let has_readers = targets.judges_reads && first.kind.cuts_off();
    let readers: Vec<String> =
        victims.iter().filter(|_| has_readers).map(|pod| format!("{}/{pod}", targets.namespace)).collect();
    stage.begin(&readers).await?;
    // A program may end some seconds after its start, which the fault of the next episode would hide.
    let rests = order.is_new && matches!(first.kind, Kind::Crash | Kind::Delete);
    let rest_ms = if rests { targets.rest_ms.max(REST_MS_MIN) } else { 0 };
    let episode = Episode { pod_roles, rest_ms, has_readers, began_ms: now_ms(), ..Episode::default() };
    let mut runner = EpisodeRunner { stage, targets, order, chance, episode, times_ms: Vec::new() };
    runner.fault_step(first, victims, Trigger::After(0)).await?;
    match second {
        _ if !runner.episode.fault_steps[0].is_done => {}
        Some((anchor, second)) => runner.follow(anchor, second).await?,
        None => drop(runner.wait(None, 0).await),
    }
    runner.heal().await?;
    for step in runner.episode.fault_steps[0].closing_steps(targets) {
        runner.stage.execute(&step).await?;
    }
    Ok(runner.episode)
}

impl EpisodeRunner<'_, '_> {
    async fn fault_step(&mut self, chosen: &Move, mut pods: Vec<String>, trigger: Trigger) -> Result<(), CliError> {
        if !chosen.kind.is_of_group() {
            pods.sort();
        }
        let node = pods.first().and_then(|pod| self.episode.pod_roles.pods.get(pod)).cloned().unwrap_or_default();
        let is_plain = self.order.is_new || self.order.candidate.second.is_some();
        let variant =
            if is_plain && !matches!(chosen.kind, Kind::Damage | Kind::Torn) { 0 } else { self.chance.below(VARIANTS) };
        let mut fault_step = FaultStep {
            kind: chosen.kind,
            index: chosen.index,
            pods,
            node,
            variant,
            trigger: Trigger::After(0),
            for_ms: None,
            is_done: true,
        };
        self.times_ms.push(now_ms());
        for step in fault_step.steps(self.targets) {
            fault_step.is_done &= self.stage.execute(&step).await?;
        }
        self.episode.fault_steps.push(FaultStep { trigger, ..fault_step });
        Ok(())
    }

    /// Waits for the anchor, and adds the second fault.
    async fn follow(&mut self, anchor: &Anchor, second: &Move) -> Result<(), CliError> {
        let mut victims =
            self.episode.pod_roles.victims(&second.role, &self.episode.fault_steps[0].pods, &mut self.chance);
        let trigger = match anchor {
            Anchor::Beginning => Trigger::After(0),
            Anchor::End => {
                // Both faults end together, so a second one that lasts needs a part of the time.
                let spared_ms = if second.kind.lasts() { OVERLAP_MS.min(self.order.longest_ms / 2) } else { 0 };
                tokio::select! {
                    () = tokio::time::sleep(Duration::from_millis(self.order.longest_ms - spared_ms)) => {}
                    _ = self.wait(None, 0) => {}
                }
                Trigger::After(self.saved_ms(self.times_ms[0]).saturating_sub(BEFORE_END_MS))
            }
            Anchor::Heal => {
                self.wait(None, 0).await;
                self.heal().await?;
                Trigger::After(self.episode.fault_steps[0].for_ms.unwrap_or(0))
            }
            Anchor::Event(event) => {
                let Some(pod) = self.wait_for(event).await? else { return Ok(()) };
                let hits_its_pod = second.role == Role::OfEvent;
                if hits_its_pod {
                    victims = vec![pod];
                }
                trigger_of_event(event, now_ms().saturating_sub(self.times_ms[0]), hits_its_pod)
            }
        };
        let first_ms = self.saved_ms(self.times_ms[0]);
        self.fault_step(second, victims, trigger).await?;
        if *anchor == Anchor::End && !second.kind.lasts() {
            self.episode.fault_steps[0].for_ms = Some(first_ms);
            return Ok(());
        }
        self.wait(None, OVERLAP_MS).await;
        Ok(())
    }

    /// Returns the pod of an event that comes under the first fault, or soon after it.
    async fn wait_for(&mut self, event: &Event) -> Result<Option<String>, CliError> {
        let mut watcher = Watcher::new(event, self.episode.began_ms)?;
        let mut pod = self.wait(Some(&mut watcher), 0).await;
        if pod.is_none() {
            self.heal().await?;
        }
        while pod.is_none() && now_ms() < self.episode.healed_ms + 2 * self.order.aftermath_ms + AFTERMATH_SLACK_MS {
            tokio::time::sleep(LOOK_EVERY).await;
            pod = watcher.look(self.stage, self.targets);
        }
        Ok(pod)
    }

    /// Waits until the program has reacted to the faults that last. Returns early with the pod of an event.
    async fn wait(&mut self, mut watcher: Option<&mut Watcher<'_>>, least_ms: u64) -> Option<String> {
        let lasting =
            || {
                self.episode.fault_steps.iter().zip(&self.times_ms).filter(|(fault_step, _)| {
                    fault_step.kind.lasts() && fault_step.is_done && fault_step.for_ms.is_none()
                })
            };
        let first_ms = *lasting().next()?.1;
        let victims: Vec<String> = lasting()
            .filter(|(fault_step, _)| fault_step.kind.cuts_off())
            .flat_map(|(fault_step, _)| fault_step.pods.clone())
            .collect();
        let is_spared =
            |pod: &str| self.targets.bare_name(pod).is_none_or(|name| victims.iter().all(|victim| victim != name));
        let began_ms = now_ms();
        let until_ms = (first_ms + self.order.limit_ms).max(began_ms + least_ms).min(first_ms + self.order.longest_ms);
        let (mut judged_ms, mut news_ms) = (began_ms, None);
        while now_ms() < until_ms {
            if let Some(pod) = watcher.as_mut().and_then(|watcher| watcher.look(self.stage, self.targets)) {
                return Some(pod);
            }
            if now_ms() >= judged_ms + JUDGE_EVERY_MS {
                let seen = self.stage.observations_since(std::mem::replace(&mut judged_ms, now_ms()));
                let mut of_others =
                    seen.iter().filter(|one| is_spared(&one.pod) && self.targets.bare_name(&one.pod).is_some());
                news_ms = news_ms.or_else(|| Some(of_others.find(|one| self.targets.usual.is_news(one))?.at_ms));
                let mut writes = self.stage.writes_since(began_ms);
                writes.retain(|write| is_spared(&write.pod) && write.server.as_deref().is_none_or(is_spared));
                if judged_ms >= began_ms + least_ms
                    && let Some(reaction) = reaction(&writes, news_ms, began_ms, judged_ms)
                {
                    self.episode.reaction_ms.get_or_insert(judged_ms.saturating_sub(self.episode.began_ms));
                    if reaction == Reaction::Recovered || !self.order.is_patient {
                        break;
                    }
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        None
    }

    /// The length that a scenario gives to a fault which ends now. In a new cluster, the reaction may take longer.
    fn saved_ms(&self, began_ms: u64) -> u64 {
        (now_ms().saturating_sub(began_ms) * 5 / 4 + 1).next_multiple_of(1_000).min(self.order.longest_ms)
    }

    async fn heal(&mut self) -> Result<(), CliError> {
        let lengths: Vec<u64> = self.times_ms.iter().map(|at_ms| self.saved_ms(*at_ms)).collect();
        for (fault_step, for_ms) in
            self.episode.fault_steps.iter_mut().zip(lengths).filter(|(fault_step, _)| fault_step.kind.lasts())
        {
            fault_step.for_ms.get_or_insert(for_ms);
        }
        self.stage.end_faults().await?;
        self.episode.healed_ms = now_ms();
        Ok(())
    }
}

/// Looks for an event as a step with `when` does.
struct Watcher<'a> {
    event: &'a Event,
    pattern: Option<Regex>,
    since_ms: u64,
}

impl<'a> Watcher<'a> {
    fn new(event: &'a Event, since_ms: u64) -> anyhow::Result<Self> {
        let pattern = if let Event::Line(pattern) = event { Some(Regex::new(pattern)?) } else { None };
        Ok(Self { event, pattern, since_ms })
    }

    fn look(&mut self, stage: &Stage<'_>, targets: &Targets) -> Option<String> {
        let observations = targets.own_observations(stage.observations_since(self.since_ms));
        self.since_ms = observations.last().map_or(self.since_ms, |last| last.at_ms);
        let is_event = |what: &Seen| match (self.event, what) {
            (Event::Start, Seen::Start) => true,
            (Event::Role(wanted), Seen::Role(role)) => wanted == role,
            (_, Seen::Line(line)) => self.pattern.as_ref().is_some_and(|pattern| pattern.is_match(line)),
            _ => false,
        };
        observations.into_iter().find(|one| is_event(&one.what)).map(|one| one.pod)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault_step(kind: Kind, trigger: Trigger, for_ms: Option<u64>) -> FaultStep {
        FaultStep { kind, index: 0, pods: Vec::new(), node: String::new(), variant: 0, trigger, for_ms, is_done: true }
    }

    #[test]
    fn a_second_fault_is_moved_before_the_end_of_the_first_or_to_the_last_line() {
        let line = |text: &str| Event::Line(text.to_owned());
        let at_line = |text| trigger_of_event(&line(text), 1_000, true);
        for (kind, trigger, last_line, expected) in [
            (Kind::Crash, Trigger::After(9_000), None, vec![Trigger::After(8_000)]),
            (Kind::Crash, Trigger::After(0), None, vec![]),
            (Kind::Pause, Trigger::After(9_000), None, vec![]),
            (Kind::Crash, at_line("stable"), Some("compacting"), vec![at_line("compacting")]),
            (Kind::Crash, at_line("compacting"), Some("compacting"), vec![]),
        ] {
            let fault_steps =
                vec![fault_step(Kind::Pause, Trigger::After(0), Some(9_000)), fault_step(kind, trigger, None)];
            let episode =
                Episode { fault_steps, last_line: last_line.map(|text| (line(text), 1_000)), ..Episode::default() };
            assert_eq!(
                episode.variants().iter().map(|one| one.fault_steps[1].trigger.clone()).collect::<Vec<_>>(),
                expected
            );
        }
    }
}
