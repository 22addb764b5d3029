"""Prints src/kubernetes.txt, the table of Kubernetes' types.

    python3 generate.py K8S_OPENAPI K8S_PB KUBE_APISERVER > src/kubernetes.txt

The arguments are the unpacked sources of the crates k8s-openapi 0.29 and k8s-pb 0.9, and the program kube-apiserver
1.34 of conda-forge. The first has the names in JSON and says which fields are required. The second has the numbers in
protobuf and the rules of server-side apply. The third has the pointers, `omitempty` and the rules of strategic merges.
"""

import re
import sys
from dataclasses import dataclass
from pathlib import Path

from go_types import GoField, GoProgram

VERSION = "v1_35"
KINDS = {
    "api/admissionregistration/v1": "MutatingWebhookConfiguration ValidatingAdmissionPolicy "
    "ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration",
    "api/apps/v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
    "api/authentication/v1": "SelfSubjectReview TokenRequest TokenReview",
    "api/authorization/v1": "LocalSubjectAccessReview SelfSubjectAccessReview SelfSubjectRulesReview "
    "SubjectAccessReview",
    "api/autoscaling/v1": "Scale",
    "api/autoscaling/v2": "HorizontalPodAutoscaler",
    "api/batch/v1": "CronJob Job",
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
    "api/storage/v1": "CSIDriver CSINode StorageClass VolumeAttachment",
    "apiextensions_apiserver/pkg/apis/apiextensions/v1": "CustomResourceDefinition",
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
    "f64": "double",
    "JSON": "json",
    "JSONSchemaPropsOrArray": "schema-or-list",
    "JSONSchemaPropsOrBool": "schema-or-bool",
    "JSONSchemaPropsOrStringArray": "schema-or-strings",
    "CustomResourceSubresourceStatus": "empty",
}
# The pointers among the fields that Kubernetes 1.35 has added.
NEWER_POINTERS = {"resources", "serviceaccounttokeninsecrets", "workloadref"}
HEADER = """\
# The types of Kubernetes 1.35, written by generate.py. Names, numbers and marks are those of the Kubernetes API (The
# Kubernetes Authors), as kube-apiserver and the crates k8s-openapi and k8s-pb have them. All are under the Apache
# License 2.0.
# A type has a line with its name, and then one for each field: name, number in protobuf or -, type, and marks.
# The number 2.1 is field 1 of the message in field 2, which JSON inlines. The marks:
#   !          required
#   pointer    a pointer in Go, so a zero differs from no value
#   always     encoded even if it is zero
#   atomic     for server-side apply, this map or type is one value, like a list without `set` or `keys`
#   set        for server-side apply, the list is a set of scalars
#   keys=A,B   for server-side apply, these fields identify an element of the list
#   default=A  the value of this field in a key, if it is missing
#   merge      a strategic merge patch treats the list as a set of scalars
#   merge=A    a strategic merge patch merges the elements of the list by this field
#   retain     clients send `$retainKeys` for this field"""


@dataclass
class Sources:
    """The arguments."""

    openapi: Path
    protobuf: Path
    program: GoProgram


@dataclass
class Declaration:
    """A field as Go declares it."""

    number: str
    field: GoField
    comment: str


def full_name(path: str) -> str:
    """The name of a type in OpenAPI."""
    return "io.k8s." + path.replace("/", ".").replace("_", "-")


def plain(name: str) -> str:
    """The name of a field, whether it is spelled for Rust or for JSON."""
    return name.removeprefix("r#").translate(str.maketrans("", "", "_-$")).lower()


def field_type(rust: str, wanted: list[str]) -> str:
    """The type in the table. Adds the type that it refers to, if any, to those that are wanted."""
    if inner := re.fullmatch(r"(?:Option|std::boxed::Box)<(.*)>", rust):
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


def find_struct(directory: Path, name: str) -> tuple[str, str, str]:
    """The comment of a struct, its fields with their comments, and the whole file that has it."""
    for file in sorted(directory.glob("*.rs")):
        source = file.read_text()
        if found := re.search(rf"^pub struct {name} \{{(\}}|.*?^\}})", source, re.S | re.M | re.I):
            return re.split(r"\}\n", source[: found.start()])[-1], found[1], source
    raise SystemExit(f"{directory} has no struct {name}")


def markers(comment: str, name: str) -> list[str]:
    """The values of the lines such as `+listType=map` in a comment."""
    return re.findall(rf"^ */// \+{name}=(.*)$", comment, re.M)


def declarations(sources: Sources, path: str) -> dict[str, Declaration]:
    """The fields of a type by their plain names, with those of the structs that it inlines."""
    module, name = path.rsplit("/", 1)
    body = find_struct(sources.protobuf / "src" / module, name)[1]
    tagged = re.findall(r'(.*?)tag = "(\d+)"[^\]]*\]\s*pub ([\w#]+):', body, re.S)
    numbers = {plain(field): (number, comment) for comment, number, field in tagged}
    found = {}
    in_go = path.replace("_", "-")
    for field in sources.program.fields(in_go) if in_go in sources.program.structs else []:
        if field.name == "TypeMeta":
            continue
        spelled = field.tags["json"].split(",")[0]
        in_protobuf = re.findall(r"name=(\w+)", field.tags.get("protobuf", ""))
        number, comment = next(
            numbers[key] for key in map(plain, [spelled, field.name, *in_protobuf]) if key in numbers
        )
        if field.embeds and not spelled:
            for inner, one in declarations(sources, field.embeds).items():
                found[inner] = Declaration(f"{number}.{one.number}", one.field, one.comment)
        else:
            found[plain(spelled)] = Declaration(number, field, comment)
    # The program is older than the crates. For the fields that it lacks, the comments decide.
    known = {one.number.split(".")[0] for one in found.values()}
    for key, (number, comment) in numbers.items():
        if number not in known:
            tags = {"json": "" if "+required" in comment else "omitempty"}
            found[key] = Declaration(number, GoField(key, tags, key in NEWER_POINTERS, None), comment)
    return found


def marks(declared: Declaration) -> list[str]:
    """The marks of a field, except for `!`."""
    tags, comment = declared.field.tags, declared.comment
    strategies = tags.get("patchStrategy", "").split(",")
    keys, defaults = markers(comment, "listMapKey"), markers(comment, "default")
    merge = f"merge={tags['patchMergeKey']}" if "patchMergeKey" in tags else "merge"
    applies = {
        "pointer": declared.field.is_pointer,
        "always": "omitempty" not in tags["json"],
        "atomic": markers(comment, "mapType") == ["atomic"],
        "set": markers(comment, "listType") == ["set"],
        f"keys={','.join(keys)}": bool(keys),
        # No other field with a default is a key.
        f"default={''.join(defaults)}".replace('"', ""): bool(defaults) and declared.field.name in {"Name", "Protocol"},
        merge: "merge" in strategies,
        "retain": "retainKeys" in strategies,
    }
    return [mark for mark, is_true in applies.items() if is_true]


def describe(sources: Sources, path: str, wanted: list[str]) -> list[str]:
    """The lines of a type."""
    module, name = path.rsplit("/", 1)
    _, body, source = find_struct(sources.openapi / "src" / VERSION / module, name)
    comment = find_struct(sources.protobuf / "src" / module, name)[0]
    declared = declarations(sources, path)
    spelled = {plain(one): one for one in re.findall(r'serialize_field\(&mut state, "([\w$-]+)"', source)}
    lines = [full_name(path) + (" atomic" if markers(comment, "structType") == ["atomic"] else "")]
    if "const API_VERSION" in source:
        lines += [" apiVersion - string", " kind - string"]
    for field, rust in re.findall(r"^ *pub (\w+): (.*),", body, re.M):
        key = "ref" if field == "ref_path" else plain(field)
        words = [] if rust.startswith("Option<") or field == "metadata" else ["!"]
        number = "-"
        if one := declared.get(key):
            number, words = one.number, words + marks(one)
        lines.append(" ".join(["", spelled[key], number, field_type(rust, wanted), *words]))
    return lines


def main() -> None:
    """Prints the kinds, and all types that they use."""
    openapi, protobuf, program = map(Path, sys.argv[1:])
    sources = Sources(openapi, protobuf, GoProgram(program))
    wanted = [f"{module}/{kind}" for module, kinds in KINDS.items() for kind in kinds.split()]
    types: dict[str, list[str]] = {}
    while wanted:
        if (path := wanted.pop()) not in types:
            types[path] = describe(sources, path, wanted)
    print(HEADER)
    for path in sorted(types):
        print("\n".join(types[path]))


if __name__ == "__main__":
    main()
