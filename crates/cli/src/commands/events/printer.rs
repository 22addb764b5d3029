//! Prints events with the fields that they have changed.

use std::collections::{BTreeMap, BTreeSet};

use api::{manifest, v1};
use client::reason;
use console::error::CliError;
use console::print;
use serde::Serialize;

use crate::differences::{Difference, Differences, Field};
use crate::output::Output;
use crate::output::columns::events_table;
use crate::past::view::View;

/// The types of the events that write an object end so. The sentence of any other event says all.
const WRITES: [&str; 6] = ["Annotated", "Applied", "Changed", "Marked", "Tainted", "Updated"];

pub(super) struct Printer<'a> {
    differences: Differences<'a>,
    output: Option<Output>,
    /// Whether every event gets its whole difference.
    is_whole: bool,
    widths: Vec<usize>,
    is_first: bool,
}

/// An event in JSON or YAML.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    event: &'a v1::Event,
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<&'a [Field]>,
}

impl<'a> Printer<'a> {
    pub(super) const fn new(view: &'a View, output: Option<Output>, is_whole: bool) -> Self {
        Self { differences: Differences::new(view, is_whole), output, is_whole, widths: Vec::new(), is_first: true }
    }

    pub(super) async fn print(&mut self, mut events: Vec<v1::Event>) -> Result<(), CliError> {
        if events.is_empty() {
            return Ok(());
        }
        let is_table = !matches!(self.output, Some(Output::Json | Output::Yaml));
        let differences = self.find(&events, is_table).await?;
        if is_table {
            self.print_table(&mut events, &differences);
            return Ok(());
        }
        for event in &events {
            let known = differences.get(&event.revision).filter(|one| one.unavailable.is_empty());
            let document = Document { event, changes: known.map(|one| one.fields.as_slice()) };
            match self.output {
                Some(Output::Json) => print::line(serde_json::to_string(&document)?),
                _ => print::data(format!("---\n{}", manifest::to_yaml(&document)?).as_bytes()),
            }
        }
        Ok(())
    }

    /// The differences to show. Of the events of one object in one batch, the first has it.
    async fn find(&mut self, events: &[v1::Event], is_table: bool) -> Result<BTreeMap<u64, Difference>, CliError> {
        let is_wanted = |event: &&v1::Event| self.is_whole || is_table && is_write(event);
        let revisions: Vec<_> = events.iter().filter(is_wanted).map(|event| event.revision).collect();
        let mut differences = match self.differences.of(&revisions).await {
            // The events are most needed when the cluster is in trouble.
            Err(error) if !self.is_whole => {
                print::warnings(&[format!("the changed fields are not shown: {error}")]);
                BTreeMap::new()
            }
            found => found?,
        };
        if let Some((revision, _)) = differences.iter().rfind(|(_, one)| one.unavailable == reason::COMPACTED) {
            print::note(format!("the changed fields up to revision {revision} are no longer available"));
        }
        let mut seen = BTreeSet::new();
        for event in events {
            let Some(difference) = differences.get_mut(&event.revision) else { continue };
            let version = (difference.batch_revision, &event.kind, &event.namespace, &event.name, &event.uid);
            if !seen.insert(version) {
                difference.fields.clear();
            }
        }
        Ok(differences)
    }

    fn print_table(&mut self, events: &mut [v1::Event], differences: &BTreeMap<u64, Difference>) {
        for event in events.iter_mut().filter(|_| !self.is_whole) {
            let update = differences.get(&event.revision).filter(|one| one.is_update && !one.fields.is_empty());
            event.message.extend(update.map(|update| format!(": {}", update.summary())));
        }
        let table = events_table(events, self.output == Some(Output::Wide));
        self.widths = table.widths(&self.widths);
        let has_header = std::mem::take(&mut self.is_first);
        let text = table.render(&self.widths, has_header);
        if !self.is_whole {
            return print::data(text.as_bytes());
        }
        let mut rows = text.lines();
        rows.by_ref().take(has_header.into()).for_each(print::line);
        for (row, event) in rows.zip(events) {
            print::line(row);
            let whole = differences.get(&event.revision).filter(|one| one.unavailable != reason::COMPACTED);
            whole
                .map(Difference::whole)
                .unwrap_or_default()
                .lines()
                .for_each(|line| print::line(format!("    {line}")));
        }
    }
}

fn is_write(event: &v1::Event) -> bool {
    !event.is_note() && WRITES.iter().any(|ending| event.r#type.ends_with(ending))
}
