//! The ports that services have on the nodes.

use crate::story::{Story, key};
use domain::spec::{Exposure, Labels, ServicePort, ServiceSpec};
use domain::{Command, Rejection};

fn apply(story: &mut Story, name: &str, exposure: Exposure, wanted: &[u32]) -> Result<Vec<u32>, Rejection> {
    let port = |(port, node_port): (u32, &u32)| ServicePort {
        name: format!("p{port}").into(),
        port,
        node_port: *node_port,
        ..ServicePort::default()
    };
    let spec = ServiceSpec {
        ports: (80..).zip(wanted).map(port).collect(),
        has_address: true,
        exposure,
        ..ServiceSpec::default()
    };
    story.submit(Command::ApplyService {
        service: key(name),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec,
        address: None,
    })?;
    Ok(story.draft.state().services[&key(name)].spec.ports.iter().map(|port| port.node_port).collect())
}

#[test]
fn a_node_port_is_given_once_and_kept() {
    let story = &mut Story::with_nodes(1);
    assert_eq!(apply(story, "a", Exposure::NodePort, &[0, 30_000]), Ok(vec![30_001, 30_000]));
    assert_eq!(apply(story, "a", Exposure::LoadBalancer, &[0, 0, 0]), Ok(vec![30_001, 30_000, 30_002]));
    assert_eq!(apply(story, "b", Exposure::NodePort, &[0]), Ok(vec![30_003]));
    for taken in [&[30_001][..], &[80], &[31_000, 31_000]] {
        assert!(apply(story, "b", Exposure::NodePort, taken).is_err(), "{taken:?}");
    }
    assert_eq!(apply(story, "a", Exposure::ClusterIp, &[30_001]), Ok(vec![0]));
    assert_eq!(apply(story, "b", Exposure::NodePort, &[30_001]), Ok(vec![30_001]));
}
