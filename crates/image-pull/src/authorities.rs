//! The certificates that vouch for registries: those of the machine, and those that Docker and Podman have for single hosts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The bundles of Debian, Fedora, openSUSE and Alpine.
const BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const HOST_DIRS: [&str; 2] = ["/etc/docker/certs.d", "/etc/containers/certs.d"];
const HOST_DIRS_IN_HOME: [&str; 3] = [".docker/certs.d", ".config/docker/certs.d", ".config/containers/certs.d"];

#[derive(Clone, Debug, Default)]
pub struct Authorities {
    /// Files that count for all hosts.
    pub files: Vec<PathBuf>,
    /// Directories whose files count for all hosts.
    pub dirs: Vec<PathBuf>,
    /// Directories with files `HOST[:PORT]/*.crt`.
    pub host_dirs: Vec<PathBuf>,
}

impl Authorities {
    /// `SSL_CERT_FILE` and `SSL_CERT_DIR` add to the bundle of the machine.
    #[must_use]
    pub fn of_machine() -> Self {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let bundle = BUNDLES.into_iter().map(PathBuf::from).find(|path| path.exists());
        let in_home =
            variable("HOME").into_iter().flat_map(|home| HOST_DIRS_IN_HOME.map(|dir| Path::new(&home).join(dir)));
        Self {
            files: bundle.into_iter().chain(variable("SSL_CERT_FILE").map(PathBuf::from)).collect(),
            dirs: variable("SSL_CERT_DIR").iter().flat_map(std::env::split_paths).collect(),
            host_dirs: HOST_DIRS.into_iter().map(PathBuf::from).chain(in_home).collect(),
        }
    }

    /// The certificates for `HOST[:PORT]`, as PEM.
    pub(crate) fn pem_for(&self, host: &str) -> io::Result<Vec<u8>> {
        let of_host = self.host_dirs.iter().flat_map(|dir| files_in(&dir.join(host)));
        let of_host = of_host.filter(|path| path.extension().is_some_and(|extension| extension == "crt"));
        let mut pem = Vec::new();
        for path in self.files.iter().cloned().chain(self.dirs.iter().flat_map(|dir| files_in(dir))).chain(of_host) {
            let failed =
                |error: io::Error| io::Error::new(error.kind(), format!("reading {}: {error}", path.display()));
            pem.extend(access::text_file::read(&path).map_err(failed)?);
            pem.push(b'\n');
        }
        Ok(pem)
    }
}

/// Most of these directories do not exist, and only root may enter `/etc/docker` on some machines.
fn files_in(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_does_not_hide_the_first_certificate() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, format!("\u{feff}{}", access::Authority::generate().unwrap().to_pem())).unwrap();
        let authorities = Authorities { files: vec![file.path().to_owned()], ..Authorities::default() };
        assert!(access::bundle::connector(&authorities.pem_for("db.example").unwrap()).is_ok());
    }
}
