"""A program that uses every public item that the package has gained between the commits 02f4c64 and 7922c12.

Users have programs like this one, so it must run with every later version. Do not edit it.
"""

import pytest

from holdfast_client import rpc, v1
from holdfast_client.testing import LocalCluster

pytestmark = pytest.mark.holdfast("--servers=1", "--nodes=1", "--runtime=process", "--network=host")

REPLIES = "BudgetReply ConfigMapReply DeleteReply ListProblemsReply NodeReply RemoveNodeReply SecretReply"


def test_fields_of_pods(cluster: LocalCluster) -> None:
    size = v1.ResourceRequirements(requests={"storage": "16Mi"})
    claim = v1.PersistentVolumeClaim(spec=v1.PersistentVolumeClaimSpec(access_modes=["ReadWriteOnce"], resources=size))
    mount = v1.VolumeMount(name="scratch", mount_path="/data", mount_propagation="HostToContainer")
    spec = v1.PodSpec(
        node_selector={"place": "nowhere"},
        active_deadline_seconds=60,
        readiness_gates=[v1.PodReadinessGate(condition_type="example.com/open")],
        security_context=v1.PodSecurityContext(sysctls=[v1.Sysctl(name="kernel.shm_rmid_forced", value="1")]),
        containers=[v1.Container(name="main", image="busybox", volume_mounts=[mount])],
        volumes=[v1.Volume(name="scratch", ephemeral=v1.EphemeralVolumeSource(volume_claim_template=claim))],
    )
    cluster.apply(v1.Pod(metadata=v1.ObjectMeta(name="tuned"), spec=spec))
    found = cluster.get(v1.Pod, "tuned").spec
    assert found.active_deadline_seconds == spec.active_deadline_seconds
    assert found.readiness_gates == spec.readiness_gates
    assert found.security_context.sysctls == spec.security_context.sysctls
    assert found.containers[0].volume_mounts[0].mount_propagation == "HostToContainer"
    assert found.volumes[0].ephemeral.volume_claim_template.spec.resources == size
    assert cluster.get(v1.PersistentVolumeClaim, "tuned-scratch").spec.resources == size


def test_selector_expressions(cluster: LocalCluster) -> None:
    selector = v1.StatefulSetSelector(match_expressions=[v1.LabelSelectorRequirement(key="app", operator="Exists")])
    spec = v1.StatefulSetSpec(service_name="web", replicas=0, selector=selector)
    spec.template.metadata.labels["app"] = "web"
    spec.template.spec.containers.add(name="main", image="busybox")
    assert cluster.apply(v1.StatefulSet(metadata=v1.ObjectMeta(name="web"), spec=spec)).spec.selector == selector


def test_warnings(cluster: LocalCluster) -> None:
    for name in REPLIES.split():
        assert getattr(v1, name)(warnings=["text"]).warnings == ["text"]
    # A webhook that fails and is ignored is warned of.
    webhook = {
        "name": "judge.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "failurePolicy": "Ignore",
        "clientConfig": {"service": {"namespace": "default", "name": "judge"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["nodes"], "operations": ["UPDATE"]}],
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    cluster.dynamic.apply({**kind, "metadata": {"name": "judge"}, "webhooks": [webhook]})
    assert "judge" in "".join(cluster.call(rpc.Nodes.Cordon, v1.NodeRequest(name="n1")).warnings)
