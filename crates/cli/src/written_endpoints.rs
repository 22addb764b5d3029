//! Warns of the written Endpoints and EndpointSlices that a service removes when it gets a selector. The gRPC reply for a service has no
//! warnings.

use api::manifest::Object;
use client::Client;
use client::dynamic::{self, ApiResource};

use crate::error::CliError;

/// The warnings for a change from `before` to `after` that is about to be sent.
pub(crate) async fn warnings(
    client: &Client,
    before: Option<&Object>,
    after: &Object,
) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    if !has_selector(after) || before.is_some_and(has_selector) {
        return Ok(warnings);
    }
    let is_concerned = |resource: &ApiResource| resource.is_named("endpoints") || resource.is_named("endpointslices");
    for resource in ApiResource::all(client).await?.into_iter().filter(is_concerned) {
        match dynamic::get(client, &resource, after.namespace(), after.name()).await {
            Ok(_) => warnings.push(resources::replaced_by_selector(resource.kind(), after.name())),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(warnings)
}

fn has_selector(object: &Object) -> bool {
    matches!(object, Object::Service(service) if service.spec.as_ref().is_some_and(|spec| !spec.selector.is_empty()))
}
