"""Lists and watches every kind that discovery names, and opens each kind of stream."""

import re

from kubernetes import client, config, dynamic, stream, watch

config.load_kube_config()
core = client.CoreV1Api()
groups = {
    "": core,
    "apps": client.AppsV1Api(),
    "discovery.k8s.io": client.DiscoveryV1Api(),
    "events.k8s.io": client.EventsV1Api(),
    "policy": client.PolicyV1Api(),
    "storage.k8s.io": client.StorageV1Api(),
}
served = {group.name for group in client.ApisApi().get_api_versions().groups}
assert served - set(groups) == {"authentication.k8s.io", "authorization.k8s.io"}, served
assert client.VersionApi().get_code().major == "1"

for api in groups.values():
    for resource in api.get_api_resources().resources:
        if "list" not in resource.verbs:
            continue
        words = re.sub(r"(?<!^)([A-Z])", r"_\1", resource.kind).lower()
        call = getattr(api, f"list_{words}_for_all_namespaces" if resource.namespaced else f"list_{words}")
        listed = {item.metadata.uid for item in call().items}
        assert listed, resource.kind
        for event in watch.Watch().stream(call, timeout_seconds=50):
            listed.discard(event["object"].metadata.uid)
            if not listed:
                break
        assert not listed, resource.kind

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
