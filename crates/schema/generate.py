"""Prints src/kubernetes.txt, the table of Kubernetes' types.

    python3 generate.py K8S_OPENAPI K8S_PB > src/kubernetes.txt

The arguments are the unpacked sources of the crates k8s-openapi 0.29 and k8s-pb 0.9. The first has the names in JSON
and says which fields are required, and the second has the numbers in protobuf.
"""

import re
import sys
from pathlib import Path

VERSION = "v1_35"
KINDS = {
    "api/admissionregistration/v1": "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding",
    "api/apps/v1": "ControllerRevision Deployment ReplicaSet StatefulSet",
    "api/authentication/v1": "SelfSubjectReview",
    "api/authorization/v1": "SelfSubjectAccessReview SelfSubjectRulesReview",
    "api/autoscaling/v1": "Scale",
    "api/autoscaling/v2": "HorizontalPodAutoscaler",
    "api/coordination/v1": "Lease",
    "api/core/v1": "ConfigMap Endpoints Event LimitRange Namespace Node PersistentVolume PersistentVolumeClaim Pod "
    "PodTemplate ReplicationController ResourceQuota Secret Service ServiceAccount",
    "api/discovery/v1": "EndpointSlice",
    "api/events/v1": "Event",
    "api/networking/v1": "Ingress IngressClass NetworkPolicy",
    "api/node/v1": "RuntimeClass",
    "api/policy/v1": "Eviction PodDisruptionBudget",
    "api/rbac/v1": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "api/scheduling/v1": "PriorityClass",
    "api/storage/v1": "CSIDriver StorageClass VolumeAttachment",
}
SCALARS = {
    "String": "string",
    "ByteString": "bytes",
    "bool": "bool",
    "i32": "int32",
    "i64": "int64",
    "Time": "time",
    "MicroTime": "microtime",
    "Quantity": "quantity",
    "IntOrString": "int-or-string",
    "FieldsV1": "any",
    "RawExtension": "any",
}
HEADER = """\
# The types of Kubernetes 1.35, written by generate.py. Names and numbers are those of the Kubernetes API (The Kubernetes
# Authors), as the crates k8s-openapi and k8s-pb have them. All three are under the Apache License 2.0.
# A type has a line with its name, and then one for each field: name, number in protobuf or -, type, and ! if required."""


def full_name(path: str) -> str:
    """The name of a type in OpenAPI."""
    return "io.k8s." + path.replace("/", ".")


def plain(name: str) -> str:
    """The name of a field, whether it is spelled for Rust or for JSON."""
    return name.removeprefix("r#").replace("_", "").lower()


def field_type(rust: str, wanted: list[str]) -> str:
    """The type in the table. Adds the type that it refers to, if any, to those that are wanted."""
    if inner := re.fullmatch(r"Option<(.*)>", rust):
        return field_type(inner[1], wanted)
    if inner := re.fullmatch(r"std::vec::Vec<(.*)>", rust):
        return "[]" + field_type(inner[1], wanted)
    if inner := re.fullmatch(r"std::collections::BTreeMap<std::string::String, (.*)>", rust):
        value = field_type(inner[1], wanted)
        # The table has no lists within maps. Only the answer to a review has one.
        return "{}" + ("any" if value.startswith("[]") else value)
    if scalar := SCALARS.get(rust.split("::")[-1]):
        return scalar
    path = rust.removeprefix("crate::").replace("::", "/")
    wanted.append(path)
    return full_name(path)


def struct_body(directory: Path, name: str) -> tuple[str, str]:
    """The fields of a struct, and the whole file that has it."""
    for file in sorted(directory.glob("*.rs")):
        source = file.read_text()
        if found := re.search(rf"^pub struct {name} \{{(.*?)^\}}", source, re.S | re.M | re.I):
            return re.sub(r"\s*///.*", "", found[1]), source
    raise SystemExit(f"{directory} has no struct {name}")


def describe(openapi: Path, protobuf: Path, path: str, wanted: list[str]) -> list[str]:
    """The lines of a type."""
    module, name = path.rsplit("/", 1)
    body, source = struct_body(openapi / "src" / VERSION / module, name)
    tagged = re.findall(r'tag = "(\d+)"[^\]]*\]\s*pub ([\w#]+):', struct_body(protobuf / "src" / module, name)[0])
    numbers = {plain(field): number for number, field in tagged}
    names = re.findall(r'serialize_field\(&mut state, "(\w+)"', source)
    spelled = {plain(one): one for one in names}
    lines = [full_name(path)]
    if "const API_VERSION" in source:
        lines += [" apiVersion - string", " kind - string"]
    for field, rust in re.findall(r"pub (\w+): (.*),", body):
        mark = "" if rust.startswith("Option<") or field == "metadata" else " !"
        lines.append(f" {spelled[plain(field)]} {numbers.get(plain(field), '-')} {field_type(rust, wanted)}{mark}")
    return lines


def main() -> None:
    """Prints the kinds, and all types that they use."""
    openapi, protobuf = map(Path, sys.argv[1:])
    wanted = [f"{module}/{kind}" for module, kinds in KINDS.items() for kind in kinds.split()]
    types: dict[str, list[str]] = {}
    while wanted:
        if (path := wanted.pop()) not in types:
            types[path] = describe(openapi, protobuf, path, wanted)
    print(HEADER)
    for path in sorted(types):
        print("\n".join(types[path]))


if __name__ == "__main__":
    main()
