//! The formats that CEL rules can name.

use crate::custom::format::Format;
use crate::validation::syntax::{LABEL, LABEL_VALUE, QUALIFIED, SERVICE_NAME, SUBDOMAIN, Syntax};

const NAMES: [Format; 8] = [
    Format { name: "dns1123Label", accepts: LABEL.accepts },
    Format { name: "dns1123Subdomain", accepts: SUBDOMAIN.accepts },
    Format { name: "dns1035Label", accepts: SERVICE_NAME.accepts },
    Format { name: "dns1123LabelPrefix", accepts: |text| is_prefix(text, LABEL) },
    Format { name: "dns1123SubdomainPrefix", accepts: |text| is_prefix(text, SUBDOMAIN) },
    Format { name: "dns1035LabelPrefix", accepts: |text| is_prefix(text, SERVICE_NAME) },
    Format { name: "qualifiedName", accepts: QUALIFIED.accepts },
    Format { name: "labelValue", accepts: LABEL_VALUE.accepts },
];

impl Format {
    /// The format that `format.named` returns.
    pub(crate) fn find_for_rules(name: &str) -> Option<Self> {
        match name {
            "uri" | "uuid" | "byte" | "date" | "datetime" => Self::find(name),
            _ => NAMES.into_iter().find(|format| format.name == name),
        }
    }
}

/// The prefix of a name may end with a dash.
fn is_prefix(text: &str, syntax: Syntax) -> bool {
    match text.strip_suffix('-') {
        Some(stem) if !stem.is_empty() => (syntax.accepts)(&format!("{stem}a")),
        _ => (syntax.accepts)(text),
    }
}
