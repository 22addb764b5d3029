//! The roles of the pods of a search: from picks, else from clients, else from logs. Pods have their bare names here.

use std::collections::{BTreeMap, BTreeSet};

use runner::observations::Observation;
use sim::chance::Chance;

use super::candidates::{Event, Role};
use super::lines::event_of;

/// The role of the pods whose logs differ from those of the others.
const OF_LOGS: &str = "log group";
/// Fewer kinds of lines may differ by chance.
const MARKS_MIN: usize = 3;

/// The pods of each role.
pub(super) type Holders = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Roles {
    /// In a new cluster.
    pub(super) initial: Holders,
    pub(super) are_picks: bool,
    /// The kinds of lines that only the pods of [`OF_LOGS`] have printed.
    marks: BTreeSet<Event>,
}

impl Roles {
    /// `holders` and `observations` are those of a new cluster with so many `pods`.
    pub(super) fn learn(mut holders: Holders, picks: &[String], observations: &[Observation], pods: usize) -> Self {
        holders.retain(|_, own| (1..pods).contains(&own.len()));
        let are_picks = holders.keys().any(|name| picks.contains(name));
        holders.retain(|name, _| picks.contains(name) == are_picks);
        if !holders.is_empty() {
            return Self { initial: holders, are_picks, marks: BTreeSet::new() };
        }
        let mut printers = BTreeMap::<Event, BTreeSet<String>>::new();
        for (event, observation) in observations.iter().filter_map(|one| Some((event_of(one)?, one))) {
            printers.entry(event).or_default().insert(observation.pod.clone());
        }
        let mut groups = BTreeMap::<BTreeSet<String>, BTreeSet<Event>>::new();
        for (event, group) in printers.into_iter().filter(|(_, group)| group.len() < pods) {
            groups.entry(group).or_default().insert(event);
        }
        // A leader is in the smaller group.
        let groups = groups.into_iter().filter(|(_, marks)| marks.len() >= MARKS_MIN);
        let Some((group, marks)) = groups.max_by_key(|(group, marks)| (group.len() * 2 <= pods, marks.len())) else {
            return Self::default();
        };
        Self { initial: [(OF_LOGS.to_owned(), group)].into(), are_picks, marks }
    }

    /// Those that candidates can name.
    pub(super) fn to_draw(&self, pods: usize) -> Vec<Role> {
        let with_role: BTreeSet<_> = self.initial.values().flatten().collect();
        self.initial.keys().cloned().map(Role::Named).chain((with_role.len() < pods).then_some(Role::Other)).collect()
    }

    /// The name of a role for people.
    pub(super) fn title(&self, role: &str) -> String {
        if self.are_picks || role == OF_LOGS { role.to_owned() } else { format!("primary for {role}") }
    }

    /// Brings `holders` up to date with what was seen since. A role that nobody has stays with its last holders.
    pub(super) fn update(&self, holders: &mut Holders, seen: Holders, observations: &[Observation]) {
        holders.extend(seen.into_iter().filter(|(name, pods)| self.initial.contains_key(name) && !pods.is_empty()));
        let Some(group) = holders.get_mut(OF_LOGS) else { return };
        let mut printed = BTreeMap::<&String, BTreeSet<Event>>::new();
        for observation in observations {
            printed
                .entry(&observation.pod)
                .or_default()
                .extend(event_of(observation).filter(|event| self.marks.contains(event)));
        }
        // Any restart may print a few of these lines, so only a pod that has printed most of them joins the group.
        let count = |pod: &String| printed.get(pod).map_or(0, BTreeSet::len);
        let new = printed.keys().copied().filter(|pod| !group.contains(*pod) && count(pod) * 2 > self.marks.len());
        let mut ranked: Vec<String> = group.iter().chain(new).cloned().collect();
        ranked.sort_by_key(|pod| std::cmp::Reverse(count(pod)));
        *group = ranked.into_iter().take(group.len()).collect();
    }
}

/// The pods of one episode.
#[derive(Clone, Debug, Default)]
pub(super) struct PodRoles {
    /// The node of each.
    pub(super) pods: BTreeMap<String, String>,
    pub(super) holders: Holders,
}

impl PodRoles {
    /// The victims of a fault in a random order. `hit` are those of the first fault, if this is the second.
    pub(super) fn victims(&self, role: &Role, hit: &[String], chance: &mut Chance) -> Vec<String> {
        let mut pods: Vec<String> = self.pods.keys().cloned().collect();
        pods.sort_by_cached_key(|_| chance.draw());
        match role {
            Role::All => return pods,
            Role::Same | Role::OfEvent => return hit.to_vec(),
            Role::Rest => return pods.into_iter().filter(|pod| !hit.contains(pod)).collect(),
            Role::Named(name) => pods.sort_by_key(|pod| self.roles_of(pod).all(|role| role != name)),
            Role::Other => pods.sort_by_key(|pod| (hit.contains(pod), self.roles_of(pod).count())),
        }
        pods.truncate(1);
        pods
    }

    pub(super) fn roles_of(&self, pod: &str) -> impl Iterator<Item = &String> {
        self.holders.iter().filter(move |(_, pods)| pods.contains(pod)).map(|(role, _)| role)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use sim::chance::Stream;

    use super::*;
    use crate::search::lines::tests::line;

    /// Each pod is one letter.
    pub(in crate::search) fn holders(all: &[(&str, &str)]) -> Holders {
        all.iter().map(|(role, pods)| ((*role).to_owned(), pods.chars().map(String::from).collect())).collect()
    }

    pub(in crate::search) fn pod_roles(all: &[(&str, &str)]) -> PodRoles {
        PodRoles { pods: ["a", "b", "c"].map(|pod| (pod.to_owned(), "n1".to_owned())).into(), holders: holders(all) }
    }

    #[test]
    fn roles_come_from_picks_else_from_clients_else_from_logs() {
        let logs = ["elected", "leading", "sent snapshot"].map(|text| line(0, "c", text));
        for (seen, logs, expected) in [
            (&[("pick", "a"), ("load", "b")][..], &logs[..], &[("pick", "a")][..]),
            (&[("load", "b")], &logs, &[("load", "b")]),
            (&[("load", "abc")], &logs, &[(OF_LOGS, "c")]),
            (&[], &logs[1..], &[]),
        ] {
            let roles = Roles::learn(holders(seen), &["pick".into()], logs, 3);
            let mut later = roles.initial.clone();
            roles.update(&mut later, holders(&[("pick", "")]), &[line(1, "x", "leading")]);
            assert_eq!(later, holders(expected));
            roles.update(
                &mut later,
                holders(&[("pick", "x"), ("load", "x")]),
                &[line(1, "x", "leading"), line(1, "x", "elected")],
            );
            assert!(later.len() == expected.len() && later.values().flatten().all(|pod| pod == "x"), "{later:?}");
        }
    }

    #[test]
    fn a_role_stands_for_its_pods() {
        for (role, expected) in
            [(Role::Named("leader".into()), "b"), (Role::Other, "c"), (Role::Same, "a"), (Role::Rest, "bc")]
        {
            for seed in 0..5 {
                let mut pods =
                    pod_roles(&[("leader", "b")]).victims(&role, &["a".into()], &mut Chance::new(seed, Stream::Faults));
                pods.sort();
                assert_eq!(pods.concat(), expected);
            }
        }
    }
}
