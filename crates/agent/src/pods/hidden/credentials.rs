//! The places in which programs keep the credentials of a user. The rest of a home stays visible, because pods run programs there.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::OWNER_TOKEN_FILE_VARIABLE;
use crate::layout::cluster_dir;
use crate::pods::user_dirs;

/// Paths below a home directory.
const IN_HOME: [&str; 28] = [
    // Clusters.
    ".holdfast",
    ".kube",
    ".minikube",
    ".k3d",
    ".talos",
    // Keys.
    ".ssh",
    ".gnupg",
    ".password-store",
    ".local/share/keyrings",
    // Registries and repositories.
    ".docker",
    ".dockercfg",
    ".netrc",
    ".git-credentials",
    ".npmrc",
    ".pypirc",
    ".cargo/credentials",
    ".cargo/credentials.toml",
    // Clouds.
    ".aws",
    ".azure",
    ".oci",
    ".aliyun",
    ".bluemix",
    ".boto",
    ".gsutil",
    ".s3cfg",
    ".vault-token",
    ".terraformrc",
    ".terraform.d/credentials.tfrc.json",
];
/// Paths below `~/.config` and `XDG_CONFIG_HOME`.
const IN_CONFIG: [&str; 12] = [
    "containers/auth.json",
    "doctl",
    "gcloud",
    "gh",
    "git/credentials",
    "hcloud",
    "helm",
    "k3d",
    "linode-cli",
    "openstack",
    "rclone",
    "scw",
];
/// Paths that belong to root, or to the user of a server that was started by hand.
const OF_MACHINE: [&str; 7] = [
    "/etc/holdfast",
    "/var/lib/holdfast",
    "/etc/kubernetes",
    "/etc/rancher",
    "/etc/ssh/ssh_host_ecdsa_key",
    "/etc/ssh/ssh_host_ed25519_key",
    "/etc/ssh/ssh_host_rsa_key",
];
/// Variables that name one path each.
const VARIABLES: [&str; 15] = [
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AZURE_CONFIG_DIR",
    "CLOUDSDK_CONFIG",
    "DOCKER_CERT_PATH",
    "DOCKER_CONFIG",
    "GNUPGHOME",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "HOLDFAST_CLUSTER",
    "HOLDFAST_TOKEN_FILE",
    OWNER_TOKEN_FILE_VARIABLE,
    "OCI_CLI_CONFIG_FILE",
    "REGISTRY_AUTH_FILE",
    "SSH_AUTH_SOCK",
];
/// The fields of a user in a kubeconfig that name a file with a credential.
const KUBECONFIG_FIELDS: [&str; 2] = ["client-key", "tokenFile"];
/// The rest of a longer kubeconfig is not searched for these fields.
const KUBECONFIG_BYTES_MAX: u64 = 4 << 20;
/// Further entries of a directory with credentials are not searched for links.
const ENTRIES_MAX: usize = 1_024;
const EXECUTABLE: u32 = 0o111;
const READABLE_BY_ALL: u32 = 0o004;

#[derive(Debug)]
pub(super) struct Credentials {
    homes: BTreeSet<PathBuf>,
    /// The files and directories with credentials, whether they exist or not.
    places: BTreeSet<PathBuf>,
    kubeconfigs: Vec<PathBuf>,
    /// The directories of `PATH`.
    program_dirs: Vec<PathBuf>,
}

impl Credentials {
    /// Those of the user of this process, and of the user who has typed `sudo`.
    pub(super) fn of_self() -> Self {
        let typed_sudo = std::env::var("SUDO_UID").ok().and_then(|user| user.parse().ok());
        let users = [rustix::process::geteuid().as_raw()].into_iter().chain(typed_sudo);
        Self::new(users.filter_map(user_dirs::home_of), |name| std::env::var_os(name))
    }

    fn new(homes: impl IntoIterator<Item = PathBuf>, variable: impl Fn(&str) -> Option<OsString>) -> Self {
        // An empty path is an error here, and so is left out.
        let path = |name: &str| std::path::absolute(variable(name)?).ok();
        let list = |name: &str| -> Vec<PathBuf> {
            let value = variable(name).unwrap_or_default();
            std::env::split_paths(&value).filter_map(|path| std::path::absolute(path).ok()).collect()
        };
        let homes: BTreeSet<PathBuf> = homes.into_iter().chain(path("HOME")).collect();
        let mut kubeconfigs = list("KUBECONFIG");
        kubeconfigs.extend(homes.iter().map(|home| home.join(".kube/config")));
        let configs = homes.iter().map(|home| home.join(".config")).chain(path("XDG_CONFIG_HOME"));
        let mut places = BTreeSet::from(OF_MACHINE.map(PathBuf::from));
        places.extend(homes.iter().flat_map(|home| IN_HOME.map(|below| home.join(below))));
        places.extend(configs.flat_map(|config| IN_CONFIG.map(|below| config.join(below))));
        places.extend(VARIABLES.into_iter().filter_map(path));
        places.extend(kubeconfigs.iter().cloned());
        Self { homes, places, kubeconfigs, program_dirs: list("PATH") }
    }

    /// The places, and the files that they refer to now.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        let mut paths: Vec<PathBuf> = self.kubeconfigs.iter().flat_map(|path| named_in(path)).collect();
        // The kubeconfig of a local cluster lies in its data directory.
        let kubeconfigs: Vec<PathBuf> = self.kubeconfigs.iter().flat_map(fs::canonicalize).collect();
        paths.extend(kubeconfigs.iter().filter_map(|path| cluster_dir(path)).map(Path::to_owned));
        for place in &self.places {
            self.add_sparing_programs(place, &mut paths);
            let entries = fs::read_dir(place).into_iter().flatten().flatten().take(ENTRIES_MAX);
            let links = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
            paths.extend(links.filter_map(|link| self.private_target(&link.path())));
        }
        paths
    }

    /// Adds a path. If it contains a directory of `PATH`, such as `~/.docker/bin`, adds its other entries instead.
    fn add_sparing_programs(&self, path: &Path, paths: &mut Vec<PathBuf>) {
        if !self.program_dirs.iter().any(|dir| dir != path && dir.starts_with(path) && dir.is_dir()) {
            return paths.push(path.to_owned());
        }
        let Ok(entries) = fs::read_dir(path) else { return paths.push(path.to_owned()) };
        for entry in entries.flatten().map(|entry| entry.path()).filter(|entry| !self.program_dirs.contains(entry)) {
            self.add_sparing_programs(&entry, paths);
        }
    }

    /// The target of a link such as `~/.ssh/id_rsa`, unless it is a directory, a program, or a public file of the machine.
    fn private_target(&self, link: &Path) -> Option<PathBuf> {
        let target = fs::canonicalize(link).ok()?;
        let mode = fs::metadata(&target).ok().filter(fs::Metadata::is_file)?.permissions().mode();
        let is_in_home = self.homes.iter().flat_map(fs::canonicalize).any(|home| target.starts_with(home));
        (mode & EXECUTABLE == 0 && (is_in_home || mode & READABLE_BY_ALL == 0)).then_some(target)
    }
}

/// The files with keys and tokens that a kubeconfig names. One that cannot be read or parsed names none to kubectl either.
fn named_in(kubeconfig: &Path) -> Vec<PathBuf> {
    let mut bytes = Vec::new();
    // Opening a pipe would wait for its writer.
    let is_read = kubeconfig.is_file()
        && File::open(kubeconfig).and_then(|file| file.take(KUBECONFIG_BYTES_MAX).read_to_end(&mut bytes)).is_ok();
    if !is_read {
        return Vec::new();
    }
    let text = api::manifest::decode(bytes).unwrap_or_default();
    let config = api::manifest::parse_value("kubeconfig", &text).unwrap_or_default();
    let users = config["users"].as_array().into_iter().flatten();
    let names = users.flat_map(|user| KUBECONFIG_FIELDS.map(|field| user["user"][field].as_str())).flatten();
    names.filter(|name| !name.is_empty()).map(|name| kubeconfig.with_file_name("").join(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_hidden_wherever_they_are_named_and_programs_are_not() {
        let top = tempfile::tempdir().unwrap();
        let top = fs::canonicalize(top.path()).unwrap();
        let write = |path: &str, text: &str, mode: u32| {
            fs::create_dir_all(top.join(path).parent().unwrap()).unwrap();
            fs::write(top.join(path), text).unwrap();
            fs::set_permissions(top.join(path), fs::Permissions::from_mode(mode)).unwrap();
        };
        write("work/one.yaml", "users: [{user: {client-key: keys/one.pem}}, {user: {tokenFile: /token}}]", 0o600);
        write("stopped/kubeconfig", "", 0o600);
        write("stopped/cluster.json", "", 0o644);
        write("home/.docker/config.json", "", 0o600);
        write("home/.docker/bin/docker", "", 0o755);
        for (target, mode) in
            [("home/dotfiles/key", 0o644), ("vault/key", 0o600), ("etc/ca.pem", 0o644), ("home/bin/plugin", 0o700)]
        {
            write(target, "", mode);
            fs::create_dir_all(top.join("home/.ssh")).unwrap();
            std::os::unix::fs::symlink(top.join(target), top.join("home/.ssh").join(target.replace('/', "-"))).unwrap();
        }
        let variable = |name: &str| {
            let value = match name {
                "HOME" => "TOP/home",
                "KUBECONFIG" => "TOP/work/one.yaml::TOP/work/two.yaml:TOP/stopped/kubeconfig",
                "XDG_CONFIG_HOME" => "TOP/config",
                "GNUPGHOME" => "TOP/gpg",
                "DOCKER_CONFIG" => "",
                "PATH" => "TOP/home/bin:TOP/home/.docker/bin:TOP/home/.azure/bin",
                _ => return None,
            };
            Some(value.replace("TOP", top.to_str().unwrap()).into())
        };
        let paths = Credentials::new([top.join("anna")], variable).paths();
        for (path, is_hidden) in [
            ("home/.kube/config", true),
            ("home/.azure/msal_token_cache.json", true),
            ("home/.config/gcloud/credentials.db", true),
            ("home/.docker/config.json", true),
            ("anna/.aws/credentials", true),
            ("config/gcloud/credentials.db", true),
            ("gpg/private-keys-v1.d", true),
            ("work/one.yaml", true),
            ("work/two.yaml", true),
            ("work/keys/one.pem", true),
            ("stopped/authority.pem", true),
            ("/token", true),
            ("home/dotfiles/key", true),
            ("vault/key", true),
            ("etc/ca.pem", false),
            ("home/bin/plugin", false),
            ("home/.docker/bin/docker", false),
            ("home/.cargo/bin/program", false),
            ("home/.local/bin/program", false),
            ("work/notes", false),
        ] {
            assert_eq!(paths.iter().any(|hidden| top.join(path).starts_with(hidden)), is_hidden, "{path}");
        }
    }

    #[test]
    fn a_kubeconfig_in_utf16_names_its_keys() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}users: [{user: {client-key: /keys/own}}]";
        fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
        assert_eq!(named_in(file.path()), [Path::new("/keys/own")]);
    }
}
