//! YAML is read as kubectl reads it, and within limits. The tests that need kubectl check the table itself.

use std::io::Write as _;
use std::process::{Command, Stdio};

use allocation_counter::measure;
use api::manifest::{self, Allowance, Object, Size};
use schema::size::Budget;
use serde_json::{Value, json};

const REFUSED: &str = "refused";

/// Values in YAML, separated by `|`, and the JSON that kubectl 1.34 makes of them.
const VALUES: &[(&str, &str)] = &[
    ("y|Y|yes|Yes|YES|on|On|ON|true|True|TRUE|!!bool yes", "true"),
    ("n|N|no|No|NO|off|Off|OFF|false|False|FALSE", "false"),
    ("~|null|Null|NULL||!!null ''", "null"),
    ("'no'|\"no\"|!!str no|!other no|! no|!!map no|!!binary bm8=", r#""no""#),
    (
        "[yEs, oN, tRue, nUll, =, <<, +, inf, +inf, nan, .iNf]",
        r#"["yEs","oN","tRue","nUll","=","<<","+","inf","+inf","nan",".iNf"]"#,
    ),
    ("0644|0o644|0O644|0x1A4|0X1a4|0b110100100|+420|4_2_0|4__20_|0_644|0x_1a4|!!int '420'|!!float 420", "420"),
    ("1e3|1E+3|1000.0|1000.|1_000|01000.0", "1000"),
    ("[089, 08.5, -0, -0.0, -0x1f, -0b11, 0b-1, 9223372036854775807]", "[89,8.5,0,0,-31,-3,-1,9223372036854775807]"),
    (".5|+.5|0.50|.5_0|0_0.5|5e-1|!!float 0.5", "0.5"),
    ("[1e21, 0.1e-7, 1.10, 100000000000000000000000]", "[1e21,1e-8,1.1,1e23]"),
    (
        "[_1, ._5, 1e, 0x, 0x1p3, 0x-1, 1e400, 1Gi, 1.2.3]",
        r#"["_1","._5","1e","0x","0x1p3","0x-1","1e400","1Gi","1.2.3"]"#,
    ),
    ("[12:30, 1:30:00, 2024-05-01, !!timestamp 2024-05-01]", r#"["12:30","1:30:00","2024-05-01","2024-05-01"]"#),
    (".inf|-.Inf|.nan|!!int x|!!int 1.5|!!null x|!!bool 1|!!binary '*'", REFUSED),
    ("{no: 1, y: 2, 0644: 3, 1.0: 4, 1.5: 5, 'on': 6}", r#"{"false":1,"true":2,"420":3,"1":4,"1.5":5,"on":6}"#),
    (
        "{1e3: 1, 1e6: 2, 0.00001: 3, 3.14159265358979: 4, -.inf: 5}",
        r#"{"1000":1,"1e+06":2,"1e-05":3,"3.1415927":4,"-.inf":5}"#,
    ),
    ("{~: 1}|{[a]: 1}|{{a: b}: 1}|{18446744073709551615: 1}", REFUSED),
    ("{<<: {a: 2}, a: 1}|{a: 2, <<: {a: 1}}|{<<: [{a: 1}, {a: 2}]}|{<<: {a: 2}, <<: {a: 1}}", r#"{"a":1}"#),
    ("{<<: [], a: 1}|{!!merge <<: {a: 1}}|{<<: {<<: {a: 1}}}|!other {a: 1}", r#"{"a":1}"#),
    ("{'<<': {a: 1}}", r#"{"<<":{"a":1}}"#),
    ("{<<: ~}|{<<: 1}|{<<: [[{a: 1}]]}|&x [*x]|*x", REFUSED),
    ("[&x no, *x, &x {a: 1}, {<<: *x, b: 2}]", r#"[false,false,{"a":1},{"a":1,"b":2}]"#),
    ("!!set {a, b}", r#"{"a":null,"b":null}"#),
];

/// Each value as the `spec` of a manifest, with the expected `spec`.
fn cases() -> impl Iterator<Item = (String, Option<Value>)> {
    VALUES.iter().flat_map(|(values, json)| {
        let expected = (*json != REFUSED).then(|| serde_json::from_str(json).expect("the sample is valid"));
        let manifest = |value| format!("apiVersion: a.b/v1\nkind: X\nmetadata: {{name: a}}\nspec: {value}\n");
        values.split('|').map(move |value| (manifest(value), expected.clone()))
    })
}

/// The `spec` that kubectl reads in a manifest.
fn read_by_kubectl(manifest: &str) -> Option<Value> {
    let mut kubectl = Command::new("kubectl");
    kubectl.args("--kubeconfig /dev/null patch --local -f - --type merge -p {} -o json".split(' '));
    let mut kubectl = kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the sample is valid");
    kubectl.stdin.take().expect("the sample is valid").write_all(manifest.as_bytes()).expect("the sample is valid");
    let output = kubectl.wait_with_output().expect("the sample is valid");
    output
        .status
        .success()
        .then(|| serde_json::from_slice::<Value>(&output.stdout).expect("the sample is valid")["spec"].take())
}

#[test]
fn every_reader_gives_the_values_of_kubectl() {
    for (text, expected) in cases() {
        for (reader, object) in [
            ("manifest", manifest::read("f", &text).untyped.pop().map(|document| document.json)),
            ("patch", manifest::parse_value("f", &text).ok()),
            ("body", manifest::parse_body(&text, &mut Budget::default()).ok()),
            ("scenario", manifest::settings::parse_as_kubectl(&text).ok()),
        ] {
            assert_eq!(object.map(|mut object| object["spec"].take()), expected, "{reader}: {text}");
        }
    }
}

#[test]
#[ignore = "needs kubectl"]
fn kubectl_gives_the_values_of_the_table() {
    for (text, expected) in cases() {
        assert_eq!(read_by_kubectl(&text), expected, "{text}");
    }
}

/// Objects whose `spec` has texts that mean something else without quotes or escapes, as keys and as values. Those that begin
/// with a tab have an object of their own, because they change the style of the others.
fn objects_with_odd_texts() -> [Value; 2] {
    let words = VALUES.iter().flat_map(|(values, _)| values.split(['|', ',', '[', ']'])).map(str::trim);
    let parts = ["a", " ", "\n", "\t", "\r", "\u{85}", "\u{2028}", "\u{2029}", "\u{feff}", "\u{a0}", "#", ": ", "---"];
    let triples = parts.iter().flat_map(|a| parts.iter().flat_map(move |b| parts.map(|c| format!("{a}{b}{c}"))));
    let texts = words.map(str::to_owned).chain(triples).chain(["long ".repeat(300), "é".repeat(1_100)]);
    let (tabbed, others): (Vec<_>, Vec<_>) = texts.partition(|text| text.trim_start_matches('\n').starts_with('\t'));
    [tabbed, others].map(|texts| {
        let spec: Value = texts.iter().map(|text| json!({text: [text]})).collect();
        json!({"apiVersion": "a.b/v1", "kind": "X", "metadata": {"name": "a"}, "spec": spec})
    })
}

#[track_caller]
fn assert_texts_stay(read_spec: impl Fn(&str) -> Value) {
    for object in objects_with_odd_texts() {
        let read = read_spec(&manifest::to_yaml(&object).expect("the sample is valid"));
        for (index, written) in object["spec"].as_array().expect("the sample is valid").iter().enumerate() {
            assert_eq!(&read[index], written);
        }
    }
}

#[test]
fn a_text_that_is_written_stays_a_text() {
    assert_texts_stay(|yaml| manifest::parse_value("f", yaml).unwrap()["spec"].take());
}

#[test]
#[ignore = "needs kubectl"]
fn a_text_that_is_written_stays_a_text_for_kubectl() {
    assert_texts_stay(|yaml| read_by_kubectl(yaml).unwrap());
}

fn pod(spec: &str, container: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, spec: {{containers: [{{name: a, image: a, {container}}}], {spec}}}}}"
    )
}

#[test]
fn no_turns_the_token_off() {
    let content = manifest::read("f", &pod("automountServiceAccountToken: no, priority: 1e3", "tty: y"));
    let Object::Pod(read) = &content.documents[0].object else { panic!("{content:?}") };
    let spec = read.spec.as_ref().unwrap();
    assert_eq!(spec.disabled_flags, ["automountServiceAccountToken"]);
    assert_eq!(spec.kept_fields["priority"], "1000");
    assert!(spec.containers[0].tty && content.objections.is_empty(), "{content:?}");
}

#[test]
fn a_value_of_a_wrong_type_is_refused() {
    for (spec, container, expected) in [
        ("automountServiceAccountToken: 'no'", "", "spec.automountServiceAccountToken: expected"),
        ("enableServiceLinks: 0", "", "spec.enableServiceLinks: expected"),
        ("imagePullSecrets: login", "", "spec.imagePullSecrets: expected a list"),
        ("priority: high", "", "spec.priority: expected"),
        ("hostIPC: ''", "", "spec.hostIPC: expected"),
        ("hostNetwork: 'yes'", "", "`hostNetwork` must be true or false"),
        ("", "args: [--appendonly, no]", "must be a string, not the boolean false"),
        ("", "env: [{name: A, value: 1_000}]", "must be a string, not the number 1000"),
    ] {
        let content = manifest::read("f", &pod(spec, container));
        assert!(content.documents.is_empty(), "{spec} {container}");
        assert!(content.mistakes[0].message.contains(expected), "{:?}", content.mistakes);
    }
    let message = |spec| manifest::parse_json(&manifest::parse_value("f", &pod(spec, "")).unwrap()).unwrap();
    assert_eq!(manifest::check_kept_types(&message("priority: 1")), Ok(()));
    assert_eq!(manifest::check_kept_types(&message("priority: high")).unwrap_err().path, "spec.priority");
}

#[test]
fn reading_stops_where_the_allowance_ends() {
    let head = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n";
    let aliases: String = (0..30).map(|key| format!("  k{key}: *a\n")).collect();
    let aliases = format!("{head}  a: &a {}\n{aliases}", "x".repeat(10_000));
    for (text, limit) in [
        (aliases.repeat(100), "more than 256 MiB"),
        (format!("{head}{}", "- a: 1\n".repeat(100_000)), "more than 2000000 values"),
        (format!("[{}1]", r#"{"a":1},"#.repeat(100_000)), "more than 2000000 values"),
        (format!("[{}1]", "~,".repeat(100_000)), "more than 2000000 values"),
    ] {
        // Earlier files have used most of it.
        let mut allowance = Allowance::default();
        allowance.take(Size { values: 1_990_000, text_bytes: 255 << 20 }).unwrap();
        let used = measure(|| {
            let mistakes = manifest::read_within("f", &text, &mut allowance).mistakes;
            assert!(mistakes.len() == 1 && mistakes[0].message.contains(limit), "{mistakes:?}");
        });
        assert!(used.bytes_max < 6 << 20, "{limit}: {} bytes of memory", used.bytes_max);
    }
}
