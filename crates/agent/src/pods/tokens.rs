//! The tokens of accounts in the volumes of pods. The agent signs them with the token of its node.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use access::account_token::{Bound, Claims, Reference};
use agent_core::{PodFile, VolumeContent};
use domain::agent::AssignedPod;
use domain::api_access::TOKEN_SECONDS;
use domain::id::Name;
use domain::spec::LocalSource;
use serde::Deserialize;
use tokio::sync::watch;

use crate::session::token_file;

/// The time between two renewals of all tokens: half of the shortest lifetime.
const RENEW_AFTER: Duration = Duration::from_secs(300);
const LIFETIME_S_MIN: u64 = 600;
const LIFETIME_S_DEFAULT: u64 = 3_600;
/// The lifetime of the token that every pod gets. Some programs read it only once.
const YEAR_S: u64 = 365 * 24 * 3_600;

/// A source `serviceAccountToken` of a projected volume.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Wish {
    path: String,
    audience: Option<String>,
    expiration_seconds: Option<u64>,
}

/// The token of the node, if it has one. It is sent again whenever the tokens of pods are to be renewed.
pub(crate) type Signer = watch::Receiver<Option<String>>;

/// Follows the token of the node until the future is dropped. A new token leads to a new session, and so to a change of `sessions`.
pub(crate) fn follow<T>(file: Option<PathBuf>, mut sessions: watch::Receiver<T>) -> (Signer, impl Future<Output = ()>) {
    let load = move || {
        let loaded = token_file::load(file.as_deref()?);
        loaded.inspect_err(|error| tracing::warn!(%error, "the token of the node cannot be read")).ok().flatten()
    };
    let (sender, signer) = watch::channel(load());
    let following = async move {
        let mut renewals = tokio::time::interval_at(tokio::time::Instant::now() + RENEW_AFTER, RENEW_AFTER);
        loop {
            let is_due = tokio::select! {
                Ok(()) = sessions.changed() => false,
                _ = renewals.tick() => true,
            };
            let now = load();
            sender.send_if_modified(|token| std::mem::replace(token, now) != *token || is_due);
        }
    };
    (signer, following)
}

/// The tokens that a volume asks for. Earlier releases stored any JSON here: a source without a path inside of the volume is none.
fn wishes(pod: &AssignedPod, volume: &Name) -> Vec<Wish> {
    let is_inside = |wish: &Wish| wish.path.split('/').all(|part| !matches!(part, "" | ".") && !part.starts_with(".."));
    pod.template
        .token_sources_json(volume)
        .filter_map(|json| serde_json::from_str(json).ok())
        .filter(is_inside)
        .collect()
}

/// Whether a volume of a pod has tokens.
pub(super) fn are_in(pod: &AssignedPod, volume: &Name) -> bool {
    pod.has_api_address && !wishes(pod, volume).is_empty()
}

/// The content of a volume with new tokens, or why there are none.
pub(super) fn add(
    mut content: VolumeContent,
    (pod, volume): (&AssignedPod, &Name),
    node: &str,
    signer: Option<&str>,
) -> Result<VolumeContent, String> {
    let source = pod.template.local_volumes.iter().find(|own| own.name == *volume).map(|own| &own.source);
    let (VolumeContent::Files(files), Some(LocalSource::Projected { mode, .. })) = (&mut content, source) else {
        return Ok(content);
    };
    let bound = Bound {
        namespace: pod.pod.namespace.to_string(),
        serviceaccount: Reference { name: pod.template.account().to_owned(), uid: String::new() },
        pod: Some(Reference { name: pod.pod.name.to_string(), uid: pod.uid_text.clone() }),
        node: Some(Reference { name: node.to_owned(), uid: String::new() }),
        secret: None,
    };
    let now_s = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    for Wish { path, audience, expiration_seconds } in wishes(pod, volume) {
        let lasts_s = match expiration_seconds.unwrap_or(LIFETIME_S_DEFAULT) {
            TOKEN_SECONDS => YEAR_S,
            seconds => seconds.max(LIFETIME_S_MIN),
        };
        let audiences = audience.into_iter().filter(|audience| !audience.is_empty()).collect();
        let token = Claims::new(bound.clone(), audiences, now_s, lasts_s)
            .sign(signer.ok_or("the node has no token yet, with which it could sign that of the pod")?);
        let token = token.map_err(|error| format!("the token of the node is damaged: {error}"))?;
        files.insert(path, PodFile { mode: *mode, content: token.into() });
    }
    Ok(content)
}
