//! Compiles the CEL rules of a schema, and reports their faults.

use super::cel_budget::Budget;
use crate::cel::{Compiler, Program, Rule, RuleTree, Type, VALIDATIONS, bound};
use crate::validation::field::Field;
use serde_json::Value;
use std::collections::BTreeSet;

const REASONS: &[&str] = &["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// Compiles the rules of one definition. A rule whose expression does not compile is left out, and has no cost.
#[derive(Default)]
pub(super) struct RuleCompiler {
    compiler: Compiler,
    /// The reasons for skipping expressions that may be valid in Kubernetes.
    pub(super) unsupported: BTreeSet<String>,
}

/// The place of a rule in its schema.
struct Place<'a> {
    schema: &'a Value,
    self_type: Type<'a>,
    nesting: Nesting,
}

/// The effects of the lists and maps around a value.
#[derive(Clone, Copy)]
struct Nesting {
    /// Whether the value can have a counterpart in the former object.
    has_counterpart: bool,
    /// How many such values an object can have, if the schema bounds that.
    cardinality: Option<u64>,
}

impl Nesting {
    /// The nesting of the parts of a value with this schema.
    fn enter(self, schema: &Value) -> Self {
        let is_list = schema["type"] == "array";
        let members = if is_list {
            bound(&schema["maxItems"])
        } else if schema["additionalProperties"].is_null() {
            Some(1)
        } else {
            bound(&schema["maxProperties"])
        };
        Self {
            has_counterpart: self.has_counterpart && (!is_list || schema["x-kubernetes-list-type"] == "map"),
            cardinality: self.cardinality.zip(members).map(|(outer, members)| outer.saturating_mul(members)),
        }
    }
}

impl RuleCompiler {
    pub(super) fn compile_root<'a>(&mut self, root: &Field<'a>, budget: &mut Budget<'a>) -> RuleTree {
        self.compile_tree(root, true, Nesting { has_counterpart: true, cardinality: Some(1) }, budget)
    }

    fn compile_tree<'a>(
        &mut self,
        schema: &Field<'a>,
        is_root: bool,
        nesting: Nesting,
        budget: &mut Budget<'a>,
    ) -> RuleTree {
        let mut tree = RuleTree::default();
        if schema.has(VALIDATIONS) {
            let rules = schema.at(VALIDATIONS);
            let root_type = is_root.then_some(Type::Object { schema: schema.value, is_resource: true });
            if let Some(self_type) = root_type.or_else(|| Type::of(schema.value)) {
                let place = Place { schema: schema.value, self_type, nesting };
                tree.rules = rules.items().filter_map(|rule| self.compile_rule(&rule, &place, budget)).collect();
            } else {
                rules.invalid_secret("a value without a type cannot have rules");
            }
        }
        let nesting = nesting.enter(schema.value);
        let properties = schema.at("properties");
        for (name, _) in properties.entries() {
            let inner = self.compile_tree(&properties.key(name), false, nesting, budget);
            if !inner.is_empty() {
                tree.properties.insert(name.to_owned(), inner);
            }
        }
        let keyword = if schema.value["type"] == "array" { "items" } else { "additionalProperties" };
        if schema.has(keyword) {
            let inner = self.compile_tree(&schema.at(keyword), false, nesting, budget);
            tree.members = (!inner.is_empty()).then(|| Box::new(inner));
        }
        tree
    }

    fn compile_rule<'a>(&mut self, rule: &Field<'a>, place: &Place<'_>, budget: &mut Budget<'a>) -> Option<Rule> {
        let source = rule.at("rule");
        let message = check_message(&rule.at("message"), source.text());
        let field_path = check_field_path(&rule.at("fieldPath"), place.schema);
        rule.at("reason").one_of(REASONS);

        let optional_old = rule.at("optionalOldSelf");
        let is_old_optional = optional_old.value == true;
        let old_type = if is_old_optional { place.self_type.clone().optional() } else { place.self_type.clone() };
        let variables = [("self", place.self_type.clone()), ("oldSelf", old_type)];
        let program = self.compile(&source, &variables, &Type::BOOL)?;
        let message_program = self.compile(&rule.at("messageExpression"), &variables, &Type::STRING);

        let cardinality = place.nesting.cardinality.unwrap_or_else(|| budget.sizes.per_request(place.schema));
        let cost = program.estimate(&variables, place.schema, &mut budget.sizes);
        budget.charge(source.clone(), cost.saturating_mul(cardinality));
        if let Some(program) = &message_program {
            // Kubernetes counts a message once, even within a list.
            let cost = program.estimate(&variables, place.schema, &mut budget.sizes);
            budget.charge(rule.at("messageExpression"), cost);
        }

        let is_transition = program.uses("oldSelf");
        if optional_old.is_set() && !is_transition {
            optional_old.invalid("only for a rule that uses oldSelf");
        }
        if is_transition && !place.nesting.has_counterpart {
            source.invalid("oldSelf cannot be used within a list without keys");
            return None;
        }
        let source = source.text().trim().to_owned();
        let reason = rule.at("reason").text().to_owned();
        Some(Rule { source, program, is_transition, is_old_optional, message, message_program, reason, field_path })
    }

    fn compile(&mut self, source: &Field<'_>, variables: &[(&str, Type<'_>)], expected: &Type<'_>) -> Option<Program> {
        if source.text().trim().is_empty() {
            if !source.text().is_empty() {
                source.missing("must not be blank");
            }
            return None;
        }
        match self.compiler.compile(source.text(), variables, expected) {
            Ok(program) => return Some(program),
            Err(error) if error.is_unsupported() => {
                self.unsupported.insert(error.to_string());
            }
            Err(error) => source.invalid(&format!("compilation failed: {error}")),
        }
        None
    }
}

fn check_message(message: &Field<'_>, rule: &str) -> Option<String> {
    let has_lines = |text: &str| text.trim().contains(['\n', '\r']);
    match message.text() {
        "" if has_lines(rule) => message.missing("a rule of several lines needs a message"),
        "" => {}
        text if text.trim().is_empty() || has_lines(text) => message.invalid("must be one line of text"),
        text => return Some(text.trim().to_owned()),
    }
    None
}

fn check_field_path(path: &Field<'_>, schema: &Value) -> Option<String> {
    if path.text().is_empty() {
        return None;
    }
    let resolved = resolve_path(path.text(), schema);
    if resolved.is_none() {
        path.invalid("must be the path of a field in the schema, such as .a.b or ['a.b']");
    }
    resolved
}

/// Spells a `fieldPath` as the field of a cause: properties follow a dot, and keys are in brackets.
fn resolve_path(mut rest: &str, mut schema: &Value) -> Option<String> {
    let mut resolved = String::new();
    while !rest.is_empty() {
        let (name, after) = match rest.strip_prefix('.') {
            Some("") => return None,
            Some(plain) => plain.split_at(plain.find(['.', '[', ']']).unwrap_or(plain.len())),
            None => rest.strip_prefix("['")?.split_once("']")?,
        };
        let name = name.replace(r"\'", "'").replace(r"\\", r"\");
        if let Some(properties) = schema.get("properties") {
            schema = properties.get(&name)?;
            resolved.extend([if resolved.is_empty() { "" } else { "." }, &name]);
        } else {
            schema = schema.get("additionalProperties")?;
            resolved.extend(["[", &name, "]"]);
        }
        rest = after;
    }
    Some(resolved)
}
