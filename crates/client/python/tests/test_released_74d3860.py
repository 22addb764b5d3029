"""A program that uses every public item of the package as commit 74d3860 has it.

Users have programs like this one, so it must run with every later version. Do not edit it.
"""

import asyncio
import json
import os
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import grpc
import pytest

import holdfast_client
from holdfast_client import (
    Cache,
    Client,
    Conflict,
    HoldfastError,
    NoCluster,
    NotFound,
    OutcomeUnknown,
    RolloutStuck,
    Unavailable,
    aio,
    errors,
    rpc,
    v1,
)
from holdfast_client.testing import LocalCluster

FLAGS = ("--servers=1", "--nodes=2", "--runtime=process", "--network=host")
pytestmark = pytest.mark.holdfast(*FLAGS)

MANIFEST = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - {name: main, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {clusterIP: None, selector: {app: web}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web}}
---
{apiVersion: v1, kind: Secret, metadata: {name: web}}
"""

KINDS: list[Any] = [
    v1.StatefulSet,
    v1.Pod,
    v1.PersistentVolumeClaim,
    v1.PersistentVolume,
    v1.StorageClass,
    v1.Node,
    v1.Service,
    v1.Endpoints,
    v1.PodDisruptionBudget,
    v1.ConfigMap,
    v1.Secret,
    v1.VolumeAttachment,
    v1.ControllerRevision,
]

CALLS = {
    "Backups": "EndRollCall",
    "Configs": "ApplyConfigMap GetConfigMap ListConfigMaps DeleteConfigMap ApplySecret GetSecret ListSecrets "
    "DeleteSecret",
    "Disruptions": "Apply Get List Delete",
    "Nodes": "Get List Cordon Uncordon Mark Remove ConfirmRestart",
    "Pods": "Get List Delete Evict Apply Mark",
    "Services": "Apply Get List Delete GetEndpoints ListEndpoints",
    "StatefulSets": "Apply Get List Scale SetImage Delete RolloutStatus RolloutHistory RolloutUndo Restart Pause "
    "Resume GetRevision ListRevisions",
    "Storage": "ApplyClaim GetClaim ListClaims DeleteClaim ApplyVolume GetVolume ListVolumes DeleteVolume "
    "ApplyClass GetClass ListClasses DeleteClass GetAttachment ListAttachments GetClaimUsage",
    "Cluster": "Status ListMembers AddMember RemoveMember TransferLeader",
    "History": "Why ListProblems",
    "Tokens": "Create List Revoke Require Rotate GetAuthority",
}

MESSAGES = """
AddMemberReply AddMemberRequest Affinity ApplyBudgetRequest ApplyClaimRequest ApplyClassRequest ApplyConfigMapRequest
ApplyPodRequest ApplySecretRequest ApplyServiceRequest ApplyStatefulSetRequest ApplyVolumeRequest AttachReply
AttachRequest AttachStart AttachmentReply Authority BudgetReply Capabilities ClaimReply ClaimUsageReply ClassReply
CommitManyReply CommitManyRequest CommitReply CommitRequest Condition ConfigMap ConfigMapEnvSource
ConfigMapKeySelector ConfigMapReply ConfigMapVolumeSource ConfigProjection ConfirmRestartRequest Connection Container
ContainerPort ContainerState ContainerStateRunning ContainerStateTerminated ContainerStateWaiting ContainerStatus
ControllerRevision ControllerRevisionData ControllerRevisionSpec CopyReply CopyRequest CopyStart CreateTokenReply
CreateTokenRequest CsiPersistentVolumeSource DeletePodRequest DeleteReply DeleteRequest DeleteStatefulSetRequest
DownwardApiProjection DownwardApiVolumeFile DownwardApiVolumeSource EmptyDirVolumeSource EndRollCallReply
EndRollCallRequest EndpointAddress EndpointPort EndpointSubset Endpoints EndpointsReply EnvFromSource EnvVar
EnvVarSource Event EvictPodRequest ExecAction ExecReply ExecRequest ExecStart ExecTerminalSize Exit FieldMask
Finalizers FormerPod GetAuthorityReply GetAuthorityRequest GetRequest GrpcAction Hold HostAlias HostPathVolumeSource
HttpGetAction HttpHeader KeyToPath LabelSelector LabelSelectorRequirement Lifecycle LifecycleHandler
ListAttachmentsReply ListBudgetsReply ListClaimsReply ListClassesReply ListConfigMapsReply ListEndpointsReply
ListMembersReply ListMembersRequest ListNodesReply ListPodsReply ListProblemsReply ListProblemsRequest ListRequest
ListRevisionsReply ListSecretsReply ListServicesReply ListStatefulSetsReply ListTokensReply ListTokensRequest
ListVolumesReply LoadBalancerIngress LoadBalancerStatus LogGap LogsReply LogsRequest MarkRequest Member Node
NodeAddress NodeAffinity NodeReply NodeRequest NodeSelector NodeSelectorTerm NodeSpec NodeStatus NodeSystemInfo
ObjectEvent ObjectFieldSelector ObjectMeta ObjectReference OwnerReference PersistentVolume PersistentVolumeClaim
PersistentVolumeClaimSpec PersistentVolumeClaimStatus PersistentVolumeClaimVolumeSource PersistentVolumeSpec
PersistentVolumeStatus Pod PodAffinity PodAffinityTerm PodAntiAffinity PodDisruptionBudget PodDisruptionBudgetSpec
PodDisruptionBudgetStatus PodReply PodSecurityContext PodSpec PodStatus PodTemplateSpec PortForwardReply
PortForwardRequest PortForwardStart PreferredSchedulingTerm Probe Problem ProjectedVolumeSource RemoveMemberReply
RemoveMemberRequest RemoveNodeReply RequireTokensReply RequireTokensRequest ResourceFieldSelector ResourceRequirements
RevisionReply RevokeTokenReply RevokeTokenRequest RollingUpdateStatefulSetStrategy RolloutObstacle RolloutRequest
RolloutStatusReply RolloutUndoRequest RotateAuthorityReply RotateAuthorityRequest SaveBackupReply SaveBackupRequest
ScaleStatefulSetRequest Secret SecretEnvSource SecretKeySelector SecretReply SecretVolumeSource SecurityContext
Service ServicePort ServiceReply ServiceSpec ServiceStatus SetImageRequest SleepAction StatefulSet StatefulSetOrdinals
StatefulSetPersistentVolumeClaimRetentionPolicy StatefulSetReply StatefulSetSelector StatefulSetSpec StatefulSetStatus
StatefulSetUpdateStrategy StatusReply StatusRequest StorageClass Taint TcpSocketAction Token Toleration
TransferLeaderReply TransferLeaderRequest Volume VolumeAttachment VolumeAttachmentSource VolumeAttachmentSpec
VolumeAttachmentStatus VolumeError VolumeMount VolumeNodeAffinity VolumeProjection VolumeReply WatchReply WatchRequest
WatchedObject WeightedPodAffinityTerm WhyReply WhyRequest
"""


def config_map(name: str, key: str) -> v1.ConfigMap:
    return v1.ConfigMap(metadata=v1.ObjectMeta(name=name), data={key: "1"})


def image_of(reply: v1.StatefulSetReply) -> str:
    return reply.object.spec.template.spec.containers[0].image


def test_names() -> None:
    names = "Cache Client Conflict HoldfastError NoCluster NotFound OutcomeUnknown RolloutStuck Unavailable rpc v1"
    assert set(names.split()) <= set(holdfast_client.__all__)
    assert {"Cache", "Client"} <= set(aio.__all__)
    for name in MESSAGES.split():
        assert getattr(v1, name).DESCRIPTOR.full_name == f"holdfast.v1.{name}"
    for service, calls in CALLS.items():
        for name in calls.split():
            method = getattr(getattr(rpc, service), name)
            assert method.path == f"/holdfast.v1.{service}/{name}"
            assert method.request().ByteSize() == method.reply().ByteSize() == 0


def test_errors(tmp_path: Path) -> None:
    for kind in [Conflict, NoCluster, NotFound, OutcomeUnknown, RolloutStuck, Unavailable]:
        assert issubclass(kind, HoldfastError)
        assert getattr(errors, kind.__name__) is kind
    error = errors.HoldfastError(message="text", code=grpc.StatusCode.ABORTED, facts={"reason": "Word", "key": "value"})
    assert (str(error), error.code, error.reason) == ("text", grpc.StatusCode.ABORTED, "Word")
    assert error.facts == {"key": "value"}
    unknown = OutcomeUnknown(request_id="once", last=error)
    assert (unknown.request_id, unknown.reason) == ("once", "Word")
    stuck = RolloutStuck(why=v1.RolloutObstacle(reason="NotReady"))
    assert stuck.reason == stuck.why.reason == "NotReady"
    with pytest.raises(NoCluster), Client(tmp_path) as client:
        client.list(v1.Pod)


def test_objects(cluster: LocalCluster) -> None:
    cluster.apply_yaml(manifest=MANIFEST)
    cluster.wait_for_rollout("web", stuck_for=60)
    for kind in KINDS:
        first = cluster.list(kind)[0]
        assert cluster.get(kind=kind, name=first.metadata.name).metadata.uid == first.metadata.uid
    assert len(cluster.list(kind=v1.Pod, selector="app=web")) == 1
    assert cluster.why(kind=v1.Pod, name="web-0").ByteSize() > 0

    blue = cluster.in_namespace(namespace="blue")
    blue.apply(config_map("map", "first"), dry_run=True)
    with pytest.raises(NotFound):
        blue.get(v1.ConfigMap, "map")
    revision = int(blue.apply(object=config_map("map", "first")).metadata.resource_version)
    blue.apply(config_map("map", "second"), mask=["data.second"], expected_revision=revision)
    with pytest.raises(Conflict) as stale:
        blue.apply(config_map("map", "third"), expected_revision=revision)
    assert stale.value.reason == "RevisionMoved"
    updated = blue.update(kind=v1.ConfigMap, name="map", change=lambda found: found.data.update(third="1"))
    assert sorted(updated.data) == ["first", "second", "third"]
    [page] = cluster.pages(kind=v1.ConfigMap, selector="", namespace="blue", timeout=60)
    assert list(page.items) == [updated]
    events = blue.events(v1.ConfigMap, name="map", since=revision, follow=False)
    assert [event.type for event in events] == ["ConfigApplied", "ConfigApplied"]
    blue.delete(kind=v1.ConfigMap, name="map")
    assert blue.list(v1.ConfigMap) == []
    cluster.delete(v1.StatefulSet, "web", orphan=True)
    assert cluster.call(
        method=rpc.Nodes.Cordon, request=v1.NodeRequest(name="n1"), timeout=60
    ).object.spec.unschedulable


def test_rollouts(holdfast_cluster: LocalCluster) -> None:
    client: Client = holdfast_cluster
    holdfast_cluster.apply_yaml(MANIFEST)
    client.wait_for_rollout(name="web", timeout=60, stuck_for=60)
    client.pause(name="web")
    assert image_of(client.set_image(name="web", image="busybox:2", cause="a test")) == "busybox:2"
    assert not client.rollout_status(name="web").done
    client.resume(name="web")
    assert image_of(client.set_image("web", {"main": "busybox:3"})) == "busybox:3"
    assert image_of(client.undo(name="web", to_revision=1)) == "busybox"
    client.restart(name="web")
    client.scale(name="web", replicas=2, current=1)
    with pytest.raises(Conflict):
        client.scale("web", 3, current=1)
    assert client.wait_for_rollout("web", stuck_for=60).done
    assert len(client.list(v1.Pod)) == 2


def test_caches(cluster: LocalCluster) -> None:
    first = cluster.apply(config_map("first", "key"))
    cache: Cache[v1.ConfigMap] = cluster.cache(kind=v1.ConfigMap)
    with cache as maps:
        assert isinstance(maps, Mapping)
        assert (len(maps), list(maps), maps["first"], maps.get("absent")) == (1, ["first"], first, None)
        assert (list(maps.keys()), list(maps.values())) == (["first"], [first])
        assert dict(maps.items()) == maps.copy() == {"first": first}
        changes, revision = maps.changes(), maps.revision
        assert next(changes) == ("first", first)
        cluster.delete(v1.ConfigMap, "first")
        assert next(changes) == ("first", None)
        changes.close()
        cluster.apply(config_map("second", "key"))
        maps.wait(is_met=lambda: "second" in maps, timeout=60)
        assert maps.revision > revision


def test_asyncio(cluster: LocalCluster) -> None:
    async def objects(client: aio.Client) -> None:
        cache: aio.Cache[v1.ConfigMap] = client.cache(kind=v1.ConfigMap)
        async with cache as maps:
            applied = await client.apply(
                object=config_map("map", "first"), mask=(), expected_revision=None, dry_run=False
            )
            await maps.wait(is_met=lambda: "map" in maps, timeout=60)
            assert maps.copy() == {"map": applied}
            assert maps.revision > 0
            changes = maps.changes()
            assert await anext(changes) == ("map", applied)
            await changes.aclose()
        updated = await client.update(kind=v1.ConfigMap, name="map", change=lambda found: found.data.update(second="1"))
        assert await client.get(kind=v1.ConfigMap, name="map") == updated
        assert [list(page.items) async for page in client.pages(kind=v1.ConfigMap, selector="")] == [[updated]]
        await client.delete(kind=v1.ConfigMap, name="map")
        assert len([event async for event in client.events(v1.ConfigMap, name="map", since=0, follow=False)]) == 3

    async def rollouts(client: aio.Client) -> None:
        await client.wait_for_rollout(name="web", timeout=60, stuck_for=60)
        await client.pause(name="web")
        assert image_of(await client.set_image(name="web", image="busybox:2", cause="a test")) == "busybox:2"
        assert not (await client.rollout_status(name="web")).done
        await client.resume(name="web")
        assert image_of(await client.undo(name="web", to_revision=0)) == "busybox"
        await client.restart(name="web")
        await client.scale(name="web", replicas=2, current=1)
        await client.wait_for_rollout("web", stuck_for=60)
        assert len(await client.list(kind=v1.Pod, selector="app=web")) == 2
        assert (await client.why(kind=v1.Pod, name="web-0")).ByteSize() > 0

    async def main() -> None:
        async with cluster.async_client() as client:
            await objects(client.in_namespace(namespace="blue"))
            await rollouts(client)
        other = aio.Client(cluster=cluster.data_dir, namespace="blue", token=None, certificate=None, timeout=60)
        assert (await other.call(method=rpc.Cluster.Status, request=v1.StatusRequest(), timeout=60)).leader == "s1"
        await other.close()

    cluster.apply_yaml(MANIFEST)
    asyncio.run(main())


def test_connections_and_faults(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with LocalCluster(*FLAGS, program=shutil.which(os.environ.get("HOLDFAST_PROGRAM", "holdfast"))) as cluster:
        (tmp_path / "web.yaml").write_text(MANIFEST)
        cluster.apply_yaml(tmp_path / "web.yaml")
        assert "statefulset.apps/web" in cluster.run("get", "sts", "-o", "name")
        assert "secret/web" in cluster.run("apply", "-f", "-", input=MANIFEST)

        monkeypatch.setenv("HOLDFAST_CLUSTER", str(cluster.data_dir))
        client = Client()
        assert (client.namespace, client.timeout, len(client.list(v1.Secret))) == ("default", 30, 1)
        client.close()

        servers = ",".join(json.loads((cluster.data_dir / "cluster.json").read_text())["servers"].values())
        token, certificate = cluster.run("token", "create", "viewer"), cluster.run("token", "ca")
        with Client(cluster=servers, namespace="", token=token, certificate=certificate, timeout=60) as viewer:
            assert len(viewer.list(v1.ConfigMap)) == 1
            with pytest.raises(HoldfastError) as refused:
                viewer.list(v1.Secret)
            assert refused.value.code == grpc.StatusCode.PERMISSION_DENIED

        for fault in [cluster.partition, cluster.kill, cluster.freeze]:
            with fault(target="n2") as target:
                assert target == "n2"
                assert "n2" in cluster.run("fault", "list")
            assert "n2" not in cluster.run("fault", "list")
        with cluster.kill("s1"), pytest.raises(Unavailable):
            cluster.call(rpc.Cluster.Status, v1.StatusRequest(), timeout=1)
    assert not cluster.data_dir.exists()
