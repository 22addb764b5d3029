"""Events that clients write, in both of their forms."""

from kit import EVENT, NEW_EVENT, STRATEGIC, case, event, sts

NEW = """{apiVersion: events.k8s.io/v1, kind: Event, metadata: {name: a}, eventTime: '2020-01-01T00:00:00.000000Z', type: Warning,
  reason: Slow, action: Sync, note: took long, reportingController: example.com/op, reportingInstance: op-0,
  regarding: {kind: Pod, namespace: $NS, name: p}}"""


@case
def write_and_count(t):
    t.create(
        event("a", "{count: 1, source: {component: op}, firstTimestamp: '2020-01-01T00:00:00Z'}"),
        "involvedObject reason type count source firstTimestamp",
    )
    t.patch(EVENT + "/a", "{count: 2, lastTimestamp: '2020-01-01T00:00:05Z'}", "count lastTimestamp", STRATEGIC)


@case
def found_by_their_object(t):
    t.make(event("a"), event("b", "{involvedObject: {name: q, uid: u}, type: Warning}"))
    for selector in (
        "involvedObject.name=p,involvedObject.namespace=$NS,involvedObject.kind=Pod",
        "involvedObject.uid=u",
        "type=Warning",
    ):
        t.get(f"{EVENT}?fieldSelector={selector}", "items[].metadata.name")


@case
def new_form_is_read_in_the_old(t):
    t.post(NEW_EVENT, NEW, "note regarding eventTime")
    t.note(
        "message",
        t.get(EVENT + "/a", "involvedObject reason action reportingComponent reportingInstance eventTime")["message"]
        == "took long",
    )


@case
def object_in_another_namespace(t):
    t.create(event("a", "involvedObject: {namespace: other}"))


@case
def a_statefulset_tells_what_it_made(t):
    t.create(sts("db", "spec: {replicas: 1}"), "metadata.uid")
    t.until(
        EVENT + "?fieldSelector=involvedObject.kind=StatefulSet,reason=SuccessfulCreate",
        lambda a: a["items"],
        "items[0].type items[0].involvedObject.name items[0].involvedObject.uid items[0].message",
    )
