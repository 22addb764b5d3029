//! Picks: scenario parameters whose values are looked up in the cluster, such as the current leader. They are resolved before the
//! first step, and again in each step that asks for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use faults::{ClusterView, Selector, Sort};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as DeError, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::pod_pick::{FilePodPick, PodPick};
use super::pods::UNKNOWN_POD;
use super::source::Values;
use super::{Load, Step};
use crate::{At as _, Error};

#[derive(Debug, Default)]
pub struct Picks {
    selectors: Vec<(String, Selector)>,
    /// The pod picks with their names. Each is ordered after the picks listed in its `except`.
    pub pods: Vec<(String, PodPick)>,
}

#[derive(Debug)]
pub(crate) enum FilePick {
    Selector(String),
    Pod { pod: FilePodPick },
}

impl<'de> Deserialize<'de> for FilePick {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(PickVisitor)
    }
}

struct PickVisitor;

impl<'de> Visitor<'de> for PickVisitor {
    type Value = FilePick;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a selector, or {pod: {selector: LABELS, where: COMMAND}}")
    }

    fn visit_str<E: DeError>(self, text: &str) -> Result<FilePick, E> {
        Ok(FilePick::Selector(text.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<FilePick, A::Error> {
        #[derive(Deserialize)]
        struct OfPod {
            pod: FilePodPick,
        }
        OfPod::deserialize(MapAccessDeserializer::new(fields)).map(|OfPod { pod }| FilePick::Pod { pod })
    }
}

impl Picks {
    /// Adds each pick to the parameters: its value from `picked`, or else a placeholder of the right sort.
    pub(crate) fn read(
        given: BTreeMap<String, FilePick>,
        picked: &BTreeMap<String, String>,
        values: &mut Values,
    ) -> Result<Self, Error> {
        let (mut picks, parameters) = (Self::default(), values.clone());
        // Pods come first, so that a selector can name one.
        let (pods, selectors): (Vec<_>, _) =
            given.into_iter().partition(|(_, pick)| matches!(pick, FilePick::Pod { .. }));
        for (name, pick) in pods.into_iter().chain(selectors) {
            let example = match pick {
                FilePick::Selector(text) => {
                    let selector = Selector::parse(&values.fill(&text), "default");
                    let selector = selector.at(format_args!("pick: {name}"))?;
                    let example = example_of(&selector);
                    picks.selectors.push((name.clone(), selector));
                    example
                }
                FilePick::Pod { pod } => {
                    let pod = PodPick::read(pod, |text| parameters.fill(text));
                    picks.pods.push((name.clone(), pod.at(format_args!("pick: {name}"))?));
                    UNKNOWN_POD.to_owned()
                }
            };
            let value = picked.get(&name).cloned().unwrap_or(example);
            values.add(name, value).at("pick")?;
        }
        picks.pods = in_order(picks.pods)?;
        Ok(picks)
    }

    /// Links each `primaryOf` or `replicaOf` pick to the load that it names.
    pub(crate) fn link(&mut self, loads: &[Load]) -> Result<(), Error> {
        self.pods.iter_mut().try_for_each(|(name, pick)| pick.link(loads).at(format_args!("pick: {name}")))
    }

    /// Returns the picks that are watched as roles. Picks based on a load are excluded, because the load watches its own primary.
    pub fn roles(&self) -> impl Iterator<Item = &(String, PodPick)> {
        self.pods.iter().filter(|(_, pick)| pick.except.is_empty() && pick.role.is_none())
    }

    /// Returns whether `text` refers to any pick as `{NAME}`.
    pub fn are_in(&self, text: &str) -> bool {
        self.names().any(|name| text.contains(&format!("{{{name}}}")))
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.pods.iter().map(|(name, _)| name).chain(self.selectors.iter().map(|(name, _)| name))
    }

    /// Refuses a step that names a pick which does not exist.
    pub(crate) fn check_named(&self, steps: &[Step]) -> Result<(), Error> {
        for step in steps {
            if let Some(name) = step.picks.iter().find(|name| self.names().all(|known| known != *name)) {
                return Err(format!("{}: pick: the scenario has no pick {name:?}", step.place).into());
            }
        }
        Ok(())
    }

    pub fn only(mut self, names: &[String]) -> Self {
        self.pods.retain(|(name, _)| names.contains(name));
        self.selectors.retain(|(name, _)| names.contains(name));
        self
    }

    pub fn selectors(&self) -> Vec<Selector> {
        self.selectors.iter().map(|(_, selector)| selector.clone()).collect()
    }

    /// Resolves the picks that are selectors. Several results are joined with commas.
    pub fn resolve(&self, view: &mut ClusterView) -> Result<BTreeMap<String, String>, Error> {
        let resolve = |(name, selector): &(String, Selector)| {
            let found = view.resolve(selector).at(format_args!("pick: {name}"))?;
            Ok((name.clone(), found.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")))
        };
        self.selectors.iter().map(resolve).collect()
    }
}

/// Sorts the picks so that each comes after the picks listed in its `except`.
fn in_order(mut left: Vec<(String, PodPick)>) -> Result<Vec<(String, PodPick)>, Error> {
    for (name, pick) in &left {
        for excepted in &pick.except {
            if !left.iter().any(|(known, other)| known == excepted && other.pods.namespace == pick.pods.namespace) {
                return Err(
                    format!("pick: {name}: except: {excepted:?} is no pick of a pod in the same namespace").into()
                );
            }
        }
    }
    let mut ordered = Vec::new();
    let mut names = BTreeSet::<String>::new();
    while !left.is_empty() {
        let next = left.iter().position(|(_, pick)| pick.except.iter().all(|name| names.contains(name)));
        let next = next.ok_or_else(|| format!("pick: {}: except: the picks name each other in a circle", left[0].0))?;
        names.insert(left[next].0.clone());
        ordered.push(left.remove(next));
    }
    Ok(ordered)
}

fn example_of(selector: &Selector) -> String {
    match selector {
        Selector::Named(name) => name.to_string(),
        Selector::Pods(_) => format!("pod/{UNKNOWN_POD}"),
        Selector::NodeOf(_)
        | Selector::Zone(_)
        | Selector::Every(Some(Sort::Node))
        | Selector::Any { sort: Sort::Node, .. } => "n1".to_owned(),
        _ => "s1".to_owned(),
    }
}
