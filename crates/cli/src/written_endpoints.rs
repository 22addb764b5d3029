//! Tells the Endpoints and EndpointSlices that a user has written from those that follow from a service.

use api::manifest::Object;
use client::dynamic::{self, ApiResource};
use client::{Client, Resource, objects};

use crate::error::CliError;

/// Whether somebody has written the object of this name. `resource` is one of the two kinds.
pub(crate) async fn exist(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
) -> Result<bool, CliError> {
    let service = objects::find(client, Resource::Service, namespace, name).await?;
    Ok(!service.as_ref().is_some_and(has_selector) && dynamic::find(client, resource, namespace, name).await?.is_some())
}

/// The warnings for a change from `before` to `after` that is about to be sent: a service that gets a selector removes the written
/// objects of its name. Its gRPC reply does not say that.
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
        if exist(client, &resource, after.namespace(), after.name()).await? {
            warnings.push(resources::replaced_by_selector(resource.kind(), after.name()));
        }
    }
    Ok(warnings)
}

fn has_selector(object: &Object) -> bool {
    matches!(object, Object::Service(service) if service.spec.as_ref().is_some_and(|spec| !spec.selector.is_empty()))
}
