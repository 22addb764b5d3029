//! Security contexts: the user and the groups of processes, and the privileges that they drop.

use super::check::{At, FieldError};
use crate::text::quoted;
use crate::v1;
use domain::id::Name;
use domain::security::{ALL_CAPABILITIES, CAPABILITIES, ContainerSecurity, PodSecurity, SAFE_SYSCTLS, Sysctl};

pub(super) fn pod_security_from_wire(
    wire: Option<&v1::PodSecurityContext>,
    at: At<'_>,
) -> Result<PodSecurity, FieldError> {
    let Some(wire) = wire else { return Ok(PodSecurity::default()) };
    let groups = wire.supplemental_groups.iter().enumerate();
    Ok(PodSecurity {
        run_as_user: id(wire.run_as_user, at.to("runAsUser"))?,
        run_as_group: id(wire.run_as_group, at.to("runAsGroup"))?,
        run_as_non_root: wire.run_as_non_root,
        supplemental_groups: groups
            .map(|(index, group)| number(*group, at.item("supplementalGroups", index)))
            .collect::<Result<_, _>>()?,
        fs_group: id(wire.fs_group, at.to("fsGroup"))?,
        sysctls: sysctls_from_wire(&wire.sysctls, at)?,
    })
}

fn sysctls_from_wire(wire: &[v1::Sysctl], at: At<'_>) -> Result<Vec<Sysctl>, FieldError> {
    let mut sysctls = Vec::new();
    for (index, v1::Sysctl { name, value }) in wire.iter().enumerate() {
        let (at, sysctl) =
            (at.item("sysctls", index), Sysctl { name: name.as_str().into(), value: value.as_str().into() });
        if sysctl.path().is_none() {
            let rule =
                format_args!("must be one of the safe sysctls, and is {}: {}", quoted(name), SAFE_SYSCTLS.join(", "));
            return Err(at.to("name").refuse(rule));
        }
        sysctls.push(sysctl);
    }
    Ok(sysctls)
}

pub(super) fn container_security_from_wire(
    wire: Option<&v1::SecurityContext>,
    at: At<'_>,
) -> Result<ContainerSecurity, FieldError> {
    let Some(wire) = wire else { return Ok(ContainerSecurity::default()) };
    let capabilities_at = at.to("capabilities");
    let dropped = wire.capabilities.iter().flat_map(|capabilities| &capabilities.drop).enumerate();
    let added = wire.capabilities.iter().flat_map(|capabilities| &capabilities.add).enumerate();
    Ok(ContainerSecurity {
        run_as_user: id(wire.run_as_user, at.to("runAsUser"))?,
        run_as_group: id(wire.run_as_group, at.to("runAsGroup"))?,
        run_as_non_root: wire.run_as_non_root,
        has_read_only_root: wire.read_only_root_filesystem,
        allows_escalation: wire.allow_privilege_escalation,
        is_privileged: wire.privileged,
        added_capabilities: added
            .map(|(index, name)| capability(name, capabilities_at.item("add", index)))
            .collect::<Result<_, _>>()?,
        dropped_capabilities: dropped
            .map(|(index, name)| capability(name, capabilities_at.item("drop", index)))
            .collect::<Result<_, _>>()?,
    })
}

fn id(wire: Option<i64>, at: At<'_>) -> Result<Option<u32>, FieldError> {
    wire.map(|id| number(id, at)).transpose()
}

fn number(id: i64, at: At<'_>) -> Result<u32, FieldError> {
    u32::try_from(id).map_err(|_| at.refuse(format_args!("must be the id of a user or a group, and is {id}")))
}

/// The usual spelling of a capability. Runtimes also take `all` and `CAP_NET_RAW`.
pub(crate) fn capability_name(written: &str) -> String {
    written.to_uppercase().trim_start_matches("CAP_").to_owned()
}

fn capability(name: &str, at: At<'_>) -> Result<Name, FieldError> {
    let usual = capability_name(name);
    if usual == ALL_CAPABILITIES || CAPABILITIES.contains(&usual.as_str()) {
        return Ok(usual.into());
    }
    let rule = format_args!("must be a capability of Linux such as \"NET_RAW\", or \"ALL\", and is {name:?}");
    Err(at.refuse(rule))
}

pub(super) fn pod_security_to_wire(security: &PodSecurity, checks_only_root: bool) -> Option<v1::PodSecurityContext> {
    let wire = v1::PodSecurityContext {
        run_as_user: security.run_as_user.map(i64::from),
        run_as_group: security.run_as_group.map(i64::from),
        run_as_non_root: security.run_as_non_root,
        supplemental_groups: security.supplemental_groups.iter().copied().map(i64::from).collect(),
        fs_group: security.fs_group.map(i64::from),
        fs_group_change_policy: if checks_only_root { crate::kept::ON_ROOT_MISMATCH.to_owned() } else { String::new() },
        sysctls: security
            .sysctls
            .iter()
            .map(|one| v1::Sysctl { name: one.name.to_string(), value: one.value.to_string() })
            .collect(),
    };
    (wire != v1::PodSecurityContext::default()).then_some(wire)
}

pub(super) fn container_security_to_wire(security: &ContainerSecurity) -> Option<v1::SecurityContext> {
    let drop: Vec<_> = security.dropped_capabilities.iter().map(Name::to_string).collect();
    let add: Vec<_> = security.added_capabilities.iter().map(Name::to_string).collect();
    let wire = v1::SecurityContext {
        privileged: security.is_privileged,
        run_as_user: security.run_as_user.map(i64::from),
        run_as_group: security.run_as_group.map(i64::from),
        run_as_non_root: security.run_as_non_root,
        read_only_root_filesystem: security.has_read_only_root,
        allow_privilege_escalation: security.allows_escalation,
        capabilities: (!drop.is_empty() || !add.is_empty()).then_some(v1::Capabilities { drop, add }),
    };
    (wire != v1::SecurityContext::default()).then_some(wire)
}
