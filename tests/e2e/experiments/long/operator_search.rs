//! The search for the bugs of an operator, with the planted ones of `buggy-operator`.

use crate::experiments::*;

const SEARCH: &str = "--account default/store-operator --jobs 3";
const MENDED: &str = "--with mended=crash,stale,lag";

/// The names and texts of the saved scenarios.
fn findings(place: &Cluster) -> Vec<(String, String)> {
    let names = names_in(place).into_iter().filter(|name| name.contains("-found"));
    names.map(|name| (name.clone(), read(place, &name))).collect()
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn each_planted_bug_is_found_and_its_scenario_fails_until_it_is_mended() {
    let place = Cluster::prepared(&[]);
    let said = alone(&place, &format!("experiment search buggy-operator {SEARCH}"));
    let found = findings(&place);
    assert_eq!((said.code, found.len()), (Some(1), 3), "{said:#?}");
    let check = |kind: &str, difference: &str, remark: &str| {
        let (file, _) = found.iter().find(|(_, text)| text.contains(&format!("fault {kind} "))).expect(kind);
        let said = alone(&place, &format!("experiment run {file} --times 5 --out {kind}"));
        assert_eq!(said.stdout.matches(&format!("✗ {difference}")).count(), 5, "{said:#?}");
        let page = read(&place, &format!("{kind}/{}/report.html", file.replace(".yaml", "-1")));
        let places = [difference, "Requests around the fault", remark, "<h2>Time line"].map(|text| page.find(text));
        assert!(places[0].is_some() && places.is_sorted(), "{kind}: {places:?}");
        let said = alone(&place, &format!("experiment run {file} --with mended={kind}"));
        assert_eq!(said.code, Some(0), "{said:#?}");
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("crash", "secret/orders-certificate does not exist", "committed, no response"));
        scope.spawn(|| check("stale", "configmap/orders-backup was created 2 times", "fault: stale view"));
        scope.spawn(|| check("lag", "configmap/orders-backup does not exist", "changes skipped"));
    });
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn the_search_is_silent_about_the_mended_operator() {
    let place = Cluster::prepared(&[]);
    let said = alone(&place, &format!("experiment search buggy-operator {SEARCH} {MENDED}"));
    assert!(said.code == Some(0) && findings(&place).is_empty(), "{said:#?}");
    for kind in ["crash ", "stale ", "lag "] {
        let row: Vec<&str> =
            said.stdout.lines().rfind(|line| line.starts_with(kind)).unwrap().split_whitespace().collect();
        assert!(row[1] != "0" && row[1] == row[2], "each plan has passed: {said:#?}");
    }
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn an_operator_that_dies_never_rests_blocks_a_step_or_loses_writes_is_a_finding() {
    // Only a crash after the first Secret leads into this state.
    let half_done = r#"if call("GET", "secrets/orders-key") and not call("GET", "secrets/orders-certificate"):"#;
    let repair = r#"call("POST", "secrets", {"metadata": {"name": "orders-certificate"}})"#;
    let restless = r#"[(call("PATCH", "stores/orders/status", {"status": {"n": n}}), os.system("sleep 0.5")) for n in range(999)]"#;
    let waiting = "- {do: get secret orders-certificate, retry: 10s}\n";
    let load = "load: [{name: w, model: set, in: pods -l app=store-operator, every: 500ms, \
                add: 'echo $VALUE >>/data/numbers', read: 'cat /data/numbers'}]\n";
    let check = |action: &str, more: &str, words: &str| {
        let place = Cluster::prepared(&[]);
        let text = alone(&place, "experiment scenarios buggy-operator").stdout;
        let text = text
            .replace("      while True:", &format!("      {half_done} {action}\n      while True:"))
            .replace("volumeMounts: [", "volumeMounts: [{name: data, mountPath: /data}, ")
            .replace("volumes: [", "volumes: [{name: data, emptyDir: {}}, ")
            .replace("rest: 2s", &format!("{more}rest: 2s\noperator: {{account: store-operator, within: 5s}}"));
        place.file("mine.yaml", &text);
        let said = alone(&place, "experiment search mine.yaml --account store-operator --kinds crash --for 3s");
        let is_told = said.stdout.lines().any(|line| line.starts_with('✗') && line.contains(words));
        assert!(said.code == Some(1) && is_told && findings(&place).len() == 1, "{words}: {said:#?}");
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check(&format!("{repair}; exit(1)"), "", "has ended by itself"));
        scope.spawn(|| check(restless, "", "is still changing objects"));
        scope.spawn(|| check("pass", waiting, "the step \"failing\" succeeds"));
        scope.spawn(|| check(r#"open("/data/numbers", "w")"#, load, "lost"));
    });
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn what_an_operator_does_merely_after_some_time_is_noise() {
    let place = Cluster::prepared(&[]);
    let timer = r#"import threading; threading.Timer(45, call, ("PATCH", "stores/orders/status", {"status": {"old": 1}})).start()"#;
    let text = alone(&place, "experiment scenarios buggy-operator").stdout;
    // A run with a lag waits four times for the rest, and a plain one only once.
    let text = text
        .replace("              for part in", &format!("              {timer}\n              for part in"))
        .replace("rest: 2s", "rest: 2s\noperator: {account: store-operator, quiet: 24s}");
    place.file("mine.yaml", &text);
    let said =
        alone(&place, &format!("experiment search mine.yaml --account store-operator --kinds lag --for 3s {MENDED}"));
    assert!(said.code == Some(0) && said.stdout.contains("is noise"), "{said:#?}");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_step_after_a_fault_sees_a_state_that_is_over_when_the_operator_rests() {
    let place = Cluster::prepared(&[]);
    let [busy, idle] = ["Busy", "Idle"]
        .map(|state| format!(r#"call("PATCH", "stores/orders/status", {{"status": {{"state": "{state}"}}}})"#));
    let steps = "- {do: fault heal account/store-operator}\n\
                 - {do: 'wait --for=jsonpath={.status.state}=Busy stores/orders'}\n\
                 operator: {account: store-operator, quiet: 10s}\n";
    let text = alone(&place, "experiment scenarios buggy-operator").stdout;
    let text = text
        .replace("# The bug for a lag", &format!("{busy}; os.system('sleep 8'); {idle} #"))
        .replace("steps:\n", "steps:\n- {do: fault lag account/store-operator stores}\n")
        .replace("rest: 2s", &format!("{steps}rest: 0s"));
    place.file("mine.yaml", &text);
    let said = alone(&place, "experiment run mine.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}
