"""Create, update and delete; preconditions and finalizers."""

import re

from kit import CM, ENDPOINTS, POD, STRATEGIC, STS, case, cm, endpoints, labelled, overlay, pod, sa, secret, sts, svc

HELD = "metadata: {finalizers: [example.com/hold]}"
ENDING = "kind metadata.deletionTimestamp metadata.deletionGracePeriodSeconds metadata.finalizers"


@case
def create_and_read(t):
    see = "kind apiVersion metadata.name metadata.namespace metadata.uid metadata.resourceVersion "
    see += "metadata.creationTimestamp data!"
    t.create(cm("a", "data: {k: v}"), see)
    t.get(CM + "/a", see)


@case
def generated_name(t):
    name = t.post(CM, "metadata: {generateName: web-}", "metadata.generateName")["metadata.name"]
    t.note("prefix and five characters", bool(re.fullmatch("web-[a-z0-9]{5}", name)))
    t.post(CM, "metadata: {}")


@case
def server_sets_its_own_fields(t):
    answer = t.create(
        sts(
            "db",
            "{metadata: {uid: mine, generation: 7, creationTimestamp: '2020-01-01T00:00:00Z'}, status: {replicas: 9}}",
        ),
        "metadata.generation metadata.creationTimestamp status.replicas",
    )
    t.note("the uid that was sent is kept", answer.uid == "mine")


@case
def update_with_version(t):
    first = t.create(cm("a", "data: {k: '1'}"), "metadata.resourceVersion metadata.uid")
    t.put(CM + "/a", overlay(first.body, {"data": {"k": "2"}}), "metadata.resourceVersion metadata.uid data")
    t.put(CM + "/a", overlay(first.body, {"data": {"k": "3"}}))
    t.get(CM + "/a", "metadata.resourceVersion data")


@case
def update_without_version_replaces(t):
    t.create(cm("a", "data: {k: '1'}", labelled("{x: a}")), "metadata.uid")
    t.put(CM + "/a", cm("a", "data: {l: '2'}"), "data! metadata.labels metadata.uid metadata.creationTimestamp")


@case
def update_without_change(t):
    first = t.create(cm("a", "data: {k: v}"), "metadata.resourceVersion")
    t.put(CM + "/a", first.body, "metadata.resourceVersion")
    t.patch(CM + "/a", "data: {k: v}", "metadata.resourceVersion")


@case
def generation_counts_changes_of_spec(t):
    t.create(sts("db"), "metadata.generation")
    t.patch(STS + "/db", "metadata: {labels: {x: a}, annotations: {x: a}}", "metadata.generation")
    t.patch(STS + "/db", "spec: {minReadySeconds: 3}", "metadata.generation")


@case
def dry_run(t):
    t.create(cm("a", "data: {k: v}"), "data metadata.uid metadata.resourceVersion", "?dryRun=All")
    t.get(CM + "/a")
    t.create(cm("a", "data: {k: v}"), "metadata.resourceVersion")
    t.patch(CM + "/a?dryRun=All", "data: {k: w}", "data metadata.resourceVersion")
    t.delete(CM + "/a", "dryRun: [All]")
    t.get(CM + "/a", "data metadata.resourceVersion")


@case
def delete_and_create_again(t):
    t.create(cm("a"), "metadata.uid")
    t.delete(CM + "/a")
    t.get(CM + "/a")
    t.create(cm("a"), "metadata.uid")


@case
def what_delete_answers_by_kind(t):
    for thing in (sts("a"), secret("a"), svc("a"), sa("a"), pod("a")):
        t.make(thing)
        t.delete(t.home(thing) + "/a", see="kind")


@case
def delete_preconditions(t):
    old = t.make(cm("a"))
    new = t.change(CM + "/a", "data: {k: v}")
    t.delete(CM + "/a", {"preconditions": {"uid": "another"}})
    t.delete(CM + "/a", {"preconditions": {"resourceVersion": old.rv}})
    t.delete(CM + "/a", {"preconditions": {"resourceVersion": new.rv, "uid": new.uid}})


@case
def finalizer_keeps_the_object(t):
    t.make(cm("a", HELD))
    t.delete(CM + "/a", see=ENDING)
    t.delete(CM + "/a", see=ENDING)
    t.create(cm("a"))
    t.patch(CM + "/a", "data: {k: v}", "data")
    t.patch(CM + "/a", "metadata: {finalizers: null}", "kind")
    t.get(CM + "/a")


@case
def no_new_finalizer_while_ending(t):
    t.make(cm("a", HELD))
    t.must("DELETE", CM + "/a")
    t.patch(CM + "/a", "metadata: {finalizers: [example.com/hold, example.com/more]}")
    t.patch(CM + "/a", "metadata: {deletionTimestamp: null}", ENDING)
    t.change(CM + "/a", "metadata: {finalizers: []}")


@case
def old_orphan_dependents_false(t):
    t.make(cm("a", HELD), cm("b"))
    t.delete(CM + "/a", "orphanDependents: false", "kind")
    t.delete(CM + "/b", "orphanDependents: false", "kind")
    t.change(CM + "/a", "metadata: {finalizers: []}")


@case
def delete_collection(t):
    t.make(cm("a", labelled("{x: a}")), cm("b", labelled("{x: a}")), cm("c", labelled("{x: b}")))
    t.delete(CM + "?labelSelector=x=a", see="kind items[].metadata.name")
    t.get(CM + "?labelSelector=x", "items[].metadata.name")


@case
def pod_without_node_goes_at_once(t):
    t.make(pod("a"))
    t.delete(POD + "/a", see=ENDING)
    t.get(POD + "/a")


@case
def pod_on_a_node_waits(t):
    t.make(pod("a", "spec: {nodeName: absent}"))
    t.delete(POD + "/a", see=ENDING)
    t.delete(POD + "/a?gracePeriodSeconds=60", see=ENDING)
    t.delete(POD + "/a?gracePeriodSeconds=20", see=ENDING)
    t.delete(POD + "/a", "gracePeriodSeconds: 0", "kind")
    t.get(POD + "/a")


@case
def secret_string_data(t):
    t.create(secret("a", "{stringData: {k: new}, data: {k: b2xk, l: b2xk}}"), "type data! stringData")
    t.create(secret("b", "data: {k: 'not base64'}"))


@case
def endpoints_as_a_lock(t):
    first = t.create(endpoints("db", "metadata: {annotations: {leader: a}}"), "subsets")
    take = {
        "metadata": {"resourceVersion": first.rv, "annotations": {"leader": "b"}},
        "subsets": [{"addresses": [{"ip": "192.0.2.1", "hostname": "b"}], "ports": [{"name": "sql", "port": 5432}]}],
    }
    t.patch(ENDPOINTS + "/db", take, "metadata.annotations subsets", STRATEGIC)
    t.patch(ENDPOINTS + "/db", take, media=STRATEGIC)
    t.patch(ENDPOINTS + "/db", "subsets: []", "subsets", STRATEGIC)
