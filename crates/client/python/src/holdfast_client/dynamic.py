"""The values of `client.dynamic`, which reads and writes objects of every kind of the Kubernetes API as JSON."""

import copy
from collections.abc import Iterator, Mapping, MutableMapping
from dataclasses import dataclass
from typing import Any, Literal

from . import v1

__all__ = ["ApiResource", "Change", "Changed", "Deleted", "DynamicObject"]


class ApiResource:
    """A kind that a cluster serves."""

    def __init__(self, served: v1.ServedKind) -> None:
        self._served = served

    def __repr__(self) -> str:
        return f"<ApiResource {self.api_version} {self.kind}>"

    @property
    def api_version(self) -> str:
        """The group and the version, such as "apps/v1". The core group has only a version."""
        return self._served.api_version

    @property
    def kind(self) -> str:
        """Such as "Deployment"."""
        return self._served.kind

    @property
    def plural(self) -> str:
        """Such as "deployments"."""
        return self._served.plural

    @property
    def short_names(self) -> tuple[str, ...]:
        """Such as "deploy"."""
        return tuple(self._served.short_names)

    @property
    def namespaced(self) -> bool:
        """Whether its objects have a namespace."""
        return self._served.namespaced

    @property
    def verbs(self) -> tuple[str, ...]:
        """Some of "get", "list", "watch", "apply", "patch" and "delete"."""
        return tuple(self._served.verbs)

    def is_named(self, name: str) -> bool:
        """Whether a name means this kind, as for kubectl: "Deployment", "deployments", "deploy" or "deployments.apps"."""
        word, dot, rest = name.lower().partition(".")
        group, _, version = self.api_version.rpartition("/")
        is_word = word in (self.kind.lower(), self.plural, *self.short_names)
        return is_word and (not dot or rest in (group, f"{version}.{group}"))


class DynamicObject(MutableMapping[str, Any]):
    """An object in the JSON of the Kubernetes API: `deployment["spec"]["replicas"]`."""

    def __init__(self, json: Mapping[str, Any]) -> None:
        self._json = copy.deepcopy(dict(json))

    def __repr__(self) -> str:
        return f"DynamicObject({self._json!r})"

    def __getitem__(self, field: str) -> Any:
        return self._json[field]

    def __setitem__(self, field: str, value: Any) -> None:
        self._json[field] = value

    def __delitem__(self, field: str) -> None:
        del self._json[field]

    def __iter__(self) -> Iterator[str]:
        return iter(self._json)

    def __len__(self) -> int:
        return len(self._json)

    @property
    def json(self) -> dict[str, Any]:
        """The whole object. It is no copy."""
        return self._json

    @property
    def api_version(self) -> str:
        """Such as "apps/v1"."""
        return str(self._json.get("apiVersion", ""))

    @property
    def kind(self) -> str:
        """Such as "Deployment"."""
        return str(self._json.get("kind", ""))

    @property
    def metadata(self) -> dict[str, Any]:
        """Its metadata. It is no copy."""
        metadata: dict[str, Any] = self._json.setdefault("metadata", {})
        return metadata

    @property
    def name(self) -> str:
        """Its name."""
        return str(self.metadata.get("name", ""))

    @property
    def namespace(self) -> str:
        """Its namespace; empty if it states none."""
        return str(self.metadata.get("namespace") or "")

    @property
    def revision(self) -> int | None:
        """The revision of its last change, if it was read from a cluster."""
        version = self.metadata.get("resourceVersion")
        return int(version) if version else None


@dataclass(frozen=True)
class Changed:
    """The result of an apply or a patch. `warnings` name the parts of the object that have no effect."""

    object: DynamicObject
    created: bool
    changed: bool
    warnings: tuple[str, ...]


@dataclass(frozen=True)
class Deleted:
    """The result of a deletion. An object that is not `gone` stays until it has stopped and has no finalizers."""

    gone: bool
    warnings: tuple[str, ...]


@dataclass(frozen=True)
class Change:
    """One change in a watch, with the object after it, or with the last state of a deleted one."""

    type: Literal["ADDED", "MODIFIED", "DELETED"]
    object: DynamicObject
