"""Deployments, replica sets and stateful sets: what their controllers do before any pod runs."""

from kit import DEPLOY, POD, REPLICA_SET, STS, case, deploy, in_template, labelled, pod, replica_set, sts

NUMBER = "metadata.annotations[deployment.kubernetes.io/revision]"
NEWER = in_template("containers: [{name: main, image: 'example.com/app:2'}]")


def at_revision(t, number):
    return t.wait(DEPLOY + "/web", lambda a: a[NUMBER] == number)


@case
def revision_survives_a_replacement(t):
    t.make(deploy("web"))
    at_revision(t, "1")
    t.put(DEPLOY + "/web", deploy("web"))
    at_revision(t, "1")
    t.get(REPLICA_SET, f"items[].{NUMBER} items[].metadata.ownerReferences[0].controller items[].spec.replicas")


@case
def a_former_template_takes_its_replica_set_again(t):
    t.make(deploy("web"))
    for number, thing in (("1", deploy("web", NEWER)), ("2", deploy("web"))):
        at_revision(t, number)
        t.must("PUT", DEPLOY + "/web", thing)
    at_revision(t, "3")
    t.note("revisions", sorted(t.get(REPLICA_SET)[f"items[].{NUMBER}"]))


@case
def a_paused_deployment_makes_no_replica_set(t):
    t.make(deploy("web", "spec: {paused: true}"))
    reason = "status.conditions[type=Progressing].reason"
    t.until(DEPLOY + "/web", lambda a: a[reason], f"{reason} status.conditions[type=Progressing].status")
    t.get(REPLICA_SET, "items")


@case
def scale_of_a_deployment(t):
    t.make(deploy("web"))
    t.patch(DEPLOY + "/web/scale", "spec: {replicas: 2}", "kind spec status.selector")
    t.until(
        REPLICA_SET,
        lambda a: a["items[0].status.replicas"] == 2,
        "items[].spec.replicas items[].status.fullyLabeledReplicas",
    )


@case
def strategies(t):
    t.create(deploy("a", "spec: {strategy: {type: Recreate}}"), "spec.strategy!")
    t.create(deploy("b", "spec: {strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 0}}}"))
    t.make(deploy("c"))
    t.patch(DEPLOY + "/c", "spec: {strategy: {type: Recreate}}")


@case
def the_selector_of_a_deployment_is_fixed(t):
    t.make(deploy("web"))
    t.patch(DEPLOY + "/web", "spec: {selector: {matchLabels: {x: a}}, template: {metadata: {labels: {x: a}}}}")


@case
def an_orphaned_replica_set_is_adopted(t):
    t.make(deploy("web"))
    first = t.wait(REPLICA_SET, lambda a: a["items"])
    t.must("DELETE", DEPLOY + "/web", "propagationPolicy: Orphan")
    t.gone(DEPLOY + "/web")
    t.get(REPLICA_SET, "items[].metadata.ownerReferences")
    t.create(deploy("web"), "metadata.uid")
    again = t.until(
        REPLICA_SET, lambda a: a["items[0].metadata.ownerReferences"], "items[].metadata.ownerReferences[].uid"
    )
    t.note("the same one", again["items[].metadata.uid"] == first["items[].metadata.uid"])


@case
def a_replica_set_adopts_and_releases_by_labels(t):
    t.make(pod("a", labelled("{app: db}")), replica_set("web", "spec: {replicas: 2}"))
    t.until(POD + "/a", lambda a: a["metadata.ownerReferences"], "metadata.ownerReferences")
    t.change(POD + "/a", labelled("{app: other}"))
    t.until(POD + "/a", lambda a: not a["metadata.ownerReferences"])
    t.until(POD + "?labelSelector=app=db", lambda a: len(a["items"]) == 2, "items[].metadata.generateName")


@case
def orphaned_pods_of_a_statefulset_are_adopted(t):
    t.make(sts("db", "spec: {replicas: 1}"))
    t.until(POD + "/db-0", lambda a: a.code == 200, "metadata.uid")
    t.must("DELETE", STS + "/db", "propagationPolicy: Orphan")
    t.gone(STS + "/db")
    t.get(POD + "/db-0", "metadata.uid metadata.ownerReferences")
    t.create(sts("db", "spec: {replicas: 1}"), "metadata.uid")
    t.until(POD + "/db-0", lambda a: a["metadata.ownerReferences"], "metadata.uid metadata.ownerReferences")


@case
def a_pod_of_a_deployment_is_replaced_by_itself(t):
    t.make(deploy("web", "spec: {replicas: 1}"))
    path = f"{POD}/{t.wait(POD, lambda a: a['items'])['items[0].metadata.name']}"
    body = t.must("GET", path).body
    body["metadata"]["labels"]["x"] = "a"
    del body["metadata"]["resourceVersion"]
    t.keep("PUT", POD, t.ask("PUT", path, body), "metadata.labels.x metadata.ownerReferences[].kind")
