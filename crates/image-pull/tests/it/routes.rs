//! Mirrors, proxies, and hosts that may not be called.

use hyper_util::client::proxy::matcher::Matcher;

use crate::mock::{Repository, Response, Server};
use crate::site::Site;

#[test]
fn mirrors_are_asked_in_turn_before_their_registry() {
    let (empty, full) = (Server::of(Repository::default()), Server::of(Repository::of(&["a"])));
    let mut site = Site::new();
    site.settings.mirrors =
        [&empty, &full].map(|mirror| format!("docker.io=http://{}", mirror.address).parse().unwrap()).into();
    site.pulls("redis:1", &["a"]);
    assert_eq!(empty.take_requests()[0].target, "/v2/library/redis/manifests/1?ns=docker.io");
    assert!(site.store.find("docker.io/library/redis:1").unwrap().is_some());

    let error = site.fails("redis:2", "; then registry-1.docker.io is not in HOLDFAST_REGISTRIES");
    assert!(
        [empty, full].iter().all(|mirror| error.contains(&format!("{} does not have the tag 2", mirror.address))),
        "{error}"
    );
}

#[test]
fn neither_a_realm_nor_a_redirect_leads_to_a_host_that_is_not_allowed() {
    let other = Server::of(Repository::of(&["a"]));
    let url = format!("http://{}/1", other.address);
    let responses = [
        Response::new(302, "").with("location", &url),
        Response::new(401, "").with("www-authenticate", format!("Bearer realm=\"{url}\"")),
    ];
    for response in responses {
        let (server, mut site) = (Server::start(move |_| response.clone()), Site::new());
        site.settings.allowed = Some(vec![server.address.to_string()]);
        site.fails(&server.image(), &format!("{} is not in HOLDFAST_REGISTRIES", other.address));
    }
    assert!(other.take_requests().is_empty());
}

#[test]
fn redirects_have_an_end() {
    let server = Server::start(|_| Response::new(302, "").with("location", "/again"));
    Site::new().fails(&server.image(), "redirects more than 10 times");
}

#[test]
fn a_pull_has_no_rights_at_a_server_of_this_machine() {
    let server = Server::of(Repository::of(&["a"]));
    Site::new().pulls(&server.image(), &["a"]);
    assert!(server.take_requests().iter().all(|request| request.source.ip() == outbound::SOURCE));
}

#[test]
fn a_proxy_is_used_for_all_but_loopback_and_plain_http_only_where_that_is_allowed() {
    let repository = Repository::of(&["a"]);
    let proxy =
        Server::start(
            move |request| {
                if request.method == "CONNECT" { Response::new(403, "") } else { repository.answer(request) }
            },
        );
    let mut site = Site::new();
    site.settings.proxies =
        Matcher::builder().all(format!("http://ann:sesame@{}", proxy.address)).build_strict().unwrap();
    site.settings.allowed = Some(vec!["127.0.0.1".to_owned(), "registry.invalid".to_owned()]);

    let error = site
        .fails("registry.invalid/db:1", &format!("registry.invalid cannot be reached: proxy http://{}", proxy.address));
    assert!(!error.contains("sesame"), "{error}");
    let requests = proxy.take_requests();
    assert_eq!(requests.iter().map(|request| &request.target).collect::<Vec<_>>(), ["registry.invalid:443"]);
    assert_eq!(requests[0].header("proxy-authorization"), Some("Basic YW5uOnNlc2FtZQ=="));

    site.settings.insecure = vec!["registry.invalid".to_owned()];
    site.pulls("registry.invalid/db:1", &["a"]);
    let requests = proxy.take_requests();
    assert_eq!(requests[1].target, "http://registry.invalid/v2/db/manifests/1");
    assert!(requests.iter().all(|request| request.header("proxy-authorization").is_some()));

    site.pulls(&Server::of(Repository::of(&["b"])).image(), &["b"]);
    assert!(proxy.take_requests().is_empty());
}
