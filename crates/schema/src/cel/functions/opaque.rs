//! The values of Kubernetes' own types.

use super::quantities::Quantity;
use crate::custom::format::Format;
use cel::common::types::{Kind, Type};
use cel::common::value::{StaticVal, Val};
use std::any::Any;
use std::cmp::Ordering;

static TYPE: Type = Type::simple_type(Kind::Opaque, "kubernetes.Value");

#[derive(Clone, Debug)]
pub(crate) enum Opaque {
    Quantity(Quantity),
    Version(semver::Version),
    Url(String),
    Format(Format),
}

impl Opaque {
    /// The length of the texts in it.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Version(version) => version.pre.len() + version.build.len(),
            Self::Url(text) => text.len(),
            Self::Quantity(_) | Self::Format(_) => 0,
        }
    }
}

/// Orders two opaque values of the same type.
pub(super) fn compare(left: &dyn Val, right: &dyn Val) -> Option<Ordering> {
    match (left.downcast_ref::<Opaque>()?, right.downcast_ref::<Opaque>()?) {
        (Opaque::Quantity(left), Opaque::Quantity(right)) => Some(left.nanos.cmp(&right.nanos)),
        (Opaque::Version(left), Opaque::Version(right)) => Some(left.cmp_precedence(right)),
        (Opaque::Url(left), Opaque::Url(right)) => Some(left.cmp(right)),
        (Opaque::Format(left), Opaque::Format(right)) => Some(left.name.cmp(right.name)),
        _ => None,
    }
}

impl StaticVal for Opaque {}

impl Val for Opaque {
    fn get_type(&self) -> &Type {
        &TYPE
    }

    fn cel_type() -> &'static Type {
        &TYPE
    }

    fn equals(&self, other: &dyn Val) -> bool {
        compare(self, other) == Some(Ordering::Equal)
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v>
    where
        Self: 'v,
    {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}
