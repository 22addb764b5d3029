//! `/metrics`. No metric has a label for a pod, a volume, a set or a node, so the size of the text does not depend on their number.

use super::members::Member;
use super::{Monitor, review};
use domain::State;
use monitoring::{Format, Kind, Page};

/// The feature gates of Kubernetes that operators of databases ask for: the name, the stage, and whether Holdfast has the feature.
const FEATURES: [(&str, &str, bool); 9] = [
    ("InPlacePodVerticalScaling", "", false),
    ("MaxUnavailableStatefulSet", "BETA", true),
    ("PodIndexLabel", "", true),
    ("PodLifecycleSleepAction", "", true),
    ("SidecarContainers", "", true),
    ("StatefulSetAutoDeletePVC", "", true),
    ("StatefulSetStartOrdinal", "", true),
    ("VolumeAttributesClass", "", false),
    ("WatchList", "BETA", true),
];

impl Monitor {
    pub(crate) async fn scrape(&self, format: Format) -> String {
        let (journal, snapshots) = tokio::join!(self.journal.read(), self.snapshots.read());
        let mut page = Page::new(format);
        self.core.metrics().write(&mut page);
        self.requests.write(&mut page);
        self.write_own(&mut page);
        write_members(&mut page, &self.members());
        write_state(&mut page, &self.core.state());
        page.begin(Kind::Gauge, "kubernetes_feature_enabled", "1 if Holdfast has this feature of Kubernetes");
        for (name, stage, is_enabled) in FEATURES {
            page.sample(&[("name", name), ("stage", stage)], u8::from(is_enabled));
        }
        if let Some(journal) = journal {
            journal.write_as_journal(&mut page);
        }
        if let Some(snapshots) = snapshots {
            let age = snapshots.written_at.map_or(self.started_at.elapsed(), |at| at.elapsed().unwrap_or_default());
            let help = "Age of the newest snapshot, or of the process if there is none";
            page.gauge("holdfast_snapshot_age_seconds", help, age.as_secs_f64());
            page.gauge("holdfast_snapshot_size_bytes", "Size of the kept snapshots", snapshots.bytes);
        }
        page.finish()
    }

    fn write_own(&self, page: &mut Page) {
        let (status, seen) = (self.core.status(), self.core.metrics().observed().clone());
        page.gauge("holdfast_healthy", "1 unless the main loop is blocked", u8::from(self.health().is_ok()));
        page.gauge("holdfast_raft_term", "The term that this server is in", status.term);
        page.gauge("holdfast_raft_is_leader", "1 while this server leads", u8::from(status.leader == Some(self.id)));
        page.gauge("holdfast_raft_has_leader", "1 while this server knows a leader", u8::from(status.leader.is_some()));
        page.gauge("holdfast_raft_applied_index", "The last log entry applied here", status.applied);
        page.gauge("holdfast_raft_voters", "Servers that vote", status.voters.len());
        page.gauge("holdfast_connected_nodes", "Agents that are registered with this leader", status.agents);
        page.counter("holdfast_raft_leader_changes_total", "New leaders seen by this server", seen.leader_changes);
        page.counter("holdfast_skipped_batches_total", "Log entries whose base had passed", status.skipped_batches);
        page.counter(
            "holdfast_missed_heartbeats_total",
            "Heartbeats of agents that were missed",
            seen.missed_heartbeats,
        );
        page.counter("holdfast_expired_leases_total", "Nodes that were declared unreachable", seen.expired_leases);
    }
}

fn write_members(page: &mut Page, members: &[Member]) {
    let mut gauge = |name, help, value: fn(&Member) -> Option<f64>| {
        page.begin(Kind::Gauge, name, help);
        for (member, value) in members.iter().filter_map(|member| Some((member, value(member)?))) {
            page.sample(&[("member", &member.name)], value);
        }
    };
    gauge("holdfast_member_reachable", "1 while it answers this server", |m| Some(m.failure.is_none().into()));
    gauge("holdfast_member_silence_seconds", "Time since its last message", |m| {
        Some(m.contact_at.elapsed().as_secs_f64())
    });
    gauge("holdfast_member_lag_entries", "Committed entries that it lacks", |m| m.lag.map(|lag| lag as f64));
    gauge("holdfast_member_clock_offset_seconds", "Its clock minus that of this server", |m| m.clock_offset);
}

fn write_state(page: &mut Page, state: &State) {
    let unreachable = state.nodes.values().filter(|node| node.unreachable.is_some()).count();
    page.gauge("holdfast_state_revision", "The revision of the state here", state.revision.0);
    page.gauge("holdfast_sets", "Sets", state.sets.len());
    page.gauge("holdfast_pods", "Pods", state.pods.len());
    page.gauge("holdfast_ready_pods", "Pods that are Ready", state.pods.values().filter(|pod| pod.is_ready()).count());
    page.gauge("holdfast_held_pods", "Pods held on unreachable nodes", state.held().count());
    page.gauge("holdfast_former_pods", "Force-deleted pods that may still run", state.former_pods().count());
    page.gauge("holdfast_volumes", "Volumes", state.volumes.len());
    page.gauge("holdfast_nodes", "Nodes", state.nodes.len());
    page.gauge("holdfast_unreachable_nodes", "Nodes whose lease has expired", unreachable);
    let stalled = state.nodes.values().filter(|node| node.stall.is_some()).count();
    page.gauge("holdfast_stalled_nodes", "Nodes whose agent only keeps its lease", stalled);
    let help = "How far the last change is stamped in the future";
    page.gauge("holdfast_cluster_time_ahead_seconds", help, review::seconds_ahead(state));
}
