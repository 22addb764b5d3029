//! Reads events from the latest ones of a server, or else from its history.

use api::v1;
use client::{Changes, Client, Watch, reason};
use console::error::CliError;

pub(super) enum Source {
    Latest(Box<Watch>),
    History(Box<Changes>),
}

impl Source {
    /// The caller leaves out the events after `upto`, and those of other callers.
    pub(super) async fn open(
        client: &Client,
        filter: v1::WatchRequest,
        request_id: Option<&str>,
        upto: u64,
    ) -> Result<Self, CliError> {
        if request_id.is_none() {
            match Watch::start(client, filter.clone()).await {
                Err(error) if error.reason() == reason::COMPACTED => {}
                started => return Ok(Self::Latest(Box::new(started?))),
            }
        }
        let v1::WatchRequest { since_revision, until_now, kinds, namespace, name, .. } = filter;
        let request = v1::WatchChangesRequest {
            since_revision,
            from_oldest: false,
            until_now,
            until_revision: Some(upto).filter(|upto| *upto != u64::MAX),
            kinds,
            namespace,
            name,
            request_id: request_id.unwrap_or_default().to_owned(),
            events_only: true,
        };
        Ok(Self::History(Box::new(Changes::start(client, request).await?)))
    }

    /// The next events, and the revision after them.
    pub(super) async fn next(&mut self) -> Result<Option<(u64, Vec<v1::Event>)>, CliError> {
        Ok(match self {
            Self::Latest(watch) => watch.next().await?.map(|reply| (reply.revision, reply.events)),
            Self::History(changes) => {
                changes.next().await.map_err(with_hint)?.map(|batch| (batch.revision, batch.events))
            }
        })
    }
}

fn with_hint(error: client::Error) -> CliError {
    match error.is_not_found() {
        true => CliError::refused(error.to_string()).inspect_with("holdfast events -o wide"),
        false => error.into(),
    }
}
