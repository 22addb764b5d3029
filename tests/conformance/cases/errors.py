"""Refusals that do not depend on the kind, and the forms in which a body may come."""

from kit import CM, NAMESPACE, SECRET, STRATEGIC, STS, case, cm, pb, protobuf, secret, sts


@case
def not_found(t):
    t.get(CM + "/none", "media")
    t.get(STS + "/none")


@case
def unknown_paths(t):
    for path in ("/api/v1/nothings", "/apis/apps/v9/statefulsets", "/apis/none.example.com/v1"):
        t.note(path, t.ask("GET", path).code)


@case
def already_exists(t):
    t.make(sts("db"))
    t.create(sts("db"))


@case
def missing_namespace(t):
    t.post(NAMESPACE + "/no-$NS/configmaps", cm("a"))
    t.get(NAMESPACE + "/no-$NS/configmaps", "items")
    t.get(NAMESPACE + "/no-$NS/configmaps/a")


@case
def truth_in_queries(t):
    for word in ("false", "False", "0"):
        t.get(f"{SECRET}?&watch={word}", "kind")
    t.make(secret("a"))
    for word in ("True", "1", ""):
        t.get(f"{SECRET}?watch={word}&timeoutSeconds=2", "type")


@case
def method_not_allowed(t):
    t.make(cm("a"))
    t.post(CM + "/a", cm("a"))
    t.put(CM, cm("a"))


@case
def broken_bodies(t):
    t.post(CM, b'{"metadata": ')
    t.create(cm("a", "data: {k: 1}"))
    t.create(sts("db", "spec: {replicas: two}"))


@case
def body_and_path_disagree(t):
    t.make(cm("a"))
    t.put(CM + "/a", cm("b"))
    t.create(cm("c", "metadata: {namespace: other}"))


@case
def media_types(t):
    t.post(CM, cm("a"), media="text/plain")
    t.get(CM, headers={"Accept": "text/csv"})
    t.post(
        CM, b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\ndata: {k: v}\n", "data", media="application/yaml"
    )


@case
def kind_and_media_type_may_be_left_out(t):
    t.post(CM, "metadata: {name: a}", "kind apiVersion", media=None)


@case
def unknown_field(t):
    t.create(sts("a", "spec: {fooBar: 1}"), query="?fieldValidation=Strict")
    t.create(sts("b", "spec: {fooBar: 1, barFoo: 1}"), "warnings spec.fooBar")
    t.create(sts("c", "spec: {fooBar: 1}"), "warnings spec.fooBar", "?fieldValidation=Ignore")


@case
def unknown_field_in_a_patch(t):
    t.make(cm("a"))
    t.patch(CM + "/a?fieldValidation=Strict", "fooBar: 1")
    t.patch(CM + "/a?fieldValidation=Strict", "fooBar: 1", media=STRATEGIC)
    t.patch(CM + "/a", "fooBar: 1", "warnings fooBar")


@case
def bad_options(t):
    t.create(cm("a"), query="?dryRun=Yes")
    t.create(cm("a"), query="?fieldValidation=Loose")
    t.get(CM + "?limit=many")


@case
def protobuf_configmap(t):
    meta = pb((1, "a"), (2, ""), (3, ""), (7, 0), (8, b""), (11, pb((1, "x"), (2, "y"))))
    t.post(
        CM,
        see="metadata.labels! metadata.generateName data! binaryData!",
        **protobuf("v1", "ConfigMap", (1, meta), (2, pb((1, "k"), (2, "v"))), (3, pb((1, "b"), (2, b"\xff\0")))),
    )


@case
def protobuf_delete_options(t):
    made = t.make(cm("a"))
    t.delete(CM + "/a", **protobuf("v1", "DeleteOptions", (2, pb((1, "another")))))
    t.delete(CM + "/a", **protobuf("v1", "DeleteOptions", (2, pb((1, made.uid))), (4, "Background")))


@case
def protobuf_zeros_and_wrappers(t):
    label = pb((1, "app"), (2, "db"))
    container = pb(
        (1, "main"),
        (2, "example.com/app:1"),
        (5, ""),
        (16, 0),
        (6, pb((1, ""), (2, 0), (3, 80), (4, ""))),
        (8, pb((1, pb((1, "memory"), (2, pb((1, "64Mi"))))))),
        (11, pb((1, pb((3, pb((1, pb((1, 0), (2, 80), (3, ""))), (2, ""))))), (4, 0))),
    )
    spec = pb(
        (1, 0),
        (2, pb((1, label))),
        (3, pb((1, pb((11, label))), (2, pb((2, container), (3, ""), (11, 0))))),
        (5, "db"),
        (6, ""),
        (9, 0),
    )
    t.post(
        STS,
        see="spec.replicas spec.minReadySeconds spec.podManagementPolicy spec.template.spec.hostNetwork "
        "spec.template.spec.containers[0].ports! spec.template.spec.containers[0].resources "
        "spec.template.spec.containers[0].readinessProbe",
        **protobuf("apps/v1", "StatefulSet", (1, pb((1, "db"))), (2, spec)),
    )


@case
def protobuf_field_of_a_newer_client(t):
    t.post(
        CM + "?fieldValidation=Strict",
        see="data",
        **protobuf("v1", "ConfigMap", (1, pb((1, "a"))), (2, pb((1, "k"), (2, "v"))), (99, "")),
    )
