"""Roles, service account tokens and reviews."""

from kit import (
    BINDING,
    CM,
    NAMESPACE,
    POD,
    SA,
    SECRET,
    STS,
    binding,
    case,
    cluster_binding,
    cluster_role,
    cm,
    parsed,
    pod,
    role,
    sa,
)

AUTHN, AUTHZ = "/apis/authentication.k8s.io/v1", "/apis/authorization.k8s.io/v1"
READER = "[{apiGroups: [''], resources: [configmaps], verbs: [get, list]}]"


def bound_to(kind, name, account):
    return f"{{roleRef: {{kind: {kind}, name: {name}}}, subjects: [{{kind: ServiceAccount, name: {account}, namespace: $NS}}]}}"


def token_for(t, account, spec):
    return t.post(
        f"{SA}/{account}/token",
        {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": parsed(spec)},
        "kind spec.expirationSeconds status.token status.expirationTimestamp",
    )["status.token"]


@case
def unknown_token(t):
    t.get(NAMESPACE, token="nonsense")


@case
def no_rights(t):
    token = t.account("app")
    t.get(CM, token=token)
    t.get(STS + "/none", token=token)
    for path in ("/version", "/api", "/apis/apps/v1", "/openapi/v3"):
        t.get(path, token=token)


@case
def verbs_resources_and_namespaces(t):
    token = t.account("app", READER)
    t.get(CM, token=token)
    t.get(CM + "/none", token=token)
    t.create(cm("a"), token=token)
    t.watch(CM, token=token)
    t.get(SECRET, token=token)
    t.get("/api/v1/configmaps", token=token)


@case
def resource_names(t):
    t.make(cm("a"), cm("b"))
    token = t.account("app", "[{apiGroups: [''], resources: [configmaps], resourceNames: [a], verbs: [get, list]}]")
    for path in ("/a", "/b", "", "?fieldSelector=metadata.name=a"):
        t.get(CM + path, token=token)


@case
def cluster_role_in_one_namespace_then_in_all(t):
    token = t.account("app")
    t.make(
        cluster_role("r-$NS", "rules: [{apiGroups: ['*'], resources: [configmaps], verbs: ['*']}]"),
        binding("b", bound_to("ClusterRole", "r-$NS", "app")),
    )
    t.until(CM, lambda a: a.code == 200, token=token)
    t.get("/api/v1/configmaps?limit=1", token=token)
    t.make(cluster_binding("b-$NS", bound_to("ClusterRole", "r-$NS", "app")))
    t.until("/api/v1/configmaps?limit=1", lambda a: a.code == 200, token=token)


@case
def built_in_role_view(t):
    token = t.account("app")
    t.make(binding("b", bound_to("ClusterRole", "view", "app")))
    t.until(STS, lambda a: a.code == 200, token=token)
    t.get(SECRET, token=token)
    t.create(cm("a"), token=token)


@case
def nobody_grants_more_than_they_have(t):
    token = t.account(
        "app",
        "[{apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: [create]}, " + READER[1:],
    )
    t.create(role("same", "rules: " + READER), token=token)
    t.create(role("more", "rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]"), token=token)
    t.create(binding("more", bound_to("ClusterRole", "cluster-admin", "app")), token=token)


@case
def bindings(t):
    t.create(
        binding(
            "b", "{roleRef: {kind: Role, name: r}, subjects: [{kind: User, name: u}, {kind: ServiceAccount, name: s}]}"
        ),
        "roleRef subjects",
    )
    t.patch(BINDING + "/b", "roleRef: {name: other}")
    t.create(role("r", "rules: [{apiGroups: [''], resources: [pods]}]"))


@case
def who_am_i(t):
    t.post(
        AUTHN + "/selfsubjectreviews",
        "{apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}",
        "status.userInfo.username status.userInfo.groups",
        token=t.account("app"),
    )


@case
def can_i(t):
    token = t.account("app", READER)
    for verb in ("get", "delete"):
        t.post(
            AUTHZ + "/selfsubjectaccessreviews",
            f"spec: {{resourceAttributes: {{namespace: $NS, verb: {verb}, resource: configmaps}}}}",
            "kind status.allowed",
            token=token,
        )
    rules = t.post(AUTHZ + "/selfsubjectrulesreviews", "spec: {namespace: $NS}", "status.incomplete", token=token)
    t.note(
        "rules for config maps", [rule for rule in rules["status.resourceRules"] if "configmaps" in rule["resources"]]
    )


@case
def token_request_and_review(t):
    t.create(sa("app"), "metadata.uid")
    token = token_for(t, "app", "{}")
    t.post(
        AUTHN + "/tokenreviews",
        {"spec": {"token": token}},
        "status.authenticated status.user.username status.user.uid status.user.groups",
    )
    t.note("nonsense", bool(t.post(AUTHN + "/tokenreviews", "spec: {token: nonsense}")["status.authenticated"]))
    token_for(t, "app", "expirationSeconds: 60")
    token_for(t, "none", "{}")


@case
def token_ends_with_its_pod(t):
    t.make(pod("a"))
    token = token_for(t, "default", "boundObjectRef: {apiVersion: v1, kind: Pod, name: a}")
    t.get("/api", token=token)
    t.must("DELETE", POD + "/a")
    t.until(
        "/api", lambda a: a.code != 200, token=token, slow=2
    )  # The real server remembers a good token for 10 seconds.


@case
def impersonation(t):
    token = t.account("app", READER)
    as_app = {"Impersonate-User": "system:serviceaccount:$NS:app"}
    t.get(CM, headers=as_app)
    t.get(SECRET, headers=as_app)
    t.get(CM, headers={"Impersonate-User": "somebody"}, token=token)
