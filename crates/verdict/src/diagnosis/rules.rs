//! Maps symptoms to causes. A rule blames a setting only if that setting can explain the failure.
//!
//! Durability settings are not blamed if a claim was deleted, or if a running replica took over. If the load's table is missing
//! in a pod with a new name, no cause is given, and the run fails as `no-recovery`. Without a built-in client the data directory
//! is unknown, so the rules about volumes apply only to containers that mount no claim.

use timeline::log::Killer;
use timeline::server::Hazard;

use super::manifests::Storage;
use super::symptoms::{End, Symptoms};

enum Rule {
    /// A setting of a server that has a ready-made client.
    Setting {
        name: &'static str,
        /// Whether the setting, with this value, explains the symptoms.
        explains: fn(&Symptoms, &str) -> bool,
        effect: &'static str,
        remedy: &'static str,
    },
    Other(fn(&Symptoms) -> Vec<String>),
}

const RULES: [Rule; 16] = [
    Rule::Other(|seen| {
        Vec::from_iter(seen.kill.as_ref().map(|(killer, words)| format!("{words}; {}", remedy(*killer))))
    }),
    Rule::Other(|seen| {
        Vec::from_iter(seen.shared_volume.clone().filter(|_| seen.has_lost_writes || seen.has_broken_replica))
    }),
    Rule::Other(|seen| Vec::from_iter(two_primaries(seen))),
    Rule::Other(|seen| Vec::from_iter(storage(seen))),
    Rule::Setting {
        name: "appendonly",
        // On a graceful shutdown, Redis writes a snapshot unless `save` is empty.
        explains: |seen, value| {
            let forgets = seen.end >= Some(End::Killed) || seen.end == Some(End::Stopped) && seen.is("save", "");
            value == "no" && forgets && seen.has_lost_own_data()
        },
        effect: "recent writes are only in memory",
        remedy: "appendonly yes with appendfsync always usually prevents this, for a sync in each write. On a server with data, first run CONFIG SET appendonly yes and wait for the rewrite, or it starts empty",
    },
    Rule::Setting {
        name: "appendfsync",
        // `everysec` loses only the last seconds. While a sync is slow, it also holds writes back in memory.
        explains: |seen, value| {
            let is_recent = value == "everysec" && seen.met(Hazard::Crash) && !seen.is_total_loss;
            seen.is("appendonly", "yes") && (is_recent || value == "no" && seen.met(Hazard::PowerLoss))
        },
        effect: "a write is acknowledged before it is on the disk",
        remedy: "appendfsync always usually prevents this, for a sync in each write. A server with data takes it with CONFIG SET, or at a restart",
    },
    Rule::Setting {
        name: "min-replicas-to-write",
        explains: |seen, value| value == "0" && seen.is_cut_off && seen.met(Hazard::Failover),
        effect: "a primary without replicas goes on taking writes",
        remedy: "min-replicas-to-write 1 limits the loss to the seconds of min-replicas-max-lag. It needs two replicas, or the new primary refuses writes after a failover. Add them before you set it",
    },
    Rule::Setting {
        name: "min-replicas-max-lag",
        explains: |seen, value| value == "0" && seen.is_cut_off && seen.met(Hazard::Failover),
        effect: "min-replicas-to-write has no effect",
        remedy: "min-replicas-max-lag 10 turns it on, and the primary then refuses writes while it lacks replicas. Set it when they are in sync",
    },
    Rule::Setting {
        name: "synchronous_commit",
        explains: |seen, value| value == "off" && seen.met(Hazard::Crash),
        effect: "a commit is acknowledged before its log is written",
        remedy: "synchronous_commit = on usually prevents this, for a sync in each commit. A server with data takes it at a reload",
    },
    Rule::Setting {
        name: "synchronous_commit",
        explains: |seen, value| ["off", "local"].contains(&value) && seen.met(Hazard::Failover),
        effect: "a commit waits for no replica",
        remedy: "synchronous_commit = on with a synchronous standby usually prevents this, for a round trip in each commit, and commits wait while no standby is there. Set it when one is in sync",
    },
    Rule::Setting {
        name: "synchronous_standby_names",
        explains: |seen, value| value.is_empty() && seen.met(Hazard::Failover),
        effect: "a commit waits for no replica",
        remedy: "synchronous replication usually prevents this, for a round trip in each commit, and commits wait while no standby is there. Turn it on when one is in sync; Patroni calls it synchronous_mode, and operators have a field for it",
    },
    Rule::Setting {
        name: "fsync",
        explains: |seen, value| value == "off" && seen.met(Hazard::PowerLoss),
        effect: "nothing is forced to the disk",
        remedy: "fsync = on usually prevents this, for a sync in each commit. On a server with data, run sync after the change, because earlier writes may still be in memory",
    },
    Rule::Setting {
        name: "innodb_flush_log_at_trx_commit",
        explains: |seen, value| value == "0" && seen.met(Hazard::Crash) || value == "2" && seen.met(Hazard::PowerLoss),
        effect: "a commit is acknowledged before it is on the disk",
        remedy: "innodb_flush_log_at_trx_commit = 1 usually prevents this, for a sync in each commit. A server with data takes it with SET GLOBAL, or at a restart",
    },
    Rule::Setting {
        name: "sync_binlog",
        // Crash recovery rolls back transactions that the binary log lacks, and a replica may already have read the lost part of that log.
        explains: |seen, value| {
            let has_split = seen.has_broken_replica && seen.end == Some(End::PowerLoss);
            value != "1" && seen.is("log_bin", "ON") && (has_split || seen.met(Hazard::PowerLoss))
        },
        effect: "a power loss cuts off the binary log",
        remedy: "sync_binlog = 1 usually prevents this, for a further sync in each commit. A server with data takes it with SET GLOBAL, or at a restart",
    },
    Rule::Other(of_recipe),
    Rule::Other(|seen| {
        let error = seen.server.error.as_ref().filter(|_| seen.has_lost_writes);
        Vec::from_iter(error.map(|error| format!("perhaps a setting, but the server did not tell it: {error}")))
    }),
];

pub(super) fn apply(seen: &Symptoms) -> Vec<String> {
    let sentences = |rule: &Rule| match rule {
        Rule::Setting { name, explains, effect, remedy } => {
            let value = seen.server.settings.get(*name).filter(|_| !seen.server.advice.contains_key(*name));
            let value = value.filter(|value| explains(seen, value));
            Vec::from_iter(value.map(|value| format!("{}, so {effect}; {remedy}", seen.setting_in_words(name, value))))
        }
        Rule::Other(sentences) => sentences(seen),
    };
    RULES.iter().flat_map(sentences).collect()
}

impl Symptoms {
    fn is(&self, setting: &str, value: &str) -> bool {
        self.server.settings.get(setting).is_some_and(|given| given == value)
    }

    /// Returns whether the lost writes were missing on the disk of the server that acknowledged them. After a failover, that disk
    /// is read only if all servers have ended, or the replicas have copied it.
    const fn has_lost_own_data(&self) -> bool {
        self.has_lost_writes
            && !self.has_lost_claim
            && (!self.has_failover || self.have_all_ended || self.is_total_loss)
    }

    /// Returns whether writes were lost through `hazard`.
    fn met(&self, hazard: Hazard) -> bool {
        match hazard {
            Hazard::Crash => self.end >= Some(End::Killed) && self.has_lost_own_data(),
            Hazard::PowerLoss => self.end == Some(End::PowerLoss) && self.has_lost_own_data(),
            Hazard::Failover => self.has_lost_writes && self.has_failover && !self.is_total_loss,
        }
    }

    fn setting_in_words(&self, name: &str, value: &str) -> String {
        let value = if value.is_empty() { "empty" } else { value };
        match self.places.get(name) {
            Some(place) => format!("{name} is {value} (see {place})"),
            None if self.server.place.is_some() => format!("{name} is {value} (no ConfigMap or argument sets it)"),
            None => format!("{name} is {value}"),
        }
    }
}

const fn remedy(killer: Killer) -> &'static str {
    match killer {
        Killer::LivenessProbe => {
            "if the probe can succeed at all, a higher failureThreshold or timeoutSeconds, or a startupProbe for a slow start, usually prevents this. A hung program is then restarted later, and the change replaces the pods"
        }
        Killer::StartupProbe => {
            "if the program only starts slowly, a higher failureThreshold usually prevents this. A hung start is then ended later, and the change replaces the pods"
        }
        Killer::Memory => {
            "a higher resources.limits.memory usually prevents this. The nodes need that memory, and the change replaces the pods"
        }
    }
}

fn two_primaries(seen: &Symptoms) -> Option<String> {
    let words = seen.two_primaries.as_ref().filter(|_| seen.has_lost_writes || seen.has_broken_replica)?;
    let is_mysql = seen.server.settings.contains_key("sync_binlog");
    let limit = if is_mysql { ". It stops waiting after rpl_semi_sync_master_timeout, 10 s by default" } else { "" };
    Some(format!(
        "two primaries at once: {words}; a primary that waits for a replica cannot acknowledge writes alone, but then takes none while it lacks one{limit}"
    ))
}

fn storage(seen: &Symptoms) -> Option<String> {
    let (words, owner) = match seen.storage.as_ref().filter(|_| seen.is_total_loss && !seen.has_lost_claim)? {
        Storage::NoVolume(words) if seen.end.is_some() => (words, "container"),
        Storage::EmptyDir(words) if seen.is_replaced => (words, "pod"),
        Storage::NoVolume(_) | Storage::EmptyDir(_) => return None,
    };
    Some(format!(
        "{words}, so it goes with its {owner}; a claim that is mounted there usually prevents this, for a volume for each pod. It begins empty, and a StatefulSet takes no new claim template: back up the data, create the set anew, and restore it"
    ))
}

fn of_recipe(seen: &Symptoms) -> Vec<String> {
    let sentence = |(name, value): (&String, &String)| {
        let advice = seen.server.advice.get(name).filter(|advice| advice.safe != *value && seen.met(advice.against))?;
        Some(format!(
            "{}; the recipe's safe value is {}, which may slow writes down. Try it as an upgrade before a release with data takes it",
            seen.setting_in_words(name, value),
            advice.safe
        ))
    };
    seen.server.settings.iter().filter_map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use timeline::server::Advice;

    use super::*;

    /// Builds symptoms from `NAME=VALUE` words in `settings`. Writes are lost unless `facts` contains `kept`.
    fn symptoms(settings: &str, facts: &str) -> Symptoms {
        let has = |word: &str| facts.split(' ').any(|fact| fact == word);
        let ends = [("stop", End::Stopped), ("kill", End::Killed), ("power", End::PowerLoss)];
        let mut seen = Symptoms {
            has_lost_writes: !has("kept"),
            is_total_loss: has("total"),
            has_broken_replica: has("behind"),
            end: ends.into_iter().find_map(|(word, end)| has(word).then_some(end)),
            is_replaced: has("stop"),
            is_cut_off: has("cut"),
            has_lost_claim: has("claim"),
            has_failover: has("failover"),
            have_all_ended: has("all"),
            storage: has("emptyDir").then(|| Storage::EmptyDir("emptyDir".to_owned())),
            ..Symptoms::default()
        };
        let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
        seen.server.settings = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        seen.server.advice.insert("own".to_owned(), Advice { safe: "yes".to_owned(), against: Hazard::PowerLoss });
        seen
    }

    #[test]
    fn no_rule_names_a_setting_that_cannot_explain_the_failure() {
        let volatile = "appendonly=no appendfsync=everysec save=3600 min-replicas-to-write=0";
        let lazy = "appendonly=yes appendfsync=everysec min-replicas-to-write=0";
        let postgresql = "synchronous_commit=on synchronous_standby_names= fsync=on";
        let mysql = "innodb_flush_log_at_trx_commit=2 sync_binlog=0 log_bin=ON";
        for (settings, facts, expected) in [
            (volatile, "kill", "appendonly"),
            (volatile, "power", "appendonly"),
            (volatile, "kill kept", ""),
            (volatile, "stop", ""),
            ("appendonly=no save=", "stop", "appendonly"),
            (volatile, "stop total emptyDir", "emptyDir,"),
            (volatile, "kill total emptyDir", "appendonly"),
            ("appendonly=no save=", "stop total claim", ""),
            (volatile, "kill failover", ""),
            (volatile, "kill failover all", "appendonly"),
            (volatile, "cut failover", "min-replicas-to-write"),
            ("min-replicas-to-write=1 min-replicas-max-lag=0", "cut failover", "min-replicas-max-lag"),
            ("min-replicas-to-write=1 min-replicas-max-lag=10", "cut failover", ""),
            (lazy, "kill", "appendfsync"),
            (lazy, "power total", ""),
            ("appendonly=yes appendfsync=no", "kill", ""),
            (lazy, "power", "appendfsync"),
            (lazy, "power failover", ""),
            ("appendonly=yes appendfsync=always", "power", ""),
            (postgresql, "power", ""),
            (postgresql, "cut failover", "synchronous_standby_names"),
            (postgresql, "stop failover total", ""),
            ("synchronous_commit=local synchronous_standby_names=*", "kill failover", "synchronous_commit"),
            ("synchronous_commit=local", "power", ""),
            ("synchronous_commit=off fsync=off", "kill", "synchronous_commit"),
            ("synchronous_commit=on fsync=off", "power", "fsync"),
            (mysql, "kill", ""),
            (mysql, "power", "innodb_flush_log_at_trx_commit sync_binlog"),
            (mysql, "power kept behind", "sync_binlog"),
            ("innodb_flush_log_at_trx_commit=0 sync_binlog=0 log_bin=OFF", "power", "innodb_flush_log_at_trx_commit"),
            ("own=no", "power", "own"),
            ("own=no", "kill", ""),
            ("own=yes", "power", ""),
        ] {
            let causes = apply(&symptoms(settings, facts));
            let subjects: Vec<&str> = causes.iter().filter_map(|cause| cause.split(' ').next()).collect();
            assert_eq!(subjects.join(" "), expected, "{settings}: {facts}");
        }
    }
}
