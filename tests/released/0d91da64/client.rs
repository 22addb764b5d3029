//! A program that uses every public item that `holdfast-client` has gained between the commits fb7d8bb3 and 0d91da64. Users have
//! programs like this one, so it must compile and run with every later version. Do not edit it.

use holdfast_client::testing::LocalCluster;
use holdfast_client::v1;

/// The pod gets no node.
const MANIFEST: &str = "
apiVersion: v1
kind: Pod
metadata: {name: tuned}
spec:
  nodeSelector: {place: nowhere}
  securityContext: {fsGroup: 1234, fsGroupChangePolicy: OnRootMismatch}
  containers: [{name: main, image: busybox}]
";

/// Runs against a cluster of this `holdfast`.
pub(crate) fn run(holdfast: &str) -> Result<(), Box<dyn std::error::Error>> {
    let flags = ["--servers=1", "--nodes=1", "--runtime=process", "--network=host", "--profile=kubernetes"];
    let cluster = LocalCluster::start_with(holdfast, &flags);
    cluster.apply(MANIFEST);
    let pod: v1::Pod =
        tokio::runtime::Runtime::new()?.block_on(async { cluster.client().get("default", "tuned").await })?;
    let context = pod.spec.and_then(|spec| spec.security_context).ok_or("no security context")?;
    let policy: String = context.fs_group_change_policy;
    assert_eq!(policy, "OnRootMismatch");
    Ok(())
}
