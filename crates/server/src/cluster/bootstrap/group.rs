//! The beginning of a group: a founder without data asks the others whether they have any, before it opens its directory.
//! Until it may begin, it has no core, so it neither votes nor starts an election. [`control_core::founding`] has the rules.

mod stand_in;

use crate::cluster::peers::Channels;
use crate::engine::millis;
use crate::engine::queues::Inbox;
use crate::{ServerConfig, ServerError};
use api::cluster::Detail;
use api::internal::FoundingRequest;
use api::internal::peer_client::PeerClient;
use api::v1::cluster_client::ClusterClient;
use api::v1::{ListMembersReply, ListMembersRequest};
use control_core::founding::{ANSWER_MS_MAX, Asker, Decision, Holder, Refusal, Response, decide, pause_ms};
use domain::id::ServerId;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tonic::Status;

/// Waits until this founder may begin, and answers the messages to its core meanwhile. Returns the term in which it begins,
/// or `None` if it is stopped before. `early` gets an input for the core that has arrived meanwhile.
pub(crate) async fn wait(
    config: &ServerConfig,
    channels: &Channels,
    messages: &mut Inbox,
    early: &mut Option<control_core::Input>,
) -> Result<Option<u64>, ServerError> {
    tokio::select! {
        first_term = agree(config, channels) => first_term.map(Some),
        stopped = stand_in::answer(messages, early) => stopped.map(|()| None),
    }
}

/// Asks the other founders until this one may begin. Returns the term in which it begins.
async fn agree(config: &ServerConfig, channels: &Channels) -> Result<u64, ServerError> {
    let (began_at, patience) = (Instant::now(), Duration::from_millis(config.founding_ms));
    let mut answers: BTreeMap<u64, Response> = BTreeMap::new();
    let mut is_logged = false;
    loop {
        let mut silent = Vec::new();
        for (founder, answer) in ask_all(config, channels).await {
            let answer = answer.unwrap_or_else(|status| {
                silent.push(format!("{} ({})", ServerId(founder).name(), status.message()));
                Response::after_silence(answers.get(&founder))
            });
            answers.insert(founder, answer);
        }
        let waited = began_at.elapsed();
        match decide(&answers, patience <= waited) {
            Decision::Begin => return Ok(0),
            Decision::BeginWithoutAll => {
                tracing::warn!(
                    silent = silent.join(", "),
                    "a new group begins, and some of the first servers are silent"
                );
                return Ok(unused_term());
            }
            Decision::Refuse(refusal) => return Err(error_of(refusal, config)),
            Decision::Wait => {}
        }
        if !is_logged {
            is_logged = true;
            tracing::info!(
                silent = silent.join(", "),
                "this server has no data, and waits for the other first servers"
            );
        }
        tokio::time::sleep(Duration::from_millis(pause_ms(millis(waited)))).await;
    }
}

/// A term that no earlier group of these servers has reached: the seconds since 1970. A founder that was silent may still
/// have the log of such a group. Its entries then differ from those of the new group by their terms, and it cannot win an
/// election against them.
fn unused_term() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

fn error_of(refusal: Refusal, config: &ServerConfig) -> ServerError {
    let path = config.data_dir.clone();
    match refusal {
        Refusal::Removed => server_store::DataDirError::Removed { id: config.id }.into(),
        Refusal::OtherFounders { founder } => {
            let own: Vec<String> = config.founders.iter().map(|id| ServerId(*id).name()).collect();
            ServerError::OtherFounders { other: ServerId(founder).name(), own: own.join(", ") }
        }
        Refusal::DiskLost => ServerError::DiskLost { path, name: ServerId(config.id).name() },
        Refusal::MajorityLost { holder, revision } => {
            ServerError::MajorityLost { path, holder: ServerId(holder).name(), revision }
        }
    }
}

/// Asks all other founders at once. The error of one that does not answer is the reason.
pub(crate) async fn ask_all(config: &ServerConfig, channels: &Channels) -> Vec<(u64, Result<Response, Status>)> {
    let mut asked = JoinSet::new();
    for founder in config.founders.iter().copied().filter(|founder| *founder != config.id) {
        let question = ask(founder, config.id, channels.clone());
        asked.spawn(async move {
            let answer = timeout(Duration::from_millis(ANSWER_MS_MAX), question).await;
            (founder, answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time"))))
        });
    }
    asked.join_all().await
}

async fn ask(founder: u64, own_id: u64, channels: Channels) -> Result<Response, Status> {
    let channel =
        channels.get(founder).ok_or_else(|| Status::unavailable("its address is not known: --peer names it"))?;
    let request = Detail::Receiver.add(&founder.to_string(), channels.call(FoundingRequest {}));
    let reply = PeerClient::new(channel.clone()).founding(request).await?.into_inner();
    let differs = reply.founders != channels.addresses().founders();
    if !reply.has_data {
        return Ok(if differs { Response::OtherFounders } else { Response::Empty });
    }
    let members = ClusterClient::new(channel).list_members(ListMembersRequest { stale: true }).await?.into_inner();
    let holder = holder(&members, own_id);
    let is_member = members.members.iter().any(|member| member.id == own_id);
    let is_foreign = holder.asker == Asker::New && (differs || !is_member && members.last_id != 0);
    Ok(if is_foreign { Response::OtherFounders } else { Response::HasData(holder) })
}

/// What a founder with data says of itself and of this server.
fn holder(reply: &ListMembersReply, own_id: u64) -> Holder {
    let ListMembersReply { revision, members, last_id, .. } = reply;
    let address = members.iter().find(|member| member.id == own_id).map(|own| own.address.as_str());
    let asker = Asker::of(own_id, address, !members.is_empty(), *last_id);
    Holder { revision: *revision, has_leader: members.iter().any(|member| member.leader), asker }
}
