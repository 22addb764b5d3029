//! The files in `answers` have one case on each line, with the verdicts of kube-apiserver 1.34.

use super::*;
use crate::custom::tests::{assert_none, cases, definition_type, manifest, named, parsed, stored, widget};
use crate::custom::{Definition, warnings};
use crate::validation::Cause;
use crate::{Message, ObjectType};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

fn with_rule(schema: &Value, rule: &str) -> Value {
    let mut case = json!({"schema": schema});
    case["schema"][VALIDATIONS] = json!([{"rule": rule}]);
    case
}

fn definition_faults(case: &Value, former: Option<&Value>) -> Vec<Cause> {
    let former = former.map(|former| stored(manifest(former)));
    ObjectType::from(definition_type()).check_rules(&stored(manifest(case)), former.as_ref())
}

fn breaches(case: &Value, spec: &Value, former: Option<&Value>) -> Vec<Cause> {
    let object = |spec: &Value| widget(&json!({"spec": spec}));
    ObjectType::from(parsed(case).storage_version()).check_rules(&object(spec), former.map(object).as_ref())
}

fn conditions(expressions: &[&str]) -> Vec<Value> {
    expressions.iter().map(|expression| json!({"name": "a", "expression": expression})).collect()
}

fn evaluate(expression: &str, object: &Value) -> Result<bool, ConditionError> {
    matches(&conditions(&[expression]), object, &Value::Null, &Value::Null)
}

#[test]
fn expressions_have_the_verdicts_of_kubernetes() {
    let mut lines = cases(include_str!("answers/expressions.jsonl"));
    let subject = lines.next().unwrap();
    let mut differences = Vec::new();
    for line in lines {
        let case = with_rule(&subject["schema"], line[1].as_str().unwrap());
        let faults = definition_faults(&case, None);
        let causes = breaches(&case, &subject["spec"], None);
        let verdict = match causes.first() {
            Some(cause) if cause.message.contains("failed rule") => "false",
            Some(_) => "error",
            None if !faults.is_empty() => "refused",
            None if !warnings(&manifest(&case)).is_empty() => "skipped",
            None => "true",
        };
        if line[0] != verdict {
            differences.push(format!("{line}: {verdict} {faults:?} {causes:?}"));
        }
    }
    assert_none(&differences);
}

#[test]
fn definitions_are_refused_as_in_kubernetes() {
    for case in cases(include_str!("answers/definitions.jsonl")) {
        let mut causes = Definition::validate(&stored(manifest(&case)), None);
        causes.extend(definition_faults(&case, None));
        let expected = case["causes"].to_string().replace("InternalError", "Invalid");
        assert_eq!(causes.is_empty(), expected == "[]", "{case} {causes:?}");
        assert!(named(&causes).iter().all(|cause| expected.contains(&format!("{cause:?}"))), "{case} {causes:?}");
    }
}

#[test]
fn objects_have_the_causes_and_messages_of_kubernetes() {
    let shown = |cause: &Cause| {
        let heading = format!("{} {}", cause.reason.trim_start_matches("FieldValue"), cause.field);
        format!("{}: {}", heading.trim(), cause.message)
    };
    for case in cases(include_str!("answers/objects.jsonl")) {
        for write in case["writes"].as_array().unwrap() {
            let mut causes: Vec<_> = breaches(&case, &write["spec"], case.get("former")).iter().map(shown).collect();
            causes.sort();
            assert_eq!(json!(causes), write["causes"], "{case}");
        }
    }
}

#[test]
fn conditions_are_refused_as_in_kubernetes_unless_they_are_stored() {
    let kind = "ValidatingWebhookConfiguration";
    let of = ObjectType::from(Message::find("admissionregistration.k8s.io/v1", kind).unwrap());
    for case in cases(include_str!("answers/conditions.jsonl")) {
        let first = json!({"kind": kind, "webhooks": [{"matchConditions": case["conditions"]}]});
        assert_eq!(json!(named(&of.check_rules(&first, None))), case["causes"], "{case}");
        let mut second = first.clone();
        second["webhooks"][0]["timeoutSeconds"] = 1.into();
        assert_eq!(of.check_rules(&second, Some(&first)), []);
    }
}

#[test]
fn a_false_condition_wins_over_an_error() {
    for (expressions, expected) in [
        (&[][..], Some(true)),
        (&["object.a == 1", "oldObject == null", "request.namespace == 'n'"], Some(true)),
        (&["object.b == 1", "request.namespace == 'm'"], Some(false)),
        (&["true", "object.b == 1"], None),
        (&["oldObject.?metadata.?labels[?'a'].hasValue()"], Some(false)),
        (&["!authorizer.path('/').check('get').allowed()"], Some(true)),
    ] {
        let verdict = matches(&conditions(expressions), &json!({"a": 1}), &Value::Null, &json!({"namespace": "n"}));
        assert_eq!(verdict.ok(), expected, "{expressions:?}");
    }
}

#[test]
fn an_unsupported_name_gets_a_warning() {
    for (rule, name) in
        [("math.abs(self) < 0", "math.abs"), ("[self].sortBy(x, x) == []", "sortBy"), ("odd(self)", "odd")]
    {
        let case = with_rule(&json!({"type": "integer"}), rule);
        assert!(warnings(&manifest(&case))[0].contains(name));
        assert_eq!(definition_faults(&case, None), []);
        assert_eq!(breaches(&case, &json!(1), None), []);
    }
    let warnings = condition_warnings(&conditions(&["true", "authorizer.path('/').check('get').allowed()"]));
    assert_eq!(warnings, ["the match condition \"a\" counts as true: the variable authorizer is not supported"]);
}

#[test]
fn a_stored_object_may_break_a_rule_until_a_field_of_the_rule_changes() {
    let number = json!({"type": "integer"});
    let schema = json!({"type": "object", "properties": {"a": number, "b": number, "c": number}});
    let former = json!({"a": 0});
    for (rule, spec, is_taken) in [
        ("self.a > 1", json!({"a": 0, "b": 1}), true),
        ("self.a > 1", json!({"a": 1}), false),
        ("self.c > 1", json!({"a": 1}), true),
        ("has(self.a)", json!({}), false),
        ("[self].all(x, !has(x.b))", json!({"a": 0, "b": 1}), false),
        ("self.a > oldSelf.a", json!({"a": 0}), true),
        ("self.a > oldSelf.a", json!({"a": 0, "b": 1}), false),
    ] {
        assert_eq!(breaches(&with_rule(&schema, rule), &spec, Some(&former)).is_empty(), is_taken, "{rule} {spec}");
    }
}

#[test]
fn another_order_of_a_set_cannot_break_a_rule_unnoticed() {
    let schema = json!({"type": "object", "properties": {
        "a": {"type": "array", "items": {"type": "integer"}, "x-kubernetes-list-type": "set"}}});
    let case = with_rule(&schema, "self.a.isSorted()");
    assert_eq!(breaches(&case, &json!({"a": [2, 1]}), Some(&json!({"a": [1, 2]}))).len(), 1);
}

#[test]
fn a_stored_definition_may_keep_a_bad_rule() {
    let first = with_rule(&json!({"type": "integer"}), "self >");
    let mut second = first.clone();
    second["schema"][VALIDATIONS] = json!([{"rule": "self > 0"}, {"rule": "self >"}]);
    assert_eq!(definition_faults(&second, Some(&first)), []);
    assert_eq!(breaches(&second, &json!(0), None).len(), 1);
    second["schema"][VALIDATIONS][0]["rule"] = "self <".into();
    assert_eq!(definition_faults(&second, Some(&first)).len(), 1);
}

/// The first line of `recorded` has the schema. A cost is known to six digits, and is null above the budget of a rule.
fn assert_estimates(recorded: &'static str) {
    let mut lines = cases(recorded);
    let schema = lines.next().unwrap();
    let variables = ["self", "oldSelf"].map(|name| (name, Type::of(&schema).unwrap()));
    let mut differences = Vec::new();
    for line in lines {
        let estimate = || {
            let program = Compiler::default().compile(line[1].as_str()?, &variables, &Type::BOOL).ok()?;
            Some(program.estimate(&variables, &schema, &mut Sizes::default()))
        };
        let found = isolated(estimate).unwrap();
        let agrees = found.is_some_and(|found| match line[0].as_u64() {
            Some(cost) => found.abs_diff(cost) <= cost / 1_000_000,
            None => found > 10_000_000,
        });
        if !agrees {
            differences.push(format!("{line}: {found:?}"));
        }
    }
    assert_none(&differences);
}

#[test]
fn estimates_are_those_of_kubernetes() {
    assert_estimates(include_str!("answers/estimates.jsonl"));
}

#[test]
fn costly_definitions_have_the_causes_of_kubernetes() {
    for case in cases(include_str!("answers/budgets.jsonl")) {
        assert_eq!(Definition::validate(&stored(manifest(&case)), None), []);
        assert_eq!(json!(named(&definition_faults(&case, None))), case["causes"], "{case}");
    }
}

#[test]
fn a_stored_definition_may_keep_costly_rules() {
    let rule = |text: &str| json!({"rule": format!("self.all(x, x.contains('{text}'))")});
    let mut first = json!({"schema": {"type": "array", "items": {"type": "string"}}});
    first["schema"][VALIDATIONS] = json!(["a", "b", "c", "d", "e"].map(rule));
    assert_ne!(definition_faults(&first, None), []);
    assert_eq!(breaches(&first, &json!(["abcd"]), None).len(), 1);

    let mut second = first.clone();
    second["schema"]["maxItems"] = 1000.into();
    second["schema"][VALIDATIONS][0]["rule"] = "size(self) > 0".into();
    assert_eq!(definition_faults(&second, Some(&first)), []);
    second["schema"][VALIDATIONS][0] = rule("f");
    assert_eq!(named(&definition_faults(&second, Some(&first))).len(), 1);
}

#[test]
fn a_rule_with_an_unknown_function_has_no_cost() {
    let schema = json!({"type": "array", "items": {"type": "integer"}});
    assert_eq!(definition_faults(&with_rule(&schema, "self.all(a, self.all(b, odd(a + b)))"), None), []);
}

#[test]
fn costly_expressions_are_stopped() {
    let object = json!({"list": (0..1_000).collect::<Value>(), "text": "a".repeat(1 << 15)});
    for expression in [
        "object.list.all(a, object.list.all(b, true)) || true",
        &format!("['a']{}.size() > 0", ".map(x, x + x + x + x)".repeat(20)),
        &format!("[1]{}.size() > 0", ".map(x, [x, x, x, x])".repeat(20)),
        "object.list.map(x, object.text).size() > 0",
        "object.list.map(x, object) != object.list.map(x, object)",
        "'%s'.format([object.list.map(x, object)]) != ''",
        "object.text.replace('a', object.text) != ''",
        "object.list.map(x, '').join(object.text) != ''",
        "object.text.split('').size() > 0",
        "object.text.indexOf(object.text.substring(10000) + 'b') > 0",
        "object.text.matches('(a{1,30}){1,30}b')",
        "sets.intersects(object.list, object.list.map(x, -1))",
    ] {
        let verdict = isolated(|| {
            // With few steps left, the test is quick.
            cost::spend(cost::WRITE_MAX - 100_000).unwrap();
            super::conditions::evaluate(&conditions(&[expression]), &[("object", &object)])
        });
        let error = verdict.unwrap().expect_err(expression);
        assert!(error.to_string().contains("cost limit"), "{error}");
    }
}

#[test]
fn each_expression_has_a_limit_of_its_own() {
    let object = json!({"list": vec![0; 20], "text": "a".repeat(1 << 19)});
    let once = "object.list.all(x, object.text != '')";
    assert_eq!(matches(&conditions(&[once, once]), &object, &Value::Null, &Value::Null), Ok(true));
    assert!(evaluate(&format!("{once} && {once}"), &object).is_err());
}

#[test]
fn the_rules_of_a_write_share_a_limit() {
    let mut case = json!({"schema": {"type": "string"}});
    case["schema"][VALIDATIONS] = vec![json!({"rule": "self != ''"}); 100].into();
    let causes = breaches(&case, &"a".repeat(1 << 20).into(), None);
    assert!(causes.last().unwrap().message.contains("the CEL rules take over"));
}

#[test]
fn deep_expressions_fit_into_the_stack() {
    let schema = json!({"type": "boolean"});
    for (before, after) in [
        ("(", ")"),
        ("!(", ")"),
        ("", " == true"),
        ("false ? false : ", ""),
        ("[1].all(x, ", ")"),
        ("optional.none().orValue(", ")"),
        ("(", " && true && true && true || false || false || false)"),
    ] {
        let nested = |depth| with_rule(&schema, &format!("{}self{}", before.repeat(depth), after.repeat(depth)));
        assert_eq!(breaches(&nested(46), &json!(false), None).len(), 1, "{before}{after}");
        let faults = definition_faults(&nested(250), None);
        assert!(faults[0].message.contains("compilation failed"), "{faults:?}");
    }
}

/// A call of any function of the table, with arguments of any type.
fn any_call() -> impl Strategy<Value = String> {
    let lines = include_str!("signatures.txt").lines().filter(|line| !line.starts_with('#'));
    let names = lines.flat_map(|line| line.split(';').next().unwrap().split_whitespace());
    let names: Vec<_> = names.filter(|name| !name.contains(['_', '@'])).collect();
    let values = "-1 0 9223372036854775807 -9223372036854775808 1e308 '' 'é%' '1e99' '+99:99' null [] object object.a url('/') \
                  quantity('-9e99') duration('-99999999h') timestamp('9999-12-31T23:59:59Z') optional.none()";
    let value = || select(values.split(' ').collect::<Vec<_>>()).prop_map(|value| format!("dyn({value})"));
    let calls = (value(), select(names), prop::collection::vec(value(), 0..2)).prop_map(|(receiver, name, rest)| {
        format!("{}{name}({})", if name.starts_with('.') { &receiver } else { "" }, rest.join(", "))
    });
    let operator = select(vec!["+", "-", "*", "/", "%", "<", "in"]);
    prop_oneof![3 => calls, 1 => (value(), operator, value()).prop_map(|(left, sign, right)| format!("{left} {sign} {right}"))]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_text_makes_the_parser_panic(source in r#"(object|has|\.all|x|1|é|in|b|r|0x|u|[-!?:.,(){}\[\]'"\\` ]){0,10}"#) {
        prop_assert_ne!(evaluate(&source, &json!({})), Err(ConditionError::Aborted));
    }

    #[test]
    fn no_argument_makes_a_function_panic(call in any_call()) {
        prop_assert_ne!(evaluate(&format!("dyn({call}) == 1"), &json!({"a": [1, "b"]})), Err(ConditionError::Aborted));
    }
}
