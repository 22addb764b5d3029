//! A client that runs for long, under faults.

use client::Cache;

use super::*;

async fn catches_up<T: client::Typed + PartialEq>(cache: &mut Cache<T>, client: &Client) {
    loop {
        let truth = client.list::<T>("", "").await.expect("the cluster answers");
        let is_equal = cache.until(|cache| cache.iter().eq(&truth));
        // The truth may have changed again.
        if let Ok(outcome) = tokio::time::timeout(std::time::Duration::from_secs(3), is_equal).await {
            return outcome.expect("the watch goes on");
        }
    }
}

#[test]
fn a_cache_follows_a_held_pod_and_outlasts_each_frozen_server() {
    on_exactly(&SHORT_LEASE, async |cluster, client| {
        let mut sets = client.cache::<v1::StatefulSet>("").await.expect("it lists");
        let mut pods = client.cache::<v1::Pod>("default").await.expect("it lists");
        cluster.apply(&idle("web", 3, ""));
        let ready = |sets: &Cache<v1::StatefulSet>| {
            sets.get("", "web").and_then(|set| Some(set.status.as_ref()?.ready_replicas))
        };
        sets.until(|sets| ready(sets) == Some(3)).await.expect("it goes on");
        {
            let cut = cluster.partition("node of pod/web-1");
            cluster.run(&["wait", "--for=condition=Held", "pod/web-1", "--timeout=1m"]);
            sets.until(|sets| ready(sets) == Some(2)).await.expect("it goes on");
            catches_up(&mut pods, &client).await;
            let hold = pods.get("", "web-1").and_then(|pod| pod.status.clone()?.hold).expect("it is held");
            assert_eq!(hold.node, cut.target());
        }
        for (server, replicas) in [("s1", 2), ("s2", 1), ("s3", 0)] {
            let _frozen = cluster.freeze(server);
            client.set("", "web").scale(replicas).await.expect("the others answer");
            pods.until(|pods| pods.iter().count() == replicas as usize).await.expect("it goes on");
        }
        catches_up(&mut sets, &client).await;
    });
}

#[test]
fn a_client_does_not_take_another_cluster_for_its_own() {
    on(&SMALL, async |cluster, client| {
        let mut nodes = client.cache::<v1::Node>("").await.expect("it lists");
        let (address, directory) =
            (client.addresses().next().expect("there is a server"), cluster.data_dir().with_file_name("other"));
        cluster.run(&["down"]);
        let mut other = std::process::Command::new(PRESENT);
        other.args(["server", "--id", "1", "--cluster-id", "other", "--listen", address, "--data-dir"]).arg(directory);
        let mut other = tokio::process::Command::from(other)
            .stderr(std::process::Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .expect("it starts");
        let error = nodes.until(|_| false).await.expect_err("its cluster is gone");
        assert_eq!(error.reason(), reason::OTHER_CLUSTER, "{error}");
        other.kill().await.expect("it runs");
    });
}
