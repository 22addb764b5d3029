use std::fs;

use clap::CommandFactory as _;
use serde_json::json;

use super::verbs::Rule;
use super::*;
use crate::action::Action;
use crate::cluster_options::ClusterOptions;

/// Confines a scenario in the directory `scenario` of an archive.
fn confine(root: &Path, text: &str) -> Result<Confinement, String> {
    let scenario = Scenario::from_text(text).unwrap();
    let bounds = Bounds::new(root.to_owned(), "scenario".as_ref());
    Confinement::new(&scenario, bounds, BTreeSet::new(), PathBuf::new()).map_err(|lines| lines.join("\n"))
}

fn with_step(line: &str) -> String {
    json!({"cluster": {"pull": true}, "steps": [{"do": line}]}).to_string()
}

#[test]
fn each_verb_and_each_option_is_allowed_or_refused() {
    let flags = |command: &clap::Command| -> Vec<String> {
        command
            .get_arguments()
            .filter_map(clap::Arg::get_long)
            .filter(|flag| *flag != "help")
            .map(str::to_owned)
            .collect()
    };
    let mut open = flags(&ClusterOptions::command());
    open.retain(|flag| verbs::option_of_up(flag).is_none());
    let mut top = Action::command().disable_help_subcommand(true);
    top.build();
    let mut commands: Vec<_> = top.get_subcommands().map(|verb| (verb.get_name().to_owned(), verb)).collect();
    while let Some((name, command)) = commands.pop() {
        commands.extend(command.get_subcommands().map(|verb| (format!("{name} {}", verb.get_name()), verb)));
        match verbs::verb(&name) {
            Some(Rule::Allowed) => {
                let unlisted = flags(command).into_iter().filter(|flag| verbs::option(&name, flag).is_none());
                open.extend(unlisted.map(|flag| format!("{name} --{flag}")));
            }
            None if !command.is_subcommand_required_set() && !["kubectl", "helm"].contains(&name.as_str()) => {
                open.push(name)
            }
            Some(Rule::Refused(_)) | None => {}
        }
    }
    assert!(open.is_empty(), "allow or refuse these in confinement/verbs.rs: {open:#?}");
}

#[test]
fn steps_within_the_cluster_and_the_archive_are_allowed() {
    for line in [
        "fault crash any pod with app=db --no-backoff -n shop",
        "apply -f ../db.yaml,more",
        "create cm a --from-file=key=a.txt",
        "cp a.txt db-0:/tmp/a",
        "exec db-0 -- cat /etc/passwd --cluster x",
        "kubectl -n shop exec db-0 -c main -- sh -c 'cat /a' --kubeconfig x",
        "kubectl logs -f db-0 --tail=-1",
        "kubectl get pods -o jsonpath={.items}",
        "kubectl apply --server-side -f ../a.yaml",
        "kubectl cp a.txt db-0:/a",
        "helm install db oci://example.org/redis --version 1 --set a=/b --wait",
        "helm upgrade db ../chart --values ./v.yaml --set-file a.b=c.txt --namespace shop",
        "helm repo add one https://example.org/charts",
    ] {
        assert_eq!(confine("/archive".as_ref(), &with_step(line)).err(), None, "{line}");
    }
}

#[test]
fn rejects_unconfined_step_with_its_line() {
    for (line, reason) in [
        ("get pods --cluster other", "chooses another cluster"),
        ("rollout --token-file t restart sts/db", "a token"),
        ("get pods --past last", "chooses another cluster"),
        ("apply -f a.yaml,../../b.yaml", "reads ../../b.yaml"),
        ("apply -f ../../archive/b.yaml", "reads ../../archive"),
        ("apply -f -", "standard input"),
        ("delete -k /a", "reads /a"),
        ("diff -f/a", "reads /a"),
        ("kustomize /a", "reads /a"),
        ("patch sts db --patch-file /a", "reads /a"),
        ("create cm a --from-file=key=/a", "reads /a"),
        ("create secret generic a --from-env-file /a", "reads /a"),
        ("create secret tls a --cert a --key /a", "reads /a"),
        ("cp /a db-0:/a", "reads /a"),
        ("cp a:b/../../../c db-0:/a", "reads a:b"),
        ("cp db-0:/a a", "writes a"),
        ("exec -i db-0 -- cat", "terminal"),
        ("backup save a", "write files"),
        ("edit sts db", "runs a program"),
        ("kubectl plugin-of-mine", "`plugin-of-mine`"),
        ("kubectl create plugin", "`create`"),
        ("kubectl apply edit-last-applied sts/db", "`apply`"),
        ("kubectl --all get cp db-0:a a", "before its verb"),
        ("kubectl get pods --kubeconfig=a", "--kubeconfig"),
        ("kubectl get pods -As other", "no space after -A"),
        ("kubectl logs db-0 -p --server=other", "--server"),
        ("kubectl exec db-0 -c -- --server=other", "value of -c"),
        ("kubectl get pods -o go-template-file=/a", "value of -o"),
        ("kubectl apply -f https://example.org/a", "value of -f"),
        ("kubectl apply -f '\"/a\"'", "value of -f"),
        ("kubectl create cm a --from-file '/a\n=b'", "value of --from-file"),
        ("kubectl apply -k .", "-k"),
        ("kubectl cp db-0:/a a:b", "`cp`"),
        ("helm install db /chart", "reads /chart"),
        ("helm install db ' /chart'", "`install`"),
        ("helm install db oci://a/../../../../chart", "`install`"),
        ("helm install db -- /chart", "with --"),
        ("helm install db . --post-renderer ./a", "--post-renderer"),
        ("helm install db . --dependency-update", "--dependency-update"),
        ("helm install db . --set-file a=b,c=/a", "reads /a"),
        ("helm install db . --set-file a={/a}", "value of --set-file"),
        ("helm install db a --repo file:///a", "value of --repo"),
        ("helm plugin install .", "`plugin`"),
    ] {
        let error = confine("/archive".as_ref(), &with_step(line)).expect_err(line);
        assert!(error.starts_with("line 1: steps[0]: ") && error.contains(reason), "{line}: {error}");
    }
}

#[test]
fn rejects_unconfined_field() {
    for (fields, reason) in [
        ("nodes: 1", "without `cluster`"),
        ("cluster: {}", "without `pull: true`"),
        ("cluster: {runtime: process}", "plain processes"),
        ("cluster: {network: host}", "no networks"),
        ("cluster: {agent-argument: --images=a}", "agent-argument can set"),
        ("cluster: {images=a: true}", "images chooses"),
        ("operator: {account: a, command: make run}", "operator: runs sh -c 'make run' on"),
        ("sets: {web: 1}", "sets: "),
        ("apply: [/a]", "apply[0]: reads /a"),
        ("load: [{name: a, run: sh a}]", "load[0]: runs sh"),
        ("load: [{name: a, recipe: /a, in: pods -l a=b}]", "load[0]: reads /a"),
        ("with: {a: /a}, setup: [{do: 'apply -f {a}'}]", "setup[0]: reads /a"),
    ] {
        let error = confine("/archive".as_ref(), &format!("{{steps: [], {fields}}}")).expect_err(fields);
        assert!(error.contains(reason), "{fields}: {error}");
    }
}

#[test]
fn a_kustomization_has_its_bases_in_the_archive() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap().join("archive");
    let write = |dir: &str, text: &str| {
        fs::create_dir_all(root.join(dir)).unwrap();
        fs::write(root.join(dir).join("kustomization.yaml"), text).unwrap();
    };
    write("scenario", "resources: [../base]");
    write("base", "resources: []");
    assert_eq!(confine(&root, &with_step("apply -k .")).err(), None);
    write("../private", "resources: []");
    write("base", "resources: [../../private]");
    assert!(confine(&root, &with_step("apply -k .")).unwrap_err().contains("private is outside"));
}

#[test]
fn a_pick_cannot_lead_to_a_host_that_was_not_named() {
    let confinement = confine("/archive".as_ref(), &with_step("helm install db oci://one/db")).unwrap();
    let check = |chart| confinement.check_command(&["helm", "install", "db", chart].map(str::to_owned));
    assert!(check("oci://one/db").is_ok());
    assert_eq!(check("oci://two/db").unwrap_err().details, ["two was not named first"]);
}
