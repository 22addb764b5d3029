//! Finds the entrance through which an application writes, by trying the Services of a release.
//!
//! A broken Service becomes the entrance in three cases. Its name promises the primary, and it selects another pod. Or it has the
//! database's port and leads to no pod with that port, unless another Service is for writes or its name is that of replicas. Or
//! it is a candidate with the port of the database, of Sentinel or of a proxy and takes no write, unless another Service for
//! writes works or it rejects the login. Sentinel does not replace a Service that is named for the primary. A broken Service that
//! is not the entrance makes the check undecided.
//!
//! The values with which entrances were tried stay in the data, so reads ignore the 10,000 numbers from 1,000,000,000 on.

use std::time::Duration;

use console::error::CliError;
use console::print::some_names;
use runner::installed::{Application, Probe, Refusal, TRIAL_VALUES};
use runner::objects::{CronJob, Objects, TargetPort};
use scenario::Load;
use scenario::entrance::Address;
use tokio::time::Instant;

use super::discovery::{Discovery, Found, LOOK_EVERY, Target};
use super::flags::NamedEntrance;
use super::peer::{Closed, Policies};
use super::services::{Candidate, Kind, candidates};
use super::untried::Untried;

const SUBJECT: &str = "entrance";
/// Further ones are not tried.
const CANDIDATES_MAX: usize = 16;
/// A Service gives its connections to its pods in turn. So many writes show whether all of them take one.
const WRITES_MAX: usize = 8;
/// A proxy or a Sentinel needs some time to find the primary.
const OPEN_WITHIN: Duration = Duration::from_secs(15);
const POD_WITHIN_MS: u64 = 60_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entrance {
    hosts: Vec<String>,
    port: u16,
    /// Those of the URL of a ready-made client.
    parameters: &'static str,
}

impl Entrance {
    fn of(candidate: &Candidate, target: &Target) -> Self {
        let domain =
            target.application.namespace.as_ref().map(|_| format!(".{}", target.pods.namespace)).unwrap_or_default();
        let parameters = match candidate.kind {
            Kind::Sentinel => "sentinel=*&target_session_attrs=primary",
            // A proxy may send the question about the role to a replica, and a shard passes writes on.
            _ if candidate.kind == Kind::Proxy || target.is_sharded => "",
            _ => "target_session_attrs=primary",
        };
        Self {
            hosts: candidate.hosts.iter().map(|host| format!("{host}{domain}")).collect(),
            port: candidate.port,
            parameters,
        }
    }

    /// With the protocol and the login of `target`.
    pub(super) fn addresses(&self, target: &Target) -> Result<Vec<Address>, CliError> {
        let Some((protocol, _)) = &target.pods.protocol else { return Ok(Vec::new()) };
        let [user, _, database] = target.login.values();
        let address = |host: &String| match protocol.recipe {
            Some(_) => Ok(Address::Host { name: host.clone(), port: self.port }),
            None => db_clients::Target::from_parts(&protocol.name, user, (host, self.port), database, self.parameters)
                .map(Address::Url),
        };
        self.hosts.iter().map(address).collect::<Result<_, _>>().map_err(CliError::usage)
    }

    pub(super) fn words(&self) -> String {
        some_names(self.hosts.iter().map(|host| format!("{host}:{}", self.port)))
    }
}

/// Sets the entrance of `target`, or notes why it has none.
pub(super) async fn find(
    discovery: &Discovery<'_>,
    objects: &Objects,
    (load, probe): (&Load, &Probe),
    target: &mut Target,
) -> Result<(), CliError> {
    let ranked = candidates(objects, target);
    let mut candidates = ranked.clone();
    let recipe = target.pods.protocol.as_ref().and_then(|(protocol, _)| protocol.recipe.as_ref());
    let ignores_address = recipe.is_some_and(|recipe| !recipe.takes_address());
    let data = target.pods.clone();
    let policies = Policies::new(objects, discovery.snapshot()?, &data, target.has_networks);
    let trial = Trial { discovery, load, probe, policies: &policies, next_value: TRIAL_VALUES.start };
    let chosen = match &discovery.job.args.database.entrance {
        Some(NamedEntrance::None) => Err("--entrance is none".to_owned()),
        Some(_) if ignores_address => return Err(CliError::usage("--entrance: the recipe does not write to $POD_IP")),
        Some(NamedEntrance::Host { name, port }) => match named(&candidates, name, *port) {
            Some(candidate) => {
                target.application = policies.choose(std::slice::from_ref(&candidate));
                match policies.closed(&candidate, &target.application) {
                    Some(closed) => settle_for_closed(candidate, &closed, target),
                    None => Ok((candidate, "--entrance")),
                }
            }
            // The release before an upgrade may have other Services.
            None if discovery.is_former() => trial.choose(candidates, target).await,
            None => {
                let details = candidates
                    .iter()
                    .map(|candidate| format!("{}:{}: {}", candidate.service, candidate.port, candidate.kind.words()));
                let error = CliError::usage(format!("--entrance: no Service {name} has such a port for the database"));
                return Err(CliError { details: details.collect(), ..error });
            }
        },
        None if candidates.is_empty() && !target.pods.has_service => {
            Err("no Service selects the pods with data".to_owned())
        }
        None if ignores_address => Err("the recipe does not write to $POD_IP".to_owned()),
        None => {
            candidates.truncate(CANDIDATES_MAX);
            trial.choose(candidates, target).await
        }
    };
    match chosen {
        Ok((candidate, source)) => {
            let entrance = Entrance::of(&candidate, target);
            target.found.push(Found::new(SUBJECT, entrance.words(), source));
            target.entrance = Some(entrance);
            for other in ranked.iter().filter(|one| one.is_declared) {
                let Some(cron_job) = cron_job_behind(objects, &target.pods.namespace, other) else { continue };
                let sentence = format!("the Service {} also selects the pods of CronJob {cron_job}", other.service);
                if other.service == candidate.service {
                    doubt(target, &sentence);
                } else {
                    target.untried.push(Untried::note(format!("another way of an application: {sentence}")));
                }
            }
            let source = "the network policies and the limits of the namespace";
            target.found.extend(target.application.words().map(|words| Found::new("client", words, source)));
            target.notes.extend(target.application.words().map(|words| format!("the application ran in {words}")));
            if matches!(candidate.kind, Kind::Proxy | Kind::Sentinel) {
                target.pods.left_out.retain(|pod| !candidate.pods.contains(pod));
                target.proxies = candidate.pods;
            }
        }
        Err(reason) => {
            target.notes.push(format!("there is no entrance, so the outage of an application is unknown: {reason}"));
            target.found.push(Found::new(SUBJECT, "none", reason));
        }
    }
    Ok(())
}

/// A CronJob whose pods get a share of the connections to a candidate. It has none most of the time, so no trial meets them.
fn cron_job_behind<'a>(objects: &'a Objects, namespace: &str, candidate: &Candidate) -> Option<&'a str> {
    // A client tries all pods of a headless Service.
    let service = objects.service(namespace, &candidate.service).filter(|service| !service.is_headless())?;
    let port = service.spec.ports.iter().find(|port| port.port == candidate.port)?;
    let is_behind = |cron_job: &&CronJob| {
        let template = &cron_job.spec.job_template.spec.template;
        let has_port = match port.target() {
            TargetPort::Name(name) => template.has_port_named(&name),
            TargetPort::Number(_) => true,
        };
        cron_job.metadata.namespace == namespace && has_port && service.matches(&template.metadata.labels)
    };
    Some(&objects.cron_jobs.iter().find(is_behind)?.metadata.name)
}

/// Makes the check undecided.
fn doubt(target: &mut Target, reason: &str) {
    target.untried.push(Untried::doubt(format!("the way of an application: {reason}")));
}

/// Like [`doubt`], and returns the reason.
fn doubted(target: &mut Target, reason: &str) -> String {
    doubt(target, reason);
    reason.to_owned()
}

/// The outcome if a network policy closes the best candidate, and no other one works.
fn settle_for_closed(
    candidate: Candidate,
    closed: &Closed,
    target: &mut Target,
) -> Result<(Candidate, &'static str), String> {
    let sentence = closed.sentence(&candidate);
    match closed {
        Closed::ToAll(_) => {
            target.notes.push(sentence);
            Ok((candidate, "it is meant for applications, but a NetworkPolicy admits none"))
        }
        Closed::ToApplication(_) => {
            doubt(target, &sentence);
            Err("a NetworkPolicy does not admit the application".to_owned())
        }
    }
}

/// The candidate that `--entrance` names: `SERVICE`, or `POD.SERVICE`.
fn named(candidates: &[Candidate], host: &str, port: Option<u16>) -> Option<Candidate> {
    let (pod, service) = host.split_once('.').map_or((None, host), |(pod, service)| (Some(pod), service));
    let fits = |candidate: &&Candidate| {
        candidate.service == service
            && port.is_none_or(|port| port == candidate.port)
            && pod.is_none_or(|pod| candidate.kind == Kind::Headless && candidate.pods.iter().any(|own| own == pod))
    };
    let candidate = candidates.iter().find(fits)?.clone();
    Some(if pod.is_some() { Candidate { hosts: vec![host.to_owned()], ..candidate } } else { candidate })
}

struct Trial<'a> {
    discovery: &'a Discovery<'a>,
    load: &'a Load,
    probe: &'a Probe,
    policies: &'a Policies<'a>,
    next_value: u64,
}

impl Trial<'_> {
    /// The first candidate that takes writes, with the reason for it. The error says why there is none.
    async fn choose(
        mut self,
        mut candidates: Vec<Candidate>,
        target: &mut Target,
    ) -> Result<(Candidate, &'static str), String> {
        if candidates.is_empty() {
            return Err(doubted(target, "no Service leads to the port of the database with TCP"));
        }
        let dead: Vec<Candidate> = candidates.iter().filter(|one| one.kind == Kind::Dead).cloned().collect();
        if candidates.iter().any(Candidate::is_for_clients) {
            candidates.retain(|candidate| candidate.kind != Kind::Dead);
        }
        let note_spreading = |candidate: &Candidate, target: &mut Target| {
            if let Some(other) = candidate.pods.iter().find(|pod| !target.pods.names.contains(pod)) {
                return doubt(target, &format!("the Service {} also selects {other}", candidate.service));
            }
            let Candidate { service, port, .. } = candidate;
            target.untried.push(Untried::note(format!("{service}:{port} is no entrance: {}", Kind::Spreading.words())));
        };
        candidates
            .iter()
            .filter(|candidate| candidate.kind == Kind::Spreading)
            .for_each(|candidate| note_spreading(candidate, target));
        for Candidate { service, port, pods, .. } in candidates.iter().filter(|one| one.kind == Kind::Replicas) {
            let why = if pods.is_empty() { "it leads to no pod" } else { Kind::Replicas.words() };
            target.untried.push(Untried::note(format!("reads through {service}:{port}: {why}")));
        }
        candidates.retain(|candidate| candidate.kind < Kind::Spreading);
        if candidates.is_empty() {
            return Err(doubted(target, "no Service leads to the primary alone"));
        }
        target.application = self.policies.choose(&candidates);
        let closed = |candidate: &Candidate| self.policies.closed(candidate, &target.application);
        let first_closed = candidates.iter().find_map(|candidate| Some((candidate.clone(), closed(candidate)?)));
        // The reason why the likeliest candidate that applications are meant to use is not chosen.
        let mut obstacle =
            Some(&candidates[0]).filter(|best| best.is_declared).and_then(|best| Some(closed(best)?.sentence(best)));
        candidates.retain(|candidate| closed(candidate).is_none());
        let starting =
            self.discovery.installed.start_application((self.load, &target.application), self.probe, POD_WITHIN_MS);
        let application = starting.await.map_err(|error| doubted(target, &error.message))?;
        // An application would use a broken one rather than go around it, so the release fails by it.
        let mut broken: Option<Candidate> = None;
        for candidate in candidates {
            if broken.is_some() && candidate.kind >= Kind::Dead {
                break;
            }
            if candidate.kind == Kind::Sentinel && broken.as_ref().is_some_and(|broken| broken.is_for_writes) {
                continue;
            }
            let is_suspect = matches!(candidate.kind, Kind::Astray | Kind::Dead);
            match self.try_candidate(&application, &candidate, target).await {
                Err(refusal) if !is_suspect && refusal.is_of_replica => {
                    if candidate.kind == Kind::Members && candidate.pods.len() > 1 {
                        note_spreading(&candidate, target);
                    }
                }
                Err(refusal) if !is_suspect => {
                    let note = format!("{}:{} takes no write: {}", candidate.service, candidate.port, refusal.reason);
                    target.notes.extend(candidate.is_declared.then_some(note));
                    if candidate.is_declared && candidate.kind < Kind::Dead {
                        let why = if refusal.is_final {
                            "needs another login or protocol than the database, and the client knows only that one"
                        } else {
                            "takes no write"
                        };
                        obstacle.get_or_insert_with(|| format!("{}:{} {why}", candidate.service, candidate.port));
                        if !refusal.is_final {
                            broken.get_or_insert(candidate);
                        }
                    }
                }
                outcome => {
                    // A suspect that takes no write fails the release anyway.
                    if outcome.is_ok() && obstacle.is_none() {
                        obstacle = self.first_broken(&application, &dead, target).await;
                    }
                    if let Some(sentence) = &obstacle {
                        doubt(target, &format!("{sentence}; if applications go around it, give --entrance"));
                    }
                    let is_alive = outcome.is_ok() && candidate.kind == Kind::Dead;
                    let source = if is_alive { "it takes writes" } else { candidate.kind.words() };
                    return Ok((candidate, source));
                }
            }
        }
        if let Some((candidate, closed)) = first_closed.filter(|_| broken.is_none()) {
            return settle_for_closed(candidate, &closed, target);
        }
        let broken = broken.map(|candidate| (candidate, "it is meant for applications, but takes no write"));
        broken.ok_or_else(|| doubted(target, "no Service takes a write; --entrance names one"))
    }

    /// A sentence about the first of these that takes no write, although it does not lead to a replica.
    async fn first_broken(&mut self, application: &Application, dead: &[Candidate], target: &Target) -> Option<String> {
        for candidate in dead {
            if self.try_candidate(application, candidate, target).await.is_err_and(|refusal| !refusal.is_of_replica) {
                return Some(format!("{}:{} leads to no pod with that port", candidate.service, candidate.port));
            }
        }
        None
    }

    async fn try_candidate(
        &mut self,
        application: &Application,
        candidate: &Candidate,
        target: &Target,
    ) -> Result<(), Refusal> {
        let addresses =
            Entrance::of(candidate, target).addresses(target).map_err(|error| Refusal::lasting(error.message))?;
        let pods = &target.pods;
        let primary =
            target.primaries.as_ref().and_then(|all| pods.names.iter().position(|pod| all.contains(pod))).unwrap_or(0);
        let pod = format!("{}/{}", pods.namespace, pods.names[primary]);
        let count = if candidate.kind == Kind::Members { candidate.pods.len().clamp(1, WRITES_MAX) } else { 1 };
        let began = Instant::now();
        loop {
            let mut outcome = Ok(());
            for address in &addresses {
                let values = self.next_value..self.next_value + count as u64;
                if values.end > TRIAL_VALUES.end {
                    return Err(Refusal::lasting("too many writes were tried"));
                }
                self.next_value = values.end;
                let inside = (pod.as_str(), pods.containers[primary].as_str());
                outcome = self
                    .discovery
                    .installed
                    .try_entrance((self.load, self.probe), (application, address), inside, values)
                    .await;
                if outcome.is_ok() {
                    break;
                }
            }
            let may_open = candidate.is_declared && candidate.kind != Kind::Dead && began.elapsed() < OPEN_WITHIN;
            match outcome {
                Err(refusal) if may_open && !refusal.is_final && !refusal.is_of_replica => {
                    tokio::time::sleep(LOOK_EVERY).await
                }
                outcome => return outcome,
            }
        }
    }
}
