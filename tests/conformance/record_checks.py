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

import re
import sys
from pathlib import Path

import yaml
from kit import Client, overlay

NAME = "validation"


def collection_of(server, item):
    root = "/api/v1" if item["apiVersion"] == "v1" else f"/apis/{item['apiVersion']}"
    _, discovery = server.call("GET", root)
    resource = next(one for one in discovery["resources"] if one["kind"] == item["kind"])
    return root + (f"/namespaces/{NAME}/" if resource["namespaced"] else "/") + resource["name"]


def parse(text):
    def repeat(match):
        return "".join(match[2].replace("#", str(index)) for index in range(int(match[1])))

    return yaml.load(re.sub(r"<<(\d+) (.*?)>>", repeat, text), yaml.CSafeLoader)


def patched(target, steps, patch):
    if not steps:
        return overlay(target, patch)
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
            base = overlay({"metadata": {"name": NAME}}, parse(rest))
            collection = collection_of(server, base)
        elif word in ("create", "update", "status"):
            verb, scope = word, rest
            if verb != "create" and not path:
                _, stored = server.call("POST", collection, base)
                path = f"{collection}/{stored['metadata']['name']}"
        elif word not in ("", "#"):
            patch = line.partition(" => ")[0]
            steps = re.findall(r"\w+", scope)
            if verb == "create":
                _, response = server.call("POST", f"{collection}?dryRun=All", patched(base, steps, parse(patch)))
            else:
                part = "/status" if verb == "status" else ""
                _, response = server.call("PATCH", f"{path}{part}?dryRun=All", patched(None, steps, parse(patch)))
            yield f"{patch} => {verdict(response, scope)}"
            continue
        yield line
    if path:
        server.call("DELETE", f"{path}?propagationPolicy=Background")
        server.call("PATCH", path, {"metadata": {"finalizers": None}})


def main():
    server = Client(sys.argv[1])
    server.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAME}})
    server.call("POST", f"/api/v1/namespaces/{NAME}/serviceaccounts", {"metadata": {"name": "default"}})
    for file in map(Path, sys.argv[2:]):
        sections = re.split(r"(?m)^(?=object )", file.read_text())
        file.write_text("".join(f"{line}\n" for section in sections for line in record(server, section.splitlines())))


if __name__ == "__main__":
    main()
