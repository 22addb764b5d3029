//! From a failure to a fix that is proven: rates, causes, and comparisons.

use std::fs::File;

use time_limit::ChildInTime as _;

use super::check::{FILES, RECIPE, rows};
use super::results::{mentions, table_of, text};
use super::search::{FORGETFUL, LOGIN, kept_runs, place_with};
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
    let table = table_of(&place, &said);
    let row = &table["rows"][0];
    assert_eq!(rows(&table), ["crash-primary wrong [lost-writes]"], "{said:#?}");
    assert!(row["failedRuns"] == 2 && row["runs"] == 2 && said.stdout.contains("2 of 2"), "{said:#?}");
    assert!(mentions(&row["causes"][0], &["keep-values is never", "KEEP_VALUES", "container main"]), "{row}");
    let cause = format!("cause: {}", text(&row["causes"][0]));
    assert!(said.stdout.contains(&format!("--compare {first} --only-failed")), "{said:#?}");
    let scenario = read(&place, &format!("{first}/crash-primary.yaml"));
    assert!(scenario.contains("when: writes") && scenario.contains("failed: 2 of 2"), "{scenario}");
    let kept = alone(&place, &format!("experiment judge --run {first}/crash-primary")).stdout;
    for text in [said.stdout, kept, read(&place, "table.md").replace('\\', "")] {
        assert!(text.contains(&cause) && !text.contains("sync-values"), "{text}");
    }

    place.file("files.yaml", &store("always"));
    let said = alone(&place, &format!("{check} --events crash-primary --compare {first} --only-failed"));
    let table = table_of(&place, &said);
    assert_eq!(rows(&table), ["crash-primary passed []", "upgrade passed []"], "{said:#?}");
    assert_eq!(table["comparison"]["rows"][0]["change"], "mended");
    // The rate asks for three runs. A quick one is repeated if it ends while the others still run in other clusters.
    let odds = match table["rows"][0]["runs"].as_u64() {
        Some(3) => 10,
        Some(4) => 15,
        runs => panic!("{runs:?} runs: {said:#?}"),
    };
    let compared = &table["comparison"]["rows"][0];
    assert!(mentions(&compared["luck"], &[&format!(" {odds} ")]), "{compared}");
    assert!(mentions(&compared["before"], &["lost writes", "2 of 2"]), "{compared}");
    let key = "statefulset/files: spec.template.spec.containers[0].env[0].value";
    assert_eq!(table["comparison"]["changedValues"], serde_json::json!([key]));
    for output in [said.stdout, read(&place, "table.md").replace('\\', "")] {
        assert!([key, text(&compared["before"]), "mended"].iter().all(|part| output.contains(part)), "{output}");
    }

    for (dir, reason) in [("holdfast-runs/files-check-2", "no event of"), (".", "result.json")] {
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
    let conclusions = || Vec::from_iter(kept_runs(&place).iter().map(|run| result(&place, run)["conclusion"].take()));
    assert_eq!(conclusions(), ["passed"; 4], "{said:#?}");
    let has_odds = |line: &str| ["4 runs", "6 of 7", " 66 "].iter().all(|part| line.contains(part));
    assert!(said.code == Some(0) && said.stdout.lines().any(has_odds), "{said:#?}");
    let said = alone(&place, "experiment run mine.yaml --with holds=1");
    assert!(said.code == Some(1) && said.stderr.contains("1 of 4"), "{said:#?}");
    assert_eq!(conclusions()[4..], ["wrong"], "{said:#?}");
}
