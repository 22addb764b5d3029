//! Passes the faults of service accounts on to the servers, and kills the pods and commands that these faults ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context as _;
use container_runtime::processes::{self, Identity};
use fault_hooks::{AccountFault, AccountRule, AccountRules, ApiRequest, COMMAND_CALLER};
use faults::{Endpoint, Fault, FaultKind};
use rustix::process::Signal;
use tokio::time::{Interval, MissedTickBehavior};

use super::Launcher;
use crate::{Layout, Notice, Refused};

/// How often the launcher looks whether the request of a crash or of a failure has come.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The faults that the servers were last told of.
#[derive(Debug)]
pub(super) struct AccountFaults {
    files: AccountRules,
    rules: Vec<AccountRule>,
    looks: Interval,
    /// The pods that are paused because their account is down, by that account.
    paused: BTreeMap<String, BTreeSet<Endpoint>>,
}

impl AccountFaults {
    /// Ends the faults that an earlier launcher has left.
    pub(super) fn open(layout: &Layout) -> std::io::Result<Self> {
        let files = AccountRules::new(&layout.records());
        files.write(&[], &[])?;
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self { files, rules: Vec::new(), looks, paused: BTreeMap::new() })
    }

    pub(super) async fn next_turn(&mut self) {
        if !self.rules.iter().any(|rule| rule.fault.nth().is_some()) {
            std::future::pending::<()>().await;
        }
        self.looks.tick().await;
    }
}

impl Launcher {
    pub(super) fn impose_on_accounts(&mut self) -> anyhow::Result<()> {
        let rules: Vec<AccountRule> = self.faults.list().iter().filter_map(rule_of).collect();
        if rules != self.accounts.rules {
            self.accounts.files.write(&rules, &self.accounts.rules).context("imposing the faults of accounts")?;
            self.accounts.rules = rules;
        }
        Ok(())
    }

    pub(super) fn begin_for_account(
        &mut self,
        account: &str,
        fault: &AccountFault,
        for_ms: Option<u64>,
    ) -> anyhow::Result<String> {
        let kind = |fault| FaultKind::OfAccount { account: account.to_owned(), fault };
        match fault {
            AccountFault::Stale { .. } => self.begin_stale(account, kind(fault.clone()), for_ms),
            AccountFault::Down => self.begin_down(account, for_ms),
            AccountFault::Isolate { .. } => {
                let pod = self.leader_of(account)?;
                self.add_fault(kind(AccountFault::Isolate { pod }), fault_hooks::true_ms(), for_ms)
            }
            AccountFault::Kill => self.kill_command(account),
            AccountFault::Crash { .. } | AccountFault::Lag { .. } | AccountFault::Fail { .. } => {
                self.add_fault(kind(fault.clone()), fault_hooks::true_ms(), for_ms)
            }
        }
    }

    fn requests_of(&self, account: &str) -> anyhow::Result<Vec<ApiRequest>> {
        let requests = ApiRequest::read_all(&self.parts.layout.records()).context("reading the record of requests")?;
        Ok(requests.into_iter().filter(|one| one.account == account).collect())
    }

    /// The running pods that have used an account.
    fn running_callers(&self, account: &str) -> anyhow::Result<BTreeSet<Endpoint>> {
        let callers: BTreeSet<String> = self.requests_of(account)?.into_iter().filter_map(|one| one.pod).collect();
        let callers: Vec<Endpoint> = callers.iter().map(|key| Endpoint::of_pod(key)).collect();
        Ok(self.containers_of(&callers)?.into_iter().map(|one| one.pod).collect())
    }

    fn leader_of(&self, account: &str) -> anyhow::Result<String> {
        let running = self.running_callers(account)?;
        let holder = self.requests_of(account)?.into_iter().rfind(ApiRequest::holds_lease).and_then(|one| one.pod);
        let leader = holder.filter(|pod| running.contains(&Endpoint::of_pod(pod)));
        Ok(leader.ok_or_else(|| Refused::new(format!("no running pod of the account {account} holds a Lease")))?)
    }

    fn supervisor_of(&self, account: &str) -> anyhow::Result<Option<Identity>> {
        let file = self.accounts.files.supervisor_file(account);
        let process: Option<Identity> =
            container_runtime::files::read_json(&file).with_context(|| format!("reading {}", file.display()))?;
        Ok(process.filter(|process| process.is_alive()))
    }

    /// Kills the command of an account. Its supervisor starts it again, unless the account is down.
    fn kill_command(&mut self, account: &str) -> anyhow::Result<String> {
        let supervisor =
            self.supervisor_of(account)?.with_context(|| format!("the account {account} has no command"))?;
        for process in processes::descendants(supervisor.pid) {
            process.signal(Signal::KILL).context("killing the command of an account")?;
        }
        let kind = FaultKind::OfAccount { account: account.to_owned(), fault: AccountFault::Kill };
        self.add_fault(kind, fault_hooks::true_ms(), None)
    }

    /// Kills the pods and the command of an account. Returns a message for each.
    fn kill_callers(&mut self, account: &str) -> anyhow::Result<Vec<String>> {
        let pods = self.running_callers(account)?;
        // Recording a fault may resume paused pods, so all are killed first.
        pods.iter().try_for_each(|pod| self.crash(pod, None, false))?;
        let killed_ms = fault_hooks::true_ms();
        let mut lines = Vec::new();
        for target in pods {
            lines.push(self.add_fault(
                FaultKind::Crash { target, container: None, no_backoff: false },
                killed_ms,
                None,
            )?);
        }
        if self.supervisor_of(account)?.is_some() {
            lines.push(self.kill_command(account)?);
        }
        Ok(lines)
    }

    /// A client that runs never goes back in time. So the programs of the account are killed, once the view is in place.
    fn begin_stale(&mut self, account: &str, kind: FaultKind, for_ms: Option<u64>) -> anyhow::Result<String> {
        let message = self.add_fault(kind, fault_hooks::true_ms(), for_ms)?;
        let mut lines = self.kill_callers(account)?;
        if lines.is_empty() {
            lines.push("no running pod has used the account: restart its program to show it this view".to_owned());
        }
        Ok(format!("{message}\n{}", lines.join("\n")))
    }

    /// An agent would restart a killed container. So pods are paused now, and killed when the fault ends.
    fn begin_down(&mut self, account: &str, for_ms: Option<u64>) -> anyhow::Result<String> {
        if self.accounts.paused.contains_key(account) {
            return Err(Refused::new(format!("the account {account} is already down")).into());
        }
        let pods = self.running_callers(account)?;
        let has_command = self.supervisor_of(account)?.is_some();
        if pods.is_empty() && !has_command {
            return Err(Refused::new(format!("no running pod has used the account {account}")).into());
        }
        pods.iter().try_for_each(|pod| self.check_pauses(pod))?;
        let kind = FaultKind::OfAccount { account: account.to_owned(), fault: AccountFault::Down };
        let message = self.add_fault(kind, fault_hooks::true_ms(), for_ms)?;
        self.accounts.paused.insert(account.to_owned(), pods.clone());
        for target in pods {
            self.add_fault(FaultKind::PodPause { target }, fault_hooks::true_ms(), None)?;
        }
        if has_command {
            self.kill_command(account)?;
        }
        Ok(message)
    }

    /// Restarts the programs of the accounts that were down by these faults.
    pub(super) fn restart_accounts(&mut self, ended: &[Fault]) -> anyhow::Result<()> {
        for fault in ended {
            let FaultKind::OfAccount { account, fault: AccountFault::Down } = &fault.kind else { continue };
            let pods = self.accounts.paused.remove(account).unwrap_or_default();
            let by = std::mem::replace(&mut self.faults.by, fault.by.clone());
            let killed = self.kill_callers(account);
            self.faults.by = by;
            let pauses =
                self.faults.end(|one| matches!(&one.kind, FaultKind::PodPause { target } if pods.contains(target)));
            self.execute_ends(&pauses).and(killed)?;
        }
        Ok(())
    }

    fn crash_and_record(&mut self, target: Endpoint, container: Option<String>) -> anyhow::Result<String> {
        self.crash(&target, container.as_deref(), false)?;
        self.add_fault(FaultKind::Crash { target, container, no_backoff: false }, fault_hooks::true_ms(), None)
    }

    /// Ends the faults whose requests have come, and carries out the crashes among them.
    pub(super) fn crash_victims(&mut self) {
        for fault in self.faults.list() {
            let Some(rule) = rule_of(&fault) else { continue };
            let Some(victim) = self.accounts.files.victim(&rule).transpose() else { continue };
            self.faults.by = fault.by;
            let victim = victim.context("reading the count of writes");
            let crashed = victim.and_then(|caller| match &rule.fault {
                AccountFault::Crash { .. } if caller == COMMAND_CALLER => self.kill_command(&rule.account).map(drop),
                AccountFault::Crash { container, .. } => {
                    self.crash_and_record(Endpoint::of_pod(&caller), container.clone()).map(drop)
                }
                _ => Ok(()),
            });
            let ended = self.faults.end(|other| other.id == rule.id);
            if let Err(error) = self.execute_ends(&ended).and(crashed) {
                self.notify(Notice::Failed { message: format!("fault {}: {error:#}", rule.id) });
            }
        }
    }

    pub(super) fn on_heal_account(&mut self, account: &str) -> anyhow::Result<String> {
        let ended = self.faults.end(|fault| fault.kind.account() == Some(account));
        self.execute_ends(&ended)?;
        match ended.len() {
            0 => Err(Refused::new(format!("the account {account} has no fault")).hint(crate::LIST_FAULTS).into()),
            1 => Ok("ended 1 fault".to_owned()),
            count => Ok(format!("ended {count} faults")),
        }
    }
}

fn rule_of(fault: &Fault) -> Option<AccountRule> {
    let FaultKind::OfAccount { account, fault: own } = &fault.kind else { return None };
    Some(AccountRule { id: fault.id, account: account.clone(), fault: own.clone() })
}
