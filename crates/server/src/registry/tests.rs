//! Drives every row of the table of kinds through the registry.

use super::fixture::{self, PATIENCE, context, holder};
use super::*;
use access::Role;
use api::kinds::{NODE, Scope};
use api::manifest::Object;
use api::reason;
use api::v1::WatchReply;
use domain::Command;
use domain::event::Registration;
use domain::id::{Incarnation, Revision};
use tokio::sync::mpsc;
use tokio::time::timeout;

fn samples() -> Vec<Object> {
    let manifest = api::manifest::parse("samples.yaml", include_str!("samples.yaml")).unwrap();
    manifest.into_iter().map(|document| document.object).collect()
}

fn key(object: &Object) -> Key {
    Key::new(object.namespace(), object.name())
}

fn apply(object: Object, mask: &[String], dry_run: bool) -> Result<Change, ApiError> {
    let options = WriteOptions { dry_run, ..WriteOptions::default() };
    Change::apply(object, ApplyOptions { mask, has_finalizers: false }, options)
}

/// A registry with a node and the samples.
async fn filled() -> Registry {
    let registry = fixture::registry();
    let admin = context(Role::Admin);
    let registration = Registration { boot_id: "boot".into(), pods_max: 110, ..Registration::default() };
    let register = Command::RegisterNode { node: "n1".into(), registration, running: Vec::new() };
    registry.submit("", register, "node/n1".into(), admin.deadline).await.unwrap();
    for sample in samples() {
        registry.execute(&admin, apply(sample, &[], false).unwrap()).await.unwrap();
    }
    registry
}

async fn list(registry: &Registry, kind: &ApiResource, options: &ListOptions<'_>) -> Result<Page<Object>, ApiError> {
    registry.list(&context(Role::Admin), kind, options, api::convert::record_to_wire, Object::encoded_len).await
}

async fn get(registry: &Registry, kind: &ApiResource, key: &Key) -> Result<Object, ApiError> {
    let Found { state, record } = registry.get(&context(Role::Admin), kind, key, When::default()).await?;
    Ok(api::convert::record_to_wire(&state, &record))
}

/// The sample of a kind, or else the first object in its list.
async fn example(registry: &Registry, kind: &ApiResource) -> Object {
    match samples().into_iter().find(|sample| sample.resource() == kind) {
        Some(sample) => sample,
        None => list(registry, kind, &ListOptions::default()).await.unwrap().items.remove(0),
    }
}

/// Gives an object the label `checked=yes`.
fn label(object: &Object) -> Result<Change, ApiError> {
    let labels = [("checked".into(), "yes".into())].into();
    if *object.resource() == NODE {
        let command = Command::MarkNode { node: object.name().into(), labels, annotations: Default::default() };
        return Change::patch(&NODE, key(object), command, WriteOptions::default());
    }
    let mut json = serde_json::to_value(object).unwrap();
    json["metadata"]["labels"] = serde_json::json!({"checked": "yes"});
    apply(api::manifest::parse_json(&json).unwrap(), &["metadata.labels".to_owned()], false)
}

fn delete(kind: &ApiResource, key: Key) -> Result<Change, ApiError> {
    let force = DeleteOptions { force: true, grace_ms: Some(0), ..DeleteOptions::default() };
    Change::delete(kind, key, force, WriteOptions::default())
}

fn watch_of(kind: &ApiResource) -> WatchOptions {
    let kinds: Vec<_> = kind.event_subject().into_iter().collect();
    let filter = WatchFilter { with_objects: !kinds.is_empty(), kinds, ..WatchFilter::default() };
    WatchOptions { filter, ..WatchOptions::default() }
}

/// The next reply of a watch that is no bookmark.
async fn next_news(watch: &mut mpsc::Receiver<Result<WatchReply, ApiError>>) -> WatchReply {
    let news = async {
        loop {
            let reply = watch.recv().await.unwrap().unwrap();
            if !reply.bookmark {
                return reply;
            }
        }
    };
    timeout(PATIENCE, news).await.unwrap()
}

fn rows_with(verb: Verb) -> impl Iterator<Item = &'static ApiResource> {
    Kinds::built_in().iter().filter(move |row| row.supports(verb))
}

#[tokio::test]
async fn every_listed_object_is_found_by_its_key_and_on_one_page() {
    let registry = filled().await;
    for kind in rows_with(Verb::List) {
        let all = list(&registry, kind, &ListOptions::default()).await.unwrap().items;
        assert!(!all.is_empty(), "the samples lead to no {}", kind.kind);
        for object in &all {
            assert_eq!(object.resource(), kind);
            assert_eq!(get(&registry, kind, &key(object)).await.as_ref(), Ok(object));
            let before = Key::new(object.namespace(), &object.name()[..object.name().len() - 1]);
            assert_eq!(get(&registry, kind, &before).await.unwrap_err().reason(), reason::NOT_FOUND, "{}", kind.kind);
        }

        let mut paged = Vec::new();
        let mut token = String::new();
        for _ in &all {
            let options = ListOptions { limit: 1, continue_token: &token, ..ListOptions::default() };
            let page = list(&registry, kind, &options).await.unwrap();
            paged.extend(page.items);
            token = page.continue_token;
        }
        assert_eq!((&paged, token.as_str()), (&all, ""));

        let elsewhere = list(&registry, kind, &ListOptions { namespace: "blue", ..ListOptions::default() }).await;
        assert_eq!(elsewhere.unwrap().items.is_empty(), kind.scope == Scope::Namespaced, "{}", kind.kind);
        let unmatched = list(&registry, kind, &ListOptions { label_selector: "a=b", ..ListOptions::default() }).await;
        assert_eq!(unmatched.unwrap().items, []);
    }
}

#[tokio::test]
async fn an_apply_creates_the_object_unless_it_is_a_dry_run_and_a_second_one_changes_nothing() {
    for kind in rows_with(Verb::Apply) {
        let registry = fixture::registry();
        let admin = context(Role::Admin);
        let sample = samples().into_iter().find(|sample| sample.resource() == kind);
        let sample = sample.unwrap_or_else(|| panic!("samples.yaml has no {}", kind.kind));
        for (dry_run, changed, exists) in [(true, true, false), (false, true, true), (false, false, true)] {
            let outcome = registry.execute(&admin, apply(sample.clone(), &[], dry_run).unwrap()).await.unwrap();
            assert_eq!(outcome.record().unwrap().key, key(&sample));
            let found = get(&registry, kind, &key(&sample)).await;
            assert_eq!((outcome.committed.changed, found.is_ok()), (changed, exists), "{}", kind.kind);
        }
    }
}

#[tokio::test]
async fn a_patch_is_seen_by_selectors_and_by_a_watch() {
    for kind in rows_with(Verb::Patch) {
        let registry = filled().await;
        let admin = context(Role::Admin);
        let object = example(&registry, kind).await;
        let mut watch = registry.watch(&admin, watch_of(kind)).await.unwrap();
        registry.execute(&admin, label(&object).unwrap()).await.unwrap();

        let options = ListOptions { label_selector: "checked=yes", ..ListOptions::default() };
        let selected = list(&registry, kind, &options).await.unwrap().items;
        assert_eq!(selected.iter().map(key).collect::<Vec<_>>(), [key(&object)], "{}", kind.kind);
        let watched = next_news(&mut watch).await.objects.into_iter().filter_map(|watched| watched.object);
        assert!(watched.map(Object::from).any(|watched| watched == selected[0]), "{}", kind.kind);
    }
}

#[tokio::test]
async fn a_deleted_object_is_gone_and_the_log_has_its_event() {
    for kind in rows_with(Verb::Delete) {
        let registry = filled().await;
        let admin = context(Role::Admin);
        let object = example(&registry, kind).await;
        // Pods and their nodes are removed at once only while the node is unreachable.
        let silence = Command::NoteSilence { node: "n1".into(), incarnation: Incarnation(1), heard_at_ms: 0 };
        registry.submit("", silence, "".into(), admin.deadline).await.unwrap();
        let mut log = registry.watch(&admin, watch_of(&api::kinds::EVENT)).await.unwrap();
        let outcome = registry.execute(&admin, delete(kind, key(&object)).unwrap()).await.unwrap();
        assert!(outcome.is_gone(), "{}", kind.kind);
        assert_eq!(get(&registry, kind, &key(&object)).await.unwrap_err().reason(), reason::NOT_FOUND);
        let events = next_news(&mut log).await.events;
        assert!(events.iter().any(|event| event.kind == kind.kind && event.name == object.name()), "{events:?}");
    }
}

#[tokio::test]
async fn verbs_are_refused_unless_the_kind_has_them_and_the_role_allows_them() {
    let registry = filled().await;
    for kind in Kinds::built_in().iter() {
        for &verb in Verb::ALL {
            let may_view = verb.is_read_only() && kind.kind != "Secret";
            for (role, is_allowed) in [(Role::Admin, true), (Role::View, may_view), (Role::Node, false)] {
                let expected = match (kind.supports(verb), is_allowed) {
                    (false, _) => Some(reason::UNKNOWN_CALL),
                    (true, false) => Some(reason::ROLE),
                    (true, true) => None,
                };
                let refusal = authorize(&holder(role), verb, kind).err();
                assert_eq!(refusal.as_ref().map(ApiError::reason), expected, "{role:?} {verb} {}", kind.plural);
            }
        }
    }

    // Each way into the registry asks.
    let viewer = context(Role::View);
    let secret = example(&registry, &api::kinds::SECRET).await;
    let kind = secret.resource();
    let options = ListOptions::default();
    let mut refusals = vec![
        registry.get(&viewer, kind, &key(&secret), When::default()).await.unwrap_err(),
        registry.list(&viewer, kind, &options, api::convert::record_to_wire, Object::encoded_len).await.unwrap_err(),
        registry.watch(&viewer, watch_of(kind)).await.unwrap_err(),
        registry.execute(&viewer, label(&secret).unwrap()).await.unwrap_err(),
    ];
    let changes = vec![delete(kind, key(&secret)), label(&secret)];
    refusals.extend(registry.execute_all(&viewer, changes).await.into_iter().map(Result::unwrap_err));
    assert_eq!(refusals.iter().map(ApiError::reason).collect::<Vec<_>>(), [reason::ROLE; 6]);
}

#[tokio::test]
async fn many_changes_are_executed_in_order_and_each_has_its_own_result() {
    let registry = fixture::registry();
    let config = example(&registry, &api::kinds::CONFIG_MAP).await;
    let remove = || delete(config.resource(), key(&config));
    let invalid = Err(ApiError::invalid("name", "must be given"));
    let changes = vec![apply(config.clone(), &[], false), label(&config), invalid, remove(), remove()];
    let results = registry.execute_all(&context(Role::Admin), changes).await;
    let results: Vec<_> = results.iter().map(|result| result.as_ref().copied().map_err(ApiError::reason)).collect();
    let at = |revision| Ok(Revision(revision));
    // The first change also creates its namespace, and the account in it.
    assert_eq!(results, [at(3), at(4), Err(reason::INVALID), at(5), Err(reason::NOT_FOUND)]);
}
