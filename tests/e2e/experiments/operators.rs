//! Scenarios with custom objects, and what their reports say of operators.

use super::histories::run;
use super::outcomes::{Verdict, has_verdict};
use super::results::{marks, mentions, result_of};
use super::*;

const STORES: &str = "
cluster: {server-argument: '--lease=60s', servers: 1, nodes: 1}
apply:
- {apiVersion: example.com/v1, kind: Store, metadata: {name: orders, labels: {tier: gold}}, spec: {size: 3}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: stores.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Store, plural: stores, shortNames: [st]}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
- {apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {mode: a}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: front}
  spec:
    selector: {matchLabels: {app: front}}
    template: {metadata: {labels: {app: front}}, spec: {containers: [{name: main, image: busybox, command: [sleep, '1000']}]}}
rest: 0s
";

fn texts<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().expect("a list").iter().filter_map(|one| one[field].as_str()).collect()
}

/// The texts of the bars in the first lane of a group.
fn bars<'a>(result: &'a Value, group: &str) -> Vec<&'a str> {
    let lane = result["lanes"].as_array().expect("a list").iter().find(|lane| lane["group"] == group);
    texts(&lane.unwrap_or_else(|| panic!("no lane of {group}: {}", result["lanes"]))["bars"], "text")
}

#[test]
fn a_definition_and_its_object_are_applied_together_and_conditions_know_every_kind() {
    let place = Cluster::prepared(&[]);
    let steps = r#"
steady: [rollout status deploy/front]
steps:
- {do: [patch, stores/orders, --type=merge, -p, '{"spec": {"size": 5}, "status": {"state": "QuorumMissing"}}']}
- {do: [patch, cm/settings, -p, '{"data": {"mode": "b"}}']}
- {when: 'wait --for=jsonpath={.data.mode}=b cm/settings', do: [patch, cm/settings, -p, '{"data": {"mode": "c"}}']}
- {when: 'wait --for=jsonpath={.spec.size}=5 st/orders', do: [patch, stores/orders, --type=merge, -p, '{"status": {"state": "Serving"}}']}
expect:
- {ever: 'wait --for=jsonpath={.status.state}=QuorumMissing stores.example.com -l tier=gold'}
- {end: 'wait --for=jsonpath={.status.state}=Serving store/orders'}
- {ever: 'wait --for=jsonpath={.data.mode}=b configmap/settings'}
- {always: wait --for=condition=Available deployment/front}
- {never: 'wait --for=jsonpath={.status.stat}=Broken stores/orders'}
- {always: 'wait --for=jsonpath={.spec.size}=3 stores/orders'}
- {never: 'wait --for=jsonpath={.status.state}=Broken stores/odrers'}
- {never: 'wait --for=jsonpath={.status.state}=Serving stores/orders stores/odrers'}
- {never: 'wait --for=jsonpath={.data.mode}=b cm/settings cm/kube-root-ca.crt'}
"#;
    place.file("mine.yaml", &format!("{STORES}{steps}"));
    let said = alone(&place, "experiment run mine.yaml");
    let result = result_of(&place, &said);
    assert_eq!(marks(&result), "✓✓✓✓✓✓✓✗??✓", "{said:#?}");
    for parts in [&["configmap/settings", "alone"][..], &["no object", "that path"], &["(it is 5)"]] {
        assert!(mentions(&result["expectations"], parts), "{parts:?}: {said:#?}");
    }

    assert_eq!(bars(&result, "Custom objects"), ["no status", "QuorumMissing", "Serving"]);
    let told = ["person", "store.example.com/orders", "status.state QuorumMissing → Serving"];
    assert!(mentions(&result["story"], &told), "{}", result["story"]);
    let page = read(&place, "holdfast-runs/mine-1/report.html");
    let changed = page.split("Changed object</th>").nth(1).and_then(|rest| rest.split("</table>").next()).unwrap();
    assert!(changed.contains("spec.size 3 → 5"), "{changed}");
}

#[test]
fn stale_conditions_and_late_objects_pass_nothing_and_deletions_name_who_made_them() {
    let place = Cluster::prepared(&[]);
    let steps = r#"
setup:
- {do: [patch, st/orders, --type=merge, -p, '{"metadata": {"finalizers": ["example.com/a"]}, "status": {"conditions": [{"type": "Ready", "status": "True", "observedGeneration": 2}]}}']}
- {do: apply -f other.yaml}
- {do: [patch, st/other, --type=merge, -p, '{"status": {"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}]}}']}
steps:
- {name: grow, at: 1s, do: [patch, st/orders, --type=merge, -p, '{"spec": {"size": 5}}']}
- {do: create configmap late}
- {name: later, after: 100ms, do: delete deploy/front}
- {do: wait --for=delete pods -l app=front --timeout 2m}
- {do: delete st/orders --wait=false}
- {do: [patch, st/orders, --type=merge, -p, '{"metadata": {"finalizers": null}}']}
expect:
- {after: later, ever: wait --for=condition=Ready st/orders}
- {after: grow, by: 1s, that: wait --for=condition=Ready st/orders}
- {always: wait --for=condition=Ready st/other}
- {after: later, never: wait --for=condition=Ready st/orders}
- {ever: wait --for=delete cm/late}
- {never: wait --for=delete cm/late}
"#;
    place.file("other.yaml", "{apiVersion: example.com/v1, kind: Store, metadata: {name: other}}");
    place.file("mine.yaml", &format!("{STORES}{steps}"));
    let said = alone(&place, "experiment run mine.yaml");
    let result = result_of(&place, &said);
    assert_eq!(marks(&result), "✗✓✓✗✗✓", "{said:#?}");
    for reason in ["true before it", "earlier generation"] {
        assert!(mentions(&result["expectations"], &[reason]), "{reason}: {said:#?}");
    }
    let story = texts(&result["story"], "text").join("\n");
    assert!(story.contains("Holdfast deleted its pod"), "{story}");
    assert_eq!(story.matches("deletes store.example.com/orders").count(), 1, "{story}");
    assert!(story.contains("changes store.example.com/orders: metadata.finalizers"), "{story}");
}

#[test]
fn a_pod_is_picked_by_a_command_in_another_one_and_its_role_is_followed() {
    let (place, said) = run(r#"
setup: [{do: "exec store-0 -- sh -c 'echo store-1 > $HOLDFAST_MOUNT_DATA/leader'"}]
pick:
  leader:
    pod:
      selector: app=store
      in: pods -l statefulset.kubernetes.io/pod-name=store-0
      where: cd $HOLDFAST_MOUNT_DATA && test -n "$CANDIDATE_IP" && grep -qx $CANDIDATE_NAME leader && echo >> $CANDIDATE_NAME
  plain: {pod: {where: [test, $(CANDIDATE_NAME), =, store-0]}}
steps:
- {do: "exec {plain} -- sh -c 'cd $HOLDFAST_MOUNT_DATA; [ $(wc -l < {leader}) -gt 2 ] && echo store-0 > leader'", retry: 60s}
- {do: "exec {plain} -- sh -c '[ $(wc -l < $HOLDFAST_MOUNT_DATA/store-0) -gt 1 ]'", retry: 60s}
"#);
    assert!(said.code == Some(0) && said.stderr.contains("leader is store-1"), "{said:#?}");
    let result = result(&place, "mine-1");
    let lanes = texts(&result["lanes"], "name");
    assert!(
        ["leader: store-0", "leader: store-1", "plain: store-0"].iter().all(|name| lanes.contains(name)),
        "{lanes:?}"
    );
    assert!(!lanes.contains(&"plain: store-1"), "{lanes:?}");
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn the_report_names_the_operator_that_has_force_deleted_a_held_pod() {
    let place = has_verdict("hasty-operator", Verdict::Unexpected);
    let result = result(&place, "hasty-operator-1");
    assert!(result["measures"]["twoCopiesMs"].as_u64() > Some(0), "{}", result["measures"]);
    assert!(mentions(&result["headline"], &["copies of orders-0"]), "{}", result["headline"]);
    assert!(mentions(&result["holds"][0]["exit"], &["store-operator force-deleted"]), "{}", result["holds"]);
    let story = texts(&result["story"], "text").join("\n");
    assert!(story.contains("store-operator force-deletes orders-0") && !story.contains("person"), "{story}");
    let writes = bars(&result, "Writes of accounts");
    assert!(
        writes.iter().any(|write| write.ends_with("store-operator force-deletes pod/orders-0")) && writes.len() < 10,
        "{writes:?}"
    );
    // The lane begins a little before the first step, when the store may still be starting.
    let states = bars(&result, "Custom objects");
    assert!(states.windows(2).any(|pair| pair == ["Ready", "Unreachable"]), "{states:?}");
    assert!(bars(&result, "Leases")[0].starts_with("store-operator-"));
    let page = read(&place, "holdfast-runs/hasty-operator-1/report.html");
    assert!(page.contains("<details class=own>") && page.contains("def reconcile(store)"));
    let programs = texts(&result["logs"], "program");
    assert!(programs.iter().any(|path| path.starts_with("/usr/bin/python3")), "{programs:?}");
    let patient = has_verdict("hasty-operator --with force=no", Verdict::Passed);
    assert_eq!(super::result(&patient, "hasty-operator-1")["measures"]["twoCopiesMs"], 0);
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_kept_run_has_the_requests_of_its_operator() {
    let place = has_verdict("buggy-operator", Verdict::Passed);
    let said = alone(&place, "experiment requests --run last");
    let first: Vec<&str> = said.stdout.lines().nth(1).unwrap_or_default().split_whitespace().collect();
    assert_eq!(
        [&first[1..4], &first[5..]].concat(),
        ["list", "stores.example.com", "200", "store-operator", "resourceVersion=0"]
    );
}
