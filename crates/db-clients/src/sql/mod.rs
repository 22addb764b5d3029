//! Operations as transactions of SQL. Statements are sent as text and never prepared, so they pass through poolers such as PgBouncer.

mod mysql;
mod postgresql;
mod postgresql_tls;
mod statements;

use std::collections::BTreeMap;

use serde_json::Value;

pub(crate) use self::mysql::Mysql;
pub(crate) use self::postgresql::Postgresql;
use self::statements::Statements;
pub(crate) use self::statements::{Dialect, describe};
use crate::Settings;
use crate::error::{Error, ErrorKind, Result};
use crate::request::{Operation, Step};
use crate::response::{Status, Success, completed_step, stored_value};

/// The parts of a session that depend on the protocol.
pub(crate) trait Driver {
    const DIALECT: Dialect;

    /// Runs a statement. Its error is classified as if the statement could commit.
    async fn query(&mut self, statement: &str) -> Result<Output>;

    /// Overrides the settings under which a write would seem committed although it is not.
    async fn configure(&mut self) -> Result<()>;

    /// Makes the database of the URL, if that is missing.
    async fn create_database(&mut self) -> Result<()> {
        Ok(())
    }

    /// Makes a new table durable as far as the user's rights allow. Fails if the table is not fit for transactions.
    async fn finish_table(&mut self, table: &str) -> Result<()>;

    async fn status(&mut self) -> Result<Status>;

    async fn durability(&mut self) -> Result<BTreeMap<String, String>>;

    fn is_closed(&self) -> bool;
}

/// The result of a statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Output {
    rows: Vec<Vec<String>>,
    /// Whether the server has sent a result set, which may have no rows.
    has_columns: bool,
    /// The number of rows that an update has found, whether it has changed them or not.
    matched: u64,
    /// A warning that puts a commit in doubt.
    warning: Option<String>,
}

pub(crate) struct Session<D> {
    driver: D,
    table: String,
    statements: Statements,
    /// A rollback has failed, so the next commit could include the writes of a failed transaction.
    is_broken: bool,
}

impl<D: Driver> Session<D> {
    pub(crate) async fn start(mut driver: D, settings: &Settings) -> Result<Self> {
        let statements = Statements::new(D::DIALECT, &settings.table, settings.data, settings.isolation);
        for statement in &settings.before {
            driver.query(statement).await.map_err(|error| error.context("running `before`"))?;
        }
        if !settings.before.is_empty() {
            // Writes inside a transaction that `before` has left open would be acknowledged without a commit.
            driver.query(statements.commit()).await?;
        }
        if let Some(statement) = statements.set_isolation() {
            driver.query(&statement).await?;
        }
        driver.configure().await?;
        Ok(Self { driver, table: settings.table.clone(), statements, is_broken: false })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_broken || self.driver.is_closed()
    }

    pub(crate) async fn status(&mut self) -> Result<Status> {
        self.driver.status().await
    }

    pub(crate) async fn durability(&mut self) -> Result<BTreeMap<String, String>> {
        self.driver.durability().await
    }

    pub(crate) async fn prepare(&mut self) -> Result<()> {
        self.driver.create_database().await?;
        self.driver.query(&self.statements.create()).await?;
        self.driver.finish_table(&self.table).await
    }

    pub(crate) async fn execute(&mut self, operation: &Operation) -> Result<Success> {
        let statements = self.statements_of(operation);
        let (outputs, error) = match self.transact(&statements).await {
            // A server without the table has none of the values. A failed read would hide that they are lost.
            Err(error) if error.kind == ErrorKind::MissingTable && operation.is_read_only() => {
                (vec![Output { has_columns: true, ..Output::default() }; statements.len()], Some(error.message))
            }
            result => (result?, None),
        };
        Ok(Success { value: outcome(operation, &outputs)?, address: None, error })
    }

    fn statements_of(&self, operation: &Operation) -> Vec<String> {
        let sql = &self.statements;
        match operation {
            Operation::Add { value, padding } if !padding.is_empty() => vec![sql.add_padded(value, padding)],
            Operation::Add { value, .. } => vec![sql.add(value)],
            Operation::ReadSet => vec![sql.read_all()],
            Operation::Read { key } => vec![sql.read(key)],
            Operation::Write { key, value } => vec![sql.write(key, value)],
            Operation::Cas { key, old, new } => vec![sql.cas(key, old, new)],
            Operation::Transaction(steps) => steps
                .iter()
                .map(|step| match step {
                    Step::Append { key, value } => sql.append(key, value),
                    Step::Read { key } => sql.read(key),
                })
                .collect(),
        }
    }

    /// Runs the statements as one transaction, and returns an output for each.
    async fn transact(&mut self, statements: &[String]) -> Result<Vec<Output>> {
        if let [statement] = statements
            && self.statements.uses_autocommit()
        {
            return Ok(vec![self.commit_with(statement).await?]);
        }
        let result = self.begin_and_commit(statements).await;
        // The connection outlives only these two errors.
        if let Err(Error { kind: ErrorKind::Conflict | ErrorKind::MissingTable, .. }) = result {
            self.is_broken = self.driver.query(self.statements.rollback()).await.is_err();
        }
        result
    }

    /// Each statement has its own round trip, so that the transactions of different clients interleave.
    async fn begin_and_commit(&mut self, statements: &[String]) -> Result<Vec<Output>> {
        self.driver.query(&self.statements.begin()).await.map_err(Error::before_commit)?;
        let mut outputs = Vec::new();
        for statement in statements {
            outputs.push(self.driver.query(statement).await.map_err(Error::before_commit)?);
        }
        self.commit_with(self.statements.commit()).await?;
        Ok(outputs)
    }

    /// Runs a statement that commits.
    async fn commit_with(&mut self, statement: &str) -> Result<Output> {
        let output = self.driver.query(statement).await?;
        match output.warning {
            Some(warning) => Err(Error::unknown(warning)),
            None => Ok(output),
        }
    }
}

/// The value of an operation, from the outputs of its statements.
fn outcome(operation: &Operation, outputs: &[Output]) -> Result<Value> {
    match operation {
        Operation::Cas { .. } if outputs[0].matched == 0 => Err(Error::value_differs()),
        Operation::Add { .. } | Operation::Write { .. } | Operation::Cas { .. } => Ok(Value::Null),
        Operation::ReadSet => outputs[0].list(),
        Operation::Read { .. } => outputs[0].register(),
        Operation::Transaction(steps) => steps
            .iter()
            .zip(outputs)
            .map(|(step, output)| match step {
                Step::Append { .. } => Ok(completed_step(*step, &Value::Null)),
                Step::Read { .. } => output.list().map(|list| completed_step(*step, &list)),
            })
            .collect(),
    }
}

impl Output {
    /// The rows of a name and a value.
    fn into_pairs(self) -> BTreeMap<String, String> {
        self.rows.into_iter().filter_map(|row| <[String; 2]>::try_from(row).ok()).map(Into::into).collect()
    }

    /// The rows of a `SELECT`. A mere acknowledgement, as a proxy may send it, says nothing about the data.
    fn selected(&self) -> Result<&[Vec<String>]> {
        if !self.has_columns {
            return Err(Error::unknown("the response to a read has no result set"));
        }
        Ok(&self.rows)
    }

    fn list(&self) -> Result<Value> {
        Ok(self.selected()?.iter().flatten().flat_map(|text| text.split(',')).map(stored_value).collect())
    }

    /// Several rows for one key give a value that nobody has written, so the damage is visible.
    fn register(&self) -> Result<Value> {
        let rows = self.selected()?;
        Ok(if rows.is_empty() { Value::Null } else { stored_value(&rows.concat().join(",")) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_without_a_result_set_is_not_empty() {
        let transaction = Operation::Transaction(vec![Step::Read { key: 1 }]);
        for operation in [Operation::ReadSet, Operation::Read { key: 1 }, transaction] {
            for has_columns in [false, true] {
                let outputs = [Output { has_columns, ..Output::default() }];
                assert_eq!(outcome(&operation, &outputs).is_ok(), has_columns, "{operation:?}");
            }
        }
    }
}
