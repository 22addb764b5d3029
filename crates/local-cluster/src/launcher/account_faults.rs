//! Passes the faults of service accounts on to the servers, and kills the pods that these faults ask for.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use fault_hooks::{AccountFault, AccountRule, AccountRules, ApiRequest};
use faults::{Endpoint, Fault, FaultKind};
use tokio::time::{Interval, MissedTickBehavior};

use super::Launcher;
use crate::{Layout, Notice, Refused};

/// How often the launcher looks whether the write of a crash has come.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The faults that the servers were last told of.
#[derive(Debug)]
pub(super) struct AccountFaults {
    files: AccountRules,
    rules: Vec<AccountRule>,
    looks: Interval,
}

impl AccountFaults {
    /// Ends the faults that an earlier launcher has left.
    pub(super) fn open(layout: &Layout) -> std::io::Result<Self> {
        let files = AccountRules::new(&layout.records());
        files.write(&[], &[])?;
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self { files, rules: Vec::new(), looks })
    }

    pub(super) async fn next_turn(&mut self) {
        if !self.rules.iter().any(|rule| matches!(rule.fault, AccountFault::Crash { .. })) {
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

    /// A client that runs never goes back in time. So the pods of the account are killed, once the view is in place.
    pub(super) fn begin_stale(
        &mut self,
        account: &str,
        kind: FaultKind,
        for_ms: Option<u64>,
    ) -> anyhow::Result<String> {
        let requests = ApiRequest::read_all(&self.parts.layout.records()).context("reading the record of requests")?;
        let callers: BTreeSet<String> =
            requests.into_iter().filter(|one| one.account == account).filter_map(|one| one.pod).collect();
        let callers: Vec<Endpoint> = callers.iter().map(|key| Endpoint::of_pod(key)).collect();
        let running: BTreeSet<Endpoint> = self.containers_of(&callers)?.into_iter().map(|one| one.pod).collect();
        let mut lines = vec![self.add_fault(kind, self.clock.now_ms(), for_ms)?];
        if running.is_empty() {
            lines.push("no running pod has used the account: restart its program to show it this view".to_owned());
        }
        for pod in running {
            lines.push(self.crash_and_record(pod, None)?);
        }
        Ok(lines.join("\n"))
    }

    fn crash_and_record(&mut self, target: Endpoint, container: Option<String>) -> anyhow::Result<String> {
        self.crash(&target, container.as_deref(), false)?;
        self.add_fault(FaultKind::Crash { target, container, no_backoff: false }, self.clock.now_ms(), None)
    }

    /// Carries out and ends the crashes whose writes have come.
    pub(super) fn crash_victims(&mut self) {
        for fault in self.faults.list() {
            let Some(rule) = rule_of(&fault) else { continue };
            let AccountFault::Crash { container, .. } = &rule.fault else { continue };
            let Some(victim) = self.accounts.files.victim(&rule).transpose() else { continue };
            self.faults.by = fault.by;
            let victim = victim.context("reading the count of writes");
            let crashed = victim.and_then(|pod| self.crash_and_record(Endpoint::of_pod(&pod), container.clone()));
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
