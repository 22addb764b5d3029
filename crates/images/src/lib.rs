//! The container images of a machine. They are loaded from archives, and never pulled.
//!
//! * [`Store`] has the images, and each of their layers once, as a directory for overlays.
//! * `source` reads the formats of archives, and `layer` unpacks a layer.
//! * [`Image`] has the settings with which a container of it starts.

mod compression;
mod image;
mod layer;
mod name;
mod source;
mod store;

pub use image::{Account, Image};
pub use layer::Owners;
pub use name::canonical_name;
pub use store::{STORE_VARIABLE, Store};

use std::fmt::Display;
use std::io;

/// The error for an archive that is not as its format says.
fn invalid(reason: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

/// Adds the step that failed to an error.
fn doing(step: impl Display) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{step}: {}", container_runtime::errors::with_causes(&error)))
}
