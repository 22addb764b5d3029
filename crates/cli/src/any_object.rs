//! Objects of any kind, and how they are read: through the service of their kind, or as JSON through `Objects`.

use api::manifest::Object;
use api::v1;
use client::dynamic::{self, DynamicObject, ListOptions};
use client::{Client, objects};
use console::error::CliError;
use serde::Serialize;

use crate::kinds::Kind;

/// An object of a [`Kind`].
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum AnyObject {
    Typed(Object),
    Dynamic(DynamicObject),
}

impl AnyObject {
    pub(crate) const fn metadata(&self) -> Option<&v1::ObjectMeta> {
        match self {
            Self::Typed(object) => object.metadata(),
            Self::Dynamic(object) => Some(object.metadata()),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.metadata().map_or("", |metadata| &metadata.name)
    }

    /// Empty for kinds without one.
    pub(crate) fn namespace(&self) -> &str {
        match self {
            Self::Typed(object) => object.namespace(),
            Self::Dynamic(object) => object.namespace(),
        }
    }

    pub(crate) fn uid(&self) -> &str {
        self.metadata().map_or("", |metadata| &metadata.uid)
    }

    pub(crate) const fn as_typed(&self) -> Option<&Object> {
        match self {
            Self::Typed(object) => Some(object),
            Self::Dynamic(_) => None,
        }
    }
}

impl From<DynamicObject> for AnyObject {
    /// No verb prints the managers of fields, and a server keeps them if they are not sent.
    fn from(object: DynamicObject) -> Self {
        Self::Dynamic(object.without_managed_fields())
    }
}

/// One object, and the revision of the answer.
pub(crate) async fn get(
    client: &Client,
    kind: &Kind,
    namespace: &str,
    name: &str,
) -> Result<(u64, AnyObject), CliError> {
    match kind {
        Kind::Typed(resource) => {
            let (revision, object) = objects::get(client, *resource, namespace, name).await?;
            Ok((revision, AnyObject::Typed(object)))
        }
        Kind::Dynamic(resource) => {
            let found = dynamic::get_with_cells(client, resource, namespace, name).await;
            let (revision, object) = found.map_err(|error| kind.error_about(name, error))?;
            Ok((revision, object.into()))
        }
    }
}

/// One object, or nothing if there is none of this name.
pub(crate) async fn find(
    client: &Client,
    kind: &Kind,
    namespace: &str,
    name: &str,
) -> Result<Option<AnyObject>, CliError> {
    match get(client, kind, namespace, name).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => found.map(|(_, object)| Some(object)),
    }
}

/// The objects of a kind, page by page.
pub(crate) enum Pages<'a> {
    Typed(objects::Pages<'a>),
    Dynamic(dynamic::Pages<'a>),
}

impl<'a> Pages<'a> {
    /// Every namespace if `namespace` is empty.
    pub(crate) fn new(client: &'a Client, kind: &Kind, namespace: &'a str, selector: &'a str) -> Self {
        match kind {
            Kind::Typed(resource) => Self::Typed(objects::Pages::new(client, *resource, namespace, selector)),
            Kind::Dynamic(resource) => {
                Self::Dynamic(dynamic::Pages::new(client, resource, &list_options(namespace, selector)))
            }
        }
    }

    /// The revision and the objects of the next page. There is at least one page.
    pub(crate) async fn next(&mut self) -> Result<Option<(u64, Vec<AnyObject>)>, CliError> {
        Ok(match self {
            Self::Typed(pages) => {
                pages.next().await?.map(|(revision, page)| (revision, page.into_iter().map(AnyObject::Typed).collect()))
            }
            Self::Dynamic(pages) => {
                pages.next().await?.map(|(revision, page)| (revision, page.into_iter().map(AnyObject::from).collect()))
            }
        })
    }

    /// The revision of the first page, and the objects of all.
    pub(crate) async fn all(mut self) -> Result<(u64, Vec<AnyObject>), CliError> {
        let (revision, mut objects) = self.next().await?.unwrap_or_default();
        while let Some((_, more)) = self.next().await? {
            objects.extend(more);
        }
        Ok((revision, objects))
    }
}

/// The options for objects that may be printed as a table.
pub(crate) fn list_options(namespace: &str, selector: &str) -> ListOptions {
    ListOptions {
        namespace: namespace.to_owned(),
        label_selector: selector.to_owned(),
        with_cells: true,
        ..ListOptions::default()
    }
}
