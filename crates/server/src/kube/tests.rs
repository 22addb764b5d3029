//! The routes on a server without sockets.

mod custom;
mod operators;
mod rights;

use super::*;
use crate::access::Basis;
use crate::registry::fixture::{self, context};
use crate::registry::{ApplyOptions, Change, DeleteOptions, WriteOptions};
use bytes::Bytes;
use domain::Command;
use domain::event::Registration;
use http_body_util::{BodyExt as _, Full};
use hyper::header::{ACCEPT, RETRY_AFTER};
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";

/// A server with a node, and an object of each kind.
async fn start() -> Kube {
    let (api, guard) = fixture::start();
    let kube = Kube::new(api.registry().clone(), guard, api.tunnels().clone());
    let registration = Registration { boot_id: "boot".into(), pods_max: 110, ..Registration::default() };
    let register = Command::RegisterNode { node: "n1".into(), registration, running: Vec::new() };
    api.registry().submit("", register, "node/n1".into(), context(Role::Admin).deadline).await.unwrap();
    kube.apply(include_str!("../registry/samples.yaml")).await;
    kube
}

impl Kube {
    async fn apply(&self, text: &str) {
        for document in api::manifest::parse("test.yaml", text).unwrap() {
            let options = ApplyOptions { mask: &[], has_finalizers: false };
            self.execute(Change::apply(document.object, options, WriteOptions::default()).unwrap()).await;
        }
    }

    async fn execute(&self, change: Change) {
        self.0.registry.execute(&context(Role::Admin), change).await.unwrap();
    }

    async fn put(&self, name: &str, colour: &str) {
        self.apply(&format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, labels: {{colour: {colour}}}}}}}"
        ))
        .await;
    }

    async fn remove(&self, name: &str) {
        let key = Key::new("default", name);
        self.execute(
            Change::delete(&api::kinds::CONFIG_MAP, key, DeleteOptions::default(), WriteOptions::default()).unwrap(),
        )
        .await;
    }

    fn revision(&self) -> u64 {
        self.0.registry.forward().core().state().revision.0
    }

    async fn send(&self, role: Role, request: Request) -> Response {
        self.send_from(&Origin::default(), role, request).await
    }

    async fn send_from(&self, origin: &Origin, role: Role, request: Request) -> Response {
        self.send_as(origin, context(role), User::named(&context(role).caller.to_string()), request).await
    }

    /// The answer of an administrator's write, which must be carried out.
    async fn write(&self, method: &str, path: &str, body: &Value) -> Value {
        let response = self.send(Role::Admin, request(method, path, &body.to_string())).await;
        let (is_done, answer) = (response.status().is_success(), json_of(response).await);
        assert!(is_done, "{method} {path}: {answer}");
        answer
    }

    async fn send_as(&self, origin: &Origin, context: Context, user: User, request: Request) -> Response {
        let query = Query::parse(request.uri().query().unwrap_or_default());
        let call = Call {
            observed: None,
            kube: Arc::clone(&self.0),
            context,
            user,
            credentials: Credentials { basis: Basis::OpenServer, claims: None },
            origin: origin.clone(),
            query,
        };
        call.respond(request).await.unwrap_or_else(Response::from)
    }

    async fn get(&self, path: &str) -> Value {
        json_of(self.send(Role::Admin, request("GET", path, "")).await).await
    }

    async fn watch(&self, path: &str) -> Lines {
        let response = self.send(Role::Admin, request("GET", path, "")).await;
        assert_eq!(response.status(), 200, "{}", json_of(response).await);
        Lines { body: response.into_body(), rest: String::new() }
    }
}

fn request(method: &str, path: &str, body: &str) -> Request {
    hyper::Request::builder().method(method).uri(path).body(Body::new(Full::new(Bytes::from(body.to_owned())))).unwrap()
}

async fn json_of(response: Response) -> Value {
    let (mut body, mut bytes) = (response.into_body(), Vec::new());
    while let Some(frame) = body.frame().await {
        bytes.extend_from_slice(frame.unwrap().data_ref().unwrap());
    }
    serde_json::from_slice(&bytes).unwrap()
}

fn names(list: &Value) -> Vec<&str> {
    list["items"].as_array().unwrap().iter().map(|item| item["metadata"]["name"].as_str().unwrap()).collect()
}

fn version(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

struct Lines {
    body: Body,
    rest: String,
}

impl Lines {
    async fn next(&mut self) -> Option<Value> {
        while !self.rest.contains('\n') {
            let frame = tokio::time::timeout(2 * fixture::PATIENCE, self.body.frame()).await.unwrap()?;
            self.rest.push_str(std::str::from_utf8(frame.unwrap().data_ref().unwrap()).unwrap());
        }
        let line: String = self.rest.drain(..=self.rest.find('\n').unwrap()).collect();
        Some(serde_json::from_str(&line).unwrap())
    }

    /// The type, the name and the version of each of the next lines.
    async fn take(&mut self, count: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for _ in 0..count {
            let line = self.next().await.unwrap();
            let (kind, object) = (line["type"].as_str().unwrap(), &line["object"]);
            lines.push(format!("{kind} {} {}", object["metadata"]["name"].as_str().unwrap_or("-"), version(object)));
        }
        lines
    }
}

#[tokio::test]
async fn every_resource_is_listed_got_and_watched_alike() {
    let kube = start().await;
    for resource in Resource::all() {
        let (row, group) = (&resource.row, if resource.row.group().is_empty() { "api" } else { "apis" });
        let base = format!("/{group}/{}", row.api_version);
        let listed = kube.get(&base).await;
        assert!(listed["resources"].as_array().unwrap().iter().any(|entry| entry["name"] == *row.plural), "{listed}");
        let path = format!("{base}/{}", row.plural);
        let list = kube.get(&path).await;
        assert_eq!((&list["kind"], version(&list)), (&json!(format!("{}List", row.kind)), kube.revision()));
        let mut lines = kube.watch(&format!("{path}?watch=1")).await;
        for _ in names(&list) {
            let mut object = lines.next().await.unwrap()["object"].take();
            let (namespace, name) =
                (object["metadata"]["namespace"].as_str(), object["metadata"]["name"].as_str().unwrap());
            let scope = namespace.map(|namespace| format!("/namespaces/{namespace}")).unwrap_or_default();
            assert_eq!(kube.get(&format!("{base}{scope}/{}/{name}", row.plural)).await, object);
            object.as_object_mut().unwrap().retain(|name, _| name != "kind" && name != "apiVersion");
            assert!(list["items"].as_array().unwrap().contains(&object), "{object}");
        }
        let mut as_table = request("GET", &path, "");
        as_table.headers_mut().insert(ACCEPT, "application/json;as=Table;v=v1;g=meta.k8s.io".parse().unwrap());
        let table = json_of(kube.send(Role::Admin, as_table).await).await;
        let widths = table["rows"].as_array().unwrap().iter().map(|row| row["cells"].as_array().unwrap().len());
        assert_eq!(
            widths.collect::<Vec<_>>(),
            vec![table["columnDefinitions"].as_array().unwrap().len(); names(&list).len()]
        );
    }
}

#[tokio::test]
async fn the_pages_of_a_list_are_of_one_revision() {
    let kube = start().await;
    for name in ["a", "b", "c", "d"] {
        kube.put(name, "red").await;
    }
    let (whole, first) = (kube.get(MAPS).await, kube.get(&format!("{MAPS}?limit=2")).await);
    assert_eq!((names(&first), &first["metadata"]["remainingItemCount"]), (vec!["a", "b"], &json!(3)));
    kube.remove("c").await;
    kube.put("cc", "red").await;
    kube.put("d", "blue").await;
    let next = format!("{MAPS}?limit=3&continue={}", first["metadata"]["continue"].as_str().unwrap());
    let second = kube.get(&next).await;
    assert_eq!(second["items"].as_array().unwrap()[..], whole["items"].as_array().unwrap()[2..]);
    assert_eq!(second["metadata"], whole["metadata"]);
    assert_eq!(
        kube.get(&format!("{MAPS}?resourceVersion={}&resourceVersionMatch=Exact", version(&whole))).await,
        whole
    );

    let core = kube.0.registry.forward().core();
    core.changes().reset(core.state().revision);
    assert_eq!(kube.get(&next).await["reason"], "Expired");
}

#[tokio::test]
async fn a_watch_has_each_change_of_its_selection_once() {
    let kube = start().await;
    kube.put("b", "red").await;
    kube.put("a", "red").await;
    let (red, at) = (format!("{MAPS}?watch=true&labelSelector=colour%3Dred"), kube.revision());
    let initial = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&resourceVersion=1";
    let mut lines = kube.watch(&format!("{red}&{initial}")).await;
    assert_eq!(lines.take(2).await, [format!("ADDED b {}", at - 1), format!("ADDED a {at}")]);
    let end = lines.next().await.unwrap();
    assert_eq!(
        (&end["object"]["metadata"]["annotations"], version(&end["object"])),
        (&json!({"k8s.io/initial-events-end": "true"}), at)
    );
    kube.put("a", "blue").await;
    kube.put("c", "blue").await;
    kube.put("c", "red").await;
    kube.remove("b").await;
    let expected = [format!("DELETED a {}", at + 1), format!("ADDED c {}", at + 3), format!("DELETED b {}", at + 4)];
    assert_eq!(lines.take(3).await, expected);
    assert_eq!(kube.watch(&format!("{red}&resourceVersion={}", at + 1)).await.take(2).await, expected[1..]);

    let core = kube.0.registry.forward().core();
    core.changes().reset(domain::id::Revision(at + 9));
    for mut lines in [lines, kube.watch(&format!("{red}&resourceVersion={}", at + 99)).await] {
        assert_eq!(lines.next().await.unwrap()["object"]["code"], 410);
        assert_eq!(lines.next().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_ends_with_a_bookmark_in_time_and_with_an_error_without_a_leader() {
    let kube = start().await;
    let from = format!("{MAPS}?watch=1&allowWatchBookmarks=1&resourceVersion={}", kube.revision());
    let (mut brief, mut long) = (kube.watch(&format!("{from}&timeoutSeconds=2")).await, kube.watch(&from).await);
    kube.apply("{apiVersion: v1, kind: Secret, metadata: {name: other}}").await;
    assert_eq!(brief.take(1).await, [format!("BOOKMARK - {}", kube.revision())]);
    assert_eq!(brief.next().await, None);
    assert_eq!(long.next().await.unwrap()["object"]["code"], 503);
}

#[tokio::test]
async fn no_earlier_revision_shows_a_former_value_of_a_secret() {
    let kube = start().await;
    let secret = |labels, value| {
        format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: db, labels: {labels}}}, stringData: {{word: {value}}}}}"
        )
    };
    let before = kube.revision();
    kube.apply(&secret("{}", "first")).await;
    let list = format!("/api/v1/secrets?resourceVersionMatch=Exact&resourceVersion={}", kube.revision());
    let watch = format!("/api/v1/secrets?watch=1&resourceVersion={before}");
    let code_of = async |path: &str| kube.send(Role::Admin, request("GET", path, "")).await.status().as_u16();

    kube.apply(&secret("{tier: back}", "first")).await;
    assert_eq!(code_of(&list).await, 200);
    assert_eq!(kube.watch(&watch).await.next().await.unwrap()["type"], "ADDED");

    kube.apply(&secret("{tier: back}", "second")).await;
    assert_eq!(code_of(&list).await, 410);
    assert_eq!(code_of(&format!("{list}&fieldSelector=metadata.name=settings")).await, 200);
    assert_eq!(kube.watch(&watch).await.next().await.unwrap()["object"]["code"], 410);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_not_served_gets_a_status() {
    let kube = start().await;
    let (long, deep) = (
        format!("{MAPS}?labelSelector={}", "a,".repeat(5_000)),
        format!("{}1{}", "{\"a\":".repeat(101), "}".repeat(101)),
    );
    let (large, exec) = (" ".repeat((3 << 20) + 1), "/api/v1/namespaces/default/pods/bare/exec?command=ls&stdout=1");
    let kept = r#"{"metadata": {"name": "a"}, "spec": {"finalizers": ["a.test/b"]}}"#;
    let set = "/apis/apps/v1/namespaces/default/statefulsets/db";
    let table = [
        (Role::Admin, "GET", set, "", 404, "statefulsets.apps \"db\" not found"),
        (Role::Admin, "GET", "/apis/apps/v9/deployments", "", 404, "could not find"),
        (Role::Admin, "POST", "/apis/apiregistration.k8s.io/v1/apiservices", "{}", 422, "the kind APIService"),
        (Role::Admin, "PUT", "/api/v1/namespaces/default/finalize", "{}", 422, "namespaces/finalize"),
        (Role::Admin, "PATCH", "/api/v1/namespaces/default/pods/bare/ephemeralcontainers", "{}", 422, "use exec"),
        (Role::Admin, "POST", "/api/v1/namespaces", kept, 422, "spec.finalizers"),
        (Role::Admin, "DELETE", "/api/v1/nodes", "", 405, "does not take DELETE"),
        (Role::View, "DELETE", "/api/v1/nodes/n1", "", 403, "needs the role admin"),
        (Role::Admin, "GET", "/api/v1/pods?fieldSelector=spec.colour%3Dred", "", 400, "field label not supported"),
        (Role::Admin, "GET", "/api/v1/pods?labelSelector=a+in", "", 400, "label selector"),
        (Role::Admin, "GET", &long, "", 400, "may have 8192 bytes"),
        (Role::Admin, "GET", "/api/v1/pods?continue=x", "", 400, "no token"),
        (Role::Admin, "GET", "/api/v1/pods?limit=many", "", 400, "limit"),
        (Role::Admin, "GET", "/api/v1/pods?resourceVersionMatch=Exact", "", 422, "needs a resourceVersion"),
        (Role::Admin, "GET", "/api/v1/pods?watch=1&sendInitialEvents=1", "", 422, "NotOlderThan"),
        (Role::Admin, "GET", "/api/v1/pods?resourceVersion=9999", "", 504, "Too large resource version"),
        (Role::Admin, "GET", exec, "", 400, "Upgrade request required"),
        (Role::Admin, "POST", REVIEWS, &large, 413, "may have"),
        (Role::Admin, "POST", REVIEWS, &deep, 400, "100 levels"),
        (Role::Admin, "POST", REVIEWS, "{}", 422, "resourceAttributes"),
        (Role::View, "GET", "/api/v1/secrets", "", 403, "needs the role admin"),
        (Role::View, "GET", "/api/v1/secrets?watch=1&resourceVersion=1", "", 403, "needs the role admin"),
        (Role::View, "GET", "/api/v1/namespaces/default/secrets/settings", "", 403, "needs the role admin"),
        (Role::View, "GET", exec, "", 403, "pods/exec"),
        (Role::View, "POST", "/api/v1/namespaces/default/pods/bare/portforward", "", 403, "pods/portforward"),
        (Role::Node, "GET", "/version", "", 403, "needs the role view or admin"),
        (Role::Server, "GET", "/api/v1/pods", "", 403, "needs the role view or admin"),
        (Role::JoinNode, "POST", REVIEWS, "{}", 403, "needs the role view or admin"),
    ];
    for (role, method, path, body, code, part) in table {
        let response = kube.send(role, request(method, path, body)).await;
        let (sent, status) = (response.status().as_u16(), json_of(response).await);
        assert_eq!(
            (sent, &status["code"], &status["kind"]),
            (code, &json!(code), &json!("Status")),
            "{path}: {status}"
        );
        assert!(status["message"].as_str().unwrap().contains(part), "{path}: {status}");
    }
}

#[tokio::test]
async fn the_body_of_a_refused_request_is_read_so_that_its_connection_stays_open() {
    let kube = start().await;
    for (role, method, query, code) in
        [(Role::Admin, "PUT", "", 405), (Role::Admin, "POST", "?dryRun=Yes", 422), (Role::View, "POST", "", 403)]
    {
        let (sender, mut read) = tokio::sync::mpsc::unbounded_channel();
        let body = Full::new(Bytes::from("{}")).map_frame(move |frame| {
            sender.send(()).unwrap();
            frame
        });
        let refused = request(method, &format!("{MAPS}{query}"), "").map(|_| Body::new(body));
        assert_eq!(kube.send(role, refused).await.status(), code);
        assert_eq!(read.try_recv(), Ok(()), "{code}");
    }
}

#[tokio::test]
async fn a_kind_that_is_not_served_has_an_empty_list() {
    let list = start().await.get("/apis/apiregistration.k8s.io/v1/apiservices?labelSelector=a").await;
    assert_eq!((&list["kind"], &list["items"]), (&json!("APIServiceList"), &json!([])));
}

#[tokio::test]
async fn a_review_says_what_a_viewer_gets() {
    let kube = start().await;
    for resource in Resource::all() {
        let row = &resource.row;
        let asked =
            json!({"spec": {"resourceAttributes": {"verb": "list", "group": row.group(), "resource": row.plural}}});
        let review = json_of(kube.send(Role::View, request("POST", REVIEWS, &asked.to_string())).await).await;
        let path =
            format!("/{}/{}/{}", if row.group().is_empty() { "api" } else { "apis" }, row.api_version, row.plural);
        let is_served = kube.send(Role::View, request("GET", &path, "")).await.status().is_success();
        assert_eq!(
            (&review["status"]["allowed"], is_served),
            (&json!(row.kind != "Secret"), row.kind != "Secret"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn a_watch_beyond_the_limit_is_refused_until_another_one_ends() {
    let kube = start().await;
    let (path, mut open) = (format!("{MAPS}?watch=1&resourceVersion={}", kube.revision()), Vec::new());
    let others = kube.0.watches.take(u32::try_from(WATCHES_MAX).unwrap() - 1).unwrap();
    open.push(kube.watch(&path).await);
    let refused = kube.send(Role::Admin, request("GET", &path, "")).await;
    assert_eq!((refused.status().as_u16(), refused.headers()[RETRY_AFTER].to_str().unwrap()), (429, "1"));
    open.clear();
    drop(tokio::time::timeout(fixture::PATIENCE, kube.0.watches.free.acquire()).await.unwrap());
    kube.watch(&path).await;
    drop(others);
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_not_sent_keeps_its_place_until_its_connection_is_closed() {
    let kube = start().await;
    for name in ["a", "b", "c"] {
        kube.apply(&format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}, data: {{a: {}}}}}",
            "x".repeat(70_000)
        ))
        .await;
    }
    for path in [MAPS, &format!("{MAPS}/a"), "/openapi/v3/api/v1"] {
        let origin = Origin::default();
        let mut unread = kube.send_from(&origin, Role::View, request("GET", path, "")).await.into_body();
        // HTTP/2 takes pieces, and keeps them until the client has room.
        let _taken = unread.frame().await;
        tokio::time::sleep(Duration::from_secs(29)).await;
        assert_eq!(kube.0.reads.free.available_permits(), READS_MAX - 1, "{path}");
        tokio::time::timeout(fixture::PATIENCE, origin.hang_up.at_once.notified()).await.unwrap();
        let all = kube.0.reads.free.acquire_many(u32::try_from(READS_MAX).unwrap());
        drop(tokio::time::timeout(fixture::PATIENCE, all).await.unwrap());
    }
}
