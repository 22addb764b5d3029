//! Generated patches and kustomizations give the results of `kubectl patch --local` and `kustomize build`, or are refused.

mod generate;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use api::patch::{PatchKind, patch};
use serde_json::Value;
use time_limit::CommandInTime as _;

use crate::harness::PRESENT;
use crate::needs;
use generate::Generator;

/// How many seeds each test tries, unless `HOLDFAST_PATCH_SEEDS` names another number.
const SEEDS: u64 = 200;

type Outcome = Result<Vec<Value>, String>;

/// The objects that a program prints, in an order that depends on nothing but them.
fn printed(dir: &Path, program: &str, arguments: &[&str]) -> Outcome {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(dir).env("KUBECONFIG", dir.join("none")).stdin(Stdio::null());
    let ended = command.output_in_time().expect("the program starts");
    if !ended.status.success() {
        return Err(String::from_utf8_lossy(&ended.stderr).into_owned());
    }
    let text = String::from_utf8(ended.stdout).expect("it prints text");
    let mut objects = match text.trim() {
        "" => Vec::new(),
        _ => api::manifest::parse_values(program, &text).expect("it prints YAML or JSON"),
    };
    objects.sort_by_cached_key(|object| {
        ["/kind", "/metadata/namespace", "/metadata/name"].map(|at| object.pointer(at).map(Value::to_string))
    });
    Ok(objects)
}

/// Compares the outcomes of Holdfast and of the real program for each seed. `case` writes its files into the directory.
fn compare(case: impl Fn(&mut Generator, &Path) -> [Outcome; 2]) {
    let seeds = std::env::var("HOLDFAST_PATCH_SEEDS").map_or(SEEDS, |seeds| seeds.parse().expect("it is a number"));
    let (mut equal, mut wrong) = (0, Vec::new());
    for seed in 0..seeds {
        let dir = tempfile::tempdir().expect("a temporary directory");
        match case(&mut Generator::new(seed), dir.path()) {
            [Ok(own), Ok(real)] if own == real => equal += 1,
            [Err(_), Err(_)] => {}
            [Err(reason), Ok(_)] if reason.contains("Kustomize ignores") => {}
            [own, real] => {
                let show = |outcome: Outcome| outcome.map_or_else(|reason| reason, |all| Value::from(all).to_string());
                let files =
                    Command::new("grep").args(["-r", ""]).current_dir(&dir).output_in_time().expect("there is grep");
                let files = String::from_utf8_lossy(&files.stdout);
                wrong.push(format!("seed {seed}\n{files}own:  {}\nreal: {}", show(own), show(real)));
            }
        }
    }
    assert!(wrong.is_empty(), "{} differ, such as:\n{}", wrong.len(), wrong[..wrong.len().min(8)].join("\n\n"));
    assert!(seeds / 2 <= equal, "only {equal} of {seeds} have a result");
}

fn write(dir: &Path, name: &str, text: &str) {
    let path = dir.join(name);
    fs::create_dir_all(path.parent().expect("it is in the directory")).expect("the directory can be made");
    fs::write(path, text).expect("the file can be written");
}

#[test]
#[ignore = "needs kubectl"]
fn patches_give_the_result_of_kubectl() {
    needs::program("kubectl");
    compare(|generator, dir| {
        let (mut object, kind, change) = generator.patched_object();
        write(dir, "object.json", &object.to_string());
        write(dir, "patch.json", &change.to_string());
        let word = match kind {
            PatchKind::Merge => "--type=merge",
            PatchKind::Operations => "--type=json",
            PatchKind::Strategic | PatchKind::ApiServer | PatchKind::Kustomize => "--type=strategic",
        };
        let real =
            printed(dir, "kubectl", &["patch", "--local", "-fobject.json", "--patch-file=patch.json", word, "-ojson"]);
        // kubectl leaves nulls in new elements, which a server then drops.
        let real = real.map(|objects| objects.into_iter().map(without_nulls).collect());
        let own = patch(&mut object, &change, kind).map_err(|error| error.to_string());
        [own.map(|()| vec![without_nulls(object)]), real]
    });
}

#[test]
#[ignore = "needs kustomize"]
fn kustomizations_give_the_result_of_kustomize() {
    needs::program("kustomize");
    compare(|generator, dir| {
        for (name, text) in generator.kustomization() {
            write(dir, name, &text);
        }
        [(PRESENT, "kustomize"), ("kustomize", "build")].map(|(program, verb)| {
            printed(dir, program, &[verb, "top"]).map(|objects| objects.into_iter().map(without_nulls).collect())
        })
    });
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let kept = fields.into_iter().filter(|(_, value)| !value.is_null());
            Value::Object(kept.map(|(name, value)| (name, without_nulls(value))).collect())
        }
        other => other,
    }
}
