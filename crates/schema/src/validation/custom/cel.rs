//! The checks that involve CEL, for each kind that has them.

use super::cel_budget::Budget;
use super::cel_rules::RuleCompiler;
use super::cel_values;
use super::definition::of_versions;
use crate::ObjectType;
use crate::cel::{Compiler, compile_condition, isolated};
use crate::custom::pattern::Patterns;
use crate::custom::schema::Schema;
use crate::custom::{Definition, KIND, Version};
use crate::validation::Cause;
use crate::validation::field::{Field, Report};
use crate::validation::syntax::QUALIFIED;
use serde_json::Value;
use std::collections::BTreeSet;

/// How many `matchConditions` a webhook may have.
const CONDITIONS_MAX: usize = 64;

impl ObjectType<'_> {
    /// Returns the faults that involve CEL, at most 100: the rules that a custom object breaks, and the faults in the rules of a
    /// definition or in the `matchConditions` of webhooks. The object has passed [`validate`](Self::validate).
    ///
    /// `former` is the object that an update replaces. The faults that it has already do not prevent other changes.
    #[must_use]
    pub fn check_rules(self, object: &Value, former: Option<&Value>) -> Vec<Cause> {
        match (self, object["kind"].as_str().unwrap_or_default()) {
            (Self::Custom(version), _) => check_object(version, object, former),
            (_, KIND) => new_faults(object, former, "/spec/versions", check_definition),
            (_, "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration") => {
                new_faults(object, former, "/webhooks", |configuration, _| check_webhooks(configuration))
            }
            _ => Vec::new(),
        }
    }
}

impl Definition {
    /// The reasons for which expressions of a definition are skipped although they may be valid.
    pub(crate) fn unsupported_in_rules(definition: &Value) -> BTreeSet<String> {
        let mut compiler = RuleCompiler::default();
        collect(|report| {
            for root in schemas(&Field::root(definition, report)) {
                compiler.compile_root(&root, &mut Budget::default());
            }
        });
        compiler.unsupported
    }
}

fn collect(checks: impl FnOnce(&Report) + Send) -> Vec<Cause> {
    let causes = isolated(|| {
        let report = Report::default();
        checks(&report);
        report.into_causes()
    });
    causes.unwrap_or_else(|| {
        let message = "Internal error: the evaluation of CEL was aborted".to_owned();
        vec![Cause { reason: "InternalError", field: String::new(), message }]
    })
}

/// The faults that `former` does not have. `part` points to all that `check` reads. Its flag is set for `former`.
fn new_faults(object: &Value, former: Option<&Value>, part: &str, check: fn(&Field<'_>, bool)) -> Vec<Cause> {
    if former.is_some_and(|former| former.pointer(part) == object.pointer(part)) {
        return Vec::new();
    }
    let causes = collect(|report| check(&Field::root(object, report), false));
    match former {
        Some(former) if !causes.is_empty() => collect(|report| {
            report.excuse(|| check(&Field::root(former, report), true));
            check(&Field::root(object, report), false);
        }),
        _ => causes,
    }
}

fn check_object(version: &Version, object: &Value, former: Option<&Value>) -> Vec<Cause> {
    let Some(rules) = &version.cel_rules else { return Vec::new() };
    // No rule may keep an object from losing its finalizers.
    if former.is_some_and(|former| content(former).eq(content(object))) {
        return Vec::new();
    }
    collect(|report| {
        let tree = rules.get_or_init(|| {
            let source = serde_json::from_str(&version.source).unwrap_or_default();
            let ignored = Report::default();
            RuleCompiler::default().compile_root(&Field::root(&source, &ignored), &mut Budget::default())
        });
        cel_values::check_all(&Field::root(object, report), &version.schema, tree, former);
    })
}

fn content(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten().filter(|(name, _)| !matches!(name.as_str(), "apiVersion" | "metadata"))
}

fn schemas<'a>(definition: &Field<'a>) -> Vec<Field<'a>> {
    of_versions(&definition.at("spec"), "schema", "validation")
        .iter()
        .map(|schema| schema.at("openAPIV3Schema"))
        .collect()
}

fn check_definition(definition: &Field<'_>, is_former: bool) {
    let mut compiler = RuleCompiler::default();
    let mut patterns = Patterns::of_stored();
    for root in schemas(definition) {
        let mut budget = Budget::default();
        let tree = compiler.compile_root(&root, &mut budget);
        budget.check_total(&root, is_former);
        if !tree.is_empty()
            && let Ok(schema) = Schema::parse_root(root.value, &mut patterns)
        {
            cel_values::check_defaults(&root, &schema, &tree);
        }
    }
}

fn check_webhooks(configuration: &Field<'_>) {
    let mut compiler = Compiler::default();
    for conditions in configuration.at("webhooks").items().map(|webhook| webhook.at("matchConditions")) {
        if conditions.count() > CONDITIONS_MAX {
            conditions.too_many(CONDITIONS_MAX);
        }
        conditions.unique_by("name");
        for condition in conditions.items() {
            condition.at("name").require_as(QUALIFIED);
            let expression = condition.at("expression");
            if expression.text().trim().is_empty() {
                expression.missing("");
            } else if let Err(error) = compile_condition(condition.value, &mut compiler)
                && !error.is_unsupported()
            {
                expression.invalid(&format!("compilation failed: {error}"));
            }
        }
    }
}
