//! The settings of a load's server, as it told them before the faults.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The primary of a ready-made client, or else the first pod of a load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    /// `NAMESPACE/NAME` of its pod, and its container. `None` if the clients reach it over the network.
    pub place: Option<(String, String)>,
    pub settings: BTreeMap<String, String>,
    /// For the settings that a recipe names.
    pub advice: BTreeMap<String, Advice>,
    /// Why a setting could not be read.
    pub error: Option<String>,
}

/// The value of a setting that keeps writes from being lost.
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
