//! The addresses and ports that network policies select.

use crate::story::objects::{apply_stored, object};
use crate::story::{Story, set};
use domain::network_policy::{Isolation, Span};
use domain::{Names, ObjectKind, State, StoredKind};

fn with_policy(spec: &str) -> Story {
    let mut story = Story::at_newest_level();
    story.apply("web", set(2));
    story.rest();
    let policy = object(ObjectKind::Stored(StoredKind::NetworkPolicy), "mine");
    story.change(apply_stored(&policy, &format!(r#"{{"spec":{spec}}}"#)));
    story
}

fn isolation(state: &State) -> Isolation {
    Names::of(state).isolations().next().expect("there is a policy").clone()
}

#[test]
fn egress_covers_dns_and_the_api_as_in_a_usual_cluster() {
    let system = r#""namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"kube-system"}}"#;
    for (rule, expected) in [
        ("{}".to_owned(), [true, true, true]),
        (r#"{"ports":[{"protocol":"UDP","port":53}]}"#.to_owned(), [true, false, false]),
        (r#"{"to":[{"podSelector":{}}]}"#.to_owned(), [false, false, false]),
        (r#"{"to":[{"ipBlock":{"cidr":"0.0.0.0/0","except":["192.0.2.0/24"]}}]}"#.to_owned(), [true, true, true]),
        (
            format!(r#"{{"to":[{{{system},"podSelector":{{"matchLabels":{{"k8s-app":"kube-dns"}}}}}}]}}"#),
            [true, true, false],
        ),
        (format!(r#"{{"to":[{{{system},"podSelector":{{"matchLabels":{{"app":"dns"}}}}}}]}}"#), [false, false, false]),
        (
            r#"{"to":[{"ipBlock":{"cidr":"192.0.2.1/32"}}],"ports":[{"protocol":"TCP","port":6443}]}"#.to_owned(),
            [false, false, true],
        ),
    ] {
        let policy =
            isolation(with_policy(&format!(r#"{{"policyTypes":["Egress"],"egress":[{rule}]}}"#)).draft.state());
        assert_eq!([policy.permits_dns_udp, policy.permits_dns_tcp, policy.permits_api], expected, "{rule}");
    }
}

#[test]
fn a_block_has_no_address_of_its_exceptions() {
    let rule = r#"{"from":[{"ipBlock":{"cidr":"0.0.0.0/24","except":["0.0.0.16/28"]}}]}"#;
    let policy = isolation(with_policy(&format!(r#"{{"policyTypes":["Ingress"],"ingress":[{rule}]}}"#)).draft.state());
    assert_eq!(policy.ingress[0].peers, [Span { first: 0, last: 15 }, Span { first: 32, last: 255 }]);
}

#[test]
fn a_block_treats_loopback_like_the_usual_addresses_of_pods() {
    for (block, has_pods) in
        [(r#""cidr":"10.0.0.0/8""#, true), (r#""cidr":"0.0.0.0/0","except":["10.0.0.0/8"]"#, false)]
    {
        let spec = format!(r#"{{"policyTypes":["Ingress"],"ingress":[{{"from":[{{"ipBlock":{{{block}}}}}]}}]}}"#);
        let policy = isolation(with_policy(&spec).draft.state());
        assert_eq!(policy.ingress[0].peers.iter().any(|span| span.contains(0x7f46_0105)), has_pods, "{block}");
    }
}

#[test]
fn a_rule_with_an_unknown_port_name_permits_nothing() {
    let spec = r#"{"policyTypes":["Ingress"],"ingress":[{"ports":[{"protocol":"TCP","port":"none"}]}]}"#;
    let policy = isolation(with_policy(spec).draft.state());
    assert!(policy.pods.len() == 2 && policy.ingress.is_empty(), "{policy:?}");
}

#[test]
fn agents_follow_the_pods_of_a_policy() {
    let mut story = with_policy(r#"{"policyTypes":["Ingress"],"ingress":[{"from":[{"podSelector":{}}]}]}"#);
    let (mut before, mut of_server, mut of_agent) = (State::default(), Names::default(), Names::default());
    for replicas in [2, 3, 1] {
        story.scale("web", replicas);
        story.rest();
        let known = of_server.clone();
        of_server.follow(&before, story.draft.state());
        before = story.draft.state().clone();
        for update in of_server.news_since(Some(&known), 1) {
            of_agent.update(update);
        }
        assert_eq!(of_agent.isolations().collect::<Vec<_>>(), [&isolation(&before)]);
        assert_eq!(isolation(&before).pods.len(), replicas as usize);
    }
}
