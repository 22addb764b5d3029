//! The form of an answer that the header `Accept` asks for. Every answer is JSON, which clients that prefer protobuf take, too.

use super::failure::Failure;
use super::query::Query;
use hyper::header::{ACCEPT, HeaderName};
use hyper::{HeaderMap, StatusCode};
use resources::{Form, RowObject};

pub(super) const JSON: &str = "application/json";
/// Discovery with all resources in one document.
pub(super) const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
/// OpenAPI v2 in protobuf. Clients ask for it with `@v1.0`, which no parser of media types takes in an answer.
pub(super) const OPENAPI_V2: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";

/// The entries of a header that is a list.
pub(super) fn entries<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'a str> + use<'a> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|entry| !entry.is_empty())
}

/// The group, the version and the kind of each form of JSON that the client takes, its first choice first. All three are empty for the
/// plain form.
fn wishes(headers: &HeaderMap) -> Vec<[&str; 3]> {
    let mut wishes = Vec::new();
    for entry in entries(headers, &ACCEPT) {
        let mut parts = entry.split(';').map(str::trim);
        if parts
            .next()
            .is_some_and(|kind| [JSON, "application/*", "*/*"].iter().any(|known| kind.eq_ignore_ascii_case(known)))
        {
            let parameter = |name: &str| parts.clone().find_map(|part| part.strip_prefix(name)).unwrap_or_default();
            wishes.push((parameter("q=").parse().unwrap_or(1.0_f32), ["g=", "v=", "as="].map(parameter)));
        }
    }
    if entries(headers, &ACCEPT).next().is_none() {
        wishes.push((1.0, [""; 3]));
    }
    wishes.sort_by(|one, other| other.0.total_cmp(&one.0));
    wishes.into_iter().map(|(_, wish)| wish).collect()
}

pub(super) fn wants_openapi_v2(headers: &HeaderMap) -> bool {
    entries(headers, &ACCEPT).any(|entry| entry.replace('@', ".") == OPENAPI_V2)
}

pub(super) fn wants_aggregated(headers: &HeaderMap) -> bool {
    let mut until_plain = wishes(headers).into_iter().take_while(|[_, _, kind]| !kind.is_empty());
    until_plain.any(|wish| wish == ["apidiscovery.k8s.io", "v2", "APIGroupDiscoveryList"])
}

/// The form in which objects are shown.
pub(super) fn form(headers: &HeaderMap, query: &Query) -> Result<Form, Failure> {
    for wish in wishes(headers) {
        return Ok(match wish {
            [_, _, ""] => Form::Object,
            ["meta.k8s.io", "v1", "PartialObjectMetadata" | "PartialObjectMetadataList"] => Form::Metadata,
            ["meta.k8s.io", "v1", "Table"] => Form::Table(match query.text("includeObject") {
                "None" => RowObject::None,
                "" | "Metadata" => RowObject::Metadata,
                "Object" => RowObject::Whole,
                _ => return Err(Failure::bad_request("includeObject: must be None, Metadata or Object")),
            }),
            _ => continue,
        });
    }
    let text = "only application/json is served: whole objects, or a Table or PartialObjectMetadata of meta.k8s.io/v1";
    Err(Failure::new(StatusCode::NOT_ACCEPTABLE, "NotAcceptable", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_form_that_is_served_is_chosen() {
        let table = [
            ("", Some(Form::Object)),
            ("application/vnd.kubernetes.protobuf, */*", Some(Form::Object)),
            ("application/json;as=Table;v=v1;g=meta.k8s.io,application/json", Some(Form::Table(RowObject::Metadata))),
            ("application/json;as=Table;v=v9;g=meta.k8s.io, application/json", Some(Form::Object)),
            (
                "application/json;q=0.9, application/json; as=PartialObjectMetadata; g=meta.k8s.io; v=v1",
                Some(Form::Metadata),
            ),
            ("application/vnd.kubernetes.protobuf;as=Table;v=v1;g=meta.k8s.io", None),
            ("text/html", None),
        ];
        for (accept, expected) in table {
            let headers = HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())]);
            assert_eq!(form(&headers, &Query::default()).ok(), expected, "{accept}");
        }
    }
}
