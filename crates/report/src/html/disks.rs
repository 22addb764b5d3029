//! The section about the data that volumes have lost.

use disk_model::LostFile;

use super::{code, limited, prose, table, time};
use crate::disks::Disk;

pub(super) fn losses(disks: &[Disk]) -> String {
    let (shown, more) = limited(disks.iter().map(|disk| {
        let columns = ["File", "Lost bytes", "Ranges", "Length"];
        let files = if disk.files.is_empty() { String::new() } else { table(&columns, disk.files.iter().map(row)) };
        let undone = list("The directory changes that were undone", &disk.undone);
        let last = list("The last operations before the fault", &disk.last_operations);
        format!("<p>At {}, {}.</p>{files}{undone}{last}", time(disk.at_ms), prose(&disk.sentence))
    }));
    shown + &more
}

fn row(LostFile { path, data }: &LostFile) -> Vec<String> {
    let mut ranges: Vec<String> =
        data.ranges.iter().map(|range| format!("{}–{}", range.start, range.end.saturating_sub(1))).collect();
    if data.ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum::<u64>() < data.bytes {
        ranges.push("…".to_owned());
    }
    vec![
        code(path),
        data.bytes.to_string(),
        ranges.join(", "),
        format!("{} → {}", data.length_before, data.length_after),
    ]
}

fn list(title: &str, operations: &[String]) -> String {
    let items: String = operations.iter().map(|operation| format!("<li>{}</li>", code(operation))).collect();
    if items.is_empty() { items } else { format!("<details><summary>{title}</summary><ol>{items}</ol></details>") }
}
