//! `Nodes.ConfirmRestart` is a person's assertion, unless the launcher has ended the boot.

use api::v1::nodes_client::NodesClient;
use api::v1::pods_client::PodsClient;

use super::*;
use crate::sets::{idle, writers};

/// Confirms that the node of web-0 has this boot, or is off, after this fault. Returns the warnings, the successor's former copies, and the event.
async fn confirm_after(
    cluster: &LocalCluster,
    client: &Client,
    set: &str,
    fault: &[&str],
    boot_id: &str,
) -> (Vec<String>, usize, String) {
    cluster.apply(set);
    cluster.run(&["rollout", "status", "sts/web"]);
    let get = |name: &str| v1::GetRequest { name: name.to_owned(), ..Default::default() };
    let mut pods = PodsClient::new(plain(client).await);
    let mut nodes = NodesClient::new(plain(client).await);
    let name = pods
        .get(get("web-0"))
        .await
        .expect("it responds")
        .into_inner()
        .object
        .expect("it is set")
        .spec
        .expect("it is set")
        .node_name;
    let node = nodes.get(get(&name)).await.expect("it responds").into_inner().object.expect("it is set");
    let ended_boot_id = node.status.expect("it is set").node_info.expect("it is set").boot_id;

    cluster.run(&[&["fault", fault[0], &name], &fault[1..]].concat());
    cluster.run(&["wait", "pod/web-0", "--for=condition=Held", "--timeout=60s"]);
    let unnamed = v1::ConfirmRestartRequest { name, boot_id: boot_id.to_owned(), ..Default::default() };
    assert!(refusal(nodes.confirm_restart(unnamed.clone()).await, reason::INVALID).contains("endedBootId"));
    let request = v1::ConfirmRestartRequest { ended_boot_id, ..unnamed };
    let warnings = nodes.confirm_restart(request).await.expect("it responds").into_inner().warnings;

    cluster.run(&["wait", "pod/web-0", "--for=condition=Ready", "--timeout=60s"]);
    cluster.run(&["experiment", "judge"]);
    let successor = pods.get(get("web-0")).await.expect("it responds").into_inner().object.expect("it is set");
    let event = cluster.run(&["events", "--type=PodRemoved", "-o", "json"]);
    (warnings, successor.status.expect("it is set").former_pods.len(), event)
}

#[test]
fn a_restart_that_only_a_person_vouches_for_warns_and_marks_the_successor() {
    on_exactly(&SHORT_LEASE, async |cluster, client| {
        let (warnings, copies, event) = confirm_after(cluster, &client, &writers(1), &["partition"], "invented").await;
        assert!(warnings[0].contains("two copies may write") && warnings[1].contains("pod web-0"), "{warnings:?}");
        assert_eq!(copies, 1);
        assert!(event.contains("assertion") && !event.contains("proves"), "{event}");
    });
}

#[test]
fn a_power_loss_by_the_launcher_is_evidence() {
    on_exactly(&SHORT_LEASE, async |cluster, client| {
        let (warnings, copies, event) =
            confirm_after(cluster, &client, &idle("web", 1, ""), &["power-loss", "--for=1h"], "").await;
        assert_eq!((warnings, copies), (Vec::new(), 0));
        assert!(event.contains("evidence") && !event.contains("assertion"), "{event}");
    });
}
