//! From a failure to a fix that is proven: rates, causes, and comparisons.

use std::fs::File;

use time_limit::ChildInTime as _;

use super::check::{FILES, RECIPE, rows};
use super::search::{FORGETFUL, LOGIN, place_with};
use super::*;
use crate::harness::{PATIENCE, eventually};

#[test]
fn a_red_row_names_its_setting_and_a_comparison_shows_the_mend() {
    let place = Cluster::prepared(&[]);
    let store = |keeps: &str| {
        let set = FILES.replace("touch values", "[ $KEEP_VALUES = always ] || : > values; touch values");
        set.replace("env: [", &format!("env: [{{name: KEEP_VALUES, value: {keeps}}}, "))
    };
    let settings = "settings:
- {name: keep-values, read: echo $KEEP_VALUES, safe: always, against: crash}
- {name: sync-values, read: echo never, safe: always, against: power-loss}";
    place.file("recipe.yaml", &format!("{RECIPE}{settings}"));
    place.file("files.yaml", &store("never"));
    let check = "check files.yaml --pull=false --nodes 1 --recipe recipe.yaml --markdown table.md";
    let said = alone(&place, &format!("{check} --events crash-primary --times 2"));
    let first = "holdfast-runs/files-check-1";
    assert!(said.code == Some(1) && said.stdout.contains("FAILED: lost writes (failed 2 of 2)"), "{said:#?}");
    assert!(said.stdout.contains(&format!("--compare {first} --only-failed")), "{said:#?}");
    let scenario = read(&place, &format!("{first}/crash-primary.yaml"));
    assert!(scenario.contains("when: writes") && scenario.contains("failed: 2 of 2"), "{scenario}");
    let kept = alone(&place, &format!("experiment judge --run {first}/crash-primary")).stdout;
    for text in [said.stdout, kept, read(&place, "table.md").replace('\\', "")] {
        assert!(
            text.contains("cause: keep-values is never (see the variable KEEP_VALUES of container main)"),
            "{text}"
        );
        assert!(!text.contains("sync-values"), "{text}");
    }

    place.file("files.yaml", &store("always"));
    let said = alone(&place, &format!("{check} --events crash-primary --compare {first} --only-failed"));
    let table = result(&place, "files-check-2");
    assert_eq!(rows(&table), ["crash-primary passed []", "upgrade passed []"], "{said:#?}");
    assert_eq!(table["comparison"]["rows"][0]["change"], "mended");
    // The rate asks for three runs. A quick one is repeated if it ends while the others still run in other clusters.
    let odds = match table["rows"][0]["runs"].as_u64() {
        Some(3) => 10,
        Some(4) => 15,
        runs => panic!("{runs:?} runs: {said:#?}"),
    };
    assert_eq!(table["comparison"]["rows"][0]["luck"], format!("about once in {odds} times"));
    for text in [said.stdout, read(&place, "table.md").replace('\\', "")] {
        let key = "values that differ: statefulset/files: spec.template.spec.containers[0].env[0].value\n";
        assert!(text.contains(key) && text.contains("lost writes in 2 of 2") && text.contains("mended"), "{text}");
    }

    for (dir, reason) in [("holdfast-runs/files-check-2", "no event of the earlier check"), (".", "result.json")] {
        let said = alone(&place, &format!("{check} --compare {dir} --only-failed"));
        assert!(said.code == Some(2) && said.stderr.contains(reason), "{said:#?}");
    }
}

#[test]
fn a_loss_that_no_replay_repeats_is_a_finding() {
    let place = place_with(FORGETFUL);
    place.file("files.yaml", &format!("{}---\n{LOGIN}", FILES.replace("touch values", ": > values")));
    place.file("recipe.yaml", RECIPE);
    let output = File::create(place.working_dir().join("output")).unwrap();
    let line = "experiment search mine.yaml --kinds crash --faults 1 --for 1s --shrink-for 0s --repeats 0";
    let mut search = command_alone(&place, line).stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
    // Only new clusters read the manifest.
    let has_begun = eventually(PATIENCE * 3, || read(&place, "output").contains("run 1 "));
    place.file("files.yaml", &format!("{FILES}---\n{LOGIN}"));
    assert_eq!((search.wait_in_time().unwrap().code(), has_begun), (Some(1), true), "{}", read(&place, "output"));
    let saved = read(&place, "mine-found.yaml");
    assert!(saved.contains("fault crash") && saved.contains("times: 50"), "{saved}");
    assert!(saved.contains("failed: 1 of ") && !saved.contains("1 of 1"), "{saved}");
    assert_eq!(result(&place, "mine-found-1")["failures"][0], "lost-writes");
}

#[test]
fn a_scenario_with_a_rate_runs_until_it_fails_and_says_what_a_pass_is_worth() {
    let scenario = "{cluster: {servers: 1, nodes: 1}, steps: [], rest: 0s, with: {holds: 0}, repeat: {failed: 6 of 7},
        expect: [{end: 'holds = {holds}'}]}";
    let place = place_with(scenario);
    let said = alone(&place, "experiment run mine.yaml");
    let luck = "passed 4 runs; a program that failed 6 of 7 runs does so by luck about once in 66 times";
    assert!(said.code == Some(0) && said.stdout.contains(luck), "{said:#?}");
    let said = alone(&place, "experiment run mine.yaml --with holds=1");
    assert!(
        said.code == Some(1) && said.stderr.contains("run 1 of 4") && !said.stderr.contains("run 2 of"),
        "{said:#?}"
    );
}
