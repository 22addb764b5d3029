"""Sends writes to one server, and makes its objects comparable."""

import json
import re

from steps import merged, without


def forget_owners_of_annotations(entries):
    """A deployment has its map of annotations as soon as its controller has run, so only its entries are compared."""
    for name, fields in list(entries.items()):
        metadata = fields.get("f:metadata", {})
        metadata.get("f:annotations", {}).pop(".", None)
        for outer, key in ((metadata, "f:annotations"), (fields, "f:metadata"), (entries, name)):
            if outer.get(key) == {}:
                del outer[key]


class Subject:
    """One object on one server."""

    def __init__(self, server, kind, namespace, name):
        self.server, self.kind, self.name = server, kind, name
        self.collection = (
            f"/api{'s' * ('/' in kind.api_version)}/{kind.api_version}/namespaces/{namespace}/{kind.plural}"
        )
        self.path, self.live = f"{self.collection}/{name}", None

    def write(self, step):
        verb, part = step["verb"], step.get("subresource")
        body = json.loads(json.dumps(step["body"]).replace("$OWNER", self.server.owner))
        path = self.path + (f"/{part}" if part else "")
        query = f"?fieldManager={step['manager']}" + "&dryRun=All" * step.get("dry", False)
        if verb in ("create", "replace", "apply"):
            api_version, kind = (
                ("autoscaling/v1", "Scale") if part == "scale" else (self.kind.api_version, self.kind.name)
            )
            body = {
                "apiVersion": api_version,
                "kind": kind,
                **body,
                "metadata": {**body.get("metadata", {}), "name": self.name},
            }
        if verb == "create":
            return self.server.call("POST", self.collection + query, body)
        if verb == "delete":
            return self.server.call("DELETE", path, {**body, **({"dryRun": ["All"]} if step.get("dry") else {})})
        if verb not in ("update", "replace"):
            return self.server.call(
                "PATCH", path + query + "&force=true" * (verb == "apply" and step["force"]), body, verb
            )
        code, read = self.server.call("GET", path)
        if code != 200:
            return code, read
        body = merged(without(read, step["drop"]) if step.get("drop") else read, body) if verb == "update" else body
        # A controller may change the version of a workload at any time.
        body["metadata"]["resourceVersion"] = "" if self.kind.is_run else read["metadata"]["resourceVersion"]
        return self.server.call("PUT", path + query, body)

    def read(self):
        """The comparable object, and whether it has a new version."""
        code, found = self.server.call("GET", self.path)
        former, self.live = self.live, found if code == 200 else None

        def version(one):
            return one and one["metadata"]["resourceVersion"]

        return self.live and self.comparable(self.live), version(former) != version(self.live)

    def comparable(self, answer):
        if answer.get("kind") == "Status":
            return {"reason": answer.get("reason")}
        text = json.dumps(answer).replace(self.server.owner, "$OWNER")
        text = re.sub(r'"[0-9a-f]{8}-[-0-9a-f]{20,}"', '"$UID"', text)
        text = re.sub(r'"\d+\.\d+\.\d+\.\d+"', '"$IP"', text)
        answer = json.loads(
            re.sub(r'([nN]odePort": )[1-9]\d*', r'\1"$PORT"', text),
            parse_float=lambda t: int(float(t)) if float(t) % 1 == 0 else float(t),
        )
        metadata = answer["metadata"]
        if answer["kind"] == "Scale":
            answer["spec"].setdefault("replicas", 0)
        for name in ("uid", "resourceVersion", "creationTimestamp", "namespace"):
            metadata.pop(name, None)
        if "deletionTimestamp" in metadata:
            metadata["deletionTimestamp"] = "$TIME"
        entries = metadata.pop("managedFields", [])
        answer["managedFields"] = {
            " ".join(filter(None, (one["manager"], one["operation"], one.get("subresource")))): one.get("fieldsV1")
            for one in entries
            if not (self.kind.is_run and one.get("subresource") == "status")
        }
        answer.get("status", {}).pop("loadBalancer", None)
        if self.kind.is_run:
            metadata.get("annotations", {}).pop("deployment.kubernetes.io/revision", None)
            if not metadata.get("annotations"):
                metadata.pop("annotations", None)
            answer.pop("status", None)
        if self.kind.name == "Deployment":
            forget_owners_of_annotations(answer["managedFields"])
        return answer

    def remove(self):
        self.server.call("PATCH", self.path, {"metadata": {"finalizers": None}}, "merge")
        self.server.call("DELETE", self.path, {"propagationPolicy": "Background"})
