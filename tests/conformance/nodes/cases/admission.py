"""The pods that the API server refuses or changes."""

from api import Json, wait
from kit import Run, case
from manifests import container, pod

LIMITS: Json = {"limits": {"memory": "64Mi"}}
RESTRICTED: Json = {
    "runAsNonRoot": True,
    "runAsUser": 1001,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


def enforce(t: Run, level: str) -> None:
    labels = {"pod-security.kubernetes.io/enforce": level}
    t.api.expect_success("PATCH", f"/api/v1/namespaces/{t.ns}", {"metadata": {"labels": labels}})


def see_codes(t: Run, specs: dict[str, Json]) -> None:
    """The first pod must be allowed and the second refused, which shows when the API server knows the rules."""
    (_, first), *others = specs.items()
    wait("a refusal", lambda: t.attempt(others[0][1], query="?dryRun=All") == 403)
    wait("the first pod", lambda: t.attempt(first) == 201)
    for number, (name, spec) in enumerate(others):
        t.see(name, t.attempt(spec, f"other-{number}"))


@case
def restricted_namespace(t: Run) -> None:
    enforce(t, "restricted")
    without = {
        f"without {field}": pod(container(securityContext={k: v for k, v in RESTRICTED.items() if k != field}))
        for field in RESTRICTED
    }
    allowed = container(securityContext=RESTRICTED)
    with_init = pod(allowed, initContainers=[container("true", "chown")])
    see_codes(t, {"allowed": pod(allowed), "root": pod(), "a root init container": with_init, **without})


@case
def baseline_namespace(t: Run) -> None:
    enforce(t, "baseline")

    def adding(capability: str) -> Json:
        return pod(container(securityContext={"capabilities": {"add": [capability]}}))

    specs = {
        "root": pod(),
        "hostPath": pod(volumes={"host": {"hostPath": {"path": "/tmp"}}}),
        "CHOWN": adding("CHOWN"),
        "IPC_LOCK": adding("IPC_LOCK"),
    }
    see_codes(t, specs)


@case
def quota(t: Run) -> None:
    t.create("resourcequotas", "quota", spec={"hard": {"limits.memory": "160Mi"}})
    limited = container(resources=LIMITS)
    specs = {
        "first": pod(limited),
        "an init container without limits": pod(limited, initContainers=[container("true", "init")]),
        "second": pod(limited),
        "too large": pod(container(resources={"limits": {"memory": "200Mi"}})),
    }
    see_codes(t, specs)


@case
def limit_range(t: Run) -> None:
    limit = {"type": "Container", "default": {"memory": "48Mi"}, "max": {"memory": "60Mi"}}
    t.create("limitranges", "range", spec={"limits": [limit]})
    see_codes(t, {"without limits": pod(), "above the maximum": pod(container(resources=LIMITS))})
    t.see("resources", t.get()["spec"]["containers"][0]["resources"])


@case
def missing_account_or_priority_class(t: Run) -> None:
    specs = {
        "plain": pod(),
        "account": pod(serviceAccountName="absent"),
        "priority class": pod(priorityClassName="absent"),
        "built-in priority class": pod(priorityClassName="system-cluster-critical"),
    }
    see_codes(t, specs)


@case
def set_waits_for_its_account(t: Run) -> None:
    t.workload("statefulsets", "db", pod(serviceAccountName="late"))
    t.start(pod())
    t.see("pods without the account", len(t.pods("db")))
    t.create("serviceaccounts", "late")
    t.see("its account", t.ready("db-0")["spec"]["serviceAccountName"])
