//! The lists and maps of an object, as values of CEL. Unlike those of the library, they are cheap to copy, and know their schema.

use super::equality::equal;
use super::{Outcome, cost};
use crate::custom::schema::ListType;
use cel::ExecutionError;
use cel::common::traits::{self, Container, Indexer, Iterable, Sizer, Zeroer};
use cel::common::types::{CelInt, CelList, CelMap, CelString, Type};
use cel::common::value::{CowVal, StaticVal, Val};
use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

const ESCAPES: [(&str, &str); 4] = [("underscores", "__"), ("dot", "."), ("dash", "-"), ("slash", "/")];

/// A list.
#[derive(Clone, Debug)]
pub(super) struct Items {
    pub(super) list: Arc<CelList<'static>>,
    pub(super) list_type: ListType,
}

/// A map, or an object with properties.
#[derive(Clone, Debug)]
pub(super) struct Record {
    /// Sorted by name.
    pub(super) fields: Arc<[(CelString<'static>, Box<dyn Val>)]>,
    /// Whether expressions escape the names, as they do those of properties.
    pub(super) is_escaped: bool,
}

/// The name of the property that an identifier such as `a__dash__b` or `__if__` stands for.
pub(super) fn unescape(identifier: &str) -> Cow<'_, str> {
    if !identifier.contains("__") {
        return identifier.into();
    }
    let mut name = String::new();
    let mut rest = identifier;
    while let Some((before, after)) = rest.split_once("__") {
        let unpadded = after.trim_start_matches('_');
        let Some((word, following)) = unpadded.split_once("__") else { break };
        let sign = ESCAPES.iter().find(|(escape, _)| *escape == word).map_or(word, |(_, sign)| sign);
        name.extend([before, &after[..after.len() - unpadded.len()], sign]);
        rest = following;
    }
    (name + rest).into()
}

/// The elements of any list.
pub(super) fn elements<'b, 'v>(value: &'b (dyn Val + 'v)) -> Option<&'b [Box<dyn Val + 'v>]> {
    match value.downcast_ref::<Items>() {
        Some(items) => Some(items.list.inner()),
        None => value.downcast_ref::<CelList>().map(CelList::inner),
    }
}

/// The keys and values of any map.
pub(super) fn entries(value: &dyn Val) -> Option<Vec<(&dyn Val, &dyn Val)>> {
    if let Some(record) = value.downcast_ref::<Record>() {
        return Some(record.fields.iter().map(|(name, value)| (name as &dyn Val, value.as_ref())).collect());
    }
    Some(value.downcast_ref::<CelMap>()?.inner().iter().map(|(key, value)| (key.inner(), value.as_ref())).collect())
}

impl Record {
    /// The field that has this name in the object.
    pub(super) fn field(&self, name: &str) -> Option<&(dyn Val + 'static)> {
        let index = self.fields.binary_search_by(|(own, _)| own.inner().cmp(name)).ok()?;
        Some(self.fields[index].1.as_ref())
    }

    /// The field that has this name in an expression.
    pub(super) fn select(&self, name: &str) -> Option<&(dyn Val + 'static)> {
        if self.is_escaped { self.field(&unescape(name)) } else { self.field(name) }
    }

    fn look_up(&self, key: &dyn Val) -> Outcome<CowVal<'_, 'static>> {
        let name = key.downcast_ref::<CelString>().ok_or_else(|| ExecutionError::no_such_key(key.get_type().name()))?;
        self.select(name).map(CowVal::Borrowed).ok_or_else(|| ExecutionError::no_such_key(name))
    }

    fn members(&self) -> impl ExactSizeIterator<Item = &(dyn Val + 'static)> {
        self.fields.iter().map(|(name, _)| name as &dyn Val)
    }
}

impl Container for Record {
    fn contains(&self, key: &dyn Val) -> Outcome<bool> {
        Ok(self.look_up(key).is_ok())
    }
}

impl Items {
    fn look_up(&self, index: &dyn Val) -> Outcome<CowVal<'_, 'static>> {
        Indexer::get(self.list.as_ref(), index)
    }

    fn members(&self) -> impl ExactSizeIterator<Item = &(dyn Val + 'static)> {
        self.list.inner().iter().map(Box::as_ref)
    }
}

impl Container for Items {
    fn contains(&self, value: &dyn Val) -> Outcome<bool> {
        Ok(self.members().any(|member| equal(value, member)))
    }
}

/// Gives an iterator the library's trait.
struct Members<I>(I);

impl<'b, 'v, I: Iterator<Item = &'b (dyn Val + 'static)>> traits::Iterator<'b, 'v> for Members<I> {
    fn next(&mut self) -> Option<&'b (dyn Val + 'v)> {
        self.0.next()
    }
}

/// Implements the library's traits by `look_up` and `members`. The container has the type of `$counterpart` in CEL.
macro_rules! container {
    ($container:ty, $counterpart:ty) => {
        impl StaticVal for $container {}

        impl Val for $container {
            fn get_type(&self) -> &Type {
                Self::cel_type()
            }

            fn cel_type() -> &'static Type {
                <$counterpart>::cel_type()
            }

            fn as_container(&self) -> Option<&dyn Container> {
                Some(self)
            }

            fn as_indexer<'b, 'v>(&'b self) -> Option<&'b (dyn Indexer + 'v)>
            where
                Self: 'v,
            {
                Some(self)
            }

            fn as_iterable<'b, 'v>(&'b self) -> Option<&'b (dyn Iterable + 'v)>
            where
                Self: 'v,
            {
                Some(self)
            }

            fn as_sizer(&self) -> Option<&dyn Sizer> {
                Some(self)
            }

            fn as_zeroer(&self) -> Option<&dyn Zeroer> {
                Some(self)
            }

            fn equals(&self, other: &dyn Val) -> bool {
                equal(self, other)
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

        impl Indexer for $container {
            fn get<'b, 'v>(&'b self, key: &dyn Val) -> Outcome<CowVal<'b, 'v>>
            where
                Self: 'v,
            {
                let value = self.look_up(key)?;
                cost::spend_on_copy(value.as_ref())?;
                Ok(value)
            }

            fn steal<'v>(self: Box<Self>, key: &dyn Val) -> Outcome<Box<dyn Val + 'v>>
            where
                Self: 'v,
            {
                self.get(key).map(CowVal::into_owned)
            }
        }

        impl Iterable for $container {
            fn iter<'b, 'v>(&'b self) -> Box<dyn traits::Iterator<'b, 'v> + 'b>
            where
                Self: 'v,
            {
                Box::new(Members(self.members()))
            }
        }

        impl Sizer for $container {
            fn size(&self) -> CelInt {
                (self.members().len() as i64).into()
            }
        }

        impl Zeroer for $container {
            fn is_zero_value(&self) -> bool {
                self.members().len() == 0
            }
        }
    };
}

container!(Items, CelList);
container!(Record, CelMap);
