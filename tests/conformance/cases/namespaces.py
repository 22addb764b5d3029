"""What a namespace begins with, and how it ends."""

from kit import CM, NAMESPACE, SA, STS, case, cm, sts

OWN = NAMESPACE + "/$NS"


@case
def first_contents(t):
    t.until(SA + "/default", lambda a: a.code == 200, "kind secrets")
    root = t.until(CM + "/kube-root-ca.crt", lambda a: a.code == 200)
    t.note("holds a certificate", "BEGIN CERTIFICATE" in root["data[ca.crt]"])


@case
def ends_with_its_contents(t):
    t.make(cm("a"), sts("db"))
    t.delete(OWN, see="kind status.phase metadata.deletionTimestamp spec.finalizers")
    t.gone(OWN, slow=3)
    t.get(CM + "/a")
    t.get(STS, "items")


@case
def contents_can_be_deleted_after_their_namespace(t):
    t.make(cm("a"))
    t.must("DELETE", OWN)
    t.delete(CM + "/a")
    t.gone(OWN, slow=3)


@case
def takes_nothing_new_while_ending(t):
    t.make(cm("a", "metadata: {finalizers: [example.com/hold]}"))
    t.must("DELETE", OWN)
    t.keep("POST", CM, t.wait(CM + "?dryRun=All", lambda a: a.code != 201, "POST", cm("b")))
    t.patch(CM + "/a", "metadata: {finalizers: null}")


@case
def default_cannot_be_deleted(t):
    t.delete(NAMESPACE + "/default?dryRun=All")
