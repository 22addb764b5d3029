"""Objects and spellings that Helm charts and generators commonly send."""

from kit import (
    CM,
    MERGE,
    POD,
    PVC,
    SECRET,
    STRATEGIC,
    STS,
    SVC,
    case,
    cm,
    deploy,
    in_template,
    labelled,
    pod,
    pvc,
    secret,
    sts,
    svc,
)

NETWORKING = "/apis/networking.k8s.io/v1/namespaces/$NS"
CLAIM = "{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"


@case
def nulls_and_empty_maps_in_an_apply(t):
    thing = deploy("web")
    thing["metadata"].update(creationTimestamp=None, annotations=None, labels={})
    thing["spec"]["template"]["spec"].update(affinity={"podAffinity": None}, volumes=None, initContainers=[])
    thing["spec"]["template"]["spec"]["containers"][0].update(resources={}, env=[{"name": "EMPTY", "value": ""}])
    thing["status"] = {}
    see = "spec.template.spec.affinity! spec.template.spec.initContainers! spec.template.spec.containers[0].env!"
    t.apply("one", thing, see + " metadata.generation")


@case
def string_data_applied_twice(t):
    for _ in range(2):
        t.apply("one", secret("a", "stringData: {k: v}"), "data! stringData metadata.resourceVersion")
    t.apply("one", secret("a", "stringData: {l: w}"), "data!")


@case
def a_service_applied_twice(t):
    for _ in range(2):
        t.apply(
            "one", svc("db", "spec: {clusterIP: '', ports: [{port: 80, nodePort: 0}]}"), "spec.ports spec.clusterIP"
        )


@case
def type_of_a_service_changes(t):
    t.create(svc("db", "spec: {type: NodePort}"), "spec.externalTrafficPolicy spec.ports[0].nodePort")
    t.patch(SVC + "/db", "spec: {type: ClusterIP}", "spec.externalTrafficPolicy spec.ports!")
    t.patch(SVC + "/db", "spec: {clusterIP: None, clusterIPs: [None]}")


@case
def load_balancer(t):
    t.create(svc("db", "spec: {type: LoadBalancer}"), "spec.type spec.clusterIP spec.allocateLoadBalancerNodePorts")


@case
def external_name(t):
    t.create(
        svc("db", "spec: {type: ExternalName, externalName: db.example.com, selector: null, ports: null}"), "spec!"
    )


@case
def one_port_with_two_protocols(t):
    ports = "spec: {ports: [{name: tcp, port: 53}, {name: udp, port: 53, protocol: UDP}]}"
    t.apply("one", svc("dns", ports), "spec.ports")


@case
def a_variable_is_given_twice(t):
    twice = in_template("containers: [{name: main, image: i, env: [{name: A, value: '1'}, {name: A, value: '2'}]}]")
    t.create(sts("db", twice), "spec.template.spec.containers[0].env")


@case
def an_empty_class_is_not_the_default_one(t):
    t.create(pvc("a", "spec: {storageClassName: ''}"), "spec.storageClassName!")
    t.patch(PVC + "/a", labelled("{x: a}"), "spec.storageClassName!")
    t.patch(PVC + "/a", "spec: {accessModes: [ReadWriteMany]}")


@case
def claim_templates_in_a_patch(t):
    t.make(sts("db", f"spec: {{volumeClaimTemplates: [{CLAIM}]}}"))
    for media in (MERGE, STRATEGIC):
        t.patch(STS + "/db", f"spec: {{volumeClaimTemplates: [{CLAIM}]}}", "metadata.generation", media)


@case
def network_policy_and_ingress(t):
    t.post(
        NETWORKING + "/networkpolicies",
        "{metadata: {name: a}, spec: {egress: [{}], ingress: [{ports: [{port: 80}]}]}}",
        "spec!",
    )
    backend = "{service: {name: db, port: {number: 80}}}"
    t.post(
        NETWORKING + "/ingresses",
        f"{{metadata: {{name: a}}, spec: {{defaultBackend: {backend}}}}}",
        "spec! metadata.generation",
    )
    status = "status: {loadBalancer: {ingress: [{hostname: a.example.com}]}}"
    t.patch(NETWORKING + "/ingresses/a/status", status, "status metadata.generation")


@case
def a_missing_object_is_not_created_by_a_change(t):
    t.put(CM + "/a", cm("a"))
    t.patch(CM + "/a", "data: {k: v}")
    t.delete(CM + "/a")


@case
def the_size_of_a_secret(t):
    t.create(secret("a", {"stringData": {"k": "x" * 1_000_000}}))
    t.patch(SECRET + "/a", labelled("{x: a}"))
    t.create(secret("b", {"stringData": {"k": "x" * 1_100_000}}))


@case
def a_dry_run_of_a_pod_has_its_defaults(t):
    t.create(pod("a"), "spec.restartPolicy status.phase metadata.resourceVersion", "?dryRun=All")
    t.get(POD + "/a")
