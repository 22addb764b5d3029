//! The token of this process. Servers ask for it, except on the machine of one's own local cluster.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use access::{Authority, Dialer, Token, authority, owner_token, same_machine, text_file};
use messages::cluster_file;

use crate::address::{ClusterAddress, ROOT};
use crate::connection::Caller;
use crate::error::Error;

/// The variable with a token.
pub const TOKEN_VARIABLE: &str = "HOLDFAST_TOKEN";
/// The variable that names a file with a token.
pub const TOKEN_FILE_VARIABLE: &str = "HOLDFAST_TOKEN_FILE";

/// A longer file has something else than a token.
const FILE_BYTES_MAX: u64 = 4_096;

static FILE: OnceLock<PathBuf> = OnceLock::new();

/// Makes this file the source of the [`token()`], before the environment: for programs with a flag for it. The first call counts.
pub fn use_token_file(path: PathBuf) {
    FILE.get_or_init(|| path);
}

/// The token of this process: that of the file in [`use_token_file`], or else the value of [`TOKEN_VARIABLE`], or else that of the
/// file in [`TOKEN_FILE_VARIABLE`]. `None` if there is none of these.
///
/// # Errors
/// If a file cannot be read, or if there is something else than a token.
pub fn token() -> Result<Option<String>, Error> {
    find(FILE.get(), |variable| std::env::var_os(variable).filter(|value| !value.is_empty()))
}

fn find(
    file: Option<&PathBuf>,
    variable: impl Fn(&str) -> Option<std::ffi::OsString>,
) -> Result<Option<String>, Error> {
    let (text, place) = match (file, variable(TOKEN_VARIABLE)) {
        (None, Some(value)) => (value.to_string_lossy().into_owned(), format!("the variable {TOKEN_VARIABLE}")),
        _ => {
            let Some(path) = file.cloned().or_else(|| variable(TOKEN_FILE_VARIABLE).map(PathBuf::from)) else {
                return Ok(None);
            };
            let text = read(&path)
                .map_err(|error| Error::Token(format!("cannot read a token from {}: {error}", path.display())))?;
            (text, format!("the file {}", path.display()))
        }
    };
    // The text itself is not shown: it may be a token with a mistake.
    match text.trim().parse::<Token>() {
        Ok(_) => Ok(Some(text.trim().to_owned())),
        Err(error) => Err(Error::Token(format!("{place}: {error}"))),
    }
}

fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    text_file::decode(bytes)
}

/// The caller of a cluster.
pub(crate) fn caller_for(address: &ClusterAddress) -> Result<Caller, Error> {
    let token = token()?;
    let ClusterAddress::Directory(directory) = address else { return caller_with(token.as_deref()) };
    let token = token.filter(|token| !is_of_other_cluster(token, directory));
    let of_owner = token_of_owner(directory)?;
    // If the kernel does not say whose program listens, only the certificate shows that it is a server.
    if of_owner.is_some() || (token.is_some() && same_machine::check().is_err()) {
        return caller_with(token.or(of_owner).as_deref());
    }
    let dialer = caller_with(token.as_deref())?.dialer;
    // If there is no description, the first call says so.
    let dialer = match fs::metadata(directory.join(cluster_file::NAME)) {
        Ok(description) => dialer.only_listeners(vec![description.uid(), ROOT]),
        Err(_) => dialer,
    };
    Ok(Caller { dialer, wants_tls: false })
}

/// A caller that sends its token, if it has one, only over TLS.
pub(crate) fn caller_with(token: Option<&str>) -> Result<Caller, Error> {
    let dialer = Dialer::new(token).map_err(|error| Error::Token(error.to_string()))?;
    Ok(Caller { dialer, wants_tls: token.is_some() })
}

/// The token that the owner of the local cluster in this directory needs, because its servers cannot tell who calls. `None` if they
/// can, or if this user is not the owner.
///
/// # Errors
/// If the file of the token cannot be read for another reason.
pub fn token_of_owner(directory: &Path) -> Result<Option<String>, Error> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    let path = directory.join(owner_token::FILE);
    match read(&path) {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | PermissionDenied) => Ok(None),
        Err(error) => Err(Error::Token(format!("cannot read a token from {}: {error}", path.display()))),
    }
}

/// Whether a token is for another cluster than the local one in this directory, although its caller owns the local one, and so
/// needs none: it may be in the environment for a cluster elsewhere.
fn is_of_other_cluster(token: &str, directory: &Path) -> bool {
    let Ok(pem) = fs::read_to_string(directory.join(authority::FILE)) else { return false };
    let (Ok(authority), Ok(token)) = (Authority::from_pem(&pem), token.parse::<Token>()) else { return false };
    authority.fingerprint() != token.fingerprint
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use access::{Grant, Role};

    use super::*;

    fn token_of(authority: &Authority, name: &str) -> String {
        let grant = Grant { role: Role::View, name: name.to_owned(), number: 1, expires_at_s: 0 };
        grant.sign(&authority.fingerprint(), authority.token_key())
    }

    #[test]
    fn the_token_comes_from_the_flag_or_else_from_the_environment() {
        let (authority, directory) = (Authority::generate().unwrap(), tempfile::tempdir().unwrap());
        let [flag, variable, file] = ["flag", "variable", "file"].map(|name| token_of(&authority, name));
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let (of_flag, of_variable) = (write("flag", &format!("\u{feff}{flag}\r\n")), write("file", &file));
        let environment = |token: &str, path: &Path| {
            let (token, path) = (OsString::from(token), path.as_os_str().to_owned());
            move |name: &str| Some(if name == TOKEN_VARIABLE { token.clone() } else { path.clone() })
        };
        let only_file = |name: &str| (name == TOKEN_FILE_VARIABLE).then(|| of_variable.clone().into_os_string());
        assert_eq!(find(Some(&of_flag), environment(&variable, &of_variable)).unwrap(), Some(flag));
        assert_eq!(find(None, environment(&variable, &of_variable)).unwrap(), Some(variable.clone()));
        assert_eq!(find(None, only_file).unwrap(), Some(file));
        assert_eq!(find(None, |_| None).unwrap(), None);

        // A damaged token is not shown.
        let damaged = variable.replace("hf1.", "hf1");
        for error in [
            find(None, environment(&damaged, &of_variable)).unwrap_err(),
            find(Some(&write("damaged", &damaged)), |_| None).unwrap_err(),
            find(Some(&write("empty", "")), |_| None).unwrap_err(),
            find(Some(&directory.path().join("missing")), |_| None).unwrap_err(),
        ] {
            assert!(matches!(error, Error::Token(_)) && !error.to_string().contains(&damaged), "{error}");
        }
    }

    #[test]
    fn the_owner_of_a_local_cluster_does_not_send_it_the_token_of_another() {
        let (here, elsewhere) = (Authority::generate().unwrap(), Authority::generate().unwrap());
        let directory = tempfile::tempdir().unwrap();
        let is_of_other = |authority| is_of_other_cluster(&token_of(authority, "anna"), directory.path());
        assert!(!is_of_other(&elsewhere), "the authority of the local cluster is not known");
        fs::write(directory.path().join(authority::FILE), here.to_pem()).unwrap();
        assert!(is_of_other(&elsewhere));
        assert!(!is_of_other(&here));
    }
}
