//! The bodies of requests.

use super::failure::Failure;
use super::{Call, Request, media};
use api::manifest::{BodyError, parse_body};
use bytes::Bytes;
use http_body::Body as _;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, StatusCode, Version};
use resources::write::{JSON_BYTES_MAX as BYTES_MAX, UnknownFields};
use schema::protobuf::{self, ProtobufError};
use schema::size::{Budget, Excess, ReadError};
use serde_json::Value;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

const YAML: &str = "application/yaml";
/// How much of the body of a refused request is read.
const DISCARDED_BYTES_MAX: usize = 32 << 20;

/// How a body is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Yaml,
    Protobuf,
}

/// The media type of the body, without its parameters.
pub(super) fn media_type(headers: &HeaderMap) -> String {
    let named = headers.get(CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()).to_lowercase());
    named.unwrap_or_default().split(';').next().unwrap_or_default().trim().to_owned()
}

pub(super) fn unsupported(accepted: &[&str]) -> Failure {
    let text = format!("the type of the body must be one of {}", accepted.join(", "));
    Failure::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "UnsupportedMediaType", text)
}

impl Format {
    /// That of a body which is an object. Without a type it is JSON.
    pub(super) fn of_object(headers: &HeaderMap) -> Result<Self, Failure> {
        match media_type(headers).as_str() {
            "" | media::JSON => Ok(Self::Json),
            YAML => Ok(Self::Yaml),
            protobuf::MEDIA_TYPE => Ok(Self::Protobuf),
            _ => Err(unsupported(&[media::JSON, YAML, protobuf::MEDIA_TYPE])),
        }
    }
}

/// A body that has arrived. It counts for the limit of all bodies until it is dropped.
#[derive(Debug)]
pub(super) struct Body {
    bytes: Bytes,
    /// The paths of the fields that it names twice, once it is parsed.
    duplicates: Vec<String>,
    _room: OwnedSemaphorePermit,
}

pub(super) async fn read(call: &Call, request: &mut Request) -> Result<Body, Failure> {
    let too_large = || too_large(format!("a body may have {BYTES_MAX} bytes"));
    let size = u32::try_from(request.body().size_hint().upper().unwrap_or(BYTES_MAX.into())).ok();
    let mut room = call.kube.bodies.take(size.filter(|size| *size <= BYTES_MAX).ok_or_else(too_large)?)?;
    let reading = Limited::new(request.body_mut(), BYTES_MAX as usize).collect();
    let bytes = match tokio::time::timeout_at(call.context.deadline, reading).await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large()),
        Ok(Err(error)) => return Err(Failure::bad_request(format!("the body cannot be read: {error}"))),
        Err(_) => return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "Timeout", "the body has not arrived in time")),
    };
    // A body without a stated length has taken the room of the largest.
    drop(room.split(room.num_permits().saturating_sub(bytes.len())));
    Ok(Body { bytes, duplicates: Vec::new(), _room: room })
}

/// The body of a request for a kind that is answered, and not stored.
pub(super) async fn typed(
    call: &Call,
    request: &mut Request,
    (api_version, kind): (&str, &'static str),
) -> Result<Value, Failure> {
    let message = schema::Message::find(api_version, kind).expect("invariant: the table has these kinds");
    let format = Format::of_object(request.headers())?;
    let mut body = read(call, request).await?;
    let parse = move || {
        let mut object = body.object(format)?;
        if object["kind"].as_str().is_some_and(|own| !own.is_empty() && own != kind) {
            return Err(Failure::bad_request(format!("this path takes a {kind}")));
        }
        schema::normalize(&mut object, message)
            .map_err(|why| Failure::bad_request(format!("this is no {kind}: {why}")))?;
        Ok(object)
    };
    call.kube.renderer.run(parse).await
}

/// The texts of a list that may be absent.
pub(super) fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Reads and drops the body of a request that was refused before its body was needed. HTTP/1.1 would otherwise close the connection,
/// and the client would see that in place of the refusal, or at its next request.
pub(super) async fn discard(request: Request, deadline: Instant) {
    let is_small = request.body().size_hint().lower() <= BYTES_MAX.into();
    let version = request.version();
    let mut body = Limited::new(request.into_body(), DISCARDED_BYTES_MAX);
    let discarding = async move {
        let reading = async { while let Some(Ok(_)) = body.frame().await {} };
        if tokio::time::timeout_at(deadline, reading).await.is_err() {
            tracing::debug!("the body of a refused request has not arrived in time");
        }
    };
    if is_small {
        discarding.await;
    } else if version != Version::HTTP_2 {
        // The refusal is sent meanwhile, so that the client can stop sending.
        tokio::spawn(discarding);
    }
}

impl Body {
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Any value within the [limits](schema::size). This may take long.
    pub(super) fn value(&mut self, format: Format) -> Result<Value, Failure> {
        let mut budget = Budget::default();
        let value = match format {
            Format::Json => budget.read_json(&self.bytes, 0).map_err(|error| match error {
                ReadError::Excess(excess) => refuse(excess),
                ReadError::Syntax(_) => Failure::bad_request(format!("the body {error}")),
            }),
            Format::Yaml => {
                let text = str::from_utf8(&self.bytes).map_err(|_| Failure::bad_request("the body is not UTF-8"))?;
                parse_body(text, &mut budget).map_err(|error| match error {
                    BodyError::Excess(excess) => refuse(excess),
                    BodyError::Mistake { .. } => Failure::bad_request(error.to_string()),
                })
            }
            Format::Protobuf => protobuf::decode(&self.bytes).map_err(|error| match error {
                ProtobufError::Excess(excess) => refuse(excess),
                ProtobufError::TooManyFields => too_large(error.to_string()),
                _ => Failure::bad_request(error.to_string()),
            }),
        };
        self.duplicates = budget.into_duplicates();
        value
    }

    /// The warnings for the fields that the [value](Self::value) has named twice. `Strict` refuses them.
    pub(super) fn check_duplicates(&self, how: UnknownFields, is_patch: bool) -> Result<Vec<String>, Failure> {
        let warnings: Vec<_> = self.duplicates.iter().map(|path| format!("duplicate field {path:?}")).collect();
        match how {
            UnknownFields::Strict if !warnings.is_empty() => {
                let why = format!("strict decoding error: {}", warnings.join(", "));
                Err(if is_patch { Failure::invalid("", "patch", &why) } else { Failure::bad_request(why) })
            }
            UnknownFields::Warn => Ok(warnings),
            UnknownFields::Strict | UnknownFields::Ignore => Ok(Vec::new()),
        }
    }

    pub(super) fn object(&mut self, format: Format) -> Result<Value, Failure> {
        Some(self.value(format)?)
            .filter(Value::is_object)
            .ok_or_else(|| Failure::bad_request("the body must be an object"))
    }
}

fn too_large(message: String) -> Failure {
    Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "RequestEntityTooLarge", message)
}

fn refuse(excess: Excess) -> Failure {
    let message = format!("the body has {excess}");
    if excess == Excess::Depth { Failure::bad_request(message) } else { too_large(message) }
}
