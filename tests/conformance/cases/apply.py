"""Server-side apply: who owns which field."""

import json

from kit import CM, STS, case, cm, in_template, labelled, overlay, parsed, pod, sts

APPLY = "application/apply-patch+yaml"


def part(kind_of, fields):
    """An object with nothing but its identity and these fields."""
    return {**{key: kind_of[key] for key in ("apiVersion", "kind", "metadata")}, **parsed(fields)}


@case
def creates_then_updates(t):
    t.apply(
        "one",
        cm("a", "data: {k: '1'}"),
        "data! managers! metadata.managedFields[0].fieldsType "
        "metadata.managedFields[0].apiVersion metadata.managedFields[0].time",
    )
    t.apply("one", cm("a", "data: {k: '2'}"), "data!")


@case
def same_again_changes_nothing(t):
    for _ in range(2):
        t.apply("one", cm("a", "data: {k: v}"), "metadata.resourceVersion")


@case
def takes_yaml(t):
    t.patch(
        CM + "/a?fieldManager=one",
        b"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  k: |\n    text\n",
        "data",
        APPLY,
    )


@case
def needs_a_manager_and_a_kind(t):
    t.patch(CM + "/a", cm("a"), media=APPLY)
    t.patch(CM + "/a?fieldManager=one", "metadata: {name: a}", media=APPLY)


@case
def removes_what_is_left_out(t):
    t.apply("one", cm("a", "data: {k: '1', l: '2'}", labelled("{x: a}")))
    t.apply("one", cm("a", "data: {k: '1'}"), "data! metadata.labels managers!")


@case
def two_managers_side_by_side(t):
    t.apply("one", cm("a", "data: {k: '1'}"))
    t.apply("two", cm("a", "data: {l: '2'}"), "data! managers!")
    t.apply("one", cm("a"), "data! managers!")


@case
def conflict_and_force(t):
    t.apply("one", cm("a", "data: {k: '1', l: '1'}"))
    t.apply("two", cm("a", "data: {k: '2'}"))
    t.apply("two", cm("a", "data: {k: '2'}"), "data! managers!", "&force=true")


@case
def equal_values_are_shared(t):
    t.apply("one", cm("a", "data: {k: v}"))
    t.apply("two", cm("a", "data: {k: v}"), "managers!")
    t.apply("one", cm("a", "data: {k: w}"))
    t.apply("one", cm("a"), "data")
    t.apply("two", cm("a"), "data")


@case
def updates_own_fields_too(t):
    t.create(cm("a", "data: {k: '1'}"), "managers!")
    t.patch(CM + "/a?fieldManager=editor", "data: {l: '2'}", "managers!")
    t.apply("one", cm("a", "data: {l: '3'}"))


@case
def fields_of_a_statefulset(t):
    t.apply(
        "one",
        sts("db", in_template("containers: [{name: main, image: i, args: [x], ports: [{containerPort: 80}]}]")),
        "managers!",
    )


@case
def list_elements_by_key(t):
    t.apply("one", sts("db"))
    t.apply(
        "two",
        part(sts("db"), in_template("containers: [{name: side, image: i}]")),
        "spec.template.spec.containers[].name",
    )
    t.apply("one", sts("db"), "spec.template.spec.containers[].name")
    t.apply("two", part(sts("db"), "{}"), "spec.template.spec.containers[].name")


@case
def atomic_lists_and_maps(t):
    t.apply("one", sts("db", in_template("tolerations: [{key: a, operator: Exists}]")))
    t.apply("two", part(sts("db"), in_template("tolerations: [{key: b, operator: Exists}]")))
    t.apply("two", part(sts("db"), in_template("nodeSelector: {other: x}")))


@case
def scaling_takes_replicas(t):
    t.apply("one", sts("db"))
    t.patch(STS + "/db/scale?fieldManager=scaler", "spec: {replicas: 1}")
    t.apply("one", sts("db"))
    t.apply("one", sts("db", "spec: {replicas: null}"), "spec.replicas")


@case
def claim_templates_applied_twice(t):
    thing = sts(
        "db",
        "spec: {volumeClaimTemplates: [{metadata: {name: data}, "
        "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}",
    )
    for _ in range(2):
        t.apply("one", thing, "metadata.generation")


@case
def status_has_its_own_entry(t):
    t.make(pod("a"))
    t.apply(
        "gate",
        part(pod("a"), "status: {conditions: [{type: example.com/Open, status: 'True'}]}"),
        "status.phase status.conditions[type=example.com/Open].status metadata.managedFields[manager=gate].subresource",
        sub="/status",
    )
    t.apply("gate", part(pod("none"), "status: {phase: Pending}"), sub="/status")


@case
def managers_can_be_cleared(t):
    t.apply("one", cm("a", "data: {k: v}"), "metadata.resourceVersion")
    t.put(CM + "/a", cm("a", "data: {k: v}"), "managers! metadata.resourceVersion")
    t.patch(CM + "/a", "metadata: {managedFields: [{}]}", "managers! metadata.resourceVersion")


@case
def from_client_side_apply(t):
    old = cm("a", "data: {k: '1'}")
    t.create(
        overlay(
            old, {"metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(old)}}}
        ),
        query="?fieldManager=kubectl-client-side-apply",
    )
    t.apply("other", cm("a", "data: {k: '2'}"))
    t.apply("kubectl", cm("a", "data: {k: '2'}"), "data")
