//! The durability settings that a database reported before the faults.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The durability settings of a load's database. They are read from the primary, or else from the first pod.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    /// The server's pod as `NAMESPACE/NAME`, and its container. `None` if the clients reach it over the network.
    pub place: Option<(String, String)>,
    pub settings: BTreeMap<String, String>,
    /// The safe value of each setting that a recipe names.
    pub advice: BTreeMap<String, Advice>,
    /// Why a setting could not be read.
    pub error: Option<String>,
}

/// The safe value of a setting, and the kind of write loss that it prevents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Advice {
    pub safe: String,
    pub against: Hazard,
}

/// A way in which a database loses acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hazard {
    /// The server is killed, or loses power.
    Crash,
    PowerLoss,
    /// Another server takes over.
    Failover,
}
