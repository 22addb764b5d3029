//! The life of volumes while nothing fails. The driver checks the secrets, mount options and contexts of each call.

use serde_json::json;

use super::mock::{Mock, mounts};
use super::{DRIVER, Writer, apply, claim, guest, replace_class, request_size, wait_for_size, wait_shown};
use crate::harness::Cluster;
use crate::other_kinds::{ok, shows};
use crate::sets::brought;

const PODS: [&str; 3] = ["sample-statefulset-0", "sample-statefulset-1", "sample-statefulset-2"];
const FIRST: &str = PODS[0];
const CLAIM: &str = "www-sample-statefulset-0";
const HTML: &str = "/usr/share/nginx/html";
const ZONE: &str = "mock.csi.example.com/zone";

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn volumes_follow_their_pods_grow_and_end_with_their_claims() {
    let mock = Mock::up(2, &[]);
    let cluster = &mock.cluster;
    for node in &mock.nodes {
        let entry = json!({"name": DRIVER, "nodeID": format!("iqn:{node}"), "topologyKeys": [ZONE], "allocatable": {"count": 7}});
        assert_eq!(cluster.field("csinode", node, "/spec/drivers"), Some(json!([entry])));
        assert_eq!(cluster.field("node", node, "/metadata/labels").unwrap()[ZONE], format!("zone-{node}"));
    }
    let manifest =
        brought::WEB.replace("      containers:", "      securityContext: {fsGroup: 2000}\n      containers:");
    apply(cluster, &manifest);
    cluster.wait_ready(&PODS);
    for pod in PODS {
        ok(cluster, &format!("exec {pod} -- touch {HTML}/{pod}"));
    }
    shows(cluster, &format!("exec {FIRST} -- stat -c %g {HTML} {HTML}/{FIRST}"), "2000 2000");
    grow_twice(cluster);

    // The claim is ReadWriteOncePod.
    apply(cluster, &guest(&format!("persistentVolumeClaim: {{claimName: {CLAIM}}}")));
    wait_shown(cluster, "why pod/guest", "pod guest is Pending");
    ok(cluster, "delete pod guest");

    // The command may end with its container.
    cluster.run(&["exec", FIRST, "--", "sh", "-c", "kill 1"]);
    let restarts = || cluster.field("pod", FIRST, "/status/containerStatuses/0/restartCount");
    cluster.wait("the container is started again", || restarts() == Some(json!(1)));
    assert_own_files(cluster);

    let uid = cluster.uid(FIRST);
    let node = cluster.node_of(FIRST);
    cluster.ok(&["cordon", &node]);
    cluster.ok(&["delete", "pod", FIRST]);
    cluster.wait("the pod is replaced", || cluster.is_replaced(FIRST, &uid));
    assert_ne!(cluster.node_of(FIRST), node);
    cluster.ok(&["uncordon", &node]);

    ok(cluster, "scale statefulset sample-statefulset --replicas=2");
    cluster.wait("the last pod is gone", || cluster.list("pods").len() == 2);
    ok(cluster, "scale statefulset sample-statefulset --replicas=3");
    assert_own_files(cluster);

    ok(cluster, "delete statefulset sample-statefulset");
    mock.wait_for_no_pods();
    apply(cluster, &manifest);
    assert_own_files(cluster);

    ok(cluster, "delete statefulset sample-statefulset");
    mock.wait_for_no_pods();
    assert_eq!(cluster.list("pv").len(), 3);
    mock.delete_claims();
}

fn grow_twice(cluster: &Cluster) {
    let df = format!("exec {FIRST} -- df -h --output=size,target");
    shows(cluster, &df, &format!("1.0G {HTML}"));
    ok(cluster, &format!("exec {FIRST} -- fallocate -l 2M {HTML}/{FIRST}"));
    for gibibytes in [2, 3] {
        let size = format!("{gibibytes}Gi");
        request_size(cluster, CLAIM, &size);
        wait_for_size(cluster, CLAIM, &size);
        shows(cluster, &df, &format!("{gibibytes}.0G {HTML}"));
    }
    wait_shown(cluster, &format!("describe pvc {CLAIM}"), "2.0Mi of 3.0Gi");
}

#[track_caller]
fn assert_own_files(cluster: &Cluster) {
    cluster.wait_ready(&PODS);
    for pod in PODS {
        assert_eq!(ok(cluster, &format!("exec {pod} -- ls {HTML}")).trim(), pod);
    }
}

#[test]
#[ignore = "needs root, python3-grpcio and python3-protobuf"]
fn a_volume_stays_in_the_zone_of_its_first_pod_and_outlives_the_cluster() {
    let mock = Mock::up(2, &[]);
    let cluster = &mock.cluster;
    let topologies = json!([{"matchLabelExpressions": [{"key": ZONE, "values": ["zone-n2"]}]}]);
    replace_class(cluster, &format!("volumeBindingMode: WaitForFirstConsumer\nallowedTopologies: {topologies}\n"));
    apply(cluster, &claim("data-web-0", "storageClassName: csi-fs-sc"));
    wait_shown(cluster, "why pvc/data-web-0", "waits for a pod that uses it");
    ok(cluster, "cordon n2");
    let mut writer = Writer::create(cluster, "web");
    wait_shown(cluster, "why pod/web-0", "allowed topologies");
    assert_eq!(mock.count("CreateVolume"), 0);
    ok(cluster, "uncordon n2");
    writer.wait_for_next();
    shows(cluster, "get pv -o json", "zone-n2");

    ok(cluster, "cordon n2");
    ok(cluster, "delete pod web-0");
    wait_shown(cluster, "why pod/web-0", "pod web-0 is Pending");
    ok(cluster, "uncordon n2");
    writer.wait_for_next();

    mock.during_exit("n2", || {
        ok(cluster, "down");
        assert_eq!(mock.mount_count("n2"), 0);
        cluster.up_again();
        for node in &mock.nodes {
            mock.connect(node);
        }
        writer.wait_for_next();
    });

    assert_eq!(mock.mount_count("n2"), 2);
    ok(cluster, "down --purge");
    assert_eq!(mounts(&cluster.path("")), Vec::<String>::new());
    assert!(!cluster.path("n2").exists());
    assert_eq!(mock.read("disks/0/log").lines().collect::<Vec<_>>(), writer.uids);
}
