"""Lists and watches every kind that discovery names, and opens each kind of stream."""

import re

from kubernetes import client, config, dynamic, stream, watch

config.load_kube_config()
core = client.CoreV1Api()
groups = {
    "": core,
    "admissionregistration.k8s.io": client.AdmissionregistrationV1Api(),
    "apps": client.AppsV1Api(),
    "autoscaling": client.AutoscalingV2Api(),
    "batch": client.BatchV1Api(),
    "coordination.k8s.io": client.CoordinationV1Api(),
    "discovery.k8s.io": client.DiscoveryV1Api(),
    "events.k8s.io": client.EventsV1Api(),
    "networking.k8s.io": client.NetworkingV1Api(),
    "node.k8s.io": client.NodeV1Api(),
    "policy": client.PolicyV1Api(),
    "rbac.authorization.k8s.io": client.RbacAuthorizationV1Api(),
    "scheduling.k8s.io": client.SchedulingV1Api(),
    "storage.k8s.io": client.StorageV1Api(),
}
served = {group.name for group in client.ApisApi().get_api_versions().groups}
without_lists = {
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "holdfast.dev",
}
assert served - set(groups) == without_lists, served
assert client.VersionApi().get_code().major == "1"

labels = {"app": "front"}
template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "pause"}]}}
front = {"metadata": {"name": "front"}, "spec": {"selector": {"matchLabels": labels}, "template": template}}
groups["apps"].create_namespaced_deployment("default", front)
groups["apps"].create_namespaced_daemon_set("default", front)
job = {"spec": {"template": {"spec": {**template["spec"], "restartPolicy": "Never"}}}}
groups["batch"].create_namespaced_job("default", {"metadata": {"name": "once"}, **job})
yearly = {"metadata": {"name": "yearly"}, "spec": {"schedule": "@yearly", "jobTemplate": job}}
groups["batch"].create_namespaced_cron_job("default", yearly)
groups["coordination.k8s.io"].create_namespaced_lease("default", {"metadata": {"name": "front"}})

empty = set()
for api in groups.values():
    for resource in api.get_api_resources().resources:
        if "list" not in resource.verbs:
            continue
        words = re.sub(r"(?<!^)([A-Z][a-z])", r"_\1", resource.kind).lower()
        call = getattr(api, f"list_{words}_for_all_namespaces" if resource.namespaced else f"list_{words}")
        listed = {item.metadata.uid for item in call().items}
        if not listed:
            empty.add(resource.kind)
            continue
        for event in watch.Watch().stream(call, timeout_seconds=50):
            listed.discard(event["object"].metadata.uid)
            if not listed:
                break
        assert not listed, resource.kind
# Only roles, webhooks, the kinds of CSI and kinds that are stored without an effect have no object here.
stored = {"CSIDriver", "CSINode"}
stored |= {"ClusterRole", "ClusterRoleBinding", "HorizontalPodAutoscaler", "Ingress", "IngressClass"}
stored |= {"LimitRange", "NetworkPolicy", "PodTemplate", "PriorityClass", "ReplicationController", "ResourceQuota"}
stored |= {"Role", "RoleBinding", "RuntimeClass", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"}
webhooks = {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"}
assert empty <= stored | webhooks, empty - stored

pods = dynamic.DynamicClient(client.ApiClient()).resources.get(api_version="v1", kind="Pod")
assert len(pods.get(namespace="default", label_selector="app=shop").items) == 2
assert groups["apps"].read_namespaced_stateful_set_scale("shop", "default").status.selector == "app=shop"
assert "tick 1" in core.read_namespaced_pod_log("shop-0", "default", container="clock")

shell = stream.stream(
    core.connect_get_namespaced_pod_exec,
    "shop-0",
    "default",
    container="clock",
    command=["sh", "-c", "read word; echo got $word; exit 3"],
    stdin=True,
    stdout=True,
    _preload_content=False,
)
shell.write_stdin("hello\n")
shell.run_forever(timeout=50)
assert (shell.read_stdout(), shell.returncode) == ("got hello\n", 3)

forward = stream.portforward(core.connect_get_namespaced_pod_portforward, "shop-0", "default", ports="8080")
connection = forward.socket(8080)
connection.settimeout(50)
connection.sendall(b"GET /door HTTP/1.0\r\n\r\n")
answer = b"".join(iter(lambda: connection.recv(4096), b""))
assert answer.endswith(b"open\n"), answer
assert forward.error(8080) is None
