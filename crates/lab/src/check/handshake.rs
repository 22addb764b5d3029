//! Tries the logins and the transports of a database, until a pod accepts one.

use std::collections::BTreeMap;

use console::error::CliError;
use report::output;
use runner::installed::{Probe, Refusal};
use runner::objects::Objects;
use scenario::{Load, Scenario};
use serde_json::Value;
use timeline::SecretValue;
use tokio::time::Instant;

use super::discovery::{Discovery, Found, HANDSHAKE_WITHIN, LOOK_EVERY, Target};
use super::logins::{self, Login};
use super::pods::DataPods;
use super::protocols::Protocol;
use super::scenario_builder::ScenarioBuilder;
use super::transports::{self, Transport};
use super::untried::Untried;

/// A login with a transport, for the pod whose settings have that login.
struct Attempt<'a> {
    transport: &'a Transport,
    login: &'a Login,
    pod: &'a str,
    container: &'a str,
    /// The last one.
    refusal: Option<Refusal>,
}

impl Attempt<'_> {
    fn is_rejected(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.is_final)
    }
}

/// Sets the first login and transport that a pod accepts. Returns the load that uses them, and its client.
pub(super) async fn log_in(
    discovery: &Discovery<'_>,
    objects: &Objects,
    target: &mut Target,
) -> Result<(Load, Probe), CliError> {
    let pods = target.pods.clone();
    let (protocol, port) = pods.protocol.as_ref().expect("invariant: only a database has logins");
    let logins = logins_of_pods(discovery, objects, &pods, protocol)?;
    let transports = transports::candidates(objects, &pods.namespace, protocol);
    let with_logins = |transport| {
        let attempts =
            logins.iter().map(|(login, pod, container)| Attempt { transport, login, pod, container, refusal: None });
        attempts.collect::<Vec<_>>()
    };
    // A list for each transport, the plain one first.
    let mut attempts: Vec<Vec<Attempt<'_>>> = transports.iter().map(with_logins).collect();
    let began = Instant::now();
    while !is_rejected(&attempts) && began.elapsed() < HANDSHAKE_WITHIN {
        let mut speaks_plainly = false;
        for (index, own) in attempts.iter_mut().enumerate() {
            for attempt in own.iter_mut().filter(|attempt| !attempt.is_rejected()) {
                let Attempt { transport, login, pod, container, .. } = *attempt;
                if speaks_plainly && transport.protocol != protocol.name {
                    break;
                }
                target.login = login.clone();
                target.certificate.clone_from(&transport.certificate);
                target.pods.protocol = Some((Protocol { name: transport.protocol.clone(), ..protocol.clone() }, *port));
                let (load, probe) = client(discovery, target)?;
                match discovery.installed.greet(&probe, &format!("{}/{pod}", pods.namespace), container).await {
                    Ok(status) => {
                        target.is_sharded = status["sharded"] == true;
                        target.found.extend(describe(login, pod, &status));
                        if index > 0 {
                            let words = transport.words(protocol);
                            target.found.push(Found::new("transport", words, "the server needs it"));
                            let note = "the certificate of the server: the clients do not verify it";
                            target.untried.push(Untried::note(note.to_owned()));
                        }
                        return Ok((load, probe));
                    }
                    Err(refusal) => attempt.refusal = Some(refusal),
                }
            }
            speaks_plainly |= index == 0 && own.iter().any(Attempt::is_rejected);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Err(failure(discovery, objects, &pods, protocol, &attempts)?)
}

/// Each with the first pod and container that has it. A replica may lack the variables of the login, and a primary may be any pod.
fn logins_of_pods<'a>(
    discovery: &Discovery<'_>,
    objects: &Objects,
    pods: &'a DataPods,
    protocol: &Protocol,
) -> Result<Vec<(Login, &'a str, &'a str)>, CliError> {
    let mut all: Vec<(Login, &str, &str)> = Vec::new();
    for (name, container) in pods.names.iter().zip(&pods.containers) {
        let pod = objects.pod(&pods.namespace, name).expect("invariant: it was found there");
        for login in logins::candidates(objects, pod, container, &protocol.logins, &discovery.job.args.database)? {
            if all.iter().all(|(known, ..)| known.values() != login.values()) {
                all.push((login, name, container));
            }
        }
    }
    // A client may repeat a password that no Secret has.
    output::learn(all.iter().filter_map(|(login, ..)| login.password.as_ref()).map(|password| SecretValue {
        secret: password.source.clone(),
        key: "password".to_owned(),
        bytes: password.value.clone().into(),
    }));
    Ok(all)
}

/// Whether the server is up, and has rejected all logins of one transport.
fn is_rejected(attempts: &[Vec<Attempt<'_>>]) -> bool {
    attempts.iter().any(|own| own.iter().all(Attempt::is_rejected))
}

/// The load of the scenario itself, and its client.
fn client(discovery: &Discovery<'_>, target: &Target) -> Result<(Load, Probe), CliError> {
    let source = ScenarioBuilder { job: discovery.job, release: discovery.release, target, next: None }.of_stage()?;
    let load =
        Scenario::parse(&source, &BTreeMap::new()).map_err(|error| CliError::usage(error.to_string()))?.loads.remove(0);
    let probe = Probe::new(&load, target.login.password.as_ref().map(|password| password.value.clone()))?;
    Ok((load, probe.with_certificate(target.certificate.clone().map(|(_, certificate)| certificate))))
}

/// Says why no attempt has succeeded.
fn failure(
    discovery: &Discovery<'_>,
    objects: &Objects,
    pods: &DataPods,
    protocol: &Protocol,
    attempts: &[Vec<Attempt<'_>>],
) -> Result<CliError, CliError> {
    let pod = &pods.names[0];
    let refusals = || attempts.iter().flatten().filter_map(|attempt| Some((attempt, attempt.refusal.as_ref()?)));
    let line = |(attempt, refusal): (&Attempt<'_>, &Refusal)| {
        let transport = attempt.transport.words(protocol);
        let comma = if transport.is_empty() { "" } else { ", " };
        format!("{}{comma}{transport}: {}", attempt.login.describe(), refusal.reason)
    };
    let mut details: Vec<String> = refusals().map(line).collect();
    let error = if let Some((_, refusal)) = refusals().find(|(_, refusal)| refusal.is_of_client) {
        CliError::usage(format!("the client of {} cannot check {pod}: {}", protocol.name, refusal.reason))
            .hint("--recipe uses a client of the image")
    } else if is_rejected(attempts) {
        details.extend(logins::secret_keys(objects, &pods.namespace));
        CliError::usage(format!("{pod} rejected every login")).hint(
            "name one with --user, --password-secret SECRET/KEY or --password, and --database; a certificate must be in a Secret, as tls.crt and tls.key",
        )
    } else if discovery.installed.started_ms(&format!("{}/{pod}", pods.namespace), &pods.containers[0]).is_err() {
        details = discovery.snapshot()?.why_waiting();
        CliError::refused(format!("the installation fails: {pod} keeps exiting"))
    } else {
        CliError::usage(format!("{pod} does not respond to the protocol {}", protocol.name))
            .hint("--protocol, --port and --recipe name another; with --protocol none, no data is checked")
    };
    Ok(CliError { details, ..error })
}

/// `status` is the answer of `pod` to the login.
fn describe(login: &Login, pod: &str, status: &Value) -> Vec<Found> {
    let server = status["version"].as_str().unwrap_or("has answered a read");
    let mut found = vec![Found::new("server", consistency::shorten(server, 200), format!("a handshake with {pod}"))];
    for (subject, setting) in [("user", &login.user), ("database", &login.database)] {
        found.extend(setting.as_ref().map(|setting| Found::new(subject, &setting.value, &setting.source)));
    }
    found.push(match &login.password {
        Some(password) => Found::new("password", "accepted", &password.source),
        None => Found::new("password", "none", "the server needs none"),
    });
    found
}
