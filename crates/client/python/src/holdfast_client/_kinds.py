"""The calls for each kind of object."""

from dataclasses import dataclass
from typing import Any, TypeVar

from . import rpc, v1
from ._method import Method

# How many objects are asked for at once. Servers send fewer if these are large.
PAGE = 1_000
# How often update() reads an object again because somebody else has changed it.
CONFLICTS_MAX = 32

Object = TypeVar(
    "Object",
    bound=v1.StatefulSet
    | v1.Pod
    | v1.PersistentVolumeClaim
    | v1.PersistentVolume
    | v1.StorageClass
    | v1.Node
    | v1.Service
    | v1.Endpoints
    | v1.PodDisruptionBudget
    | v1.ConfigMap
    | v1.Secret
    | v1.VolumeAttachment
    | v1.ControllerRevision,
)


@dataclass(frozen=True)
class Kind:
    get: Method[Any, Any]
    list: Method[Any, Any]
    apply: Method[Any, Any] | None = None
    delete: Method[Any, Any] | None = None
    has_namespace: bool = True


_sets, _storage, _configs, _budgets = rpc.StatefulSets, rpc.Storage, rpc.Configs, rpc.Disruptions

KINDS: dict[type, Kind] = {
    v1.StatefulSet: Kind(_sets.Get, _sets.List, _sets.Apply, _sets.Delete),
    v1.Pod: Kind(rpc.Pods.Get, rpc.Pods.List, rpc.Pods.Apply, rpc.Pods.Delete),
    v1.PersistentVolumeClaim: Kind(_storage.GetClaim, _storage.ListClaims, _storage.ApplyClaim, _storage.DeleteClaim),
    v1.PersistentVolume: Kind(
        _storage.GetVolume, _storage.ListVolumes, _storage.ApplyVolume, _storage.DeleteVolume, False
    ),
    v1.StorageClass: Kind(_storage.GetClass, _storage.ListClasses, _storage.ApplyClass, _storage.DeleteClass, False),
    v1.Node: Kind(rpc.Nodes.Get, rpc.Nodes.List, None, rpc.Nodes.Remove, False),
    v1.Service: Kind(rpc.Services.Get, rpc.Services.List, rpc.Services.Apply, rpc.Services.Delete),
    v1.Endpoints: Kind(rpc.Services.GetEndpoints, rpc.Services.ListEndpoints),
    v1.PodDisruptionBudget: Kind(_budgets.Get, _budgets.List, _budgets.Apply, _budgets.Delete),
    v1.ConfigMap: Kind(
        _configs.GetConfigMap, _configs.ListConfigMaps, _configs.ApplyConfigMap, _configs.DeleteConfigMap
    ),
    v1.Secret: Kind(_configs.GetSecret, _configs.ListSecrets, _configs.ApplySecret, _configs.DeleteSecret),
    v1.VolumeAttachment: Kind(_storage.GetAttachment, _storage.ListAttachments, has_namespace=False),
    v1.ControllerRevision: Kind(_sets.GetRevision, _sets.ListRevisions),
}


def calls_for(kind: type) -> Kind:
    """The calls for the class of a message."""
    if kind not in KINDS:
        raise TypeError(f"{kind!r} is no kind of object, such as v1.Pod")
    return KINDS[kind]
