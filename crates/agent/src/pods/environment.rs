//! The environment variables of a container: the name and addresses of its pod, the paths of its volumes, and the
//! variables in its spec. The agent's own environment is not read here; the caller passes the values that the container
//! may have.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Component, Path, PathBuf};

use agent_core::{VARIABLES_BYTES_MAX, expand};
use container_runtime::marks::NODE_DIR_VARIABLE;

/// Facts about a pod that a container in Kubernetes has only if its manifest asks for them.
const NOT_IN_KUBERNETES: [&str; 6] = ["POD_NAME", "POD_NAMESPACE", "POD_UID", "POD_IP", "POD_ORDINAL", "NODE_NAME"];

/// The facts about a pod that its containers get as variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodFacts {
    pub name: String,
    pub hostname: String,
    pub namespace: String,
    pub uid: String,
    pub ordinal: Option<u32>,
    pub ip: IpAddr,
    pub node: String,
    /// The address of the node's DNS server, if it has one.
    pub dns: Option<SocketAddr>,
    /// The directory under which the mount paths are mirrored.
    pub root: PathBuf,
    /// The data directory of the node.
    pub node_dir: PathBuf,
    /// The volume mounts, each with its name and its path on the host.
    pub mounts: Vec<(String, PathBuf)>,
    /// PATH and HOME, unless its own variables set them.
    pub path: String,
    pub home: String,
}

/// The variables and arguments of a container are larger than [`VARIABLES_BYTES_MAX`]. A few short ones can be, because
/// each may contain earlier ones several times.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "with {place}, the variables and arguments have more than {} MiB, and no program can start with that",
    VARIABLES_BYTES_MAX >> 20
)]
pub struct TooLarge {
    /// The variable or argument that is too much.
    place: String,
}

/// The environment of a container: the pod's facts, then its own variables in their order.
///
/// `$(NAME)` in a value stands for a variable set before it, `$$` for a dollar; an unknown name is left as written.
pub fn environment(facts: &PodFacts, own: &[(String, String)]) -> Result<BTreeMap<String, String>, TooLarge> {
    let mut env: BTreeMap<String, String> = [
        ("PATH", facts.path.clone()),
        ("HOME", facts.home.clone()),
        ("POD_NAME", facts.name.clone()),
        ("POD_NAMESPACE", facts.namespace.clone()),
        ("POD_UID", facts.uid.clone()),
        ("POD_IP", facts.ip.to_string()),
        ("HOSTNAME", facts.hostname.clone()),
        ("NODE_NAME", facts.node.clone()),
        ("HOLDFAST_ROOT", facts.root.display().to_string()),
        (NODE_DIR_VARIABLE, facts.node_dir.display().to_string()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into();
    if let Some(ordinal) = facts.ordinal {
        env.insert("POD_ORDINAL".to_owned(), ordinal.to_string());
    }
    if let Some(dns) = facts.dns {
        env.insert("HOLDFAST_DNS".to_owned(), dns.to_string());
    }
    for (name, path) in &facts.mounts {
        env.insert(mount_variable(name), path.display().to_string());
    }
    with_expanded(env, own)
}

/// The variables of a container, by their use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variables {
    /// The environment of its processes.
    pub env: BTreeMap<String, String>,
    /// The values of `$(NAME)` in its command, its arguments and `subPathExpr`.
    pub expandable: BTreeMap<String, String>,
    /// The facts about its pod that it does not get.
    pub withheld: BTreeMap<String, String>,
}

impl Variables {
    /// With all facts about the pod. `$(NAME)` knows every variable.
    pub fn with_facts(
        facts: &PodFacts,
        of_image: &[(String, String)],
        own: &[(String, String)],
    ) -> Result<Self, TooLarge> {
        let escaped = of_image.iter().map(|(name, value)| (name.clone(), value.replace('$', "$$")));
        let env = environment(facts, &escaped.chain(own.iter().cloned()).collect::<Vec<_>>())?;
        Ok(Self { expandable: env.clone(), env, withheld: BTreeMap::new() })
    }

    /// As from a kubelet: without [`NOT_IN_KUBERNETES`], and `$(NAME)` knows only `own`.
    pub fn only_declared(
        facts: &PodFacts,
        of_image: &[(String, String)],
        own: &[(String, String)],
    ) -> Result<Self, TooLarge> {
        let expandable = with_expanded(BTreeMap::new(), own)?;
        let (mut withheld, mut env): (BTreeMap<_, _>, BTreeMap<_, _>) =
            environment(facts, &[])?.into_iter().partition(|(name, _)| NOT_IN_KUBERNETES.contains(&name.as_str()));
        env.extend(of_image.iter().cloned().chain(expandable.clone()));
        withheld.retain(|name, _| !env.contains_key(name));
        Ok(Self { env, expandable, withheld })
    }
}

/// Adds variables in their order.
fn with_expanded(
    mut env: BTreeMap<String, String>,
    own: &[(String, String)],
) -> Result<BTreeMap<String, String>, TooLarge> {
    let mut size = size_of(&env);
    for (name, value) in own {
        let too_large = || TooLarge { place: format!("variable {name}") };
        let value = expand(value, &env, VARIABLES_BYTES_MAX.saturating_sub(size)).ok_or_else(too_large)?;
        size += name.len() + value.len();
        env.insert(name.clone(), value);
    }
    Ok(env)
}

/// The command or the arguments of a container, with the values of its variables.
pub fn expand_arguments(texts: &[String], env: &BTreeMap<String, String>) -> Result<Vec<String>, TooLarge> {
    let mut size = size_of(env);
    let expand_next = |text: &String| {
        let too_large = || TooLarge { place: format!("argument {:?}", text.chars().take(40).collect::<String>()) };
        let expanded = expand(text, env, VARIABLES_BYTES_MAX.saturating_sub(size)).ok_or_else(too_large)?;
        size += expanded.len();
        Ok(expanded)
    };
    texts.iter().map(expand_next).collect()
}

fn size_of(env: &BTreeMap<String, String>) -> usize {
    env.iter().map(|(name, value)| name.len() + value.len()).sum()
}

/// The name of the variable with the path of a volume mount on the host.
pub fn mount_variable(mount: &str) -> String {
    format!("HOLDFAST_MOUNT_{}", mount.to_ascii_uppercase().replace(['-', '.'], "_"))
}

/// The path on the host, below the pod's root, for a `path` in the container's spec.
///
/// `None` if the path leads out of the root.
pub fn mirrored(root: &Path, path: &str) -> Option<PathBuf> {
    let mut mirrored = root.to_owned();
    for component in Path::new(path).components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(name) => mirrored.push(name),
            Component::ParentDir | Component::Prefix(_) => return None,
        }
    }
    Some(mirrored)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> PodFacts {
        PodFacts {
            name: "web-1".to_owned(),
            hostname: "web-1".to_owned(),
            namespace: "default".to_owned(),
            uid: "u-7".to_owned(),
            ordinal: Some(1),
            ip: "127.64.0.9".parse().unwrap(),
            node: "n2".to_owned(),
            dns: Some("127.53.0.1:1053".parse().unwrap()),
            root: "/pods/u-7/root".into(),
            node_dir: "/nodes/n2".into(),
            mounts: vec![("www-data".to_owned(), "/pods/u-7/root/srv".into())],
            path: "/usr/bin:/bin".to_owned(),
            home: "/root".to_owned(),
        }
    }

    #[test]
    fn a_container_knows_who_it_is() {
        let env = environment(&facts(), &[]).unwrap();
        assert_eq!(env["POD_NAME"], "web-1");
        assert_eq!(env["POD_ORDINAL"], "1");
        assert_eq!(env["HOSTNAME"], "web-1");
        assert_eq!(env["HOLDFAST_DNS"], "127.53.0.1:1053");
        assert_eq!(env["HOLDFAST_MOUNT_WWW_DATA"], "/pods/u-7/root/srv");
    }

    #[test]
    fn variables_refer_to_earlier_ones_only() {
        let own = [
            ("A", "$(POD_NAME).svc"),
            ("B", "$(A)/$(C)"),
            ("C", "$$(A) $x $("),
            ("D", "€$"),
            ("E", "$(kill -0 $$) $(echo $(A)) $(A)"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let env = environment(&facts(), &own).unwrap();
        assert_eq!(env["A"], "web-1.svc");
        assert_eq!(env["B"], "web-1.svc/$(C)");
        assert_eq!(env["C"], "$(A) $x $(");
        assert_eq!(env["D"], "€$");
        assert_eq!(env["E"], "$(kill -0 $$) $(echo $(A)) web-1.svc", "a command for a shell stays as it is");
    }

    #[test]
    fn variables_that_double_each_other_have_a_limit() {
        let doubled = |number: u32| (format!("A{number}"), format!("$(A{0})$(A{0})", number - 1));
        let own: Vec<_> =
            [("A0".to_owned(), "0123456789abcdef".to_owned())].into_iter().chain((1..40).map(doubled)).collect();
        let refused = environment(&facts(), &own).unwrap_err();
        // 16 bytes, doubled 18 times, are 4 MiB, and all those before them have as much.
        assert_eq!(refused.place, "variable A18");
        assert!(refused.to_string().contains("more than 6 MiB"), "{refused}");

        let env = environment(&facts(), &own[..16]).unwrap();
        let argument = "$(A15)".repeat(20);
        let expanded = expand_arguments(&[argument[..12].to_owned()], &env).unwrap();
        assert_eq!(expanded[0].len(), 2 << 19);
        assert!(expand_arguments(&[argument], &env).unwrap_err().place.starts_with("argument \"$(A15)$(A15)"));
    }

    #[test]
    fn mount_paths_stay_under_the_root() {
        assert_eq!(mirrored(Path::new("/r"), "/data/db"), Some("/r/data/db".into()));
        assert_eq!(mirrored(Path::new("/r"), "/data/../../etc"), None);
    }
}
