//! The `matchConditions` of admission webhooks.

use super::convert::convert;
use super::program::{CompileError, Compiler, Program, RunError, isolated};
use super::types::Type;
use cel::common::value::Val;
use serde_json::{Value, json};
use std::sync::LazyLock;

/// The schema of the variable `request`.
static REQUEST: LazyLock<Value> = LazyLock::new(|| {
    let object = |properties: Value| json!({"type": "object", "properties": properties});
    let text = json!({"type": "string"});
    let texts = json!({"type": "array", "items": text});
    let kind = object(json!({"group": text, "version": text, "kind": text}));
    let resource = object(json!({"group": text, "version": text, "resource": text}));
    let extra = json!({"type": "object", "additionalProperties": texts});
    object(json!({
        "kind": kind, "resource": resource, "subResource": text,
        "requestKind": kind, "requestResource": resource, "requestSubResource": text,
        "name": text, "namespace": text, "operation": text, "dryRun": {"type": "boolean"},
        "userInfo": object(json!({"username": text, "uid": text, "groups": texts, "extra": extra})),
        // This keyword gives the type `dyn`.
        "options": {"x-kubernetes-int-or-string": true},
    }))
});

/// The conditions of a webhook could not be evaluated. Its failure policy decides about the write.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    #[error("expression '{expression:.300}' resulted in error: {message}")]
    Failed { expression: String, message: String },
    #[error("the evaluation of the match conditions was aborted")]
    Aborted,
}

/// Whether a webhook with these conditions is called. An object that the operation lacks is null, and `request` is that of the
/// `AdmissionReview`. A condition that cannot be compiled counts as true.
///
/// # Errors
/// If the evaluation of a condition fails, and no other condition is false.
pub fn matches(
    conditions: &[Value],
    object: &Value,
    old_object: &Value,
    request: &Value,
) -> Result<bool, ConditionError> {
    if conditions.is_empty() {
        return Ok(true);
    }
    // The request may hold copies of the objects, which conditions cannot read.
    let fields = request.as_object().into_iter().flatten();
    let visible = fields.filter(|(name, _)| REQUEST["properties"].get(name).is_some());
    let request: Value = visible.map(|(name, value)| (name, value.clone())).collect();
    let variables =
        [("object", object), ("oldObject", old_object), ("request", &request), ("namespaceObject", &Value::Null)];
    isolated(|| evaluate(conditions, &variables)).unwrap_or(Err(ConditionError::Aborted))
}

pub(super) fn evaluate(conditions: &[Value], variables: &[(&str, &Value)]) -> Result<bool, ConditionError> {
    let mut compiler = Compiler::default();
    let mut converted: Vec<(&str, Box<dyn Val>)> = Vec::new();
    let mut run = |program: &Program| -> Result<cel::Value, RunError> {
        for &(name, value) in variables {
            if program.uses(name) && converted.iter().all(|(known, _)| *known != name) {
                converted.push((name, convert(value, None)?));
            }
        }
        program.run(converted.iter().map(|(name, value)| (*name, value.as_ref() as &dyn Val)))
    };
    let mut verdict = Ok(true);
    for condition in conditions {
        let Ok(program) = compile_condition(condition, &mut compiler) else { continue };
        match run(&program) {
            Ok(cel::Value::Bool(false)) => return Ok(false),
            Err(error) if verdict.is_ok() => {
                verdict = Err(ConditionError::Failed {
                    expression: expression(condition).to_owned(),
                    message: error.to_string(),
                });
            }
            _ => {}
        }
    }
    verdict
}

/// One warning for each condition that needs a function or a variable which Holdfast lacks.
#[must_use]
pub fn condition_warnings(conditions: &[Value]) -> Vec<String> {
    if conditions.is_empty() {
        return Vec::new();
    }
    let mut compiler = Compiler::default();
    let warnings = conditions.iter().filter_map(|condition| {
        let error = compile_condition(condition, &mut compiler).err().filter(CompileError::is_unsupported)?;
        Some(format!("the match condition {} counts as true: {error}", condition["name"]))
    });
    isolated(|| warnings.collect()).unwrap_or_default()
}

pub(crate) fn compile_condition(condition: &Value, compiler: &mut Compiler) -> Result<Program, CompileError> {
    let request = Type::Object { schema: &REQUEST, is_resource: false };
    let variables = [
        ("object", Type::Dynamic),
        ("oldObject", Type::Dynamic),
        ("request", request),
        ("namespaceObject", Type::Dynamic),
    ];
    compiler.compile(expression(condition), &variables, &Type::BOOL).map_err(|error| match error {
        CompileError::Undeclared(name) if name == "authorizer" => CompileError::UnsupportedVariable(name),
        other => other,
    })
}

fn expression(condition: &Value) -> &str {
    condition["expression"].as_str().unwrap_or_default().trim()
}
