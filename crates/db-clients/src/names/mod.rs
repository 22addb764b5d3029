//! Resolves names as a pod does. The process sees the files of the machine, so the resolver of the C library would be wrong.

mod dns;
mod resolv_conf;

use std::fs::File;
use std::io::{self, Read as _};
use std::net::IpAddr;
use std::path::Path;

use rustix::fs::{Mode, OFlags};

use self::resolv_conf::ResolvConf;
use crate::Settings;
use crate::error::{Error, Result};
use crate::target::{POD_IP, is_own_pod};

/// The largest `hosts` or `resolv.conf`, in bytes. Containers can write to both.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The addresses of a host, in the order in which they are tried.
pub(crate) async fn resolve(settings: &Settings, host: &str) -> Result<Vec<IpAddr>> {
    if host == POD_IP {
        return Ok(settings.localhost.last().copied().into_iter().collect());
    }
    if is_own_pod(host) {
        return Ok(settings.localhost.clone());
    }
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    if let Some(tunnels) = &settings.tunnels {
        return Ok(tunnels.resolve(host));
    }
    let hosts = read_file(&settings.hosts).map_err(|error| Error::failed(error).context("the pod's /etc/hosts"))?;
    let addresses = find_in_hosts(&hosts, host);
    if !addresses.is_empty() {
        return Ok(addresses);
    }
    let config =
        read_file(&settings.resolv_conf).map_err(|error| Error::failed(error).context("the pod's /etc/resolv.conf"))?;
    dns::lookup(&ResolvConf::parse(&config), host).await.map_err(Error::failed)
}

fn read_file(path: &Path) -> io::Result<String> {
    // Without `NONBLOCK`, opening a named pipe would wait for a writer.
    let file = File::from(rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?);
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut bytes = Vec::new();
    if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("larger than {FILE_BYTES_MAX} bytes")));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn find_in_hosts(hosts: &str, host: &str) -> Vec<IpAddr> {
    let host = host.trim_end_matches('.');
    hosts
        .lines()
        .filter_map(|line| {
            let mut words = line.split('#').next()?.split_whitespace();
            let address = words.next()?.parse().ok()?;
            words.any(|name| name.eq_ignore_ascii_case(host)).then_some(address)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_the_addresses_of_all_its_lines() {
        let hosts = "127.64.0.1 db-0.db db # old\nnonsense db\n127.64.0.2\tDB\n# 127.64.0.3 db\n";
        for (host, expected) in
            [("db", "[127.64.0.1, 127.64.0.2]"), ("db-0.db.", "[127.64.0.1]"), ("db-0", "[]"), ("old", "[]")]
        {
            assert_eq!(format!("{:?}", find_in_hosts(hosts, host)), expected);
        }
    }

    #[test]
    fn only_regular_files_of_a_limited_size_are_read() {
        let dir = tempfile::tempdir().unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, dir.path().join("pipe"), Mode::RWXU).unwrap();
        File::create(dir.path().join("large")).unwrap().set_len(FILE_BYTES_MAX + 1).unwrap();
        for (name, expected) in [("pipe", "not a regular file"), ("large", "larger than 4194304 bytes")] {
            assert_eq!(read_file(&dir.path().join(name)).unwrap_err().to_string(), expected);
        }
    }
}
