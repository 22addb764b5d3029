//! Commands in a few words, for errors. They never show the content of an object, which may be secret.

use crate::command::Command;
use crate::object_kind::ObjectKind;

impl Command {
    /// What the command asks for, beginning with a verb.
    #[must_use]
    pub fn summary(&self) -> String {
        let (verb, kind, name) = match self {
            Self::ScaleSet { set, replicas, .. } => return format!("scale statefulset {} to {replicas}", set.name),
            Self::ApplySet { set, .. } => ("apply", "statefulset", set.name.as_str()),
            Self::UndoRollout { set, .. } => ("roll back", "statefulset", set.name.as_str()),
            Self::PauseRollout { set, is_paused } => {
                (if *is_paused { "pause" } else { "resume" }, "statefulset", set.name.as_str())
            }
            Self::DeleteSet { set, .. } => ("delete", "statefulset", set.name.as_str()),
            Self::ApplyPod { pod, .. } => ("apply", "pod", pod.name.as_str()),
            Self::DeletePod { pod, .. } => ("delete", "pod", pod.name.as_str()),
            Self::EvictPod { pod, .. } => ("evict", "pod", pod.name.as_str()),
            Self::MarkPod { pod, .. } => ("mark", "pod", pod.name.as_str()),
            Self::SetGates { pod, .. } => ("set the gates of", "pod", pod.name.as_str()),
            Self::SetTolerations { pod, .. } => ("set the tolerations of", "pod", pod.name.as_str()),
            Self::ApplyClaim { claim, .. } => ("apply", "claim", claim.name.as_str()),
            Self::ConfirmGrowth { claim, .. } => ("confirm the growth of", "claim", claim.name.as_str()),
            Self::DeleteClaim { claim } => ("delete", "claim", claim.name.as_str()),
            Self::ApplyVolume { volume, .. } => ("apply", "volume", volume.as_str()),
            Self::DeleteVolume { volume } => ("delete", "volume", volume.as_str()),
            Self::ApplyClass { class, .. } => ("apply", "class", class.as_str()),
            Self::DeleteClass { class } => ("delete", "class", class.as_str()),
            Self::ApplyService { service, .. } => ("apply", "service", service.name.as_str()),
            Self::DeleteService { service } => ("delete", "service", service.name.as_str()),
            Self::ApplyBudget { budget, .. } => ("apply", "budget", budget.name.as_str()),
            Self::DeleteBudget { budget } => ("delete", "budget", budget.name.as_str()),
            Self::ApplyConfig { kind, config, .. } => ("apply", kind.word(), config.name.as_str()),
            Self::DeleteConfig { kind, config } => ("delete", kind.word(), config.name.as_str()),
            Self::ApplyWorkload { kind, workload, .. } => ("apply", kind.kind().word(), workload.name.as_str()),
            Self::ApplyStored { kind, object, .. } => ("apply", ObjectKind::Stored(*kind).word(), object.name.as_str()),
            Self::ApplyNamespace { namespace, .. } => ("apply", "namespace", namespace.as_str()),
            Self::Put { kind, object, .. } => ("apply", kind.word(), object.name.as_str()),
            Self::SetOwners { kind, object, .. }
            | Self::SetFinalizers { kind, object, .. }
            | Self::SetDetails { kind, object, .. } => ("mark", kind.word(), object.name.as_str()),
            Self::Delete { kind, object, .. } => ("delete", kind.word(), object.name.as_str()),
            Self::TaintNode { node, .. } => ("taint", "node", node.as_str()),
            Self::MarkNode { node, .. } => ("mark", "node", node.as_str()),
            Self::CordonNode { node } => ("cordon", "node", node.as_str()),
            Self::UncordonNode { node } => ("uncordon", "node", node.as_str()),
            Self::RemoveNode { node } => ("remove", "node", node.as_str()),
            Self::ConfirmRestart { node, .. } => ("confirm the restart of", "node", node.as_str()),
            Self::RegisterNode { node, .. }
            | Self::Report { node, .. }
            | Self::NoteSilence { node, .. }
            | Self::NoteStall { node, .. }
            | Self::NoteLapse { node, .. }
            | Self::NoteShutdown { node, .. } => ("report on", "node", node.as_str()),
            Self::CreateToken { token, .. } => ("create", "token", token.as_str()),
            Self::RevokeToken { token, .. } => ("revoke", "token", token.as_str()),
            Self::UseToken { token, .. } => ("use", "token", token.as_str()),
            Self::RequireTokens => return "require tokens".to_owned(),
            Self::AddAuthority { .. } | Self::RemoveAuthority { .. } => return "replace the authority".to_owned(),
            Self::BeginRollCall { .. } => return "begin a roll call".to_owned(),
            Self::EndRollCall => return "end the roll call".to_owned(),
            Self::AddServer { .. } => return "add a server".to_owned(),
            Self::RemoveServer { .. } => return "remove a server".to_owned(),
            Self::FormCluster { .. }
            | Self::PassTime
            | Self::FoundServers { .. }
            | Self::PromoteServer { .. }
            | Self::AddressServer { .. }
            | Self::NameServer { .. }
            | Self::IdentifyCluster { .. }
            | Self::SetRules { .. }
            | Self::RaiseEventLevel { .. } => return "change the cluster".to_owned(),
        };
        format!("{verb} {kind} {name}")
    }
}
