//! The changes of a node that people may make: labels, annotations, taints, and the cordon.

use super::Planning;
use super::commands::Marks;
use super::refusal::cause;
use crate::json::{elements, text};
use domain::Command;
use domain::id::NodeName;
use domain::object::Node;
use domain::spec::Taint;
use schema::validation::Cause;
use serde_json::Value;

/// The most taints that people may give a node: each is compared with the tolerations of every pod that is placed.
const TAINTS_MAX: usize = 100;
/// The taints, all with `NoSchedule`, that only show the state of a node.
const STATE_TAINTS: [&str; 3] =
    ["node.kubernetes.io/unschedulable", "node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"];
/// In Kubernetes, this taint force-deletes the pods of a node.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

impl Planning<'_> {
    pub(super) fn node_commands(
        &self,
        known: &Node,
        object: &Value,
        Marks { labels, annotations }: Marks,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Command>, Vec<Cause>> {
        let spec = &object["spec"];
        let former = self.former().map_or(&Value::Null, |former| &former["spec"]);
        let read = |taint: &Value| Taint {
            key: text(&taint["key"]).into(),
            value: text(&taint["value"]).into(),
            effect: text(&taint["effect"]).into(),
        };
        let mut taints: Vec<Taint> = elements(&spec["taints"]).iter().map(read).collect();
        let forbidden = |field: String, why: String| Cause {
            reason: "FieldValueForbidden",
            ..cause(field, format!("Forbidden: {why}"))
        };
        let fields = [spec, former]
            .into_iter()
            .flat_map(|spec| spec.as_object().into_iter().flatten())
            .map(|(field, _)| field.as_str());
        let fixed =
            fields.filter(|field| !["taints", "unschedulable"].contains(field) && spec[field] != former[field]).take(1);
        let mut causes: Vec<Cause> =
            fixed.map(|field| forbidden(format!("spec.{field}"), "the agent of the node sets it".to_owned())).collect();
        let lost = known.taints.iter().filter(|taint| !taints.contains(taint));
        causes.extend(lost.map(|taint| {
            forbidden("spec.taints".to_owned(), format!("the taint {} is an option of the node's agent", taint.key))
        }));
        let lost = known.given_labels().filter(|(label, _)| !labels.contains_key(*label));
        causes.extend(lost.map(|(label, _)| {
            forbidden("metadata.labels".to_owned(), format!("the agent of the node gives it the label {label}"))
        }));
        taints.retain(|taint| {
            !(known.taints.contains(taint)
                || STATE_TAINTS.contains(&taint.key.as_str()) && taint.effect.as_str() == "NoSchedule")
        });
        if taints.len() > TAINTS_MAX {
            causes.push(cause("spec.taints", format!("may have {TAINTS_MAX} entries")));
        }
        if !causes.is_empty() {
            return Err(causes);
        }
        if taints.iter().any(|taint| taint.key.as_str() == OUT_OF_SERVICE && !known.own_taints.contains(taint)) {
            warnings
                .push(format!("the taint {OUT_OF_SERVICE} ends no hold: delete the node, or force-delete its pods"));
        }
        let node = || NodeName::from(self.key.name.shared());
        let cordon = if spec["unschedulable"] == true {
            Command::CordonNode { node: node() }
        } else {
            Command::UncordonNode { node: node() }
        };
        Ok(vec![
            Command::MarkNode { node: node(), labels, annotations },
            cordon,
            Command::TaintNode { node: node(), taints },
        ])
    }
}
