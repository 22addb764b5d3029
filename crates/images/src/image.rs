//! An image as it is stored: its layers, and the settings with which its containers start.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// An image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The SHA-256 of its configuration, in hexadecimal.
    pub id: String,
    /// The directories of its layers, lowest first.
    pub layers: Vec<String>,
    /// The size of its layers as archives without compression.
    pub size_bytes: u64,
    /// The same for each layer. Records of earlier releases lack it.
    #[serde(default)]
    pub layer_sizes_bytes: Vec<u64>,
    /// The [`Owners`](crate::Owners) of its files, as text. Records of earlier releases lack it.
    #[serde(default)]
    pub owners: String,
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    /// Names and values.
    pub env: Vec<(String, String)>,
    pub working_dir: String,
    /// The user and the group; `None` is root.
    pub user: Option<(u32, u32)>,
    /// Whether its configuration has a name for the user, and not a number.
    #[serde(default)]
    pub has_named_user: bool,
    /// The number of the signal that asks it to end; `None` is SIGTERM.
    pub stop_signal: Option<i32>,
    /// The directories that its programs write to, even if its root is read-only.
    #[serde(default)]
    pub volumes: Vec<String>,
    /// The users of its `/etc/passwd`.
    pub accounts: Vec<Account>,
}

/// A user of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub name: String,
    pub user: u32,
    pub group: u32,
    /// The further groups that `/etc/group` gives it.
    pub groups: Vec<u32>,
    pub home: String,
}

impl Image {
    /// The program and the arguments of a container, by the rules of Kubernetes.
    #[must_use]
    pub fn argv(&self, command: &[String], args: &[String]) -> Vec<String> {
        match (command, args) {
            ([], []) => [&self.entrypoint[..], &self.command].concat(),
            ([], args) => [&self.entrypoint[..], args].concat(),
            (command, args) => [command, args].concat(),
        }
    }

    /// The account of a user.
    #[must_use]
    pub fn account(&self, user: u32) -> Option<&Account> {
        self.accounts.iter().find(|account| account.user == user)
    }

    /// Reads the accounts, and finds the ids of a setting such as `postgres`, `999` or `redis:staff`.
    pub(crate) fn set_users(&mut self, wanted: &str, passwd: &str, group: &str) -> Result<(), String> {
        let rows = |table| str::lines(table).map(|line| line.split(':').collect::<Vec<&str>>());
        let groups: Vec<(&str, u32, &str)> =
            rows(group).filter_map(|row| Some((*row.first()?, row.get(2)?.parse().ok()?, *row.get(3)?))).collect();
        let mut memberships = BTreeMap::<&str, Vec<u32>>::new();
        for (_, id, members) in &groups {
            for member in members.split(',') {
                memberships.entry(member).or_default().push(*id);
            }
        }
        let account = |row: Vec<&str>| {
            let [name, _, user, group, _, home, ..] = row[..] else { return None };
            let (user, group) = (user.parse().ok()?, group.parse().ok()?);
            let groups = memberships.remove(name).unwrap_or_default();
            Some(Account { name: name.to_owned(), user, group, groups, home: home.to_owned() })
        };
        self.accounts = rows(passwd).filter_map(account).collect();
        let (user, group) = wanted.split_once(':').map_or((wanted, None), |(user, group)| (user, Some(group)));
        self.has_named_user = !user.is_empty() && user.parse::<u32>().is_err();
        let named = self.accounts.iter().find(|account| account.name == user).map(|account| account.user);
        let user = if ["", "root"].contains(&user) { Some(0) } else { named.or_else(|| user.parse().ok()) };
        let user = user.ok_or_else(|| format!("its user {wanted:?} is not in its /etc/passwd"))?;
        let group = match group {
            None => Some(self.account(user).map_or(0, |account| account.group)),
            Some(group) => {
                groups.iter().find(|(name, ..)| *name == group).map(|(_, id, _)| *id).or_else(|| group.parse().ok())
            }
        };
        let group = group.ok_or_else(|| format!("the group of its user {wanted:?} is not in its /etc/group"))?;
        self.user = Some((user, group)).filter(|ids| *ids != (0, 0));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_found_by_name_and_by_number() {
        let (passwd, group) =
            ("root:x:0:0::/root:/bin/sh\ndb:x:70:71::/db:/bin/sh\nbroken\n", "db:x:71:\ntls:x:5:web,db\n");
        let mut image = Image::default();
        for (wanted, expected) in
            [("", None), ("db", Some((70, 71))), ("70", Some((70, 71))), ("9", Some((9, 0))), ("db:tls", Some((70, 5)))]
        {
            image.set_users(wanted, passwd, group).unwrap();
            assert_eq!(image.user, expected, "{wanted}");
        }
        assert_eq!(image.account(70).unwrap().groups, [5]);
        assert!(
            image.set_users("nobody", passwd, group).is_err() && image.set_users("db:none", passwd, group).is_err()
        );
    }

    #[test]
    fn a_command_replaces_the_entrypoint_and_its_default_arguments() {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let image = Image { entrypoint: words("entry"), command: words("default"), ..Image::default() };
        for (command, args, expected) in
            [("", "", "entry default"), ("", "a", "entry a"), ("c", "", "c"), ("c", "a", "c a")]
        {
            assert_eq!(image.argv(&words(command), &words(args)), words(expected));
        }
    }
}
