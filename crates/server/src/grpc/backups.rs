//! Sends backups, and ends a roll call.

use super::Api;
use crate::access::{Guard, caller_name};
use crate::engine::forward::deadline;
use crate::storage::backup;
use api::ApiError;
use api::v1::{self, EndRollCallReply, EndRollCallRequest, SaveBackupReply, SaveBackupRequest};
use domain::{Command, State};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// How many backups a server sends at a time. Each keeps a thread and a state.
const BACKUPS_MAX: usize = 2;
const PIECE_BYTES_MAX: usize = 1 << 20;
/// How many pieces may wait for the caller, with one place for an error.
const PIECES_MAX: usize = 3;
/// A caller that takes no piece for so long is disconnected.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Backups {
    api: Api,
    guard: Guard,
    room: Arc<Semaphore>,
}

impl Backups {
    pub(super) fn new(api: Api, guard: Guard) -> Self {
        Self { api, guard, room: Arc::new(Semaphore::new(BACKUPS_MAX)) }
    }
}

impl v1::backups_server::Backups for Backups {
    type SaveStream = ReceiverStream<Result<SaveBackupReply, Status>>;

    async fn save(&self, request: Request<SaveBackupRequest>) -> Result<Response<Self::SaveStream>, Status> {
        let room = Arc::clone(&self.room).try_acquire_owned().map_err(|_| {
            let message = format!("this server already sends {BACKUPS_MAX} backups: try again later");
            ApiError::new(api::reason::OVERLOADED, message)
        })?;
        let mut state = State::clone(&*self.api.read(false, deadline(&request)).await?);
        // Options and files may close a cluster, too, and the restored server has neither.
        Arc::make_mut(&mut state.access).is_required |= self.guard.is_closed();
        let (sender, pieces) = mpsc::channel(PIECES_MAX);
        let last = sender.clone().try_reserve_owned().expect("invariant: a new channel has room");
        tokio::task::spawn_blocking(move || {
            let send = |data: &[u8]| {
                let reply = SaveBackupReply { data: data.to_vec(), revision: state.revision.0 };
                Handle::current().block_on(sender.send_timeout(Ok(reply), PATIENCE)).map_err(drop)
            };
            if backup::write(&state, |piece| piece.chunks(PIECE_BYTES_MAX).try_for_each(send)).is_err() {
                let message = format!("the caller has read nothing of the backup for {} s", PATIENCE.as_secs());
                last.send(Err(ApiError::new(api::reason::READER_TOO_SLOW, message).into()));
            }
            drop(room);
        });
        Ok(Response::new(ReceiverStream::new(pieces)))
    }

    async fn end_roll_call(&self, request: Request<EndRollCallRequest>) -> Result<Response<EndRollCallReply>, Status> {
        let command = Command::EndRollCall;
        let done = self
            .api
            .registry
            .submit(&request.get_ref().request_id, command, caller_name(&request), deadline(&request))
            .await?;
        Ok(Response::new(EndRollCallReply { revision: done.revision.0, changed: done.changed }))
    }
}
