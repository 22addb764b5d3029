//! A consistent list of all pods of the measurement, whole or in pages.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::side::Side;
use crate::kube::objects::{Kind, Object};

/// Returns the milliseconds and the MiB of all responses. The time in which the client decodes them is left out.
pub(super) async fn measure(side: &Side, pods: u32, page: Option<u32>) -> Result<[f64; 2]> {
    let connection = side.endpoint.connect().await?;
    let collection = Kind::Pod.collection(&side.namespace);
    let first = page.map_or_else(|| collection.clone(), |limit| format!("{collection}?limit={limit}"));
    let mut path = first.clone();
    let mut took = Duration::ZERO;
    let mut bytes = 0;
    let mut listed = 0;
    loop {
        let began_at = Instant::now();
        let body = connection.get(&path).await?;
        took += began_at.elapsed();
        bytes += body.len();
        let list = Object::decode(&body)?;
        listed += list.items.len();
        if page.is_none() || list.metadata.r#continue.is_empty() || listed > pods as usize {
            break;
        }
        let token: String = form_urlencoded::byte_serialize(list.metadata.r#continue.as_bytes()).collect();
        path = format!("{first}&continue={token}");
    }
    ensure!(listed == pods as usize, "{} lists {listed} of {pods} pods", side.endpoint.url);
    Ok([took.as_secs_f64() * 1e3, bytes as f64 / f64::from(1 << 20)])
}
