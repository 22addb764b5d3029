//! The same limits over gRPC: for its messages, and for the JSON in them.

use super::generate::{Encoding, SHAPES, field};
use super::{Servers, VALUES};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;

/// A request with only its first field.
#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(bytes = "vec", tag = "1")]
    first: Vec<u8>,
}

#[test]
fn messages_and_their_json_are_refused_with_their_limit() {
    let mut servers = Servers::start();
    let mut refuses = |name: &str, method: &'static str, first: Vec<u8>, limit: &str| {
        let response = servers.measure(name, async |address| {
            let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("it is an address");
            let mut client = tonic::client::Grpc::new(endpoint.connect().await.expect("the server listens"));
            client.ready().await.expect("it is connected");
            let codec = tonic_prost::ProstCodec::<Request, ()>::default();
            let response =
                client.unary(tonic::Request::new(Request { first }), PathAndQuery::from_static(method), codec);
            response.await.map_or_else(|status| status.message().to_owned(), |_| "it is taken".to_owned())
        });
        servers.expect(name, &response, response.contains(limit));
    };
    for shape in SHAPES {
        let (json, limit) = shape.body(Encoding::Json);
        refuses(&format!("{shape:?} in JSON"), "/holdfast.v1.Objects/Apply", json, limit);
    }
    let pod = |spec: &[u8]| field(4, spec);
    let apply = "/holdfast.v1.Pods/Apply";
    refuses("empty containers", apply, pod(&field(1, b"").repeat(2_000_000)), "has more than");
    refuses("unknown fields", apply, pod(&field(999, b"").repeat(1_000_000)), VALUES);
    // The field `spec.template.spec.containers`.
    let set = field(4, &field(3, &field(2, &field(1, b"").repeat(2_000_000))));
    refuses("a change in a stream", "/holdfast.v1.Cluster/Commit", field(1, &set), "has more than");
    refuses("a change in a batch", "/holdfast.v1.Cluster/CommitMany", field(1, &field(1, &set)), "has more than");
    servers.finish();
}
