//! Names and numbers that identify things. They carry meaning in their type and never a rule of their own.

pub use arcstr::ArcStr;
use std::cmp::Ordering;
use std::fmt;

macro_rules! text_id {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Default, PartialEq, Eq, Hash)]
        pub struct $name(
            /// One word, and nothing behind it for the empty one: a state is made of names, most of all.
            ArcStr,
        );

        impl $name {
            /// Wraps a text that the edge has already checked.
            #[must_use]
            pub fn new(text: &str) -> Self {
                Self(text.into())
            }

            /// The text itself.
            #[inline]
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// The text itself, to be shared with another name of whichever kind.
            #[inline]
            #[must_use]
            pub fn shared(&self) -> ArcStr {
                self.0.clone()
            }
        }

        impl Ord for $name {
            /// Equal names usually share their text, which then need not be read.
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                if ArcStr::ptr_eq(&self.0, &other.0) { Ordering::Equal } else { self.0.cmp(&other.0) }
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl From<ArcStr> for $name {
            fn from(shared: ArcStr) -> Self {
                Self(shared)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self::new(text)
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self::new(&text)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self.as_str(), f)
            }
        }
    )*};
}

text_id! {
    /// The name of an object, or of its namespace.
    Name;
    /// A machine that runs an agent.
    NodeName;
    /// A durable volume.
    VolumeName;
    /// A storage class.
    ClassName;
    /// Which start of the machine this is: the kernel's, or the launcher's for a local node.
    BootId;
    /// Which machine this is, over all its boots.
    MachineId;
    /// A client's name for one attempt to change something; a retry carries the same. From event level 1 on, a space and the
    /// checksum of the change may follow the name, which has no spaces.
    RequestId;
    /// The name of a template revision, `<set>-<hash>`.
    RevisionName;
}

macro_rules! number_id {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// The number after this one.
            #[inline]
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    )*};
}

number_id! {
    /// How many events were applied: the one number that users and watchers see.
    Revision;
    /// An object's identity over its whole life: the revision of the event that made it, so it is never reused.
    Uid;
    /// Counts the changes of one object's spec.
    Generation;
    /// Counts a node's boots, or the pods made at one ordinal.
    Incarnation;
    /// Goes up with each attachment of one volume; a holder with a lower one must be refused.
    Fence;
    /// The number of a server of the control plane. It is never reused, because a new server does not have the votes
    /// and entries of the old one.
    ServerId;
}

impl ServerId {
    /// As people call it: `s1`.
    #[must_use]
    pub fn name(self) -> String {
        format!("s{self}")
    }
}

/// A pod's place in its set.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ordinal(pub u32);

impl fmt::Display for Ordinal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// Where an object of a namespace is found.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The namespace.
    pub namespace: Name,
    /// The name within it.
    pub name: Name,
}

impl Key {
    /// A key from checked texts.
    #[must_use]
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: Name::new(namespace), name: Name::new(name) }
    }

    /// The key of an object that belongs to no namespace.
    #[must_use]
    pub fn cluster_wide(name: impl Into<Name>) -> Self {
        Self { namespace: Name::default(), name: name.into() }
    }

    /// The pod of `self` (a set) at `ordinal`.
    #[must_use]
    pub fn pod(&self, ordinal: Ordinal) -> Self {
        Self { namespace: self.namespace.clone(), name: format!("{}-{ordinal}", self.name).into() }
    }

    /// The claim of a set's claim template at `ordinal`: `<template>-<set>-<ordinal>`.
    #[must_use]
    pub fn claim(&self, template: &Name, ordinal: Ordinal) -> Self {
        Self { namespace: self.namespace.clone(), name: format!("{template}-{}-{ordinal}", self.name).into() }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl RequestId {
    /// The id of a client's request for the change with this checksum.
    #[must_use]
    pub fn of_change(name: &str, checksum: u32) -> Self {
        let mut text = String::with_capacity(name.len() + 9);
        text.push_str(name);
        text.push(' ');
        text.extend((0..8).rev().filter_map(|digit| char::from_digit((checksum >> (4 * digit)) & 0xf, 16)));
        text.into()
    }

    /// The name that the client gave.
    #[must_use]
    pub fn name(&self) -> &str {
        self.as_str().split_once(' ').map_or(self.as_str(), |(name, _)| name)
    }

    /// Whether another id with this name may be of the same change. Without a checksum, that is assumed.
    #[must_use]
    pub fn is_same_change(&self, other: &Self) -> bool {
        self == other || [self, other].iter().any(|id| id.name() == id.as_str())
    }

    /// A number for its name. Others may have the same, and it is never stored.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mix = |digest: u64, word: u64| {
            let product = u128::from(digest ^ word) * 0x9e37_79b9_7f4a_7c15;
            (product >> 64) as u64 ^ product as u64
        };
        let (words, rest) = self.name().as_bytes().as_chunks::<8>();
        let last = rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
        mix(words.iter().map(|word| u64::from_le_bytes(*word)).chain([last]).fold(0, mix), 1)
    }
}
