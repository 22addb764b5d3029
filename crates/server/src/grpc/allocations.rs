//! The allocations of gRPC calls, from the bytes of a request to those of its response, without HTTP/2 and Raft. They are the same
//! on every machine, and each limit is about a tenth above its count.

use crate::registry::fixture::{self, holder};
use access::Role;
use api::v1;
use http_body_util::BodyExt as _;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::service::Routes;
use tower::ServiceExt as _;

const ROUNDS: u64 = 100;
const CHANGE_MAX: u64 = 168;
const READ_MAX: u64 = 51;

fn request(method: &str, message: &impl Message) -> http::Request<Body> {
    super::tests::encode_call(&format!("/holdfast.v1.Services/{method}"), holder(Role::Admin), message)
}

fn change(round: u64) -> http::Request<Body> {
    let annotations = [("round".to_owned(), round.to_string())].into();
    let metadata = Some(v1::ObjectMeta { name: "web".to_owned(), annotations, ..Default::default() });
    let spec = Some(v1::ServiceSpec { cluster_ip: "None".to_owned(), ..Default::default() });
    let object = Some(v1::Service { metadata, spec, ..Default::default() });
    request("Apply", &v1::ApplyServiceRequest { object, request_id: round.to_string(), ..Default::default() })
}

fn read(_: u64) -> http::Request<Body> {
    request("Get", &v1::GetRequest { name: "web".to_owned(), ..Default::default() })
}

#[test]
fn a_change_and_a_read_stay_within_their_allocations() {
    // Only the allocations of this thread are counted.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (api, guard) = runtime.block_on(async { fixture::start() });
    let routes = super::add_all(Routes::default(), &api, &guard).prepare();
    let call = |request: http::Request<Body>| {
        let response = runtime.block_on(async { routes.clone().oneshot(request).await.unwrap().collect().await });
        assert_eq!(response.unwrap().trailers().expect("the call succeeds")["grpc-status"], "0");
    };
    let [of_change, of_read] = [change, read].map(|request| {
        call(request(0));
        let requests: Vec<_> = (1..=ROUNDS).map(request).collect();
        allocation_counter::measure(|| requests.into_iter().for_each(call)).count_total / ROUNDS
    });
    assert!(of_change <= CHANGE_MAX && of_read <= READ_MAX, "{of_change} for a change, {of_read} for a read");
}
