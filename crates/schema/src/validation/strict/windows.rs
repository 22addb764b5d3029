//! The strict rules for the operating system of a pod, and for its Windows options.

use super::container;
use crate::validation::field::Field;
use crate::validation::syntax::{LABEL, SUBDOMAIN, Syntax};

const CREDENTIAL_BYTES_MAX: usize = 64 << 10;
/// The fields of security contexts that only Linux has.
const LINUX_FIELDS: [&str; 16] = [
    "allowPrivilegeEscalation",
    "appArmorProfile",
    "capabilities",
    "fsGroup",
    "fsGroupChangePolicy",
    "privileged",
    "procMount",
    "readOnlyRootFilesystem",
    "runAsGroup",
    "runAsUser",
    "seLinuxChangePolicy",
    "seLinuxOptions",
    "seccompProfile",
    "supplementalGroups",
    "supplementalGroupsPolicy",
    "sysctls",
];
const USER_NAME: Syntax = Syntax { accepts: is_user_name, rule: "must be a Windows account, as USER or DOMAIN\\USER" };

pub(super) fn check(spec: &Field<'_>) {
    let system = spec.at("os").at("name");
    if spec.has("os") && system.require().is_some() {
        spec.at("os").with(system.value).one_of(&["linux", "windows"]);
    }
    let forbid = |parent: &Field<'_>, names: &[&str]| {
        for field in names.iter().filter_map(|name| parent.get(name)) {
            field.without_value().forbidden("the operating system of the pod has no such setting");
        }
    };
    if system.text() == "windows" {
        forbid(spec, &["hostIPC", "hostPID", "hostUsers", "resources", "shareProcessNamespace"]);
    }
    for context in container::all(spec).chain([spec.clone()]).filter_map(|owner| owner.get("securityContext")) {
        match system.text() {
            "linux" => forbid(&context, &["windowsOptions"]),
            "windows" => forbid(&context, &LINUX_FIELDS),
            _ => {}
        }
        let Some(options) = context.get("windowsOptions") else { continue };
        options.at("gmsaCredentialSpecName").is(SUBDOMAIN);
        options.at("runAsUserName").is(USER_NAME);
        if let Some(credential) = options.get("gmsaCredentialSpec")
            && !(1..=CREDENTIAL_BYTES_MAX).contains(&credential.text().len())
        {
            credential.invalid_secret(&format!("must have from 1 to {CREDENTIAL_BYTES_MAX} bytes"));
        }
    }
    check_host_processes(spec);
}

fn check_host_processes(spec: &Field<'_>) {
    let of_pod = spec.value["securityContext"]["windowsOptions"]["hostProcess"].as_bool();
    let mut flags = Vec::new();
    for container in container::all(spec) {
        let flag = container.at("securityContext").at("windowsOptions").at("hostProcess");
        if flag.is_set() && of_pod.is_some() && flag.value.as_bool() != of_pod {
            flag.invalid("must equal hostProcess of the pod");
        }
        flags.push(flag.value.as_bool().or(of_pod).unwrap_or(false));
    }
    if flags.contains(&true) && flags.contains(&false) {
        spec.without_value().invalid("either all containers are host processes, or none");
    }
    if flags.contains(&true) && spec.value["hostNetwork"] != true {
        spec.at("hostNetwork").with(&false.into()).invalid("host processes need the network of the host");
    }
}

fn is_user_name(text: &str) -> bool {
    let (domain, user) = text.split_once('\\').unwrap_or(("", text));
    let has_any = |text: &str, characters: &str| text.contains(|one| characters.contains(one));
    let is_net_bios = domain.chars().count() <= 15 && !domain.starts_with('.') && !has_any(domain, "/:*?\"<>|");
    let is_dns = domain.len() < 256 && domain.to_ascii_lowercase().split('.').all(LABEL.accepts);
    (is_net_bios || is_dns)
        && !text.starts_with('\\')
        && user.len() <= 104
        && !user.trim_matches(['.', ' ']).is_empty()
        && !has_any(user, "\"/\\:;|=,+*?<>@[]")
        && !text.bytes().any(|byte| byte.is_ascii_control())
}
