"""Random writes of one object, as plain data."""

import contextlib
import copy

from templates import METADATA, draw


def places(value, path=()):
    """The paths of all parts of a value."""
    parts = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [place for step, part in parts for place in [(*path, step), *places(part, (*path, step))]]


def at(value, path):
    for step in path:
        value = value[step]
    return value


def without(value, path):
    value = copy.deepcopy(value)
    with contextlib.suppress(LookupError, TypeError):
        del at(value, path[:-1])[path[-1]]
    return value


def merged(value, patch):
    if not isinstance(patch, dict):
        return patch
    value = value if isinstance(value, dict) else {}
    return {
        name: part
        for name, part in {**value, **{name: merged(value.get(name), part) for name, part in patch.items()}}.items()
        if not (name in patch and patch[name] is None)
    }


def next_step(kind, rng, odd, live):
    """A write, as plain data. `live` is the object on the reference."""

    # The protecting finalizer of a claim belongs to a controller, which the reference does not run.
    is_protected = kind.name == "PersistentVolumeClaim"
    metadata = {name: part for name, part in METADATA.items() if not (is_protected and name == "finalizers?")}

    def whole(chance=0.25):
        return draw({"metadata": metadata, **kind.fields}, rng, chance, odd)

    def part():
        body = whole(0.2)
        for name in list(body.get("spec", {})):
            if (
                name
                in ("selector", "serviceName", "volumeClaimTemplates", "template", "jobTemplate", "containers", "ports")
                and rng.random() < 0.6
            ):
                del body["spec"][name]
        return body

    def is_free(path):
        return (
            path[0] in ("spec", "data", "binaryData")
            and "nodeSelector" not in path
            and path[-1] not in ("spec", "template")
        ) or (path[0] == "metadata" and len(path) > 1 and path[1] + "?" in metadata)

    own = [
        path for path in places(live or {}) if is_free(path) and not {"clusterIP", "clusterIPs", "nodePort"} & set(path)
    ]
    step = {"manager": rng.choice(["ann", "bob", "cy"])}
    verbs = (
        ["create", "apply"]
        if live is None
        else ["apply"] * 6
        + ["merge", "strategic", "json", "update"] * 2
        + ["replace", "delete"] * (not is_protected)
        + ["status"] * 2 * bool(kind.status)
        + ["scale"] * 2 * kind.has_scale
    )
    verb = rng.choice(verbs)
    if verb == "strategic" and kind.name == "Widget":
        verb = "merge"
    if verb in ("create", "replace"):
        step["body"] = whole()
    elif verb == "apply":
        step.update(body=whole() if live is None or rng.random() < 0.6 else part(), force=rng.random() < 0.6)
    elif verb in ("merge", "strategic"):
        step["body"] = part()
        fields = [path for path in own if all(isinstance(name, str) for name in path)]
        if fields and rng.random() < 0.4:
            *outer, last = rng.choice(fields)
            target = step["body"]
            for name in outer:
                target[name] = target.get(name) if isinstance(target.get(name), dict) else {}
                target = target[name]
            target[last] = None
        lists = [
            path
            for path in places(step["body"])
            if path[-1] in ("env", "containers", "volumes", "imagePullSecrets") and at(step["body"], path)
        ]
        if verb == "strategic" and lists and rng.random() < 0.4:
            elements = at(step["body"], rng.choice(lists))
            elements.append(rng.choice([{"$patch": "replace"}, {"name": elements.pop()["name"], "$patch": "delete"}]))
    elif verb == "json":

        def pointer(path):
            return "".join("/" + str(name).replace("~", "~0").replace("/", "~1") for name in path)

        donor, step["body"] = whole(0.5), []
        for _ in range(rng.randint(1, 2)):
            path = rng.choice([path for path in places(donor) if is_free(path)] or [None])
            if path and rng.random() < 0.6:
                step["body"].append(
                    {
                        "op": rng.choice(["add", "add", "replace", "test"]),
                        "path": pointer(path),
                        "value": at(donor, path),
                    }
                )
            elif own:
                step["body"].append({"op": "remove", "path": pointer(rng.choice(own))})
    elif verb == "update":
        step.update(body=part(), drop=list(rng.choice(own)) if own and rng.random() < 0.5 else None)
    elif verb == "delete":
        step["body"] = {"propagationPolicy": "Background"}
    else:
        verb, step["subresource"] = rng.choice(["apply", "merge", "update"]), verb
        step["body"] = (
            {"spec": {"replicas": rng.randint(0, 2)}}
            if step["subresource"] == "scale"
            else {"status": draw(kind.status, rng, 0.7, odd)}
        )
        step["force"] = rng.random() < 0.6
    return {"verb": verb, **step, **({"dry": True} if rng.random() < 0.05 else {})}
