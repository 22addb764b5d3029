//! The strict rules for the security contexts of a pod and of its containers.

use super::{check_length, container};
use crate::validation::field::Field;
use crate::validation::syntax::{RELATIVE_PATH, Syntax};
use std::ops::RangeInclusive;

const IDS: RangeInclusive<i64> = 0..=i32::MAX as i64;
const PROFILE_TYPES: &[&str] = &["Localhost", "RuntimeDefault", "Unconfined"];
const ONLY_LOCALHOST: &str = "is allowed only with the type \"Localhost\"";
pub(super) const PATH_BYTES_MAX: usize = 4_095;
const SYSCTL: Syntax = Syntax {
    accepts: |text| {
        let is_end = |character: char| character.is_ascii_lowercase() || character.is_ascii_digit();
        let is_part = |part: &str| {
            part.starts_with(is_end)
                && part.ends_with(is_end)
                && part.chars().all(|one| is_end(one) || "-_".contains(one))
        };
        text.len() <= 253 && text.split(['.', '/']).all(is_part)
    },
    rule: "must be at most 253 characters, in parts of lowercase letters, digits and inner '-' or '_' joined by '.' or '/'",
};

pub(super) fn check(spec: &Field<'_>) {
    let context = spec.at("securityContext");
    check_shared(&context);
    context.at("fsGroup").within(IDS);
    for group in context.at("supplementalGroups").items() {
        group.within(IDS);
    }
    context.at("fsGroupChangePolicy").one_of(&["Always", "OnRootMismatch"]);
    context.at("supplementalGroupsPolicy").one_of(&["Merge", "Strict"]);
    context.at("seLinuxChangePolicy").one_of(&["Recursive"]);
    let has_host_network = spec.value["hostNetwork"] == true;
    context.at("sysctls").unique_by("name");
    for name in context.at("sysctls").items().map(|sysctl| sysctl.at("name")) {
        name.require_as(SYSCTL);
        if spec.value["hostIPC"] == true && is_of_ipc(name.text()) {
            name.invalid("a setting of IPC cannot be combined with hostIPC");
        }
        if has_host_network && name.text().split_once(['.', '/']).is_some_and(|(first, _)| first == "net") {
            name.invalid("a setting of the network cannot be combined with hostNetwork");
        }
    }
    let has_own_users = spec.value["hostUsers"] == false;
    for (name, shown) in [("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC")] {
        if has_own_users && spec.value[name] == true {
            spec.renamed(name, shown).forbidden("needs the users of the host");
        }
    }
    for context in container::all(spec).filter_map(|container| container.get("securityContext")) {
        check_shared(&context);
        context.at("procMount").one_of(&["Default", "Unmasked"]);
        if context.value["procMount"] == "Unmasked" && !has_own_users {
            context.at("procMount").invalid("needs hostUsers: false");
        }
        // Kubernetes looks only for the spelling with the prefix.
        if context.value["allowPrivilegeEscalation"] == false
            && let Some(capability) =
                context.at("capabilities").at("add").elements().find(|name| *name == "CAP_SYS_ADMIN")
        {
            context.with(capability).invalid("a container with this capability must allow privilege escalation");
        }
    }
}

/// Whether a sysctl belongs to the namespace of inter-process communication.
fn is_of_ipc(sysctl: &str) -> bool {
    const OF_KERNEL: [&str; 10] =
        ["msg", "msgmax", "msgmnb", "msgmni", "sem", "shm", "shm_rmid_forced", "shmall", "shmmax", "shmmni"];
    let name = sysctl.replace('/', ".");
    name.starts_with("fs.mqueue.") || name.strip_prefix("kernel.").is_some_and(|rest| OF_KERNEL.contains(&rest))
}

/// Checks the fields that the contexts of pods and containers share.
fn check_shared(context: &Field<'_>) {
    context.at("runAsUser").within(IDS);
    context.at("runAsGroup").within(IDS);
    if let Some(profile) = context.get("seccompProfile") {
        profile.at("type").require_one_of(PROFILE_TYPES);
        let file = profile.at("localhostProfile");
        match (profile.at("type").text(), file.is_set()) {
            ("Localhost", true) => file.is(RELATIVE_PATH),
            ("Localhost", false) => file.missing("the type \"Localhost\" needs a file"),
            (_, true) => file.invalid(ONLY_LOCALHOST),
            (_, false) => {}
        }
    }
    if let Some(profile) = context.get("appArmorProfile") {
        profile.at("type").require_one_of(PROFILE_TYPES);
        let name = profile.at("localhostProfile");
        match profile.at("type").text() {
            "Localhost" if name.text().trim() != name.text() => name.invalid("must not begin or end with white space"),
            "Localhost" if name.text().is_empty() => name.missing("the type \"Localhost\" needs a profile"),
            "Localhost" => check_length(&name, PATH_BYTES_MAX),
            "RuntimeDefault" | "Unconfined" if name.is_set() => name.invalid(ONLY_LOCALHOST),
            _ => {}
        }
    }
}
