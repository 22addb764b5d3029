//! What changes for a node that pulls images, or has private addresses.

use crate::story::objects::{apply_stored, object};
use crate::story::{Story, key, labels, template};
use domain::address::{PRIVATE_FEATURE, PRIVATE_SERVICES, SERVICES};
use domain::config::{ConfigKind, ConfigSpec};
use domain::event::Registration;
use domain::spec::{Labels, ServiceSpec, Template};
use domain::{Assignments, Command, ObjectKind, Outcome, StoredKind, Touched, assignment};
use std::sync::Arc;

/// The agent of a node starts again with these features.
fn restart(story: &mut Story, name: &str, features: &[&str]) {
    let node = Arc::clone(&story.draft.state().nodes[&crate::story::node_name(name)]);
    let registration = Registration {
        boot_id: node.boot_id.clone(),
        former_boot: node.boot_id.clone(),
        machine_id: node.machine_id.clone(),
        capacity: node.capacity,
        pods_max: node.pods_max,
        info: features.iter().map(|feature| ((*feature).into(), "on".into())).collect(),
        ..Registration::default()
    };
    story.change(Command::RegisterNode { node: name.into(), registration, running: Vec::new() });
}

fn secret(name: &str) -> Command {
    let (labels, annotations, spec) = (Labels::new(), Labels::new(), Arc::new(ConfigSpec::default()));
    Command::ApplyConfig { kind: ConfigKind::Secret, config: key(name), labels, annotations, spec }
}

fn pod(name: &str, node: &str, pull_secrets: &str) -> Command {
    let (kept, node_name) = (labels(&[("imagePullSecrets", pull_secrets)]), node.into());
    Command::ApplyPod { pod: key(name), template: Arc::new(Template { kept, node_name, ..(*template("a")).clone() }) }
}

/// The secrets that n1 has after a command. It is told only the changes, as by a leader.
fn secrets_after(story: &mut Story, command: Command) -> Vec<String> {
    let (node, before, mut touched) = ("n1".into(), story.draft.state().clone(), Touched::default());
    let mut told = assignment(&before, &node).expect("it is a member");
    let Outcome::Committed(batch) = story.ask(command) else { panic!("nothing has changed") };
    [&before, story.draft.state()].into_iter().for_each(|state| touched.note(state, &batch));
    for (_, touch) in touched.into_iter().filter(|(touched, _)| *touched == node) {
        let _sent = Assignments::of(story.draft.state()).change(&node, &mut told, &touch);
    }
    assert_eq!(told.configs, assignment(story.draft.state(), &node).expect("it still is").configs);
    told.configs.iter().map(|one| one.config.name.to_string()).collect()
}

#[test]
fn a_node_that_pulls_gets_the_secrets_of_its_pods_or_else_of_their_accounts() {
    let mut story = Story::at_newest_level();
    restart(&mut story, "n1", &[domain::images::FEATURE]);
    story.ask(secret("of-account"));
    assert!(secrets_after(&mut story, pod("own", "n1", r#"[{"name":"own"}]"#)).is_empty());
    assert_eq!(secrets_after(&mut story, secret("own")), ["own"]);
    assert_eq!(secrets_after(&mut story, secret("unused")), ["own"]);

    let account = |body| apply_stored(&object(ObjectKind::Stored(StoredKind::ServiceAccount), "default"), body);
    let with_secret = r#"{"imagePullSecrets":[{"name":"of-account"}]}"#;
    assert_eq!(secrets_after(&mut story, account(with_secret)), ["own"]);
    assert_eq!(secrets_after(&mut story, pod("plain", "n1", "[]")), ["of-account", "own"]);
    assert_eq!(secrets_after(&mut story, account("{}")), ["own"]);

    story.ask(pod("elsewhere", "n2", r#"[{"name":"own"}]"#));
    assert!(assignment(story.draft.state(), &"n2".into()).unwrap().configs.is_empty(), "n2 does not pull");
}

#[test]
fn services_have_private_addresses_while_any_node_has() {
    let mut story = Story::at_newest_level();
    let service = |name| {
        let spec = ServiceSpec { has_address: true, ..ServiceSpec::default() };
        Command::ApplyService {
            service: key(name),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec,
            address: None,
        }
    };
    let addresses =
        |story: &Story| Vec::from_iter(story.draft.state().services.values().map(|service| service.address));
    story.ask(service("early"));
    let early = addresses(&story)[0];

    for node in ["n1", "n2"] {
        restart(&mut story, node, &[PRIVATE_FEATURE]);
    }
    story.ask(service("late"));
    restart(&mut story, "n1", &[]);
    assert!(addresses(&story).into_iter().all(|address| PRIVATE_SERVICES.has(address)));

    restart(&mut story, "n2", &[]);
    assert!(addresses(&story)[0] == early && SERVICES.has(addresses(&story)[1]));
}
