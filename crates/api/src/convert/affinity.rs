//! The affinities of pods and volumes, both ways.

use super::check::{At, FieldError, labels_to_wire};
use super::set::number;
use super::template::selector_from_wire;
use crate::v1;
use domain::affinity::{HOSTNAME, NodeTerm, Operator, PodTerm, Requirement};
use domain::spec::{AntiAffinity, Labels, Template};

/// More terms than this in one rule, or conditions in one term, are refused: each is compared with every node, for every pod.
const TERMS_MAX: usize = 64;
/// More values than this in a condition are refused.
const VALUES_MAX: usize = 1_000;
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
/// The last two are for nodes only.
const OPERATORS: [(&str, Operator); 6] = [
    ("In", Operator::In),
    ("NotIn", Operator::NotIn),
    ("Exists", Operator::Exists),
    ("DoesNotExist", Operator::DoesNotExist),
    ("Gt", Operator::Above),
    ("Lt", Operator::Below),
];

/// The rules of a template.
#[derive(Debug, Default)]
pub(super) struct Affinities {
    pub(super) nodes: Vec<NodeTerm>,
    pub(super) pods: Vec<PodTerm>,
    /// The terms that keep a pod from the nodes of pods with certain labels. They keep the form that version 0.1.0 stores.
    pub(super) simple: Vec<AntiAffinity>,
}

pub(super) fn affinities_from_wire(wire: Option<&v1::Affinity>, at: At<'_>) -> Result<Affinities, FieldError> {
    let mut all = Affinities::default();
    let Some(wire) = wire else { return Ok(all) };
    if let Some(nodes) = &wire.node_affinity {
        let (at, preferred) = (at.to("nodeAffinity"), &nodes.preferred_during_scheduling_ignored_during_execution);
        all.nodes =
            nodes_from_wire(nodes.required_during_scheduling_ignored_during_execution.as_ref(), at.to(REQUIRED))?;
        at.to(PREFERRED).at_most(TERMS_MAX, preferred.len())?;
        for (index, term) in preferred.iter().enumerate() {
            let at = at.item(PREFERRED, index);
            let (weight, at) = (at.to("weight").count(term.weight)?, at.to("preference"));
            all.nodes.push(node_term_from_wire(at.required(term.preference.as_ref())?, Some(weight), at)?);
        }
    }
    if let Some(rule) = &wire.pod_anti_affinity {
        let preferred = &rule.preferred_during_scheduling_ignored_during_execution;
        all.add(&rule.required_during_scheduling_ignored_during_execution, preferred, true, at.to("podAntiAffinity"))?;
    }
    if let Some(rule) = &wire.pod_affinity {
        let preferred = &rule.preferred_during_scheduling_ignored_during_execution;
        all.add(&rule.required_during_scheduling_ignored_during_execution, preferred, false, at.to("podAffinity"))?;
    }
    Ok(all)
}

impl Affinities {
    fn add(
        &mut self,
        required: &[v1::PodAffinityTerm],
        preferred: &[v1::WeightedPodAffinityTerm],
        is_avoided: bool,
        at: At<'_>,
    ) -> Result<(), FieldError> {
        at.at_most(TERMS_MAX, required.len().saturating_add(preferred.len()))?;
        let mut add = |wire: &v1::PodAffinityTerm, weight, at: At<'_>| {
            let is_near =
                wire.topology_key == HOSTNAME && wire.namespaces.is_empty() && wire.namespace_selector.is_none();
            match selector_from_wire(wire.label_selector.as_ref(), at) {
                Ok(labels) if is_avoided && is_near => self.simple.push(AntiAffinity { labels, weight }),
                Ok(_) | Err(_) => self.pods.push(PodTerm { is_avoided, weight, ..pod_term_from_wire(wire, at)? }),
            }
            Ok::<_, FieldError>(())
        };
        for (index, term) in required.iter().enumerate() {
            add(term, None, at.item(REQUIRED, index))?;
        }
        for (index, term) in preferred.iter().enumerate() {
            let at = at.item(PREFERRED, index);
            let (weight, at) = (at.to("weight").count(term.weight)?, at.to("podAffinityTerm"));
            add(at.required(term.pod_affinity_term.as_ref())?, Some(weight), at)?;
        }
        Ok(())
    }
}

fn pod_term_from_wire(wire: &v1::PodAffinityTerm, at: At<'_>) -> Result<PodTerm, FieldError> {
    if wire.namespace_selector.as_ref().is_some_and(|selector| *selector != v1::LabelSelector::default()) {
        return Err(at
            .to("namespaceSelector")
            .refuse("must be empty, because namespaces have no labels: use namespaces"));
    }
    at.to("namespaces").at_most(VALUES_MAX, wire.namespaces.len())?;
    let (labels, conditions) = label_selector_from_wire(wire.label_selector.as_ref(), at.to("labelSelector"))?;
    Ok(PodTerm {
        labels,
        conditions,
        namespaces: wire.namespaces.iter().map(|name| name.as_str().into()).collect(),
        is_in_all_namespaces: wire.namespace_selector.is_some(),
        topology: wire.topology_key.as_str().into(),
        ..PodTerm::default()
    })
}

/// Reads the labels and the conditions of a selector. An empty one selects everything.
pub(super) fn label_selector_from_wire(
    wire: Option<&v1::LabelSelector>,
    at: At<'_>,
) -> Result<(Labels, Vec<Requirement>), FieldError> {
    let wire = at.required(wire)?;
    let labels = at.to("matchLabels").labels(&wire.match_labels)?;
    Ok((labels, conditions_from_wire(&wire.match_expressions, &OPERATORS[..4], "matchExpressions", at)?))
}

/// Reads the terms of which a node must meet one.
pub(super) fn nodes_from_wire(wire: Option<&v1::NodeSelector>, at: At<'_>) -> Result<Vec<NodeTerm>, FieldError> {
    let Some(v1::NodeSelector { node_selector_terms: terms }) = wire else { return Ok(Vec::new()) };
    at.to("nodeSelectorTerms").at_most(TERMS_MAX, terms.len())?;
    terms
        .iter()
        .enumerate()
        .map(|(index, term)| node_term_from_wire(term, None, at.item("nodeSelectorTerms", index)))
        .collect()
}

fn node_term_from_wire(wire: &v1::NodeSelectorTerm, weight: Option<u32>, at: At<'_>) -> Result<NodeTerm, FieldError> {
    Ok(NodeTerm {
        labels: conditions_from_wire(&wire.match_expressions, &OPERATORS, "matchExpressions", at)?,
        names: conditions_from_wire(&wire.match_fields, &OPERATORS[..2], "matchFields", at)?,
        weight,
    })
}

fn conditions_from_wire(
    wire: &[v1::LabelSelectorRequirement],
    operators: &[(&str, Operator)],
    field: &str,
    at: At<'_>,
) -> Result<Vec<Requirement>, FieldError> {
    at.to(field).at_most(TERMS_MAX, wire.len())?;
    let condition = |(index, wire): (usize, &v1::LabelSelectorRequirement)| {
        let at = at.item(field, index);
        let operator = at.to("operator").word(at.to("operator").not_empty(&wire.operator)?, operators)?;
        at.to("values").at_most(VALUES_MAX, wire.values.len())?;
        if matches!(operator, Operator::Above | Operator::Below)
            && wire.values.iter().any(|one| one.parse::<i64>().is_err())
        {
            let rule = format_args!("must hold one whole number with the operator {}", wire.operator);
            return Err(at.to("values").refuse(rule));
        }
        let values = wire.values.iter().map(|value| value.as_str().into()).collect();
        Ok(Requirement { key: wire.key.as_str().into(), operator, values })
    };
    wire.iter().enumerate().map(condition).collect()
}

pub(super) fn affinity_to_wire(template: &Template) -> Option<v1::Affinity> {
    let simple = template.anti_affinity.iter().map(|AntiAffinity { labels, weight }| PodTerm {
        labels: labels.clone(),
        topology: HOSTNAME.into(),
        is_avoided: true,
        weight: *weight,
        ..PodTerm::default()
    });
    let mut wire = v1::Affinity::default();
    for term in simple.chain(template.pod_affinity.iter().cloned()) {
        let (required, preferred) = if term.is_avoided {
            let rule = wire.pod_anti_affinity.get_or_insert_default();
            (
                &mut rule.required_during_scheduling_ignored_during_execution,
                &mut rule.preferred_during_scheduling_ignored_during_execution,
            )
        } else {
            let rule = wire.pod_affinity.get_or_insert_default();
            (
                &mut rule.required_during_scheduling_ignored_during_execution,
                &mut rule.preferred_during_scheduling_ignored_during_execution,
            )
        };
        let written = pod_term_to_wire(&term);
        match term.weight.map(number) {
            None => required.push(written),
            Some(weight) => preferred.push(v1::WeightedPodAffinityTerm { weight, pod_affinity_term: Some(written) }),
        }
    }
    let preferred = |term: &NodeTerm| {
        Some(v1::PreferredSchedulingTerm { weight: number(term.weight?), preference: Some(node_term_to_wire(term)) })
    };
    wire.node_affinity = (!template.node_affinity.is_empty()).then(|| v1::NodeAffinity {
        required_during_scheduling_ignored_during_execution: nodes_to_wire(&template.node_affinity),
        preferred_during_scheduling_ignored_during_execution: template
            .node_affinity
            .iter()
            .filter_map(preferred)
            .collect(),
    });
    (wire != v1::Affinity::default()).then_some(wire)
}

/// Writes the required terms.
pub(super) fn nodes_to_wire(terms: &[NodeTerm]) -> Option<v1::NodeSelector> {
    let required: Vec<_> = terms.iter().filter(|term| term.weight.is_none()).map(node_term_to_wire).collect();
    (!required.is_empty()).then_some(v1::NodeSelector { node_selector_terms: required })
}

fn node_term_to_wire(term: &NodeTerm) -> v1::NodeSelectorTerm {
    v1::NodeSelectorTerm {
        match_expressions: conditions_to_wire(&term.labels),
        match_fields: conditions_to_wire(&term.names),
    }
}

fn pod_term_to_wire(term: &PodTerm) -> v1::PodAffinityTerm {
    v1::PodAffinityTerm {
        label_selector: Some(label_selector_to_wire(&term.labels, &term.conditions)),
        topology_key: term.topology.to_string(),
        namespaces: term.namespaces.iter().map(ToString::to_string).collect(),
        namespace_selector: term.is_in_all_namespaces.then(v1::LabelSelector::default),
    }
}

pub(super) fn label_selector_to_wire(labels: &Labels, conditions: &[Requirement]) -> v1::LabelSelector {
    v1::LabelSelector { match_labels: labels_to_wire(labels), match_expressions: conditions_to_wire(conditions) }
}

fn conditions_to_wire(conditions: &[Requirement]) -> Vec<v1::LabelSelectorRequirement> {
    let condition = |condition: &Requirement| v1::LabelSelectorRequirement {
        key: condition.key.to_string(),
        operator: OPERATORS
            .iter()
            .filter(|(_, operator)| *operator == condition.operator)
            .map(|(word, _)| *word)
            .collect(),
        values: condition.values.iter().map(ToString::to_string).collect(),
    };
    conditions.iter().map(condition).collect()
}
