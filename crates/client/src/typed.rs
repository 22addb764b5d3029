//! Objects by the types of their messages: `client.get::<v1::Pod>("default", "web-0")`.

use messages::object::{Object, Typed};
use messages::v1;
use messages::v1::history_client::HistoryClient;

use crate::connection::Client;
use crate::error::Error;
use crate::objects::{self, ApplyOptions, DeleteOptions};
use crate::read;
use crate::resource::Resource;

/// How often [`Client::update`] reads an object again because somebody else has changed it.
pub(crate) const CONFLICTS_MAX: usize = 32;

pub(crate) fn resource<T: Typed>() -> Resource {
    Resource::of_kind(T::KIND.kind).expect("invariant: every kind is a resource")
}

/// Logs the warnings of an apply, and returns its object.
fn logged<T: Typed>((object, warnings): (Object, Vec<String>)) -> Result<T, Error> {
    for warning in warnings {
        tracing::warn!("{} {}: {warning}", T::KIND.kind, object.name());
    }
    typed(object)
}

fn typed<T: Typed>(object: Object) -> Result<T, Error> {
    T::of(object).ok_or(Error::NoObject)
}

impl Client {
    /// One object. The namespace of kinds without one is ignored.
    ///
    /// # Errors
    /// As [`objects::get`].
    pub async fn get<T: Typed>(&self, namespace: &str, name: &str) -> Result<T, Error> {
        typed(objects::get(self, resource::<T>(), namespace, name).await?.1)
    }

    /// The objects with the labels of a selector such as `app=web`, read page by page. An empty namespace means all, and so does
    /// an empty selector.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn list<T: Typed>(&self, namespace: &str, selector: &str) -> Result<Vec<T>, Error> {
        objects::list(self, resource::<T>(), namespace, selector).await?.1.into_iter().map(typed).collect()
    }

    /// Creates an object, or makes it as it is given. To change one that was read, use [`Client::update`]. Both pass the
    /// server's warnings to `tracing`.
    ///
    /// # Errors
    /// As [`objects::apply`].
    pub async fn apply<T: Typed>(&self, object: T) -> Result<T, Error> {
        logged(objects::apply(self, object.into(), &ApplyOptions::default()).await?)
    }

    /// Reads an object, lets `change` change it, and writes the fields that differ. Fields that are newer than this program stay.
    /// If somebody else changes the object meanwhile, it all begins again.
    ///
    /// # Errors
    /// As [`objects::get`] and [`objects::apply`].
    pub async fn update<T: Typed>(
        &self,
        namespace: &str,
        name: &str,
        mut change: impl FnMut(&mut T),
    ) -> Result<T, Error> {
        let mut conflicts = 0;
        loop {
            let mut object = self.get::<T>(namespace, name).await?;
            let before = object.clone().into();
            change(&mut object);
            let after = object.into();
            let options = ApplyOptions::default().changing(&before, &after);
            match objects::apply(self, after, &options).await {
                Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
                applied => return logged(applied?),
            }
        }
    }

    /// Deletes an object; returns whether it is gone already. [`objects::delete`] has more options.
    ///
    /// # Errors
    /// As [`objects::delete`].
    pub async fn delete<T: Typed>(&self, namespace: &str, name: &str) -> Result<bool, Error> {
        objects::delete(self, resource::<T>(), namespace, name, &DeleteOptions::default()).await
    }

    /// Why a pod, a set, a claim or a node is as it is.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn why<T: Typed>(&self, namespace: &str, name: &str) -> Result<v1::WhyReply, Error> {
        let (kind, namespace, name) = (T::KIND.kind.to_owned(), namespace.to_owned(), name.to_owned());
        let request = v1::WhyRequest { kind, namespace, name, stale: false, at: self.at_field() };
        let reply = read!(self, HistoryClient.why(request))?;
        self.check_moment(reply.revision).and(Ok(reply))
    }
}
