//! The privileges of a container's processes, from the security contexts of its pod. If this node cannot provide them,
//! the error names the field.

use container_runtime::ids::SubordinateIds;
use container_runtime::privileges::Privileges;
use container_runtime::sandbox::SandboxKind;
use domain::security::{ALL_CAPABILITIES, CAPABILITIES, CONTAINER_CAPABILITIES};
use domain::spec::{Container, Template};

const ROOT: u32 = 0;
const CURE_IN_SANDBOX: &str = ". Other users need subordinate ids, and a local cluster with a network for each pod: install the package \
                               uidmap, give your user a range in /etc/subuid and /etc/subgid, and restart the cluster";

/// The users and groups that the agent of this node can give to containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Powers {
    is_sandboxed: bool,
    /// The only possible user and group. `None`: all are possible.
    only: Option<(u32, u32)>,
    highest_id: u32,
}

impl Powers {
    /// Detects them for this process and its sandboxes.
    pub(crate) fn of_self(sandbox: Option<SandboxKind>, ids: Option<SubordinateIds>) -> Self {
        let (user, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let only = match sandbox {
            _ if ids.is_some() => None,
            // No other user is mapped in its user namespace.
            Some(kind) if kind.has_user_namespace => Some((ROOT, ROOT)),
            _ if user == ROOT => None,
            _ => Some((user, group)),
        };
        Self { is_sandboxed: sandbox.is_some(), only, highest_id: ids.map_or(u32::MAX, SubordinateIds::highest) }
    }

    /// The privileges for a container, or a sentence with the reason for which this node cannot provide them.
    pub(crate) fn privileges(&self, template: &Template, container: &Container) -> Result<Privileges, String> {
        let (pod, own) = (&template.security, &container.security);
        let (user, group) = (own.run_as_user.or(pod.run_as_user), own.run_as_group.or(pod.run_as_group));
        let is_root_refused = own.run_as_non_root.or(pod.run_as_non_root).unwrap_or(false);
        if is_root_refused && user.unwrap_or(self.only.map_or(ROOT, |(user, _)| user)) == ROOT {
            return Err(
                "securityContext.runAsNonRoot: the container would run as root; runAsUser says as whom else".into()
            );
        }
        if own.has_read_only_root == Some(true) && !self.is_sandboxed {
            return Err(
                "securityContext.readOnlyRootFilesystem: containers of this node are plain processes of the host; \
                        a root of their own needs a sandbox"
                    .into(),
            );
        }
        let mut dropped_capabilities = bits(container);
        let has_no_new = own.allows_escalation == Some(false);
        let mut groups = pod.supplemental_groups.clone();
        groups.extend(pod.fs_group.filter(|group| !groups.contains(group)));
        let Some((own_user, own_group)) = self.only else {
            if let Some(id) = groups.iter().chain(&user).chain(&group).find(|id| self.highest_id < **id) {
                return Err(format!(
                    "securityContext: id {id} is above {}, the number of subordinate ids of the user who runs this node",
                    self.highest_id
                ));
            }
            let is_other = user.is_some() || group.is_some() || !groups.is_empty();
            let (group, groups) = (group.or(user.map(|_| ROOT)), is_other.then_some(groups));
            return Ok(Privileges {
                user,
                group,
                groups,
                dropped_capabilities,
                has_no_new,
                has_default_seccomp: false,
            });
        };
        let asked = [
            ("runAsUser", user.filter(|user| *user != own_user)),
            ("runAsGroup", group.filter(|group| *group != own_group)),
            ("supplementalGroups", pod.supplemental_groups.first().copied()),
            ("fsGroup", pod.fs_group),
        ];
        if let Some((field, id)) = asked.into_iter().find_map(|(field, id)| Some((field, id?))) {
            let cure = if self.is_sandboxed { CURE_IN_SANDBOX } else { "" };
            return Err(format!(
                "securityContext.{field}: {id} cannot be had on this node, whose agent is not root: \
                 all that runs here is user {own_user} of group {own_group}{cure}"
            ));
        }
        if dropped_capabilities != 0 && !self.is_sandboxed {
            if !has_no_new {
                return Err(
                    "securityContext.capabilities.drop: the agent of this node is not root and cannot take them \
                            from programs that are set to run as root; allowPrivilegeEscalation: false does"
                        .into(),
                );
            }
            // A process that is not root has no capabilities, and now cannot gain any.
            dropped_capabilities = 0;
        }
        Ok(Privileges { dropped_capabilities, has_no_new, ..Privileges::default() })
    }
}

fn bits(container: &Container) -> u64 {
    let dropped = |name: &str| container.security.dropped_capabilities.iter().any(|dropped| dropped.as_str() == name);
    let of = |is_wanted: &dyn Fn(&str) -> bool| {
        CAPABILITIES
            .iter()
            .enumerate()
            .filter(|(_, name)| is_wanted(name))
            .fold(0, |bits, (number, _)| bits | 1 << number)
    };
    let added = &container.security.added_capabilities;
    let is_added = |name: &str| added.iter().any(|added| [name, ALL_CAPABILITIES].contains(&added.as_str()));
    // `ALL` includes the capabilities of newer kernels.
    let dropped = if dropped(ALL_CAPABILITIES) { u64::MAX } else { of(&dropped) };
    dropped & !of(&|name| is_added(name) && CONTAINER_CAPABILITIES.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::security::{ContainerSecurity, PodSecurity};
    use rustix::thread::CapabilitySet;

    const ROOTS: Powers = Powers { highest_id: u32::MAX, is_sandboxed: true, only: None };
    const ROOTS_ON_HOST: Powers = Powers { highest_id: u32::MAX, is_sandboxed: false, only: None };
    const SOMEBODYS: Powers = Powers { highest_id: u32::MAX, is_sandboxed: false, only: Some((1_000, 100)) };
    const SOMEBODYS_SANDBOX: Powers = Powers { highest_id: u32::MAX, is_sandboxed: true, only: Some((0, 0)) };

    fn privileges(powers: Powers, pod: PodSecurity, own: ContainerSecurity) -> Result<Privileges, String> {
        let template = Template { security: pod, ..Template::default() };
        powers.privileges(&template, &Container { security: own, ..Container::default() })
    }

    fn user(user: u32) -> PodSecurity {
        PodSecurity { run_as_user: Some(user), ..PodSecurity::default() }
    }

    #[test]
    fn subordinate_ids_are_named_where_they_would_help() {
        let names_them =
            |powers| privileges(powers, user(999), ContainerSecurity::default()).unwrap_err().contains("uidmap");
        assert_eq!([SOMEBODYS_SANDBOX, SOMEBODYS].map(names_them), [true, false]);
    }

    #[test]
    fn a_container_says_otherwise_than_its_pod() {
        let pod = PodSecurity { supplemental_groups: vec![4, 5], fs_group: Some(4), ..user(1_000) };
        let own = ContainerSecurity { run_as_user: Some(7), run_as_group: Some(8), ..ContainerSecurity::default() };
        let groups = Some(vec![4, 5]);
        let expected = Privileges { user: Some(7), group: Some(8), groups: groups.clone(), ..Privileges::default() };
        assert_eq!(privileges(ROOTS, pod.clone(), own), Ok(expected));
        let expected = Privileges { user: Some(1_000), group: Some(0), groups, ..Privileges::default() };
        assert_eq!(privileges(ROOTS, pod, ContainerSecurity::default()), Ok(expected));
        assert_eq!(privileges(ROOTS, PodSecurity::default(), ContainerSecurity::default()), Ok(Privileges::default()));
    }

    #[test]
    fn what_a_node_cannot_do_is_refused_by_the_name_of_the_field() {
        let own = ContainerSecurity::default;
        let non_root = PodSecurity { run_as_non_root: Some(true), ..PodSecurity::default() };
        let read_only = ContainerSecurity { has_read_only_root: Some(true), ..own() };
        let dropping = ContainerSecurity { dropped_capabilities: vec!["ALL".into()], ..own() };
        let group = PodSecurity { run_as_group: Some(9), ..PodSecurity::default() };
        let more = PodSecurity { supplemental_groups: vec![9], ..PodSecurity::default() };
        let volumes = PodSecurity { fs_group: Some(100), ..PodSecurity::default() };
        let nothing = PodSecurity::default;
        let table = [
            (ROOTS, non_root.clone(), own(), "runAsNonRoot"),
            (SOMEBODYS_SANDBOX, non_root.clone(), own(), "runAsNonRoot"),
            (ROOTS, PodSecurity { run_as_user: Some(0), ..non_root.clone() }, own(), "runAsNonRoot"),
            (ROOTS_ON_HOST, nothing(), read_only.clone(), "readOnlyRootFilesystem"),
            (SOMEBODYS, user(0), own(), "runAsUser"),
            (SOMEBODYS_SANDBOX, user(1_000), own(), "runAsUser"),
            (SOMEBODYS, group, own(), "runAsGroup"),
            (SOMEBODYS, more, own(), "supplementalGroups"),
            (SOMEBODYS, volumes, own(), "fsGroup"),
            (SOMEBODYS, nothing(), dropping.clone(), "capabilities.drop"),
        ];
        for (powers, pod, own, field) in table {
            let refusal = privileges(powers, pod, own).expect_err(field);
            assert!(refusal.starts_with(&format!("securityContext.{field}: ")), "{refusal}");
        }
        let harmless = [
            (SOMEBODYS, PodSecurity { run_as_user: Some(1_000), ..non_root.clone() }, own()),
            (SOMEBODYS, non_root, own()),
            (SOMEBODYS, nothing(), ContainerSecurity { allows_escalation: Some(false), ..dropping.clone() }),
            (SOMEBODYS_SANDBOX, user(0), dropping),
            (ROOTS, nothing(), read_only),
        ];
        for (powers, pod, own) in harmless {
            privileges(powers, pod, own).unwrap();
        }
    }

    #[test]
    fn capabilities_have_the_numbers_of_the_kernel() {
        let own = |name: &str| ContainerSecurity { dropped_capabilities: vec![name.into()], ..Default::default() };
        for (name, capability) in [
            ("CHOWN", CapabilitySet::CHOWN),
            ("NET_RAW", CapabilitySet::NET_RAW),
            ("SETFCAP", CapabilitySet::SETFCAP),
            ("CHECKPOINT_RESTORE", CapabilitySet::CHECKPOINT_RESTORE),
        ] {
            let dropped = privileges(ROOTS, PodSecurity::default(), own(name)).unwrap().dropped_capabilities;
            assert_eq!(dropped, capability.bits(), "{name}");
        }
    }
}
