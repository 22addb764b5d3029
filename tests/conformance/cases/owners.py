"""Owner references and the collection of garbage."""

from kit import CM, JOB, POD, PVC, REVISION, SECRET, STS, case, cm, job, owned_by, pvc, secret, sts

HELD = "metadata: {finalizers: [example.com/hold]}"
ENDING = "kind metadata.deletionTimestamp metadata.finalizers"


def collector_has_seen_it_all(t):
    """The collector learns of dependents by a watch. Once a later orphan is gone, it knows the earlier objects."""
    t.make(cm("probe", "metadata: {ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: none, uid: $NS}]}"))
    t.wait(CM + "/probe", lambda a: a.code == 404)


@case
def background(t):
    child = t.make(secret("child", owned_by(t.make(cm("owner")))))
    t.make(cm("grandchild", owned_by(child)))
    t.delete(CM + "/owner")
    t.gone(SECRET + "/child")
    t.gone(CM + "/grandchild")


@case
def orphan(t):
    t.make(cm("child", owned_by(t.make(cm("owner")))))
    collector_has_seen_it_all(t)
    t.delete(CM + "/owner", "propagationPolicy: Orphan", ENDING)
    t.gone(CM + "/owner")
    t.get(CM + "/child", "metadata.ownerReferences")


@case
def foreground(t):
    t.make(cm("child", HELD, owned_by(t.make(cm("owner")), blockOwnerDeletion=True)))
    collector_has_seen_it_all(t)
    t.delete(CM + "/owner?propagationPolicy=Foreground", see=ENDING)
    t.until(CM + "/child", lambda a: a["metadata.deletionTimestamp"], ENDING)
    t.get(CM + "/owner", ENDING)
    t.change(CM + "/child", "metadata: {finalizers: null}")
    t.gone(CM + "/owner")


@case
def two_owners(t):
    t.make(cm("child", owned_by(t.make(cm("one")), t.make(cm("two")))))
    t.must("DELETE", CM + "/one")
    t.until(CM + "/child", lambda a: len(a["metadata.ownerReferences"] or []) < 2, "metadata.ownerReferences[].name")
    t.must("DELETE", CM + "/two")
    t.gone(CM + "/child")


@case
def refused_references(t):
    t.create(cm("a", "metadata: {ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: owner}]}"))
    t.create(cm("a", owned_by(t.make(cm("one")), t.make(cm("two")), controller=True)))


@case
def a_statefulset_takes_its_pods_along(t):
    t.make(sts("db", "spec: {replicas: 1}"))
    t.wait(POD + "/db-0")
    t.delete(STS + "/db")
    t.gone(POD + "/db-0")
    t.until(REVISION, lambda a: not a["items"], "items")


@case
def a_job_orphans_by_default(t):
    t.make(job("a"), job("b"))
    t.delete(JOB + "/a", see=ENDING)
    t.delete(JOB + "/b", "propagationPolicy: Background")


@case
def a_claim_in_no_use_goes(t):
    t.make(pvc("a"))
    t.delete(PVC + "/a", see=ENDING)
    t.gone(PVC + "/a")
