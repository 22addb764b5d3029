"""Records the verdicts of a kube-apiserver in files of cases.

    python3 record_checks.py KUBECONFIG ../../crates/schema/src/validation/strict/cases/*.txt

The lines of a file, with values in YAML:

    object OBJECT       the valid object that the next cases start from
    create PATH         the next cases patch this part of it, and create the result
    update PATH         they patch the stored object; `status PATH` writes its status
    PATCH => VERDICT    a case: a merge patch, and `ok` or the reasons and fields, with ~ for PATH

`<<3 a#>>` stands for `a0a1a2`. Of a missing field, only the reason Required is recorded.
Every case is a dry run. Objects to update are stored for a moment, and the namespace `validation` stays.
"""

import base64
import http.client
import json
import re
import ssl
import sys
import tempfile
from pathlib import Path

import yaml

NAME = "validation"


class Server:
    def __init__(self, kubeconfig):
        config = yaml.safe_load(Path(kubeconfig).read_text())
        cluster = config["clusters"][0]["cluster"]
        user = config["users"][0]["user"]
        context = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
            context.load_cert_chain(file.name)
        self.connection = http.client.HTTPSConnection(cluster["server"].removeprefix("https://"), context=context)

    def call(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        text = None if body is None else json.dumps(body, separators=(",", ":"))
        self.connection.request(method, path, text, {"Content-Type": kind})
        return json.load(self.connection.getresponse())

    def collection(self, item):
        root = "/api/v1" if item["apiVersion"] == "v1" else f"/apis/{item['apiVersion']}"
        resource = next(one for one in self.call("GET", root)["resources"] if one["kind"] == item["kind"])
        return root + (f"/namespaces/{NAME}/" if resource["namespaced"] else "/") + resource["name"]


def parse(text):
    def repeat(match):
        return "".join(match[2].replace("#", str(index)) for index in range(int(match[1])))

    return yaml.load(re.sub(r"<<(\d+) (.*?)>>", repeat, text), yaml.CSafeLoader)


def merged(target, patch):
    if not isinstance(target, dict) or not isinstance(patch, dict):
        return patch
    fields = target | {name: merged(target.get(name), value) for name, value in patch.items()}
    return {name: value for name, value in fields.items() if value is not None}


def patched(target, steps, patch):
    if not steps:
        return merged(target, patch)
    if steps[0] == "0":
        first, *others = target or [None]
        return [patched(first, steps[1:], patch), *others]
    fields = target or {}
    return fields | {steps[0]: patched(fields.get(steps[0]), steps[1:], patch)}


def verdict(response, scope):
    if response["kind"] != "Status":
        return "ok"
    if response["code"] != 422:
        return f"{response['code']} {response['message']!r}"
    causes = {(one["reason"].removeprefix("FieldValue"), one["field"]) for one in response["details"]["causes"]}
    faults = {
        f"{reason} ~{field.removeprefix(scope)}" if scope and field.startswith(scope) else f"{reason} {field}"
        for reason, field in causes
        if reason == "Required" or ("Required", field) not in causes
    }
    return ", ".join(sorted(faults))


def record(server, lines):
    """Yields the lines of one object, with their verdicts."""
    path = None
    for line in lines:
        word, _, rest = line.partition(" ")
        if word == "object":
            base = merged({"metadata": {"name": NAME}}, parse(rest))
            collection = server.collection(base)
        elif word in ("create", "update", "status"):
            verb, scope = word, rest
            if verb != "create" and not path:
                path = f"{collection}/{server.call('POST', collection, base)['metadata']['name']}"
        elif word not in ("", "#"):
            patch = line.partition(" => ")[0]
            steps = re.findall(r"\w+", scope)
            if verb == "create":
                response = server.call("POST", f"{collection}?dryRun=All", patched(base, steps, parse(patch)))
            else:
                part = "/status" if verb == "status" else ""
                response = server.call("PATCH", f"{path}{part}?dryRun=All", patched(None, steps, parse(patch)))
            yield f"{patch} => {verdict(response, scope)}"
            continue
        yield line
    if path:
        server.call("DELETE", f"{path}?propagationPolicy=Background")
        server.call("PATCH", path, {"metadata": {"finalizers": None}})


def main():
    server = Server(sys.argv[1])
    server.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAME}})
    server.call("POST", f"/api/v1/namespaces/{NAME}/serviceaccounts", {"metadata": {"name": "default"}})
    for file in map(Path, sys.argv[2:]):
        sections = re.split(r"(?m)^(?=object )", file.read_text())
        file.write_text("".join(f"{line}\n" for section in sections for line in record(server, section.splitlines())))


if __name__ == "__main__":
    main()
