//! The files with which the programs of a pod resolve names: `/etc/hosts` and `/etc/resolv.conf`. They are in the pod's
//! directory on the host, and are mounted into its sandboxes. Changes are written in place, because a sandbox would not
//! see a file that replaces a mounted one.
//!
//! `/etc/hosts` needs neither privileges nor a running agent. It has the names of the pod's own namespace, and then
//! those of the others as far as there is room. The agent's DNS server has all names, and ports, too, if the agent may
//! listen on the port that resolvers use. With that server and the profile `kubernetes`, the file has only the pod's own names.
//!
//! Containers may change both files. While they run, the agent replaces only the marked part of `/etc/hosts`.
//! Their changes last until a container starts while no other container of the pod runs.

use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use container_runtime::files;
use domain::Names;
use domain::agent::{AssignedPod, ip_of};
use domain::id::{Key, Name, Revision};
use domain::names::{CLUSTER_DOMAIN, pod_host, service_host};
use domain::profile::NodeSettings;
use serde::{Deserialize, Serialize};

use crate::layout;
use crate::network::names::Known;
use crate::pods::kept_fields;

/// More lines are left out, those of other namespaces first, because every program reads the file from its beginning.
const LINES_MAX: usize = 1_000;
/// The name of the machine's localhost.
const MACHINE_NAME: &str = "host.holdfast.internal";
/// The lines around the names of the cluster.
const BEGIN: &str = "# BEGIN names of the cluster: Holdfast replaces this part\n";
const END: &str = "# END names of the cluster\n";
/// A file that a container has made larger is not changed any more.
const HOSTS_BYTES_MAX: u64 = 4 << 20;
const HOSTS: &str = "hosts";
const RESOLV_CONF: &str = "resolv.conf";
/// The file with the data of the pod that its `/etc/hosts` depends on, for the next agent.
const POD_FILE: &str = "pod.json";

/// The files of this node's pods.
#[derive(Debug)]
pub(crate) struct PodNames {
    data_dir: PathBuf,
    known: Known,
    /// The DNS server for pods, if they can use it.
    resolver: Option<SocketAddr>,
    /// The address at which pods reach the machine's localhost, if that is not their own.
    machine: Option<Ipv4Addr>,
    settings: NodeSettings,
    /// The names that the DNS servers answer with. They may lag.
    served: Known,
    /// Those by which the addresses of services lead to pods.
    routed: Known,
    /// Held while files are written, so that an older version never replaces a newer one.
    turn: Mutex<()>,
}

/// The pod to which the files belong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    name: String,
    namespace: String,
    service: String,
    address: u32,
    /// The lines of `hostAliases`.
    #[serde(default)]
    aliases: String,
    /// The options of `dnsConfig`, as resolvers write them.
    #[serde(default)]
    options: Vec<String>,
    /// The DNS server that its files name.
    #[serde(default)]
    resolver: Option<SocketAddr>,
    /// Whether its `/etc/hosts` was written with marks. Earlier releases wrote none.
    #[serde(default)]
    has_marks: bool,
}

fn alias_line(alias: &domain::spec::HostAlias) -> String {
    alias.names.iter().fold(alias.address.to_string(), |line, name| format!("{line} {name}")) + "\n"
}

impl PodNames {
    pub(crate) fn new(
        data_dir: PathBuf,
        known: Known,
        resolver: Option<SocketAddr>,
        machine: Option<Ipv4Addr>,
    ) -> Self {
        Self {
            data_dir,
            served: known.clone(),
            routed: known.clone(),
            known,
            resolver,
            machine,
            settings: NodeSettings::default(),
            turn: Mutex::new(()),
        }
    }

    pub(crate) fn with_settings(self, settings: NodeSettings, routed: Known, served: Known) -> Self {
        Self { settings, routed, served, ..self }
    }

    /// The lines of `/etc/hosts` for the names of the cluster.
    fn listed(&self, owner: &Owner, names: &Names) -> String {
        let is_left_to_dns = self.settings.resolves_only_by_dns && self.resolver.is_some();
        if is_left_to_dns { String::new() } else { cluster_hosts(owner, names) }
    }

    /// The names that are known now.
    pub(crate) fn present(&self) -> Names {
        self.known.names.borrow().clone()
    }

    /// Waits until the names are those of a revision or a later one, or until no more can come.
    pub(crate) async fn reach(&self, revision: Revision) {
        drop(self.known.names.clone().wait_for(|names| revision <= names.revision).await);
    }

    /// Waits until the addresses of services follow all changes that are known now. A kubelet needs longer to start a pod than
    /// kube-proxy needs for a change, so a new pod of a set reaches its predecessor through their Service.
    pub(crate) async fn wait_for_routes(&self) {
        let revision = self.known.names.borrow().revision;
        drop(self.routed.names.clone().wait_for(|names| revision <= names.revision).await);
    }

    /// Answers DNS queries. Those for other names go to the resolvers of the machine, except for the one at `skipped`.
    pub(crate) fn serve(&self, listener: dns::Listener, skipped: IpAddr) -> impl Future<Output = ()> + use<> {
        let listener = listener.with_ttl(self.settings.name_ttl_seconds);
        listener.serve(self.served.names.clone(), dns::Upstreams::of_host(skipped), Arc::default())
    }

    /// Returns the path of each file of a pod in the sandbox and on the host. They are written anew, unless other containers of the
    /// pod run, and keep their changes.
    pub(crate) fn make(
        &self,
        pod_dir: &Path,
        pod: &AssignedPod,
        is_in_use: bool,
    ) -> io::Result<[(PathBuf, PathBuf); 2]> {
        let dir = layout::names_dir(pod_dir);
        let paths = [HOSTS, RESOLV_CONF].map(|name| (Path::new("/etc").join(name), dir.join(name)));
        if is_in_use && paths.iter().all(|(_, file)| file.exists()) {
            return Ok(paths);
        }
        fs::create_dir_all(&dir)?;
        let owner = Owner {
            name: pod.hostname().to_owned(),
            namespace: pod.pod.namespace.to_string(),
            service: pod.service_name.to_string(),
            address: pod.address,
            aliases: pod.template.host_aliases.iter().map(alias_line).collect(),
            options: kept_fields::resolver_options(&pod.template),
            ..Owner::default()
        };
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        self.write_anew(&dir, owner)?;
        Ok(paths)
    }

    /// Keeps the files of all pods up to date, until the future is dropped.
    pub(crate) async fn keep_up(self: Arc<Self>) {
        let mut names = self.known.names.clone();
        let mut written: Option<Names> = None;
        while names.changed().await.is_ok() {
            let now = names.borrow_and_update().clone();
            // Most pods behind a service with an address of its own have no lines.
            if written.replace(now.clone()).is_some_and(|written| now.has_addresses_of(&written)) {
                continue;
            }
            let files = Arc::clone(&self);
            if let Err(error) = tokio::task::spawn_blocking(move || files.write_all()).await {
                tracing::warn!(%error, "writing pods' names");
            }
        }
    }

    fn write_all(&self) {
        for uid in layout::pods(&self.data_dir) {
            let dir = layout::names_dir(&layout::pod_dir(&self.data_dir, uid));
            if let Err(error) = self.update(&dir) {
                tracing::warn!(pod = %uid, %error, "writing a pod's names");
            }
        }
    }

    fn update(&self, dir: &Path) -> io::Result<()> {
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        // The pod may have no sandbox, or be in the middle of its removal.
        let Some(owner) = files::read_json::<Owner>(&dir.join(POD_FILE))? else { return Ok(()) };
        if !owner.has_marks || owner.resolver != self.resolver {
            return self.write_anew(dir, owner);
        }
        let names = self.listed(&owner, &self.known.names.borrow());
        match read_hosts(dir)?.and_then(|present| with_names(&present, &names)) {
            Some(text) => write_in_place(&dir.join(HOSTS), &text),
            None => Ok(()),
        }
    }

    fn write_anew(&self, dir: &Path, owner: Owner) -> io::Result<()> {
        let names = self.known.names.borrow().clone();
        // Until names are received, the file keeps those of the former agent.
        if names.revision != Revision(0) || !dir.join(HOSTS).exists() {
            let own = own_hosts(&owner, self.machine.unwrap_or(Ipv4Addr::LOCALHOST));
            write_in_place(&dir.join(HOSTS), &[&own, BEGIN, &self.listed(&owner, &names), END].concat())?;
        }
        let of_host = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
        write_in_place(&dir.join(RESOLV_CONF), &resolv_conf(self.resolver, &owner, &of_host))?;
        let has_marks = read_hosts(dir)?.is_some_and(|text| text.contains(BEGIN));
        files::write_json_of_boot(&dir.join(POD_FILE), &Owner { resolver: self.resolver, has_marks, ..owner })
    }
}

/// `None` if a container has made the file too large, or has put other bytes than text into it.
fn read_hosts(dir: &Path) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    fs::File::open(dir.join(HOSTS))?.take(HOSTS_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8(bytes).ok().filter(|text| (text.len() as u64) < HOSTS_BYTES_MAX))
}

/// The text of `/etc/hosts` with other names between the marks; `None` if a container has removed these. The marked part comes last,
/// because a line of the container overrides a name of the cluster.
fn with_names(present: &str, names: &str) -> Option<String> {
    let (before, rest) = present.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    let line_end = if after.is_empty() || after.ends_with('\n') { "" } else { "\n" };
    Some([before, after, line_end, BEGIN, names, END].concat())
}

/// Overwrites a file. A program that reads it at the same time gets the new text, at worst followed by the end of the
/// old one.
fn write_in_place(path: &Path, text: &str) -> io::Result<()> {
    if fs::read_to_string(path).is_ok_and(|present| present == text) {
        return Ok(());
    }
    let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)
}

/// The content of `/etc/resolv.conf`. Without a resolver of the node, it is that of the host. Of two options, the later one counts.
fn resolv_conf(resolver: Option<SocketAddr>, owner: &Owner, of_host: &str) -> String {
    let Some(resolver) = resolver else {
        let options =
            if owner.options.is_empty() { String::new() } else { format!("\noptions {}\n", owner.options.join(" ")) };
        return of_host.to_owned() + &options;
    };
    let of_host = of_host.lines().filter_map(|line| line.strip_prefix("search ")).next_back().unwrap_or_default();
    let search = format!("{}.svc.{CLUSTER_DOMAIN} svc.{CLUSTER_DOMAIN} {CLUSTER_DOMAIN} {of_host}", owner.namespace);
    let usual = (!owner.options.iter().any(|option| option.starts_with("ndots:"))).then_some("ndots:5");
    let options: Vec<&str> = usual.into_iter().chain(owner.options.iter().map(String::as_str)).collect();
    format!("nameserver {}\nsearch {}\noptions {}\n", resolver.ip(), search.trim_end(), options.join(" "))
}

/// The lines of `/etc/hosts` that never change.
fn own_hosts(owner: &Owner, machine: Ipv4Addr) -> String {
    let service = Key::new(&owner.namespace, &owner.service);
    let own_name =
        if owner.service.is_empty() { String::new() } else { pod_host(&service, &owner.name.as_str().into()) + " " };
    let local = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";
    format!("{local}{} {own_name}{}\n{}{machine} {MACHINE_NAME}\n", ip_of(owner.address), owner.name, owner.aliases)
}

/// The lines of `/etc/hosts` for the services of the cluster and their pods.
fn cluster_hosts(owner: &Owner, names: &Names) -> String {
    let mut text = String::new();
    let namespace = Name::new(&owner.namespace);
    let far = names.services().filter(|(key, _)| key.namespace != namespace);
    let lines = names.services_of(&namespace).chain(far).flat_map(|(key, service)| {
        let is_near = key.namespace == namespace;
        let of_service = aliases(&service_host(key), is_near);
        let own = (service.address != 0).then(|| (service.address, of_service.clone()));
        let is_headless = own.is_none();
        let line = move |(pod, endpoint): (&Name, domain::names::Endpoint)| {
            let of_pod = endpoint.is_member.then(|| aliases(&pod_host(key, pod), is_near));
            let all: Vec<String> = of_pod.into_iter().chain(is_headless.then(|| of_service.clone())).collect();
            (!all.is_empty()).then(|| (endpoint.address, all.join(" ")))
        };
        own.into_iter().chain(names.named(key).filter_map(line))
    });
    for (number, (address, aliases)) in lines.enumerate() {
        if number == LINES_MAX {
            text.push_str("# there are more names than have room here\n");
            break;
        }
        let _ = writeln!(text, "{} {aliases}", Ipv4Addr::from(address));
    }
    text
}

/// A full name, and its short forms for pods of the same or another namespace.
fn aliases(host: &str, is_near: bool) -> String {
    let within = host.strip_suffix(CLUSTER_DOMAIN).map_or(host, |within| within.trim_end_matches('.'));
    let with_namespace = within.strip_suffix(".svc").unwrap_or(within);
    let mut aliases = format!("{host} {within} {with_namespace}");
    if is_near && let Some((short, _)) = with_namespace.rsplit_once('.') {
        aliases.push(' ');
        aliases.push_str(short);
    }
    aliases
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt as _;

    use domain::names::{Endpoint, NamedService, NamesUpdate};

    fn names(count: u32) -> Names {
        let endpoint = |number| Endpoint {
            address: 0x7f40_0001 + number,
            is_named: number != 1,
            is_member: true,
            ..Endpoint::default()
        };
        let pods = (0..count).map(|number| (Name::from(format!("db-{number}")), endpoint(number))).collect();
        let db = NamedService { pods, ..NamedService::default() };
        let api = NamedService { address: 0x7f70_0001, ..NamedService::default() };
        let services = vec![(Key::new("default", "db"), Arc::new(db)), (Key::new("a", "api"), Arc::new(api))];
        let mut names = Names::default();
        names.update(NamesUpdate { services, ..NamesUpdate::default() });
        names
    }

    fn owner() -> Owner {
        let [name, namespace, service] = ["db-1", "default", "db"].map(str::to_owned);
        Owner { name, namespace, service, address: 0x7f40_0002, ..Owner::default() }
    }

    #[test]
    fn a_pod_finds_itself_then_its_namespace_then_the_rest() {
        let expected = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n\
            127.64.0.2 db-1.db.default.svc.cluster.local db-1\n127.64.0.254 host.holdfast.internal\n\
            127.64.0.1 db-0.db.default.svc.cluster.local db-0.db.default.svc db-0.db.default db-0.db \
            db.default.svc.cluster.local db.default.svc db.default db\n\
            127.112.0.1 api.a.svc.cluster.local api.a.svc api.a\n";
        assert_eq!(own_hosts(&owner(), Ipv4Addr::new(127, 64, 0, 254)) + &cluster_hosts(&owner(), &names(2)), expected);
    }

    #[test]
    fn the_lines_of_a_container_stay_and_come_before_the_names_of_the_cluster() {
        let present = format!("first\n{BEGIN}old\n{END}added");
        assert_eq!(with_names(&present, "new\n"), Some(format!("first\nadded\n{BEGIN}new\n{END}")));
        assert_eq!(with_names("all its own\n", "new\n"), None);
    }

    #[test]
    fn there_is_room_for_so_many() {
        let text = cluster_hosts(&owner(), &names(2_000));
        assert_eq!(text.lines().count(), LINES_MAX + 1);
        assert!(text.ends_with("have room here\n"));
    }

    #[test]
    fn what_changes_is_written_into_the_same_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hosts");
        let mut inodes = Vec::new();
        for text in ["a long text\n", "short\n", "", "again longer\n"] {
            write_in_place(&path, text).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            inodes.push(fs::metadata(&path).unwrap().ino());
        }
        inodes.dedup();
        assert_eq!(inodes.len(), 1);
    }

    #[test]
    fn resolvers_are_sent_to_the_agent() {
        let resolver = "127.53.0.7:53".parse().ok();
        let owner = Owner { namespace: "db".to_owned(), ..owner() };
        let expected = "nameserver 127.53.0.7\nsearch db.svc.cluster.local svc.cluster.local cluster.local x.org\n\
            options ndots:5\n";
        assert_eq!(resolv_conf(resolver, &owner, "nameserver 10.0.0.1\nsearch x.org\n"), expected);
        assert!(resolv_conf(resolver, &owner, "").contains("cluster.local\noptions"));
        let owner = Owner { options: ["ndots:2", "edns0"].map(str::to_owned).into(), ..owner };
        assert!(resolv_conf(resolver, &owner, "").ends_with("\noptions ndots:2 edns0\n"));
    }
}
