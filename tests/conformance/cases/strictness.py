"""Writes that a lenient server would mend or refuse, and the owners of fields that the server assigns."""

from kit import (
    CM,
    DEPLOY,
    JOB,
    JSON_PATCH,
    POD,
    RBAC,
    STRATEGIC,
    STS,
    SVC,
    TABLE,
    WIDGET,
    case,
    cm,
    daemon_set,
    deploy,
    in_template,
    job,
    labelled,
    pod,
    pvc,
    sts,
    svc,
    version,
    widget,
)


@case
def an_update_needs_its_name(t):
    t.make(cm("a", labelled("{team: red}")))
    t.patch(CM + "/a", {"metadata": None}, media=STRATEGIC)
    t.put(CM + "/a", {"data": {"a": "1"}})
    t.get(CM + "/a", "metadata.labels! data!")


@case
def a_patch_cannot_change_the_uid(t):
    t.make(cm("a"))
    t.patch(CM + "/a", "metadata: {uid: other}")
    t.apply("ann", cm("a", "metadata: {uid: other}"))


@case
def a_custom_object_needs_its_kind(t):
    t.define()
    t.post(WIDGET, "{apiVersion: $NS.example.com/v1, metadata: {name: a}}")
    t.post(WIDGET, "{kind: Widget, metadata: {name: a}}")


@case
def an_applied_null_must_be_allowed(t):
    t.define(version("{type: object, properties: {a: {type: string}, b: {type: string, nullable: true}}}"))
    t.apply("ann", {**widget("a"), "spec": {"a": None}})
    t.apply("ann", {**widget("a"), "spec": {"b": None}})


@case
def a_job_is_not_replaced_without_its_selector(t):
    t.make(job("a"))
    t.note("the code", t.ask("PUT", JOB + "/a", job("a")).code)


@case
def a_patch_leaves_the_rest_of_a_strategy(t):
    t.make(sts("a"))
    t.patch(STS + "/a", "spec: {updateStrategy: {type: OnDelete}}", media=STRATEGIC)


@case
def a_field_that_is_named_twice(t):
    body = b'{"metadata": {"name": "a"}, "data": {"a": "1", "a": "2"}}'
    for validation in ("Strict", "Warn", "Ignore"):
        t.post(f"{CM}?dryRun=All&fieldValidation={validation}", body, "data warnings")


@case
def yes_is_a_boolean(t):
    t.post(CM, b"metadata: {name: a}\nimmutable: yes", "immutable", media="application/yaml")
    t.post(CM, b"metadata: {name: b}\ndata: {a: on}", media="application/yaml")


@case
def sizes(t):
    t.create(cm("a", {"data": {"a": '"' * 900_000}}), query="?dryRun=All")
    t.create(cm("a", {"data": {"a": "x" * 3_300_000}}))


@case
def a_built_in_role_exists(t):
    t.post(RBAC + "/clusterroles?dryRun=All", "metadata: {name: view}")


@case
def the_status_of_a_deployment_has_no_labels(t):
    t.make(deploy("a"))
    t.patch(DEPLOY + "/a/status", labelled("{team: red}"), "metadata.labels!")


@case
def generations(t):
    t.make(deploy("a"), pod("a"))
    t.patch(DEPLOY + "/a", "metadata: {annotations: {a: b}}", "metadata.generation")
    t.delete(POD + "/a", see="metadata.generation")
    t.apply("ann", daemon_set("a"), "metadata.annotations!")
    t.apply("ann", daemon_set("a", in_template("{hostname: b}")), "metadata.annotations!")


@case
def nobody_owns_assigned_fields(t):
    for thing in (svc("a", "spec: {ipFamilyPolicy: PreferDualStack}"), pvc("a"), pod("a")):
        t.create(thing, "managers!")
    t.patch(SVC + "/a", "[{op: remove, path: /spec/ipFamilyPolicy}]", "spec.ipFamilyPolicy managers!", JSON_PATCH)


@case
def an_applied_zero_has_an_owner(t):
    t.apply("ann", sts("a", "spec: {minReadySeconds: 0}"))
    t.apply("bob", sts("a", "spec: {minReadySeconds: 3}"))


@case
def a_scale_takes_no_replicas_without_an_owner(t):
    t.apply("ann", sts("a", "spec: {replicas: null}"))
    t.patch(STS + "/a/scale", "spec: {replicas: 2}")
    t.apply("ann", sts("a"), "spec.replicas")


@case
def a_scale_has_a_table(t):
    t.make(sts("a"))
    t.get(STS + "/a/scale", "columns rows[0].cells[0] rows[0].cells[1]", headers=TABLE)


@case
def a_watch_from_a_creation_does_not_add_its_object(t):
    made = t.make(deploy("a"))
    t.change(DEPLOY + "/a", labelled("{team: red}"))
    t.watch(DEPLOY, f"resourceVersion={made.rv}").take(1)
