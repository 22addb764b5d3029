//! A watch of one object.

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use kube::client::Body;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::io::BufRead as _;

use super::Connection;

/// The stream of the states of an object.
pub(crate) struct Watch {
    body: Body,
    unread: VecDeque<u8>,
}

#[derive(Deserialize)]
struct Event<'a, T> {
    r#type: &'a str,
    object: T,
}

impl Watch {
    /// The first event has the present state.
    pub(crate) async fn start(connection: &Connection, collection: &str, name: &str) -> Result<Self> {
        let path = format!("{collection}?watch=true&fieldSelector=metadata.name%3D{name}");
        Ok(Self { body: connection.stream(&path).await?, unread: VecDeque::new() })
    }

    /// Waits for the next state. The deletion of the object and the end of the watch are errors.
    pub(crate) async fn next<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut line = Vec::new();
        self.unread.read_until(b'\n', &mut line)?;
        while !line.ends_with(b"\n") {
            let frame = self.body.frame().await.context("the server has ended the watch")??;
            if let Some(data) = frame.data_ref() {
                self.unread.extend(&data[..]);
            }
            self.unread.read_until(b'\n', &mut line)?;
        }
        let unexpected = || format!("unexpected event {}", String::from_utf8_lossy(&line).trim());
        let event: Event<'_, T> = serde_json::from_slice(&line).with_context(unexpected)?;
        ensure!(matches!(event.r#type, "ADDED" | "MODIFIED"), unexpected());
        Ok(event.object)
    }
}
