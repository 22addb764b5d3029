//! All routes against all callers.

use super::*;
use access::account_token::{Bound, Claims, Reference};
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
            "proxy" => {
                &[("GET", "get"), ("POST", "create"), ("PUT", "update"), ("PATCH", "patch"), ("DELETE", "delete")]
            }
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
            let is_private = case.resource == "secrets" || case.resource.ends_with("/proxy");
            let roles = [Role::Admin, Role::View, Role::Node, Role::Server, Role::JoinNode, Role::JoinServer];
            for (role, expected) in roles.into_iter().zip([true, is_read && !is_private].into_iter().chain([false; 4]))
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

#[tokio::test]
async fn the_anonymous_user_has_no_right_of_authenticated_users() {
    let kube = start().await;
    let binding = json!({"metadata": {"name": "all"}, "roleRef": {"kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "Group", "name": "system:authenticated"}]});
    kube.write("POST", &format!("{RBAC}/clusterrolebindings"), &binding).await;
    for (user, group, path, code) in [
        ("anna", None, MAPS, 200),
        ("anna", None, "/apis", 200),
        ("anna", Some("system:unauthenticated"), MAPS, 403),
        ("system:anonymous", None, MAPS, 403),
        ("system:anonymous", Some("staff"), MAPS, 403),
        ("system:anonymous", None, "/apis", 403),
        ("system:anonymous", None, "/version", 200),
    ] {
        let mut sent = request("GET", path, "");
        sent.headers_mut().insert("impersonate-user", user.parse().unwrap());
        if let Some(group) = group {
            sent.headers_mut().insert("impersonate-group", group.parse().unwrap());
        }
        assert_eq!(kube.send(Role::Admin, sent).await.status(), code, "{user} {group:?} {path}");
    }
}

#[tokio::test]
async fn a_token_ends_a_minute_after_the_deletion_timestamp_of_an_object_that_stays() {
    let kube = start().await;
    let authority = access::Authority::generate().unwrap();
    let grant = access::Grant { role: Role::Server, name: "accounts".to_owned(), number: 0, expires_at_s: 0 };
    let signer = grant.sign(&authority.fingerprint(), authority.token_key()).parse().unwrap();
    let named = || Reference { name: "kept".to_owned(), uid: String::new() };
    let account = Bound { namespace: "default".to_owned(), serviceaccount: named(), ..Bound::default() };
    let spec = json!({"nodeSelector": {"no": "node"}, "containers": [{"name": "main", "image": "pause"}]});
    // The account comes last, because the other tokens end with it.
    let table = [
        ("secrets", Bound { secret: Some(named()), ..account.clone() }),
        ("pods", Bound { pod: Some(named()), ..account.clone() }),
        ("serviceaccounts", account.clone()),
    ];
    for (plural, ..) in &table {
        let mut object = json!({"metadata": {"name": "kept", "finalizers": ["example.com/keep"]}});
        if *plural == "pods" {
            object["spec"] = spec.clone();
        }
        kube.write("POST", &format!("/api/v1/namespaces/default/{plural}"), &object).await;
    }
    let pods = "/api/v1/namespaces/default/pods";
    let on_node = json!({"nodeName": "n1", "containers": spec["containers"]});
    kube.write("POST", pods, &json!({"metadata": {"name": "stopping"}, "spec": on_node})).await;
    kube.write("DELETE", &format!("{pods}/stopping"), &json!({})).await;
    let stopping = Bound { pod: Some(Reference { name: "stopping".to_owned(), uid: String::new() }), ..account };
    let state = kube.0.registry.forward().core().state();
    assert!(tokens::bound_user(&state, &stopping, &signer, 1_000_000).is_ok(), "its node is still stopping it");

    for (plural, bound) in table {
        let claims = Claims::new(bound, Vec::new(), 0, 3_600);
        let counts =
            |now_ms| tokens::user_of(&kube.0.registry.forward().core().state(), &claims, &signer, now_ms).is_ok();
        assert!(counts(1_000_000), "{plural}");
        kube.write("DELETE", &format!("/api/v1/namespaces/default/{plural}/kept"), &json!({})).await;
        // The server of these tests decides everything at 1 ms.
        assert_eq!([counts(60_000), counts(60_001)], [true, false], "{plural}");
    }
}

#[tokio::test]
async fn an_open_watch_outlasts_its_role_and_a_new_one_is_refused() {
    let kube = start().await;
    let (path, resource) = (format!("{MAPS}?watch=1&fieldSelector=metadata.name=late"), "configmaps".to_owned());
    let case = Case { method: "GET", path, verb: "watch", group: String::new(), resource };
    kube.grant("app", &case).await;
    let mut sent = request("GET", &case.path, "");
    sent.headers_mut().insert("impersonate-user", "system:serviceaccount:default:app".parse().unwrap());
    let mut lines = Lines { body: kube.send(Role::Admin, sent).await.into_body(), rest: String::new() };
    kube.take_back("app").await;
    assert!(!kube.lets_in(Err("app"), &case).await);
    kube.put("late", "red").await;
    assert_eq!(lines.next().await.unwrap()["object"]["metadata"]["name"], "late");
}
