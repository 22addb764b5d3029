//! Creates, updates and patches.

use super::body::{self, Format};
use super::failure::Failure;
use super::options::{WriteOptions, refuse};
use super::route::Target;
use super::{Call, PATIENCE, Request, Response, media, output};
use crate::registry::{Context, Written};
use api::ApiError;
use api::patch::PatchKind;
use hyper::header::{HeaderValue, WARNING};
use hyper::{Method, StatusCode};
use monitoring::clock::wall_ms;
use resources::write::{Content, Part, Write};
use resources::{Form, Item, View, to_text};
use serde_json::Value;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

const APPLY: &str = "application/apply-patch+yaml";
const PATCHES: [(&str, PatchKind); 3] = [
    ("application/json-patch+json", PatchKind::Operations),
    ("application/merge-patch+json", PatchKind::Merge),
    ("application/strategic-merge-patch+json", PatchKind::ApiServer),
];
/// The size of all warnings of an answer, and of each. Clients limit the size of headers.
const WARNINGS_BYTES_MAX: usize = 6 << 10;
const WARNING_CHARS_MAX: usize = 1_000;
/// An object up to this size is parsed and shown on the thread of its connection, which takes less time than to wake another.
const SMALL_BYTES_MAX: usize = 4 << 10;

/// Makes the content of a write of its body.
type Reading = Box<dyn FnOnce(&mut body::Body) -> Result<Content, Failure> + Send>;

pub(super) async fn respond(call: Call, target: &Target, request: &mut Request) -> Result<Response, Failure> {
    let form = media::form(request.headers(), &call.query)?;
    let (kind, reading) = reading(&call, request)?;
    let options = WriteOptions::of(kind, &call.query, request.headers())?;
    let place = call.kube.writes.take(1)?;
    let mut body = body::read(&call, request).await?;
    // The aliases of YAML can make much of a short text.
    let is_small = body.len() <= SMALL_BYTES_MAX && !body::media_type(request.headers()).ends_with("yaml");
    let kube = Arc::clone(&call.kube);
    let unknown_fields = options.unknown_fields;
    let parse = move || {
        let content = reading(&mut body)?;
        let duplicates = body.check_duplicates(unknown_fields, matches!(content, Content::Patch(..)))?;
        let values = content.sent().map_or(0, schema::size::count);
        let room = kube.values.take(values.try_into().unwrap_or(u32::MAX))?;
        Ok::<_, Failure>((content, duplicates, (body, room)))
    };
    let (content, duplicates, _room) = if is_small { parse() } else { call.kube.renderer.run(parse).await }?;
    let part = match target.subresource {
        Some("status") => Part::Status,
        Some("scale") => Part::Scale,
        _ => Part::Object,
    };
    let resource = &target.resource;
    let write = Write {
        resource: Arc::clone(resource),
        key: target.key(),
        part,
        content,
        manager: Some(options.manager),
        unknown_fields,
        expected: None,
    };
    // A large body may have taken long to arrive and to be parsed.
    let context = Context { caller: call.context.caller.clone(), deadline: Instant::now() + PATIENCE };
    let written = call.execute(&context, write, options.is_dry_run).await;
    let Written { record, former_version, json_bytes, mut warnings, .. } =
        written.map_err(|error| Failure::of_write(error, resource))?;
    warnings.extend(duplicates);
    let item = Item::Record(
        record.ok_or_else(|| Failure::unknown("the write was carried out, and its object is gone already"))?,
    );
    let view =
        View::new(resource, if part == Part::Scale { Form::Object } else { form }, &call.kube.registry.cluster());
    let show = move || match (part, options.is_dry_run.then_some(former_version)) {
        (Part::Scale, _) => view.scale(&item, wall_ms()),
        (_, Some(None)) => view.unstored(&item),
        (_, Some(Some(former))) => view.single(&item, former, wall_ms()),
        (_, None) => view.single(&item, item.version(), wall_ms()),
    };
    let code = if former_version.is_some() { StatusCode::OK } else { StatusCode::CREATED };
    if form == Form::Object && json_bytes.is_some_and(|bytes| bytes <= SMALL_BYTES_MAX) {
        let mut response = output::whole(code, media::JSON, to_text(&show()));
        warn(&mut response, &warnings);
        return Ok(response);
    }
    Ok(response_for(&call, code, place, &warnings, show))
}

/// The kind of the options of a request, and how its body is read.
fn reading(call: &Call, request: &Request) -> Result<(&'static str, Reading), Failure> {
    const KIND: &str = "PatchOptions";
    if request.method() != Method::PATCH {
        let format = Format::of_object(request.headers())?;
        if request.method() == Method::PUT {
            return Ok(("UpdateOptions", Box::new(move |body| Ok(Content::Replace(body.object(format)?)))));
        }
        let seed = getrandom::u64().map_err(|error| ApiError::internal(format!("no random number: {error}")))?;
        return Ok(("CreateOptions", Box::new(move |body| Ok(Content::Create(body.object(format)?, seed)))));
    }
    let (media_type, force) = (body::media_type(request.headers()), call.query.choice("force"));
    match PATCHES.into_iter().find(|(known, _)| *known == media_type) {
        Some(_) if force.is_some() => {
            Err(refuse(KIND, "FieldValueForbidden", "force", "is only for server-side apply"))
        }
        Some((_, PatchKind::Operations)) => {
            Ok((KIND, Box::new(|body| Ok(Content::Patch(PatchKind::Operations, body.value(Format::Json)?)))))
        }
        Some((_, kind)) => Ok((KIND, Box::new(move |body| Ok(Content::Patch(kind, body.object(Format::Json)?))))),
        None if media_type != APPLY => {
            Err(body::unsupported(&[&PATCHES.map(|(known, _)| known)[..], &[APPLY]].concat()))
        }
        None if call.query.text("fieldManager").is_empty() => {
            Err(refuse(KIND, "FieldValueRequired", "fieldManager", "is required for server-side apply"))
        }
        None => Ok((
            KIND,
            Box::new(move |body| Ok(Content::Apply { object: body.object(Format::Yaml)?, force: force == Some(true) })),
        )),
    }
}

/// The answer to a write.
pub(super) fn response_for(
    call: &Call,
    code: StatusCode,
    place: OwnedSemaphorePermit,
    warnings: &[String],
    show: impl FnOnce() -> Value + Send + 'static,
) -> Response {
    let mut response = call.send(media::JSON, place, std::iter::once_with(move || to_text(&show())));
    *response.status_mut() = code;
    warn(&mut response, warnings);
    response
}

/// Adds each warning once.
pub(super) fn warn(response: &mut Response, warnings: &[String]) {
    let (mut room, mut said) = (WARNINGS_BYTES_MAX, Vec::new());
    for (index, warning) in warnings.iter().enumerate() {
        if said.contains(&warning) {
            continue;
        }
        said.push(warning);
        let Some(left) = room.checked_sub(warning.len().min(WARNING_CHARS_MAX)) else {
            response
                .headers_mut()
                .append(WARNING, header_of(&format!("{} more warnings are left out", warnings.len() - index)));
            break;
        };
        room = left;
        response.headers_mut().append(WARNING, header_of(warning));
    }
}

pub(super) fn header_of(warning: &str) -> HeaderValue {
    let printable: String =
        warning.chars().take(WARNING_CHARS_MAX).map(|char| if char.is_control() { ' ' } else { char }).collect();
    let quoted = format!("299 - \"{}\"", printable.replace('\\', "\\\\").replace('"', "\\\""));
    HeaderValue::from_bytes(quoted.as_bytes()).expect("invariant: it has no control characters")
}
