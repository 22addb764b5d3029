//! The text of the statements. All kinds of data use a table with a key `k` and a text `v`; the values of a list have commas between them.

use std::fmt::Display;

use crate::{Data, Isolation};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgresql,
    Mysql,
}

/// The statements for one table.
pub(super) struct Statements {
    dialect: Dialect,
    /// It is quoted, because it may be a keyword or begin with a digit.
    table: String,
    data: Data,
    level: Option<&'static str>,
}

/// The statements for a kind of data, with placeholders.
pub(crate) fn describe(dialect: Dialect, data: Data, isolation: Option<Isolation>) -> Vec<(&'static str, String)> {
    let sql = Statements::new(dialect, "$TABLE", data, isolation);
    let mut operations = match data {
        Data::Set => vec![("add", sql.add("$VALUE")), ("read", sql.read_all())],
        Data::Register => vec![
            ("read", sql.read("$KEY")),
            ("write", sql.write("$KEY", "$VALUE")),
            ("cas", sql.cas("$KEY", "$OLD", "$VALUE")),
        ],
        Data::Lists => vec![("append", sql.append("$KEY", "$VALUE")), ("read", sql.read("$KEY"))],
    };
    if !sql.uses_autocommit() {
        operations.insert(0, ("begin", sql.begin()));
        operations.push(("commit", sql.commit().to_owned()));
    }
    let mut all = vec![("prepare", sql.create())];
    if let Some(statement) = sql.set_isolation() {
        all.push(("connect", statement));
    }
    all.extend(operations);
    all
}

impl Statements {
    pub(super) fn new(dialect: Dialect, table: &str, data: Data, isolation: Option<Isolation>) -> Self {
        let table = match dialect {
            Dialect::Postgresql => format!("\"{table}\""),
            Dialect::Mysql => format!("`{table}`"),
        };
        let level = isolation.map(|isolation| match isolation {
            Isolation::ReadCommitted => "READ COMMITTED",
            Isolation::RepeatableRead => "REPEATABLE READ",
            Isolation::Serializable => "SERIALIZABLE",
        });
        Self { dialect, table, data, level }
    }

    /// Whether an operation is a single statement, without `BEGIN` and `COMMIT`.
    pub(super) fn uses_autocommit(&self) -> bool {
        self.data != Data::Lists && self.level.is_none()
    }

    pub(super) fn create(&self) -> String {
        let text = match self.dialect {
            Dialect::Postgresql => "TEXT",
            Dialect::Mysql => "LONGTEXT",
        };
        let padding = if self.data == Data::Set { format!(", padding {text}") } else { String::new() };
        format!("CREATE TABLE IF NOT EXISTS {} (k BIGINT PRIMARY KEY, v {text} NOT NULL{padding})", self.table)
    }

    /// The statement that sets the level of a connection, if `BEGIN` cannot name it.
    pub(super) fn set_isolation(&self) -> Option<String> {
        match self.dialect {
            Dialect::Postgresql => None,
            Dialect::Mysql => Some(format!("SET SESSION TRANSACTION ISOLATION LEVEL {}", self.level?)),
        }
    }

    pub(super) fn begin(&self) -> String {
        match (self.dialect, self.level) {
            (Dialect::Postgresql, Some(level)) => format!("BEGIN ISOLATION LEVEL {level}"),
            (Dialect::Postgresql, None) | (Dialect::Mysql, _) => "BEGIN".to_owned(),
        }
    }

    pub(super) const fn commit(&self) -> &'static str {
        match self.dialect {
            Dialect::Postgresql => "COMMIT",
            // With `completion_type = CHAIN`, a plain commit begins another transaction.
            Dialect::Mysql => "COMMIT AND NO CHAIN",
        }
    }

    pub(super) const fn rollback(&self) -> &'static str {
        match self.dialect {
            Dialect::Postgresql => "ROLLBACK",
            Dialect::Mysql => "ROLLBACK AND NO CHAIN",
        }
    }

    pub(super) fn read_all(&self) -> String {
        format!("SELECT v FROM {}", self.table)
    }

    pub(super) fn read(&self, key: impl Display) -> String {
        format!("SELECT v FROM {} WHERE k = {key}", self.table)
    }

    /// Each value of a set has its own row. It is appended there, so a statement that is applied twice leaves a duplicate.
    pub(super) fn add(&self, value: impl Display) -> String {
        self.append(&value, &value)
    }

    pub(super) fn add_padded(&self, value: impl Display, padding: &str) -> String {
        let longer = self.longer(&value);
        self.upsert("k, v, padding", &format!("{value}, '{value}', '{padding}'"), &longer)
    }

    pub(super) fn append(&self, key: impl Display, value: impl Display) -> String {
        self.upsert("k, v", &format!("{key}, '{value}'"), &self.longer(&value))
    }

    fn longer(&self, value: impl Display) -> String {
        match self.dialect {
            Dialect::Postgresql => format!("{}.v || ',{value}'", self.table),
            Dialect::Mysql => format!("CONCAT(v, ',{value}')"),
        }
    }

    pub(super) fn write(&self, key: impl Display, value: impl Display) -> String {
        self.upsert("k, v", &format!("{key}, '{value}'"), &format!("'{value}'"))
    }

    pub(super) fn cas(&self, key: impl Display, old: impl Display, new: impl Display) -> String {
        format!("UPDATE {} SET v = '{new}' WHERE k = {key} AND v = '{old}'", self.table)
    }

    fn upsert(&self, columns: &str, values: &str, updated: &str) -> String {
        let on_conflict = match self.dialect {
            Dialect::Postgresql => "ON CONFLICT (k) DO UPDATE SET",
            Dialect::Mysql => "ON DUPLICATE KEY UPDATE",
        };
        format!("INSERT INTO {} ({columns}) VALUES ({values}) {on_conflict} v = {updated}", self.table)
    }
}
