"""Rollouts and changes of StatefulSets."""

from api import Json, now, wait
from kit import Run, case, condition, slow
from manifests import claim_spec, container, field_ref, pod, probe

VERSION = [{"name": "VERSION", "valueFrom": field_ref("metadata.annotations['version']")}]
# A pod of the version `bad` never becomes ready.
VERSIONED = pod(container("note $HOSTNAME $VERSION; stay", env=VERSION, readinessProbe=probe('[ "$VERSION" != bad ]')))


def set_version(t: Run, version: str) -> None:
    t.patch("statefulsets", "db", spec={"template": {"metadata": {"annotations": {"version": version}}}})


def replaced(t: Run, old: Json) -> Json:
    def is_new(each: Json) -> bool:
        return each["metadata"]["uid"] != old["metadata"]["uid"] and condition(each, "Ready") == "True"

    return t.until("the successor", is_new, old["metadata"]["name"])


def see_correction(t: Run, policy: str) -> None:
    t.workload("statefulsets", "db", VERSIONED, replicas=2, podManagementPolicy=policy)
    t.ready("db-0")
    t.ready("db-1")
    set_version(t, "bad")
    t.noted("db-1 bad")
    set_version(t, "good")
    deadline = now() + 45
    wait("the correction", lambda: t.times("db-1 good") or now() > deadline)
    heals = bool(t.times("db-1 good"))
    t.see("heals by itself", heals)
    if not heals:
        t.delete("db-1")
    t.noted("db-0 good", limit=120)
    t.see("starts", [text for text in t.texts() if " " in text])


def see_changes(t: Run, changes: dict[str, Json]) -> None:
    claims = [{"metadata": {"name": "data"}, "spec": claim_spec()}]
    for number, (name, spec) in enumerate(changes.items()):
        t.workload("statefulsets", f"db{number}", pod(), replicas=0, volumeClaimTemplates=claims)
        code, _ = t.api.request("PATCH", t.path("statefulsets", f"db{number}"), {"spec": spec})
        t.see(name, code)


@slow
def corrected_rollout_in_order(t: Run) -> None:
    see_correction(t, "OrderedReady")


@slow
def corrected_rollout_in_parallel(t: Run) -> None:
    see_correction(t, "Parallel")


@case
def current_revision_with_on_delete(t: Run) -> None:
    t.workload("statefulsets", "db", VERSIONED, updateStrategy={"type": "OnDelete"})
    old = t.ready("db-0")
    set_version(t, "good")
    wait("the new revision", lambda: t.get("statefulsets", "db")["status"].get("observedGeneration") == 2)
    t.delete("db-0")
    replaced(t, old)

    def updated_status() -> Json | None:
        status: Json = t.get("statefulsets", "db")["status"]
        return status if status.get("updatedReplicas") == status.get("readyReplicas") == 1 else None

    status = wait("the status", updated_status)
    t.see("currentRevision follows", status["currentRevision"] == status["updateRevision"])
    t.see("currentReplicas", status.get("currentReplicas", 0))


@case
def larger_claim_template(t: Run) -> None:
    see_changes(t, {"code": {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim_spec("32Mi")}]}})


@case
def immutable_fields(t: Run) -> None:
    labelled = {"metadata": {"name": "data", "labels": {"a": "b"}}, "spec": claim_spec()}
    changes: dict[str, Json] = {
        "serviceName": {"serviceName": "other"},
        "podManagementPolicy": {"podManagementPolicy": "Parallel"},
        "label of a claim template": {"volumeClaimTemplates": [labelled]},
        "no claim template": {"volumeClaimTemplates": None},
        "minReadySeconds": {"minReadySeconds": 1},
    }
    see_changes(t, changes)


@case
def address_of_the_next_pod(t: Run) -> None:
    t.workload("statefulsets", "db", pod())
    old = t.ready("db-0")
    t.delete("db-0")
    t.see("same address", replaced(t, old)["status"]["podIP"] == old["status"]["podIP"])


@case
def next_pod_waits_for_the_old_one(t: Run) -> None:
    t.workload("statefulsets", "db", pod(container("trap 'sleep 3; note end; exit 0' TERM; note start; idle")))
    t.noted("start")
    t.delete("db-0")
    t.took("end until the next start", t.noted("start", 2) - t.noted("end"), 0.5, 25)


@slow
def unready_pod_blocks_its_successors(t: Run) -> None:
    readiness = probe("test ! -e /tmp/sick", failureThreshold=1)
    t.workload("statefulsets", "db", pod(container(readinessProbe=readiness)), replicas=2)
    t.ready("db-1")
    t.exec("touch /tmp/sick", "db-0")
    t.until("unreadiness", lambda each: condition(each, "Ready") == "False", "db-0")
    t.sleep_until(t.delete("db-1") + 15)
    t.see("db-1 is back", condition(t.get("pods", "db-1"), "Ready") == "True")
