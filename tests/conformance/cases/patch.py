"""JSON patch, merge patch and strategic merge patch."""

from kit import CM, JSON_PATCH, MERGE, STRATEGIC, STS, case, cm, in_template, sts

TWO = in_template(
    "containers: [{name: a, image: i, args: [x, z], env: [{name: A, value: '1'}, {name: B, value: '2'}]}, {name: b, image: i}]"
)
SPEC = "spec.template.spec"


def strategic(t, before, patch, see):
    t.make(sts("db", before))
    t.patch(STS + "/db", in_template(patch), " ".join(f"{SPEC}.{path}" for path in see.split()), STRATEGIC)


@case
def merge_sets_and_removes(t):
    t.make(cm("a", "data: {k: '1', l: '2'}"))
    t.patch(CM + "/a", "data: {k: null, m: '3', absent: null}", "data!")


@case
def merge_replaces_lists(t):
    t.make(sts("db", TWO))
    t.patch(STS + "/db", in_template("containers: [{name: b, image: j}]"), f"{SPEC}.containers[].name")


@case
def version_in_a_patch(t):
    old = t.make(cm("a"))
    for media in (MERGE, STRATEGIC):
        t.change(CM + "/a", {"data": {"k": media}})
        t.patch(CM + "/a", {"metadata": {"resourceVersion": old.rv}, "data": {"k": "late"}}, media=media)


@case
def patch_needs_its_type(t):
    t.make(cm("a"))
    t.patch(CM + "/a", "data: {k: v}", media="application/json")
    t.patch(CM + "/a", b"{", media=MERGE)
    t.patch(CM + "/a", "data: {k: v}", media=JSON_PATCH)


@case
def json_operations(t):
    t.make(cm("a", "data: {k: '1', l: '2', m: '3'}"))
    t.patch(
        CM + "/a",
        "[{op: add, path: /data/n, value: '4'}, {op: replace, path: /data/k, value: '5'}, {op: remove, path: /data/l},"
        " {op: copy, from: /data/k, path: /data/o}, {op: move, from: /data/m, path: /data/p}]",
        "data!",
        JSON_PATCH,
    )


@case
def json_test_is_all_or_nothing(t):
    t.make(cm("a", "data: {k: '1'}"))
    t.patch(CM + "/a", "[{op: add, path: /data/l, value: x}, {op: test, path: /data/k, value: '2'}]", media=JSON_PATCH)
    t.patch(
        CM + "/a", "[{op: test, path: /data/k, value: '1'}, {op: add, path: /data/m, value: x}]", "data!", JSON_PATCH
    )


@case
def json_missing_paths(t):
    t.make(cm("a", "data: {k: v}"))
    t.patch(CM + "/a", "[{op: remove, path: /data/none}]", media=JSON_PATCH)
    t.patch(CM + "/a", "[{op: add, path: /metadata/labels/x, value: a}]", media=JSON_PATCH)
    t.patch(CM + "/a", "[{op: test, path: /metadata/finalizers, value: null}]", media=JSON_PATCH)


@case
def strategic_merges_by_name(t):
    strategic(t, TWO, "containers: [{name: b, image: j}]", "containers[].name containers[].image containers[0].args")


@case
def strategic_puts_new_elements_first(t):
    strategic(t, TWO, "containers: [{name: c, image: j}]", "containers[].name")


@case
def strategic_keeps_the_order_of_the_patch(t):
    strategic(t, TWO, "containers: [{name: b, image: j}, {name: c, image: j}]", "containers[].name")


@case
def strategic_delete(t):
    strategic(t, TWO, "containers: [{name: a, $patch: delete}]", "containers[].name")


@case
def strategic_replace(t):
    t.make(sts("db", TWO))
    t.patch(
        STS + "/db",
        "spec: {template: {$patch: replace, metadata: {labels: {app: db}}, spec: {containers: [{name: c, image: j}]}}}",
        f"{SPEC}.containers[].name {SPEC}.nodeSelector",
        STRATEGIC,
    )


@case
def strategic_order(t):
    strategic(
        t,
        TWO,
        "{$setElementOrder/containers: [{name: b}, {name: c}, {name: a}], containers: [{name: c, image: j}]}",
        "containers[].name",
    )


@case
def strategic_retain_keys(t):
    strategic(
        t,
        in_template("volumes: [{name: v, emptyDir: {}}]"),
        "volumes: [{name: v, $retainKeys: [name, configMap], configMap: {name: c}}]",
        "volumes[0].emptyDir volumes[0].configMap.name",
    )


@case
def strategic_sets_of_words(t):
    t.make(cm("a", "metadata: {finalizers: [example.com/a, example.com/b]}"))
    t.patch(CM + "/a", "metadata: {finalizers: [example.com/c]}", "metadata.finalizers", STRATEGIC)
    t.patch(
        CM + "/a", "metadata: {$deleteFromPrimitiveList/finalizers: [example.com/a]}", "metadata.finalizers", STRATEGIC
    )
    t.patch(CM + "/a", "metadata: {finalizers: null}", "metadata.finalizers", STRATEGIC)


@case
def strategic_replaces_tolerations(t):
    strategic(
        t,
        in_template("tolerations: [{key: a, operator: Exists}]"),
        "tolerations: [{key: b, operator: Exists}]",
        "tolerations",
    )


@case
def patched_result_is_validated(t):
    t.make(sts("db"))
    t.patch(STS + "/db", "spec: {replicas: -1}", media=STRATEGIC)
    t.patch(STS + "/db", "spec: {replicas: two}")
