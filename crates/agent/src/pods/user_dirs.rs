//! PATH and HOME of a container, which follow from its user, as in Kubernetes.

use std::fs;
use std::path::{Path, PathBuf};

/// The search path for programs, if the agent's own environment has none.
const PATH_DEFAULT: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const HOME_DEFAULT: &str = "/";
const USERS_FILE: &str = "/etc/passwd";

/// The directories in which a user's programs and files are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UserDirs {
    /// The search path for programs.
    pub(crate) path: String,
    /// The home directory.
    pub(crate) home: String,
}

impl UserDirs {
    /// Those of the agent, according to its environment.
    pub(crate) fn of_self() -> Self {
        Self {
            path: std::env::var("PATH").unwrap_or_else(|_| PATH_DEFAULT.to_owned()),
            home: std::env::var("HOME").unwrap_or_else(|_| HOME_DEFAULT.to_owned()),
        }
    }

    /// The directories of a container that runs as `user`. `None`: as the user of the agent, whose directories are
    /// `own`.
    pub(crate) fn of(own: &Self, user: Option<u32>) -> Self {
        match user {
            Some(user) if user != rustix::process::geteuid().as_raw() => {
                own.of_other(user, &fs::read_to_string(USERS_FILE).unwrap_or_default())
            }
            Some(_) | None => own.clone(),
        }
    }

    /// Another user may not enter the agent's home directory. A search path that leads there would turn "not found" into
    /// "permission denied".
    fn of_other(&self, user: u32, users: &str) -> Self {
        let is_private = |dir: &&str| self.home != HOME_DEFAULT && Path::new(dir).starts_with(&self.home);
        let path: Vec<&str> = self.path.split(':').filter(|dir| !is_private(dir)).collect();
        let path = if path.is_empty() { PATH_DEFAULT.to_owned() } else { path.join(":") };
        Self { path, home: home_in(users, user).unwrap_or(HOME_DEFAULT).to_owned() }
    }
}

/// The home directories of this process's user, of root and of all people. Other accounts have their programs there.
pub(crate) fn homes() -> Vec<PathBuf> {
    const FIRST_PERSON: u32 = 1_000;
    let users = fs::read_to_string(USERS_FILE).unwrap_or_default();
    let own = rustix::process::geteuid().as_raw();
    let homes = accounts(&users).filter(|&(user, _)| user == 0 || user == own || user >= FIRST_PERSON);
    homes.map(|(_, home)| home.into()).chain(std::env::var_os("HOME").map(PathBuf::from)).collect()
}

/// The machine's list of users, for a sandbox. That has no `/etc/shadow`, and `su` refuses a user whose password is said to be there.
pub(crate) fn users_without_passwords() -> Option<(PathBuf, String)> {
    let users = fs::read_to_string(USERS_FILE).ok()?;
    let locked = |line: &str| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        [name, _, rest] => format!("{name}:*:{rest}\n"),
        _ => format!("{line}\n"),
    };
    Some((USERS_FILE.into(), users.lines().map(locked).collect()))
}

/// The users in the text of `/etc/passwd`, each with its home directory.
fn accounts(users: &str) -> impl Iterator<Item = (u32, &str)> {
    users.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((fields.nth(2)?.parse().ok()?, fields.nth(2).filter(|home| home.starts_with('/'))?))
    })
}

/// The home directory of a user in the text of `/etc/passwd`.
fn home_in(users: &str, user: u32) -> Option<&str> {
    accounts(users).find(|&(number, _)| number == user).map(|(_, home)| home)
}

#[cfg(test)]
mod tests {
    use super::*;

    const USERS: &str = "root:x:0:0:root:/root:/bin/bash\n# a comment\nbroken\napp:x:1000:100:An app,,,:/home/app:/bin/sh\n\
                         odd:x:1001:100::relative:/bin/sh\n";

    #[test]
    fn another_user_has_its_own_home_and_no_path_into_that_of_the_agent() {
        let own = UserDirs { path: "/root/.cargo/bin:/usr/bin:/rooted:/bin".to_owned(), home: "/root".to_owned() };
        for (user, home) in [(1000, "/home/app"), (1001, "/"), (4711, "/")] {
            let dirs = UserDirs { path: "/usr/bin:/rooted:/bin".to_owned(), home: home.to_owned() };
            assert_eq!(own.of_other(user, USERS), dirs, "user {user}");
        }
        assert_eq!(UserDirs::of(&own, None), own);
        assert_eq!(UserDirs::of(&own, Some(rustix::process::geteuid().as_raw())), own);
    }
}
