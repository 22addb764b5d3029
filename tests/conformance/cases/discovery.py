"""What a client learns before its first real request."""

import re

from kit import CM, NAMESPACE, case, cm, labelled, pick

AGGREGATED = {"Accept": "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"}
ENTRY = "responseKind.kind scope singularResource shortNames categories verbs"


def resources(*names):
    return " ".join(
        f"resources[name={name}].{field}"
        for name in names
        for field in ("kind", "namespaced", "singularName", "verbs", "shortNames", "categories")
    )


@case
def server_version(t):
    for path in ("/version", "/version/"):
        answer = t.get(path, "major")
        t.note("gitVersion is a semantic version", bool(re.fullmatch(r"v1\.\d+\.\d+([-+].+)?", answer["gitVersion"])))
    t.note(
        "fields that the Python client insists on",
        [
            key
            for key in (
                "buildDate",
                "compiler",
                "gitCommit",
                "gitTreeState",
                "gitVersion",
                "goVersion",
                "minor",
                "platform",
            )
            if answer[key] is not None
        ],
    )


@case
def health(t):
    for path in ("/healthz", "/livez", "/readyz"):
        t.note("text", t.get(path).text)


@case
def core_versions(t):
    for path in ("/api", "/api/"):
        answer = t.get(path, "kind versions")
    t.note("has serverAddressByClientCIDRs", isinstance(answer["serverAddressByClientCIDRs"], list))


@case
def groups(t):
    t.get("/apis", "kind apiVersion groups[name=apps] groups[name=policy] groups[name=coordination.k8s.io]")


@case
def core_resources(t):
    t.get(
        "/api/v1",
        "kind groupVersion " + resources("pods", "services", "configmaps", "namespaces", "persistentvolumeclaims"),
    )


@case
def subresources(t):
    t.get(
        "/apis/apps/v1",
        "resources[name=statefulsets/scale] resources[name=statefulsets/status] " + resources("statefulsets"),
    )
    t.get(
        "/api/v1",
        "resources[name=pods/eviction] resources[name=pods/log] resources[name=pods/exec] resources[name=pods/status]",
    )


@case
def aggregated_groups(t):
    apps = t.get("/apis", "media kind apiVersion", headers=AGGREGATED)["items[metadata.name=apps].versions[version=v1]"]
    t.look("apps/v1", apps, "freshness")
    t.look(
        "statefulsets",
        pick(apps, "resources[resource=statefulsets]"),
        ENTRY + " subresources[subresource=scale] subresources[subresource=status].verbs",
    )


@case
def openapi_v3(t):
    document = t.must("GET", t.get("/openapi/v3")["paths[apis/apps/v1].serverRelativeURL"])
    patch = document["paths[/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}].patch"]
    t.note("kind of PATCH", patch["x-kubernetes-group-version-kind"])
    t.note("takes fieldValidation", pick(patch, "parameters[name=fieldValidation].in"))


@case
def list_envelope(t):
    t.get(CM + "?labelSelector=none", "media kind apiVersion items")
    t.make(cm("a", labelled("{x: a}")))
    answer = t.get(CM + "?labelSelector=x", "items[].metadata.name")
    t.note("the list has a resourceVersion", answer.rv.isdigit())


@case
def metadata_only(t):
    t.make(cm("a", "data: {k: v}", labelled("{x: a}")))
    t.get(
        CM + "/a",
        "kind apiVersion metadata.name metadata.uid data",
        headers={"Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"},
    )
    t.get(
        CM + "?labelSelector=x",
        "kind apiVersion items[].kind items[].metadata.labels items[].data",
        headers={"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"},
    )


@case
def built_in_objects(t):
    for name in ("default", "kube-system"):
        t.get(f"{NAMESPACE}/{name}", "status.phase")
    t.get(NAMESPACE + "/default/services/kubernetes", "spec.ports[0].port spec.ports[0].name spec.clusterIP")
