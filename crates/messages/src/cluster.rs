//! The name and the identity of the cluster in each call between servers and agents. Addresses are reused, so a process may reach
//! another cluster at an old address. Such a call must be refused before it has any effect.

use tonic::Request;
use tonic::metadata::MetadataValue;

/// The metadata that names the caller's cluster.
const METADATA: &str = "holdfast-cluster-bin";

/// The metadata in which each public answer names its cluster. A call that has it is refused by other clusters.
pub const ID_METADATA: &str = "holdfast-cluster-id";

/// The metadata in which each attempt of a change names a log revision from before the first attempt.
pub const SENT_AFTER_METADATA: &str = "holdfast-sent-after";

/// The maximum size of a message to an agent: an assignment in which every pod has several large config maps.
pub const SERVER_FRAME_BYTES_MAX: usize = 1 << 30;

/// Further metadata of a call between servers and agents.
#[derive(Clone, Copy, Debug)]
pub enum Detail {
    /// The random identity of the caller's cluster.
    Identity,
    /// The number and the address of the server that calls: `ID=HOST:PORT`.
    Sender,
    /// The number of the server that the caller wants to reach.
    Receiver,
    /// The number of a leader that the calling agent cannot reach.
    UnreachableLeader,
}

impl Detail {
    const fn key(self) -> &'static str {
        match self {
            Self::Identity => "holdfast-identity-bin",
            Self::Sender => "holdfast-sender-bin",
            Self::Receiver => "holdfast-receiver-bin",
            Self::UnreachableLeader => "holdfast-unreachable-leader-bin",
        }
    }

    /// Adds it to a call, unless the text is empty.
    pub fn add<T>(self, text: &str, request: Request<T>) -> Request<T> {
        with(self.key(), text, request)
    }

    /// Its text in a call.
    pub fn of<T>(self, request: &Request<T>) -> Option<String> {
        text_of(self.key(), request)
    }
}

/// A call from within a cluster. An empty name says nothing, and is believed everywhere.
pub fn call<T>(cluster: &str, message: T) -> Request<T> {
    with(METADATA, cluster, Request::new(message))
}

/// The caller's cluster, if it names another one than `cluster`.
pub fn other<T>(cluster: &str, request: &Request<T>) -> Option<String> {
    text_of(METADATA, request).filter(|named| named != cluster)
}

fn with<T>(key: &'static str, text: &str, mut request: Request<T>) -> Request<T> {
    if !text.is_empty() {
        request.metadata_mut().insert_bin(key, MetadataValue::from_bytes(text.as_bytes()));
    }
    request
}

fn text_of<T>(key: &'static str, request: &Request<T>) -> Option<String> {
    Some(String::from_utf8_lossy(&request.metadata().get_bin(key)?.to_bytes().ok()?).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_name_is_another_cluster() {
        assert_eq!(other("a b", &call("a b", ())), None);
        assert_eq!(other("a", &call("", ())), None);
        assert_eq!(other("a", &call("b", ())), Some("b".to_owned()));
    }
}
