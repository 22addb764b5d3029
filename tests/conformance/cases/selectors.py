"""Label selectors and field selectors."""

from kit import CM, NAMESPACE, POD, SECRET, case, labelled, namespace, pod, secret

NAMES = "items[].metadata.name"


def by_labels(t, *selectors):
    t.make(
        secret("d"),
        secret("a", labelled("{x: a, n: '1'}")),
        secret("c", labelled("{x: c}")),
        secret("b", labelled("{x: b, n: '5'}")),
    )
    for selector in selectors:
        t.get(f"{SECRET}?labelSelector={selector}", NAMES)


@case
def equality(t):
    by_labels(t, "", "x=a", "x==a", "x!=a", "x=")


@case
def sets_and_existence(t):
    by_labels(t, "x in (a,c)", "x notin (a,c)", "n", "!n")


@case
def bad_label_selectors(t):
    for selector in ("x in a", "=a", "x=a b"):
        t.get(f"{SECRET}?labelSelector={selector}")


@case
def name_and_namespace(t):
    t.make(secret("a"), secret("b"))
    t.get(SECRET + "?fieldSelector=metadata.name=a", NAMES)
    t.get(SECRET + "?fieldSelector=metadata.name!=a", NAMES)
    t.get("/api/v1/secrets?fieldSelector=metadata.namespace==$NS", NAMES)


@case
def fields_of_pods(t):
    t.make(pod("a"), pod("b", "spec: {restartPolicy: Never}"))
    for selector in (
        "spec.nodeName=",
        "status.phase=Running",
        "status.phase!=Running,spec.restartPolicy=Never",
        "spec.hostNetwork=false",
    ):
        t.get(f"{POD}?fieldSelector={selector}", NAMES)


@case
def bad_field_selectors(t):
    t.get(CM + "?fieldSelector=data.k=v")
    t.get(POD + "?fieldSelector=spec.nodeName")


@case
def over_all_namespaces(t):
    t.make(secret("z", labelled("{case: $NS}")), namespace("z-$NS"))
    t.must("POST", NAMESPACE + "/z-$NS/secrets", secret("a", labelled("{case: $NS}")))
    t.get("/api/v1/secrets?labelSelector=case=$NS", NAMES + " items[].metadata.namespace")
