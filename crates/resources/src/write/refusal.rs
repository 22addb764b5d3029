//! Why a write is not executed, in the terms of Kubernetes.

use crate::resource::Resource;
use api::convert::FieldError;
use api::{ApiError, reason};
use domain::id::{Key, Name};
use schema::validation::Cause;

/// The most characters of a name or a message that a refusal repeats.
const QUOTED_CHARS_MAX: usize = 4_096;

/// The fields that make an object invalid.
pub(super) type Causes = Vec<Cause>;

/// The sort of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The request makes no sense.
    BadRequest,
    /// The object breaks a rule.
    Invalid,
    /// The object or its namespace does not exist.
    NotFound,
    /// The name is taken.
    AlreadyExists,
    /// A precondition does not hold, or another manager has a field.
    Conflict,
    /// Nobody may do this.
    Forbidden,
    /// The kind has no such verb.
    NotAllowed,
    /// The object is too large.
    TooLarge,
    /// The kind takes no such patch.
    UnsupportedType,
    /// A pod cannot be evicted now.
    NotNow,
}

/// The object that a refusal is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Its group.
    pub group: String,
    /// Its kind, or the plural.
    pub kind: String,
    /// Its name.
    pub name: String,
}

impl Subject {
    /// An object with its kind, as refusals of values name it.
    #[must_use]
    pub fn kind(resource: &Resource, name: &Name) -> Self {
        Self { kind: resource.row.kind.to_string(), ..Self::plural(resource, name) }
    }

    /// An object with its resource, as all other refusals name it.
    #[must_use]
    pub fn plural(resource: &Resource, name: &Name) -> Self {
        Self {
            group: resource.row.group().to_owned(),
            kind: resource.row.plural.to_string(),
            name: shortened(name.as_str()),
        }
    }

    fn title(&self) -> String {
        let dot = if self.group.is_empty() { "" } else { "." };
        format!("{}{dot}{} {:?}", self.kind, self.group, self.name)
    }
}

/// Why a write is not executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Its sort.
    pub class: Class,
    /// A sentence.
    pub message: String,
    /// The object, if it is about one.
    pub subject: Option<Box<Subject>>,
    /// The fields that cause it.
    pub causes: Vec<Cause>,
}

fn shortened(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

/// A value that breaks a rule.
pub(super) fn cause(field: impl Into<String>, message: impl Into<String>) -> Cause {
    Cause { reason: "FieldValueInvalid", field: shortened(&field.into()), message: shortened(&message.into()) }
}

pub(super) fn cause_of(error: FieldError) -> Vec<Cause> {
    vec![cause(error.path, error.rule)]
}

impl Refusal {
    /// A refusal that is about no object.
    #[must_use]
    pub fn new(class: Class, message: impl Into<String>) -> Self {
        Self { class, message: shortened(&message.into()), subject: None, causes: Vec::new() }
    }

    fn about(class: Class, subject: Subject, message: impl FnOnce(String) -> String) -> Self {
        Self { subject: Some(Box::new(subject.clone())), ..Self::new(class, message(subject.title())) }
    }

    /// Values break rules. kubectl prints the causes alone.
    #[must_use]
    pub fn invalid(subject: Subject, causes: Vec<Cause>) -> Self {
        let all =
            causes.iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect::<Vec<_>>().join(", ");
        let list = if causes.len() == 1 { all } else { format!("[{all}]") };
        Self { causes, ..Self::about(Class::Invalid, subject, |title| format!("{title} is invalid: {list}")) }
    }

    /// There is no such object.
    #[must_use]
    pub fn not_found(resource: &Resource, name: &Name) -> Self {
        Self::about(Class::NotFound, Subject::plural(resource, name), |title| format!("{title} not found"))
    }

    pub(super) fn exists(resource: &Resource, key: &Key, is_deleting: bool) -> Self {
        let why = if is_deleting { "object is being deleted: " } else { "" };
        Self::about(Class::AlreadyExists, Subject::plural(resource, &key.name), |title| {
            format!("{why}{title} already exists")
        })
    }

    pub(super) fn conflict(resource: &Resource, key: &Key, why: &str) -> Self {
        let subject = Subject::plural(resource, &key.name);
        Self::about(Class::Conflict, subject, |title| format!("Operation cannot be fulfilled on {title}: {why}"))
    }

    /// Operators compare this text with that of Kubernetes, to decide on a retry.
    pub(super) fn modified(resource: &Resource, key: &Key) -> Self {
        Self::conflict(
            resource,
            key,
            "the object has been modified; please apply your changes to the latest version and try again",
        )
    }

    /// The write is not allowed, for this reason.
    #[must_use]
    pub fn forbidden(resource: &Resource, key: &Key, why: &str) -> Self {
        Self::forbidden_for(Subject::plural(resource, &key.name), why)
    }

    /// A request about this subject is not allowed, for this reason.
    #[must_use]
    pub fn forbidden_for(subject: Subject, why: &str) -> Self {
        Self::about(Class::Forbidden, subject, |title| {
            format!("{} is forbidden: {why}", title.trim_end_matches(" \"\""))
        })
    }

    pub(super) fn ending(resource: &Resource, key: &Key) -> Self {
        let why = domain::Rejection::NamespaceEnding { namespace: key.namespace.clone() }.to_string();
        let causes = vec![Cause { reason: "NamespaceTerminating", ..cause("metadata.namespace", &why) }];
        Self { causes, ..Self::forbidden(resource, key, &why) }
    }

    /// The objects of a resource cannot be written.
    #[must_use]
    pub fn derived(resource: &Resource) -> Self {
        Self::new(
            Class::NotAllowed,
            format!("{} cannot be written: Holdfast derives them from other objects", resource.row.plural),
        )
    }

    /// The refusal of a command by the leader. `None` if the error is no refusal.
    #[must_use]
    pub fn of(error: &ApiError, resource: &Resource, key: &Key) -> Option<Self> {
        let message = error.message();
        Some(match error.reason() {
            reason::INVALID | reason::IMMUTABLE | reason::CLAIMS_COLLIDE => {
                let field = error.details().iter().find(|(name, _)| name == "field").map_or("spec", |(_, field)| field);
                let rule = message.split_once(&format!("{field}: ")).map_or(message, |(_, rule)| rule);
                Self::invalid(Subject::kind(resource, &key.name), vec![cause(field, rule)])
            }
            reason::NAMESPACE_ENDING => Self::ending(resource, key),
            reason::QUOTA_EXCEEDED | reason::NOT_ADMITTED => Self::forbidden(resource, key, message),
            reason::NODE_IS_ALIVE | reason::BUDGETS_OVERLAP | reason::REVISION_MOVED => {
                Self::conflict(resource, key, message)
            }
            reason::POD_IS_HELD => Self::new(Class::NotNow, message),
            reason::BUDGET_EXHAUSTED => {
                let causes = vec![Cause { reason: "DisruptionBudget", ..cause("", message) }];
                Self { causes, ..Self::new(Class::NotNow, message) }
            }
            _ => return None,
        })
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let is_ending = refusal.causes.iter().any(|cause| cause.reason == "NamespaceTerminating");
        let reason = match refusal.class {
            Class::Forbidden if is_ending => reason::NAMESPACE_ENDING,
            Class::BadRequest | Class::Invalid | Class::Forbidden | Class::TooLarge | Class::UnsupportedType => {
                reason::INVALID
            }
            Class::NotFound => reason::NOT_FOUND,
            Class::AlreadyExists => reason::ALREADY_EXISTS,
            Class::Conflict => reason::REVISION_MOVED,
            Class::NotAllowed => reason::UNKNOWN_CALL,
            Class::NotNow => reason::POD_IS_HELD,
        };
        let error = Self::new(reason, refusal.message);
        refusal.causes.iter().take(1).fold(error, |error, cause| error.with_detail("field", &cause.field))
    }
}
