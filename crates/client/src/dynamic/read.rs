//! Gets and lists.

use messages::v1;
use messages::v1::objects_client::ObjectsClient;

use super::{ApiResource, DynamicObject};
use crate::connection::Client;
use crate::error::Error;
use crate::objects::PAGE;
use crate::read;

/// Selects the objects of a list or a watch. The default selects all.
#[derive(Clone, Debug, Default)]
pub struct ListOptions {
    /// Empty means every namespace.
    pub namespace: String,
    /// Such as `app=web`.
    pub label_selector: String,
    /// Such as `metadata.name=web`.
    pub field_selector: String,
    /// Whether the objects come with their [cells](DynamicObject::cells).
    pub with_cells: bool,
}

/// One object. The namespace of kinds without one is ignored.
///
/// # Errors
/// As [`Client::read`]; [`Error::is_not_found`] if there is no object of this name.
pub async fn get(client: &Client, resource: &ApiResource, namespace: &str, name: &str) -> Result<DynamicObject, Error> {
    Ok(read_one(client, resource, namespace, name, false).await?.1)
}

/// One object with its [cells](DynamicObject::cells), and the revision of the answer.
///
/// # Errors
/// As [`get`].
pub async fn get_with_cells(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
) -> Result<(u64, DynamicObject), Error> {
    read_one(client, resource, namespace, name, true).await
}

/// One object, or nothing if there is none of this name.
///
/// # Errors
/// As [`Client::read`].
pub async fn find(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
) -> Result<Option<DynamicObject>, Error> {
    match get(client, resource, namespace, name).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => found.map(Some),
    }
}

async fn read_one(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
    with_table: bool,
) -> Result<(u64, DynamicObject), Error> {
    let request = v1::GetObjectRequest {
        api_version: resource.api_version().to_owned(),
        kind: resource.kind().to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        stale: false,
        with_table,
        at: client.at_field(),
    };
    let reply = read!(client, ObjectsClient.get(request))?;
    Ok((client.check_moment(reply.revision)?, DynamicObject::from_wire(reply.object, &reply.columns.into())?))
}

/// The selected objects, and the revision of the first page: a watch from there misses no change.
///
/// # Errors
/// As [`Client::read`].
pub async fn list(
    client: &Client,
    resource: &ApiResource,
    options: &ListOptions,
) -> Result<(u64, Vec<DynamicObject>), Error> {
    let mut pages = Pages::new(client, resource, options);
    let (revision, mut objects) = pages.next().await?.unwrap_or_default();
    while let Some((_, more)) = pages.next().await? {
        objects.extend(more);
    }
    Ok((revision, objects))
}

/// A list that is read page by page, so that its objects need not all be in memory.
#[derive(Debug)]
pub struct Pages<'a> {
    client: &'a Client,
    /// `None` after the last page.
    request: Option<v1::ListObjectsRequest>,
}

impl<'a> Pages<'a> {
    /// The pages of the objects that [`list`] returns.
    #[must_use]
    pub fn new(client: &'a Client, resource: &ApiResource, options: &ListOptions) -> Self {
        let ListOptions { namespace, label_selector, field_selector, with_cells } = options.clone();
        let request = v1::ListObjectsRequest {
            api_version: resource.api_version().to_owned(),
            kind: resource.kind().to_owned(),
            namespace,
            label_selector,
            field_selector,
            stale: false,
            limit: PAGE,
            continue_token: String::new(),
            with_table: with_cells,
            at: client.at_field(),
        };
        Self { client, request: Some(request) }
    }

    /// The revision and the objects of the next page. There is at least one page.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn next(&mut self) -> Result<Option<(u64, Vec<DynamicObject>)>, Error> {
        let Some(request) = self.request.clone() else { return Ok(None) };
        let v1::ListObjectsReply { revision, items, continue_token, columns } =
            read!(self.client, ObjectsClient.list(request.clone()))?;
        let columns = columns.into();
        let objects = items.into_iter().map(|item| DynamicObject::from_wire(Some(item), &columns));
        let objects = objects.collect::<Result<_, _>>()?;
        self.request = (!continue_token.is_empty()).then_some(v1::ListObjectsRequest { continue_token, ..request });
        Ok(Some((self.client.check_moment(revision)?, objects)))
    }
}
