//! Waits until the operator of a scenario is idle, judging by its recorded API requests.
//!
//! A step or a condition that failed while the operator was unavailable is retried once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use console::error::CliError;
use console::{duration, print};
use fault_hooks::{AccountFault, ApiRequest, FailedResponse, RequestPattern};
use faults::{Endpoint, Fault, FaultKind};
use scenario::operator::{BACKOFF_MS_DEFAULT, Operator, QUIET_MS_DEFAULT};
use timeline::Pod;

use crate::{Cluster, now_ms};

const WITHIN_MS_DEFAULT: u64 = 60_000;
/// How long an operator may take to resume after a crash. The longest lease in common use lasts 137 s.
const RESUME_MS_MAX: u64 = 180_000;
/// If an operator renewed a lease within this time before its crash, it counts as resumed only once it renews a lease again.
const LEASE_RENEWED_MS: u64 = 60_000;
/// How long a run waits for an operator to watch all its custom kinds again. The operator may no longer need some.
const WATCHES_MS_MAX: u64 = 90_000;
/// How long an operator that runs as a command may take to send its first request. The command may have to compile it first.
const COMMAND_START_MS_DEFAULT: u64 = 600_000;
/// How long a run waits for the first request of an operator in a pod. The operator may have no reason to send one.
const POD_START_MS_DEFAULT: u64 = 30_000;
/// A command that has exited this often before the first step is taken as unable to start.
const FAILED_STARTS_MAX: usize = 3;
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq)]
enum Progress {
    AtRest,
    Busy,
    /// The operator did not become idle in time. The text describes its remaining activity.
    Restless(String),
}

/// Decides whether the operator is idle yet. `since_ms` is when it was last given work.
fn progress(operator: &Operator, seen: &Seen, since_ms: u64, now_ms: u64) -> Progress {
    let mut since_ms = since_ms.max(seen.disturbed_ms());
    for fault in &seen.faults {
        let FaultKind::OfAccount { fault: own, .. } = &fault.kind else { continue };
        match own {
            AccountFault::Down if fault.until_ms.is_none() => return Progress::AtRest,
            AccountFault::Fail { request, response, .. } => {
                since_ms = since_ms.max(seen.retried_ms(fault.id, request, *response, operator.backoff_ms));
            }
            AccountFault::Isolate { pod } => match seen.takeover_ms(fault, pod) {
                Some(at_ms) => since_ms = since_ms.max(at_ms),
                None if now_ms < fault.since_ms + RESUME_MS_MAX => return Progress::Busy,
                None => return Progress::Restless("has had no leader since its isolation".to_owned()),
            },
            _ => {}
        }
    }
    if let Some(crashed_ms) = seen.crashed_ms() {
        match seen.resumed_ms(crashed_ms, &operator.ignored) {
            Ok(resumed_ms) => since_ms = since_ms.max(resumed_ms),
            Err(_) if now_ms < crashed_ms + RESUME_MS_MAX => return Progress::Busy,
            Err(lack) => return Progress::Restless(format!("has {lack} since its crash")),
        }
    }
    let last = seen.requests.iter().rfind(|request| operator.is_work(request) && request.at_ms > since_ms);
    let within_ms = operator.within_ms.unwrap_or(WITHIN_MS_DEFAULT);
    let idle_ms = now_ms.saturating_sub(last.map_or(since_ms, |request| request.at_ms));
    match last {
        _ if now_ms >= since_ms && idle_ms >= operator.quiet_ms.unwrap_or(QUIET_MS_DEFAULT) => Progress::AtRest,
        Some(last) if last.at_ms - since_ms > within_ms => Progress::Restless(format!(
            "is still changing objects after {}, last by '{}'",
            duration::format_ms(within_ms),
            RequestPattern::of(last)
        )),
        _ => Progress::Busy,
    }
}

/// The requests of one account, and the faults that concern it.
struct Seen {
    requests: Vec<ApiRequest>,
    faults: Vec<Fault>,
}

impl Seen {
    fn read(cluster: &dyn Cluster, account: &str) -> Result<Self, CliError> {
        let mut requests = cluster.requests()?;
        requests.retain(|request| request.account == account);
        let pods: BTreeSet<&String> = requests.iter().filter_map(|request| request.pod.as_ref()).collect();
        let mut faults = cluster.recorded_faults()?;
        faults.retain(|fault| match &fault.kind {
            FaultKind::Crash { target: Endpoint::Pod { namespace, name }, .. } => {
                pods.contains(&format!("{namespace}/{name}"))
            }
            FaultKind::OfAccount { account: own, .. } => own == account,
            _ => false,
        });
        Ok(Self { requests, faults })
    }

    fn crashed_ms(&self) -> Option<u64> {
        self.faults.iter().filter(|fault| fault.kind.is_momentary()).map(|fault| fault.since_ms).max()
    }

    /// When the operator was last disturbed: by a crash, a failed request, the start of an isolation, or the end of a longer
    /// fault.
    fn disturbed_ms(&self) -> u64 {
        let moment = |fault: &Fault| match &fault.kind {
            FaultKind::OfAccount { fault: own, .. } if own.nth().is_some() => {
                self.requests.iter().find(|one| one.fault == Some(fault.id)).map(|one| one.at_ms)
            }
            FaultKind::OfAccount { fault: AccountFault::Isolate { .. }, .. } => fault.until_ms.or(Some(fault.since_ms)),
            _ => fault.until_ms,
        };
        self.faults.iter().filter_map(moment).max().unwrap_or(0)
    }

    /// Returns when the backoff after a failed request ends, which may be in the future. Returns 0 if the fault has hit no request.
    fn retried_ms(&self, id: u64, pattern: &RequestPattern, response: FailedResponse, backoff_ms: Option<u64>) -> u64 {
        let mut later = self.requests.iter().skip_while(|one| one.fault != Some(id));
        let Some(failed) = later.next() else { return 0 };
        let latest_ms = failed.at_ms.saturating_add(backoff_ms.unwrap_or(BACKOFF_MS_DEFAULT));
        // After a lost response, a read may show the operator that no retry is needed.
        let is_check = |one: &ApiRequest| {
            response == FailedResponse::Lost && one.resource == failed.resource && one.name == failed.name
        };
        // Several parts of an operator read the same objects, so a second read need not be the retry.
        let is_read = ["get", "list"].contains(&pattern.verb.as_str());
        match later.find(|one| pattern.names(one) || is_check(one)) {
            Some(retry) if backoff_ms.is_none() && !is_read => retry.at_ms.min(latest_ms),
            _ => latest_ms,
        }
    }

    /// Returns when another pod took over the isolated pod's lease, or when the isolated pod renewed the lease after the fault.
    fn takeover_ms(&self, isolation: &Fault, pod: &str) -> Option<u64> {
        let is_connected = |one: &&ApiRequest| {
            one.pod.as_deref() != Some(pod) || isolation.until_ms.is_some_and(|until_ms| one.at_ms >= until_ms)
        };
        let mut renewals = self.requests.iter().filter(|one| one.at_ms > isolation.since_ms && one.holds_lease());
        renewals.find(is_connected).map(|one| one.at_ms)
    }

    /// Returns when the operator last sent a new combination of verb and resource. During startup, it reads one kind after another.
    fn started_ms(&self, since_ms: u64) -> Option<u64> {
        let mut kinds = BTreeSet::new();
        let firsts =
            self.requests.iter().filter(|one| one.at_ms >= since_ms && kinds.insert((&one.verb, &one.resource)));
        firsts.map(|one| one.at_ms).max()
    }

    /// Returns when the operator, or a standby, had listed its objects and renewed its lease after a crash. The error names the
    /// step that is still missing.
    fn resumed_ms(&self, crashed_ms: u64, heartbeats: &BTreeSet<RequestPattern>) -> Result<u64, &'static str> {
        let (before, after) = self.requests.split_at(self.requests.partition_point(|one| one.at_ms <= crashed_ms));
        let mut resumed_ms = after.first().ok_or("sent no request")?.at_ms;
        if before.iter().any(ApiRequest::is_list_or_watch) {
            resumed_ms = after.iter().find(|one| one.is_list_or_watch()).ok_or("listed nothing")?.at_ms;
        }
        // An operator that elects its leader without a Lease begins to watch only once it leads.
        let is_custom = |resource: &&String| resource.matches('.').count() > 1 && !resource.ends_with(".k8s.io");
        let watched = before.iter().filter(|one| one.verb == "watch").map(|one| &one.resource);
        for resource in watched.filter(is_custom).collect::<BTreeSet<_>>() {
            let again = after.iter().find(|one| one.is_list_or_watch() && one.resource == *resource);
            resumed_ms = resumed_ms.max(again.map_or(crashed_ms + WATCHES_MS_MAX, |one| one.at_ms));
        }
        let is_renewal = |one: &&ApiRequest| {
            // Older libraries keep their leader lock in a ConfigMap or in Endpoints.
            let is_old_lock = ["configmaps", "endpoints"].contains(&one.resource.as_str())
                && heartbeats.iter().any(|pattern| pattern.matches(one));
            (one.is_of_lease() || is_old_lock) && one.is_change && ["update", "patch"].contains(&one.verb.as_str())
        };
        if before.iter().rfind(is_renewal).is_some_and(|one| crashed_ms - one.at_ms <= LEASE_RENEWED_MS) {
            resumed_ms = resumed_ms.max(after.iter().find(is_renewal).ok_or("renewed no lease")?.at_ms);
        }
        Ok(resumed_ms)
    }
}

/// Waits for the operator of one run.
#[derive(Debug)]
pub(crate) struct Waiter {
    operator: Operator,
    cluster: Arc<dyn Cluster>,
    /// The end of the last wait.
    settled_ms: AtomicU64,
    waited_ms: AtomicU64,
}

impl Waiter {
    pub(crate) fn new(operator: Operator, cluster: Arc<dyn Cluster>) -> Self {
        Self { operator, cluster, settled_ms: now_ms().into(), waited_ms: 0.into() }
    }

    /// Returns the total time spent waiting for the operator so far.
    pub(crate) fn waited_ms(&self) -> u64 {
        self.waited_ms.load(Ordering::Relaxed)
    }

    fn look(&self) -> Result<Seen, CliError> {
        Seen::read(&*self.cluster, &self.operator.account)
    }

    /// Waits until the operator has started and come to rest, so that its initial writes do not mix with the steps. For a
    /// command, only requests since `setup_ms` count.
    pub(crate) async fn start(&self, setup_ms: u64, ready_ms: Option<u64>) -> Result<(), CliError> {
        let is_command = self.operator.command.is_some();
        if !is_command && !self.has_pod()? {
            return Ok(());
        }
        print::note("waiting for the operator to start");
        let began_ms = now_ms();
        let within_ms = ready_ms.unwrap_or(if is_command { COMMAND_START_MS_DEFAULT } else { POD_START_MS_DEFAULT });
        loop {
            let now_ms = now_ms();
            let exits = self.cluster.command_exits(&self.operator.account)?;
            if let Some(last) = exits.last().filter(|last| exits.len() >= FAILED_STARTS_MAX && last.at_ms >= began_ms) {
                return Err(CliError::refused(format!(
                    "operator: its command has ended {} times ({})",
                    exits.len(),
                    last.status
                )));
            }
            let seen = Seen { faults: Vec::new(), ..self.look()? };
            let since_ms = if is_command { exits.last().map_or(setup_ms, |exit| exit.at_ms) } else { 0 };
            match seen.started_ms(since_ms) {
                Some(at_ms) if progress(&self.operator, &seen, at_ms.max(began_ms), now_ms) != Progress::Busy => {
                    return Ok(());
                }
                Some(_) => {}
                None if now_ms.saturating_sub(began_ms) < within_ms => {}
                None if is_command => {
                    let within = duration::format_ms(within_ms);
                    return Err(CliError::refused(format!(
                        "operator: its command has sent no request within {within}"
                    ))
                    .hint("it must use the kubeconfig in KUBECONFIG; `ready` in the scenario gives it more time"));
                }
                None => {
                    print::note(
                        "warning: the operator has sent no request yet; `ready` in the scenario gives it more time",
                    );
                    return Ok(());
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn has_pod(&self) -> Result<bool, CliError> {
        let has_account = |pod: &Pod| self.operator.account == format!("{}/{}", pod.namespace(), pod.service_account());
        Ok(self.cluster.objects()?.pods().iter().any(has_account))
    }

    /// If a fault has disturbed the operator since the last wait, waits until it is at rest. Returns whether it has waited.
    pub(crate) async fn recovery(&self) -> Result<bool, CliError> {
        let is_disturbed = self.look()?.disturbed_ms() >= self.settled_ms.load(Ordering::Relaxed);
        if is_disturbed {
            self.rest(0).await?;
        }
        Ok(is_disturbed)
    }

    /// Waits until the operator is idle after `since_ms`. If it does not become idle in time, returns a description of its activity.
    pub(crate) async fn rest(&self, since_ms: u64) -> Result<Option<String>, CliError> {
        let began_ms = now_ms();
        let mut is_said = false;
        let (unrest, now_ms) = loop {
            let now_ms = now_ms();
            match progress(&self.operator, &self.look()?, since_ms, now_ms) {
                Progress::AtRest => break (None, now_ms),
                Progress::Restless(unrest) => break (Some(unrest), now_ms),
                Progress::Busy if is_said => {}
                Progress::Busy => print::note("waiting for the operator to become idle"),
            }
            is_said = true;
            tokio::time::sleep(LOOK_EVERY).await;
        };
        self.settled_ms.store(now_ms, Ordering::Relaxed);
        self.waited_ms.fetch_add(now_ms.saturating_sub(began_ms), Ordering::Relaxed);
        Ok(unrest)
    }
}

/// Parses API requests for tests of this module and of the operator search. Each has the form `SECOND VERB RESOURCE[/NAME]`.
pub fn example_requests(text: &str) -> Vec<ApiRequest> {
    let request = |line: &str| {
        let [second, verb, object] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (resource, name) = object.split_once('/').unwrap_or((object, ""));
        ApiRequest {
            at_ms: second.parse::<u64>().expect("invariant: a test gives a number") * 1_000,
            pod: Some("default/operator".into()),
            verb: verb.into(),
            resource: resource.replace("leases", "leases.coordination.k8s.io"),
            name: name.into(),
            is_change: !["get", "list", "watch"].contains(&verb),
            ..ApiRequest::default()
        }
    };
    text.split(", ").map(request).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_gets_time_to_retry_a_failed_request_and_to_elect_a_leader() {
        let fail = |response| AccountFault::Fail { request: "create pods/a".parse().unwrap(), nth: 1, response };
        let error = fail(FailedResponse::InternalError);
        let of_read = AccountFault::Fail {
            request: RequestPattern::parse_any("get pods/a").unwrap(),
            nth: 1,
            response: FailedResponse::InternalError,
        };
        let isolate = |pod: &str| AccountFault::Isolate { pod: pod.into() };
        for (fault, later, backoff_ms, rests_at_s) in [
            (&error, "2 get pods/a", None, 76),
            (&of_read, "2 get pods/a", None, 76),
            (&error, "20 create pods/a", None, 25),
            (&error, "2 create pods/a", Some(10_000), 16),
            (&fail(FailedResponse::Lost), "2 get pods/a", None, 7),
            (&isolate("default/other"), "30 update leases", None, 35),
            (&isolate("default/operator"), "30 update leases", None, 180),
            (&AccountFault::Down, "2 get pods", None, 0),
        ] {
            let mut requests = example_requests(&format!("1 create pods/a, {later}"));
            requests[0].fault = Some(1);
            let kind = FaultKind::OfAccount { account: String::new(), fault: fault.clone() };
            let seen =
                Seen { requests, faults: vec![Fault { id: 1, kind, since_ms: 0, until_ms: None, by: String::new() }] };
            let operator = Operator { backoff_ms, ..Operator::default() };
            let found = (0..200).find(|now_s| progress(&operator, &seen, 0, now_s * 1_000) != Progress::Busy);
            assert_eq!(found, Some(rests_at_s), "{fault:?}: {later}");
        }
    }

    #[test]
    fn an_operator_is_at_rest_when_it_has_resumed_and_changes_nothing() {
        let operator = Operator {
            ignored: ["patch beats", "update configmaps/lock"].map(|text| text.parse().unwrap()).into(),
            ..Operator::default()
        };
        let target = Endpoint::Pod { namespace: "default".into(), name: "operator".into() };
        let kind = FaultKind::Crash { target, container: None, no_backoff: false };
        let crash = Fault { id: 1, kind, since_ms: 10_000, until_ms: Some(10_000), by: String::new() };
        for (text, has_crashed, now_s, expected) in [
            ("2 create pods", false, 6, "Busy"),
            ("2 create pods, 6 get pods, 6 update leases, 6 create events, 6 patch beats/a", false, 7, "AtRest"),
            ("61 create pods/a", false, 62, "last by 'create pods/a'"),
            ("1 list pods, 11 get pods", true, 100, "Busy"),
            ("1 list pods, 11 get pods", true, 200, "listed nothing"),
            ("1 list pods, 9 update configmaps/lock, 11 list pods", true, 24, "Busy"),
            ("1 watch a.b.dev, 1 watch c.d.com, 11 watch a.b.dev", true, 70, "Busy"),
            ("1 watch a.b.dev, 1 watch c.d.com, 11 watch a.b.dev", true, 105, "AtRest"),
            ("1 list pods, 11 list pods", true, 16, "AtRest"),
            ("1 list pods, 9 update leases, 11 list pods", true, 24, "Busy"),
            ("1 list pods, 9 update leases, 11 list pods, 25 update leases", true, 29, "Busy"),
            ("1 list pods, 9 update leases, 11 list pods, 25 update leases", true, 30, "AtRest"),
        ] {
            let seen = Seen {
                requests: example_requests(text),
                faults: has_crashed.then(|| crash.clone()).into_iter().collect(),
            };
            let progress = format!("{:?}", progress(&operator, &seen, 0, now_s * 1_000));
            assert!(progress.contains(expected), "{text} at {now_s}: {progress}");
        }
    }
}
