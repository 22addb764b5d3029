"""Admission webhooks. The runner serves them on 127.0.0.1, so the server must run on the same machine."""

import base64
import json

from kit import JSON_PATCH, POD, SA, SECRET, STS, case, cm, labelled, overlay, parsed, pick, pod, sa, secret, sts

CONFIG = "/apis/admissionregistration.k8s.io/v1/%swebhookconfigurations"


def configuration(client, operations="[CREATE]", resources="[secrets]", more="{}"):
    return {
        "metadata": {"name": "hook-$NS"},
        "webhooks": [
            overlay(
                {
                    "name": "hook.example.com",
                    "clientConfig": client,
                    "admissionReviewVersions": ["v1"],
                    "sideEffects": "None",
                    "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "$NS"}},
                    "rules": [
                        {
                            "apiGroups": ["*"],
                            "apiVersions": ["*"],
                            "operations": parsed(operations),
                            "resources": parsed(resources),
                        }
                    ],
                },
                parsed(more),
            )
        ],
    }


def install(t, kind, answer, *where, **more):
    """Waits until it is in force: a second hook of the same configuration refuses a probe. Gives the requests that came."""
    requests = []
    body = configuration(t.hook(lambda request: requests.append(request) or answer(request)), *where, **more)
    probe = configuration(
        t.hook(lambda _: deny(code=418)),
        resources="[serviceaccounts]",
        more={"name": "probe.example.com", "objectSelector": {"matchLabels": {"probe": kind}}},
    )
    t.must("POST", CONFIG % kind, {**body, "webhooks": body["webhooks"] + probe["webhooks"]})
    t.wait(SA + "?dryRun=All", lambda a: a.code == 418, "POST", sa("probe", labelled({"probe": kind})))
    return requests


def allow(_=None, **more):
    return {"allowed": True, **more}


def deny(_=None, **status):
    return {"allowed": False, "status": {"message": "not today", **status}}


def patching(operations):
    return lambda _: allow(
        patchType="JSONPatch", patch=base64.b64encode(json.dumps(parsed(operations)).encode()).decode()
    )


@case
def defaults_of_a_configuration(t):
    t.post(
        CONFIG % "mutating" + "?dryRun=All",
        configuration(t.hook(allow)),
        " ".join(
            f"webhooks[0].{key}"
            for key in ("failurePolicy", "matchPolicy", "timeoutSeconds", "reinvocationPolicy", "rules")
        ),
    )


@case
def denial(t):
    install(t, "validating", deny)
    t.note("the hook's own message", "not today" in t.create(secret("a"))["message"])
    t.get(SECRET + "/a")
    t.create(cm("a"))


@case
def what_a_hook_is_sent(t):
    requests = install(t, "validating", allow, "[CREATE, UPDATE, DELETE]")
    t.create(secret("a", labelled("{x: '1'}")))
    t.patch(SECRET + "/a", labelled("{x: '2'}"))
    t.delete(SECRET + "/a?dryRun=All")
    for operation in ("CREATE", "UPDATE", "DELETE"):
        t.look(
            "what the hook was sent",
            pick(requests, f"[operation={operation}]"),
            "kind resource name namespace dryRun options.kind object.type object.metadata.labels oldObject.metadata.labels",
        )
    t.note("names the user", bool(pick(requests, "[0].userInfo.username")))


@case
def only_a_validating_hook_sees_the_next_generation(t):
    sent = {kind: install(t, kind, allow, "[CREATE, UPDATE]", "[statefulsets]") for kind in ("mutating", "validating")}
    t.make(sts("a", "spec: {replicas: 0}"))
    t.change(STS + "/a", "spec: {minReadySeconds: 1}")
    t.change(STS + "/a", labelled("{x: '1'}"))
    for kind, requests in sent.items():
        # A write that meets the controller's is admitted again.
        generations = {
            f"{one['operation']} {pick(one, 'oldObject.metadata.generation')} {pick(one, 'object.metadata.generation')}"
            for one in requests
        }
        t.note(kind, sorted(generations))


@case
def mutation(t):
    install(t, "mutating", patching("[{op: add, path: /metadata/labels, value: {added: by-hook}}]"))
    t.create(secret("a"), "metadata.labels!")
    t.get(SECRET + "/a", "metadata.labels!")


@case
def defaults_follow_a_mutation(t):
    install(
        t,
        "mutating",
        patching("[{op: add, path: /spec/containers/-, value: {name: side, image: 'side:1'}}]"),
        resources="[pods]",
    )
    t.create(pod("a"), "spec.containers[].name spec.containers[].imagePullPolicy")


@case
def mutating_comes_before_validating(t):
    install(t, "mutating", patching("[{op: add, path: /metadata/labels, value: {added: by-hook}}]"))
    requests = install(t, "validating", lambda _: allow(warnings=["be careful"]))
    t.create(secret("a"), "warnings")
    t.look("what the hook was sent", requests[0], "object.metadata.labels")


@case
def failure_policy(t):
    install(t, "validating", lambda _: allow(uid="of another request"))
    t.create(secret("a"))
    t.must(
        "PATCH",
        CONFIG % "validating" + "/hook-$NS",
        "[{op: add, path: /webhooks/0/failurePolicy, value: Ignore}]",
        media=JSON_PATCH,
    )
    t.keep("POST", SECRET, t.wait(SECRET, lambda a: a.code != 500, "POST", secret("a")))


@case
def object_selector(t):
    install(t, "validating", deny, more="objectSelector: {matchLabels: {checked: 'true'}}")
    t.create(secret("a"))
    t.create(secret("b", labelled("{checked: 'true'}")))


@case
def an_eviction_lacks_the_labels_of_its_pod(t):
    install(t, "validating", deny, resources="[pods/eviction]", more="objectSelector: {matchLabels: {app: db}}")
    t.make(pod("a", labelled("{app: db}")))
    t.post(POD + "/a/eviction", "{apiVersion: policy/v1, kind: Eviction, metadata: {name: a}}")


@case
def match_conditions(t):
    expression = "request.operation == 'CREATE' && oldObject == null && object.metadata.labels.team == 'red'"
    install(t, "validating", deny, more={"matchConditions": [{"name": "red", "expression": expression}]})
    t.create(secret("a", labelled("{team: red}")))
    t.create(secret("b", labelled("{team: blue}")))
    t.create(secret("c"))
