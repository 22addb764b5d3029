"""Runs each Cache. Every server starts as a replica, so only this program makes a primary."""

import base64
import hashlib
import http.client
import http.server
import json
import os
import pathlib
import secrets
import socket
import ssl
import sys
import threading
import time

ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
TRUST = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")


class Webhook(http.server.BaseHTTPRequestHandler):
    """A Cache has two pods by default, and at most five."""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        size = request["object"]["spec"].get("size", 2)
        patch = json.dumps([{"op": "add", "path": "/spec/size", "value": size}]).encode()
        allowed = {"allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch).decode()}
        denied = {"allowed": False, "status": {"message": "a Cache has at most five pods"}}
        body = json.dumps(
            {**review, "response": {"uid": request["uid"], **(allowed if size <= 5 else denied)}}
        ).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def api(method, path, body=None):
    address = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    connection = http.client.HTTPSConnection(*address, timeout=10, context=TRUST)
    headers = {
        "Authorization": "Bearer " + (ACCOUNT / "token").read_text(),
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
    }
    connection.request(method, path, body and json.dumps(body), headers)
    response = connection.getresponse()
    answer = json.load(response)
    if response.status >= 400:
        raise OSError(answer["message"])
    return answer


def is_ready(pod):
    conditions = pod["status"].get("conditions", [])
    is_staying = "deletionTimestamp" not in pod["metadata"]
    return is_staying and any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)


class Cache:
    def __init__(self, cache):
        self.cache, self.name = cache, cache["metadata"]["name"]
        self.place = "/namespaces/" + cache["metadata"]["namespace"]
        self.restart = cache["metadata"].get("annotations", {}).get(RESTARTED_AT, "") if sys.argv[1] == "true" else ""

    def owned(self, resource):
        found = api("GET", f"/api/v1{self.place}/{resource}?labelSelector=cache={self.name}")
        return {one["metadata"]["name"]: one for one in found["items"]}

    def create(self, resource, name, **fields):
        owner = {
            "apiVersion": "example.org/v1",
            "kind": "Cache",
            "name": self.name,
            "uid": self.cache["metadata"]["uid"],
        }
        metadata = {
            "name": name,
            "labels": {"cache": self.name},
            "annotations": {RESTARTED_AT: self.restart},
            "ownerReferences": [{**owner, "controller": True}],
        }
        return api("POST", f"/api/v1{self.place}/{resource}", {"metadata": metadata, **fields})

    def ensure(self, resource, name, **fields):
        return self.owned(resource).get(name) or self.create(resource, name, **fields)

    def create_pod(self, name, password):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}
        if "deletionTimestamp" in self.ensure("persistentvolumeclaims", name, spec=claim)["metadata"]:
            return
        # The pod shows only a hash of the password. Replicas have an account that can do nothing else.
        digest = hashlib.sha256(password.encode()).hexdigest()
        accounts = f"--user default on '~*' +@all '#{digest}' --user copy on nopass +psync +replconf +ping"
        accounts += " --masteruser copy --masterauth any"
        line = "redis-server --dir /data --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 --protected-mode no"
        container = {
            "name": "main",
            "image": "debian",
            "command": ["sh", "-c", f"exec {line} --replicaof {self.name}-rw 6379 {accounts}"],
            "ports": [{"containerPort": 6379}],
            "readinessProbe": {"tcpSocket": {"port": 6379}, "periodSeconds": 1},
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        }
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
        self.create("pods", name, spec={"containers": [container], "volumes": [volume]})

    def choose_primary(self, pods, password):
        former = self.cache.get("status", {}).get("primary")
        if former in pods and "deletionTimestamp" not in pods[former]["metadata"]:
            primary = former
        else:
            primary = min((name for name, pod in pods.items() if is_ready(pod)), default=None)
        for name, pod in pods.items():
            role = "primary" if name == primary else "replica"
            if pod["metadata"]["labels"].get("role") != role:
                api("PATCH", f"/api/v1{self.place}/pods/{name}", {"metadata": {"labels": {"role": role}}})
        if primary and is_ready(pods[primary]):
            with socket.create_connection((pods[primary]["status"]["podIP"], 6379), timeout=1) as server:
                server.sendall(f"AUTH {password}\r\nREPLICAOF NO ONE\r\n".encode())
                server.recv(99)
        return primary

    def reconcile(self):
        spec = self.cache["spec"]
        if "trouble" in spec:
            print("cannot go on:", spec["trouble"])
            return {"conditions": [{"type": "Ready", "status": "False", "message": "see the log"}]}
        login = self.ensure("secrets", f"{self.name}-login", stringData={"password": secrets.token_hex(8)})
        password = base64.b64decode(login["data"]["password"]).decode()
        service = {"selector": {"cache": self.name, "role": "primary"}, "ports": [{"port": 6379}]}
        self.ensure("services", f"{self.name}-rw", spec=service)
        pods, wanted = self.owned("pods"), {f"{self.name}-{number}" for number in range(spec["size"])}
        primary = self.choose_primary(pods, password)
        for name in sorted(wanted - pods.keys()):
            self.create_pod(name, password)
        is_whole = wanted <= pods.keys() and all(map(is_ready, pods.values()))
        outdated = [name for name, pod in pods.items() if pod["metadata"]["annotations"][RESTARTED_AT] != self.restart]
        unwanted = sorted(pods.keys() - wanted) or sorted(outdated, key=lambda name: name == primary)
        if is_whole and unwanted:
            api("DELETE", f"/api/v1{self.place}/pods/{unwanted[0]}")
        condition = {"type": "Ready", "status": str(is_whole and not unwanted)}
        return {"primary": primary, "size": len(pods), "conditions": [condition]}


def main():
    server = http.server.ThreadingHTTPServer(("", 8443), Webhook)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/manager/tls.pem")
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.handle_error = lambda *_: None
    threading.Thread(target=server.serve_forever, daemon=True).start()
    while True:
        try:
            for cache in map(Cache, api("GET", "/apis/example.org/v1/caches")["items"]):
                path = f"/apis/example.org/v1{cache.place}/caches/{cache.name}/status"
                api("PATCH", path, {"status": cache.reconcile()})
        except (OSError, http.client.HTTPException) as error:
            print(error)
        time.sleep(1)


main()
