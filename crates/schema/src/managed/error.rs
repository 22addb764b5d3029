//! The reasons why an apply is refused.

use super::entries::Owner;
use super::set::FieldSet;

/// Further conflicts are not reported once their texts are this long: each repeats the keys on its path.
const REPORT_BYTES_MAX: usize = 1 << 20;

/// Why an apply is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// It would change fields of other managers. The conflicts with one manager are adjacent.
    #[error("Apply failed with {}", summary(.0))]
    Conflicts(Vec<Conflict>),
    /// The applied value does not fit its type.
    #[error("{0}")]
    Invalid(String),
}

/// A field that another manager owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Such as `.data.k`.
    pub field: String,
    /// Such as `conflict with "one"`.
    pub message: String,
}

pub(super) fn list_conflicts(contested: &[(&Owner, FieldSet)]) -> Vec<Conflict> {
    let mut conflicts = Vec::new();
    let mut bytes = 0;
    for (owner, fields) in contested {
        let message = format!("conflict with {}", owner.describe());
        fields.visit_paths(&mut String::new(), &mut |path| {
            if bytes < REPORT_BYTES_MAX {
                bytes += path.len() + message.len();
                conflicts.push(Conflict { field: path.to_owned(), message: message.clone() });
            }
        });
    }
    conflicts
}

fn summary(conflicts: &[Conflict]) -> String {
    if let [only] = conflicts {
        return format!("1 conflict: {}: {}", only.message, only.field);
    }
    let mut lines = Vec::new();
    for group in conflicts.chunk_by(|one, next| one.message == next.message) {
        lines.push(format!("{}:", group[0].message.replacen("conflict", "conflicts", 1)));
        lines.extend(group.iter().map(|conflict| format!("- {}", conflict.field)));
    }
    format!("{} conflicts: {}", conflicts.len(), lines.join("\n"))
}
