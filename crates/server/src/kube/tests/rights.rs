//! All routes against all callers.

use super::*;
use resources::discovery::{LOCAL_REVIEW, REVIEWS};

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

/// A request, and the one rule that allows it.
struct Case {
    method: &'static str,
    path: String,
    verb: &'static str,
    group: String,
    resource: String,
}

/// The routes of one resource. Each names an object that does not exist.
fn cases(api_version: &str, plural: &str, is_namespaced: bool, verbs: &[&'static str], below: &[&str]) -> Vec<Case> {
    let (root, group) = api_version.split_once('/').map_or(("api", ""), |(group, _)| ("apis", group));
    let base = format!("/{root}/{api_version}{}/{plural}", if is_namespaced { "/namespaces/default" } else { "" });
    let case = |method, rest: &str, verb, resource: &str| {
        let (path, group, resource) = (format!("{base}{rest}"), group.to_owned(), resource.to_owned());
        Case { method, path, verb, group, resource }
    };
    let of_object = [("GET", "get"), ("PUT", "update"), ("PATCH", "patch")];
    let whole =
        [("GET", "", "list"), ("GET", "?watch=1", "watch"), ("POST", "", "create"), ("DELETE", "/none", "delete")]
            .into_iter()
            .chain([("DELETE", "?labelSelector=none", "deletecollection")])
            .chain(of_object.map(|(method, verb)| (method, "/none", verb)));
    let mut all: Vec<_> = whole
        .filter(|(.., verb)| verbs.contains(verb))
        .map(|(method, rest, verb)| case(method, rest, verb, plural))
        .collect();
    for name in below {
        let methods: &[_] = match *name {
            "scale" | "status" if verbs.contains(&"update") => &of_object,
            "log" | "status" => &of_object[..1],
            "eviction" | "token" => &[("POST", "create")],
            _ => &[("GET", "create"), ("POST", "create")],
        };
        all.extend(
            methods
                .iter()
                .map(|(method, verb)| case(method, &format!("/none/{name}"), verb, &format!("{plural}/{name}"))),
        );
    }
    all
}

impl Kube {
    /// Whether a caller gets past the check of its rights. `Err` is the name of an account.
    async fn lets_in(&self, caller: Result<Role, &str>, case: &Case) -> bool {
        let (sent, origin) = (request(case.method, &case.path, "[]"), Origin::default());
        let response = match caller {
            Ok(role) => self.send(role, sent).await,
            Err(name) => {
                let context = Context { caller: Caller::Permitted(name.to_owned()), ..context(Role::Admin) };
                self.send_as(&origin, context, User::named(&format!("system:serviceaccount:default:{name}")), sent)
                    .await
            }
        };
        response.status() != 403
    }

    async fn grant(&self, name: &str, Case { verb, group, resource, .. }: &Case) {
        let rules = json!([{"verbs": [verb], "apiGroups": [group], "resources": [resource]}]);
        self.write("POST", &format!("{RBAC}/clusterroles"), &json!({"metadata": {"name": name}, "rules": rules})).await;
        let binding = json!({"metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": name}]});
        self.write("POST", &format!("{RBAC}/clusterrolebindings"), &binding).await;
    }

    async fn take_back(&self, name: &str) {
        for plural in ["clusterroles", "clusterrolebindings"] {
            self.write("DELETE", &format!("{RBAC}/{plural}/{name}"), &json!({})).await;
        }
    }
}

#[tokio::test]
async fn no_caller_has_a_right_that_no_role_gives_it() {
    let kube = start().await;
    kube.define(&custom::widgets()).await;
    let resources = kube.0.registry.resources(&kube.0.registry.forward().core().state());
    let of_resource = |one: &Arc<Resource>| {
        cases(&one.row.api_version, &one.row.plural, one.is_namespaced(), one.verbs(), one.subresources())
    };
    let reviews = REVIEWS.into_iter().filter(|(_, kind, _)| !kind.starts_with("Self"));
    let of_review = |(api_version, kind, plural)| cases(api_version, plural, kind == LOCAL_REVIEW, &["create"], &[]);
    let all: Vec<Vec<Case>> = resources.iter().map(of_resource).chain(reviews.map(of_review)).collect();
    for (index, own) in all.iter().enumerate() {
        for case in own {
            let (name, is_read) =
                (format!("{} {}", case.method, case.path), ["get", "list", "watch"].contains(&case.verb));
            let roles = [Role::Admin, Role::View, Role::Node, Role::Server, Role::JoinNode, Role::JoinServer];
            for (role, expected) in
                roles.into_iter().zip([true, is_read && case.resource != "secrets"].into_iter().chain([false; 4]))
            {
                assert_eq!(kube.lets_in(Ok(role), case).await, expected, "{role:?}: {name}");
            }
            assert!(!kube.lets_in(Err("app"), case).await, "without a role: {name}");
            kube.grant("app", case).await;
            for other in own.iter().chain(&all[(index + 1) % all.len()]) {
                let is_granted =
                    (other.verb, &other.group, &other.resource) == (case.verb, &case.group, &case.resource);
                assert_eq!(
                    kube.lets_in(Err("app"), other).await,
                    is_granted,
                    "for {name}: {} {}",
                    other.method,
                    other.path
                );
            }
            kube.take_back("app").await;
        }
    }
}

#[tokio::test]
async fn a_review_takes_a_subresource_in_both_of_its_forms() {
    let kube = start().await;
    let (group, resource) = (String::new(), "pods/status".to_owned());
    kube.grant("app", &Case { method: "PUT", path: String::new(), verb: "update", group, resource }).await;
    for (resource, below, expected) in [("pods", "status", true), ("pods/status", "", true), ("pods", "", false)] {
        let attributes = json!({"verb": "update", "resource": resource, "subresource": below});
        let review = json!({"spec": {"user": "system:serviceaccount:default:app", "resourceAttributes": attributes}});
        let answer = kube.write("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", &review).await;
        assert_eq!(answer["status"]["allowed"], expected, "{resource} {below}");
    }
}

#[tokio::test]
async fn the_right_to_patch_or_to_update_creates_nothing() {
    let kube = start().await;
    for (method, verb) in [("PATCH", "patch"), ("PUT", "update")] {
        let (path, group) = ("/api/v1/namespaces/default/endpoints/new?fieldManager=a".to_owned(), String::new());
        let case = Case { method, path, verb, group, resource: "endpoints".to_owned() };
        kube.grant(verb, &case).await;
        let mut sent =
            request(method, &case.path, r#"{"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "new"}}"#);
        let media_type = if verb == "patch" { "application/apply-patch+yaml" } else { media::JSON };
        sent.headers_mut().insert("content-type", media_type.parse().unwrap());
        sent.headers_mut().insert("impersonate-user", format!("system:serviceaccount:default:{verb}").parse().unwrap());
        let status = json_of(kube.send(Role::Admin, sent).await).await;
        assert!(status["message"].as_str().unwrap().contains("cannot create resource \"endpoints\""), "{status}");
    }
}
