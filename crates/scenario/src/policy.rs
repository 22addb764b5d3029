//! The field `policy`: a controller outside of the control plane that ends holds by a rule.
//!
//! It sends the same commands as a person would. The runner and the simulator drive the same [`Controller`].

use std::collections::BTreeMap;

use console::duration;
use timeline::Key;

use crate::Error;

/// If a hold outlasts its exit by this time, the exit is taken again.
const RETRY_MS: u64 = 5_000;
const EXPECTED: &str =
    "expected refuse, force-delete, power-off or delete-node, each with an optional `after TIME`, or `run COMMAND`";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Holds last until their nodes return.
    #[default]
    Refuse,
    /// Takes an exit when a hold has lasted for `after_ms`.
    Timeout { exit: Exit, after_ms: u64 },
    /// Follows the rule of another scheduler, `after_ms` later than that would. Only the simulator resolves the name.
    Scheduler { name: String, after_ms: u64 },
    /// Runs the user's own controller: a program with its arguments.
    Program(Vec<String>),
}

/// One of the three ways to end a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    ForceDelete,
    /// Kills all processes of the node, and then confirms its restart.
    PowerOff,
    DeleteNode,
}

impl Policy {
    pub(crate) fn parse(words: &[String]) -> Result<Self, Error> {
        let (name, after_ms) = match words {
            [run, program @ ..] if run == "run" && !program.is_empty() => return Ok(Self::Program(program.to_vec())),
            [name] => (name, 0),
            [name, after, time] if after == "after" => (name, duration::parse_ms(time)?),
            _ => return Err(EXPECTED.into()),
        };
        Ok(match name.as_str() {
            "refuse" => Self::Refuse,
            "force-delete" => Self::Timeout { exit: Exit::ForceDelete, after_ms },
            "power-off" => Self::Timeout { exit: Exit::PowerOff, after_ms },
            "delete-node" => Self::Timeout { exit: Exit::DeleteNode, after_ms },
            _ => Self::Scheduler { name: name.clone(), after_ms },
        })
    }

    /// Rejects a policy that cannot run on a real cluster.
    pub fn check_real(&self) -> Result<(), Error> {
        let Self::Scheduler { name, .. } = self else { return Ok(()) };
        Err(format!("{EXPECTED}, not {name:?}; the rules of other schedulers run only in the simulator").into())
    }
}

#[derive(Clone, Debug)]
pub struct HeldPod {
    pub key: Key,
    pub node: String,
    /// The revision at which the hold began. It distinguishes two holds on the same node.
    pub since_revision: u64,
}

impl HeldPod {
    fn hold(&self) -> (String, u64) {
        (self.node.clone(), self.since_revision)
    }
}

/// The state of a policy with a timeout. It has no clock and no I/O.
#[derive(Clone, Debug)]
pub struct Controller {
    exit: Exit,
    after_ms: u64,
    /// When the exit is due, for each hold by its node and its revision.
    deadlines: BTreeMap<(String, u64), u64>,
}

impl Controller {
    pub const fn new(exit: Exit, after_ms: u64) -> Self {
        Self { exit, after_ms, deadlines: BTreeMap::new() }
    }

    /// Whether one of these pods has a hold that has no deadline yet.
    pub fn has_news(&self, held: &[HeldPod]) -> bool {
        held.iter().any(|pod| !self.deadlines.contains_key(&pod.hold()))
    }

    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.deadlines.values().min().copied()
    }

    /// Takes all pods that are held at this time, and returns the command lines that are due.
    pub fn reconcile(&mut self, held: &[HeldPod], now_ms: u64) -> Vec<Vec<String>> {
        let known = std::mem::take(&mut self.deadlines);
        let mut commands = Vec::new();
        for pod in held {
            let mut deadline_ms = known.get(&pod.hold()).copied().unwrap_or(now_ms.saturating_add(self.after_ms));
            if deadline_ms <= now_ms {
                let command = self.command_for(pod);
                commands.extend((!commands.contains(&command)).then_some(command));
                deadline_ms = now_ms + RETRY_MS;
            }
            self.deadlines.insert(pod.hold(), deadline_ms);
        }
        commands
    }

    fn command_for(&self, HeldPod { key, node, .. }: &HeldPod) -> Vec<String> {
        let line = match self.exit {
            Exit::ForceDelete => format!("delete pod {} -n {} --force --grace-period=0", key.name, key.namespace),
            Exit::PowerOff => format!("fault restart {node} --new-boot"),
            Exit::DeleteNode => format!("delete node {node}"),
        };
        line.split(' ').map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(names: &[&str], since_revision: u64) -> Vec<HeldPod> {
        names.iter().map(|name| HeldPod { key: Key::new("a", name), node: "n1".to_owned(), since_revision }).collect()
    }

    #[test]
    fn parses_each_form() {
        let parse = |text: &str| Policy::parse(&shlex::split(text).unwrap()).ok();
        assert_eq!(parse("refuse after 1s"), Some(Policy::Refuse));
        assert_eq!(parse("power-off after 2s"), Some(Policy::Timeout { exit: Exit::PowerOff, after_ms: 2_000 }));
        assert_eq!(parse("run ./a 'b c'"), Some(Policy::Program(vec!["./a".into(), "b c".into()])));
        assert!(parse("force-delte").unwrap().check_real().is_err());
        assert_eq!(["", "power-off 2s", "power-off after soon"].map(parse), [None, None, None]);
    }

    #[test]
    fn timeout_restarts_with_each_hold() {
        let mut controller = Controller::new(Exit::ForceDelete, 100);
        let looks = [(0, 7), (99, 7), (100, 8), (199, 8), (200, 8), (201, 8), (200 + RETRY_MS, 8)];
        let counts = looks.map(|(now_ms, revision)| controller.reconcile(&held(&["x", "y"], revision), now_ms).len());
        assert_eq!(counts, [0, 0, 0, 0, 2, 0, 2]);
        assert!(controller.reconcile(&[], u64::MAX / 2).is_empty() && controller.next_deadline_ms().is_none());
    }

    #[test]
    fn node_is_fenced_once_for_all_its_pods() {
        let commands = Controller::new(Exit::PowerOff, 0).reconcile(&held(&["x", "y"], 1), 0);
        assert_eq!(commands, [["fault", "restart", "n1", "--new-boot"]]);
    }
}
