"""scale, status and eviction, and what controllers make of a workload before any pod runs."""

from kit import CM, DEPLOY, PDB, POD, REVISION, STRATEGIC, STS, case, cm, deploy, labelled, pdb, pod, sts

SCALE = "kind apiVersion metadata.name metadata.namespace metadata.uid spec status.selector"
MEMBER = labelled("{app: db}")


def scale(replicas, **metadata):
    return {
        "apiVersion": "autoscaling/v1",
        "kind": "Scale",
        "metadata": {"name": "db", **metadata},
        "spec": {"replicas": replicas},
    }


def evict(t, name, **options):
    return t.post(
        f"{POD}/{name}/eviction",
        {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}, "deleteOptions": options},
    )


def budget_has_counted(t, healthy):
    return t.wait(PDB + "/a", lambda a: a["status.observedGeneration"] == 1 and a["status.currentHealthy"] == healthy)


@case
def read_scale(t):
    t.create(sts("db"), "metadata.uid")
    t.get(STS + "/db/scale", SCALE + " status.replicas")


@case
def write_scale(t):
    t.make(sts("db"))
    t.put(STS + "/db/scale", scale(2), SCALE)
    t.patch(STS + "/db/scale", "spec: {replicas: 3}", "spec")
    t.patch(STS + "/db/scale", "{spec: {replicas: 1}, status: {replicas: 0}}", "spec", STRATEGIC)
    t.get(STS + "/db", "spec.replicas metadata.generation")


@case
def refused_scale(t):
    old = t.make(sts("db"))
    t.change(STS + "/db", labelled("{x: a}"))
    t.put(STS + "/db/scale", scale(1, resourceVersion=old.rv))
    t.put(STS + "/db/scale", scale(-1))


@case
def status_and_spec_are_written_apart(t):
    t.make(sts("db"))
    both = "{spec: {minReadySeconds: %d}, status: {conditions: [{type: %s, status: 'True'}]}}"
    see = (
        "spec.minReadySeconds status.conditions[type=One].status status.conditions[type=Two].status metadata.generation"
    )
    t.patch(STS + "/db", both % (1, "One"), see)
    t.patch(STS + "/db/status", both % (2, "Two"), see)


@case
def labels_of_a_pod_through_status(t):
    t.make(pod("a"))
    t.patch(
        POD + "/a/status", "metadata: {labels: {x: a}, annotations: {x: a}}", "metadata.labels.x metadata.annotations.x"
    )


@case
def no_such_subresource(t):
    t.make(cm("a"))
    for name in ("status", "scale"):
        t.note(name, t.ask("GET", f"{CM}/a/{name}").code)


@case
def eviction(t):
    t.make(pod("a"))
    evict(t, "a", dryRun=["All"])
    evict(t, "a", preconditions={"uid": "another"})
    evict(t, "a")
    t.get(POD + "/a")
    evict(t, "a")


@case
def eviction_against_a_budget(t):
    t.make(pod("a", MEMBER), pdb("a"))
    t.change(POD + "/a/status", "status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}")
    budget_has_counted(t, 1)
    t.get(
        PDB + "/a",
        "status.disruptionsAllowed status.desiredHealthy status.expectedPods status.conditions[type=DisruptionAllowed].reason",
    )
    evict(t, "a")
    t.get(POD + "/a", "metadata.deletionTimestamp")


@case
def first_pod_of_a_statefulset(t):
    t.create(sts("db", "spec: {replicas: 2}"), "metadata.uid")
    first = t.until(
        POD + "/db-0",
        lambda a: a.code == 200,
        "metadata.ownerReferences metadata.labels.app spec.hostname spec.subdomain "
        "metadata.labels[statefulset.kubernetes.io/pod-name] metadata.labels[apps.kubernetes.io/pod-index]",
    )
    status = t.until(
        STS + "/db",
        lambda a: a["status.replicas"] == 1,
        "status.observedGeneration status.readyReplicas status.availableReplicas",
    )
    t.note(
        "the pod names the revision",
        first["metadata.labels[controller-revision-hash]"] == status["status.updateRevision"],
    )
    t.get(POD + "/db-1")


@case
def revisions(t):
    t.create(sts("db"), "metadata.uid")
    t.until(
        REVISION,
        lambda a: a["items"],
        "items[].revision items[].metadata.labels.app items[].metadata.ownerReferences "
        "items[].data.spec.template[$patch] items[].data.spec.template.spec.containers[0].image",
    )


@case
def replica_set_of_a_deployment(t):
    t.create(deploy("web", "spec: {replicas: 1}"), "metadata.uid")
    t.until(POD, lambda a: a["items"], "items[].metadata.ownerReferences[0].kind items[].metadata.labels.app")
    t.until(
        DEPLOY + "/web",
        lambda a: a["status.replicas"] == 1,
        "status.updatedReplicas status.unavailableReplicas "
        "status.conditions[type=Available].status metadata.annotations[deployment.kubernetes.io/revision]",
    )
