//! The limits on the size of a request, and on those fields of an object that tend to be large.

/// The largest request that a server reads.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The most values of a request. A test of `api` keeps it equal to the limit of `schema` for JSON and YAML.
pub const VALUES_MAX: usize = 160_000;
/// How many values a message counts as, besides its content. A map of JSON counts as the same number.
pub const MAP_VALUES: usize = 5;

/// The maximum size of the contents of a config map or a secret, as in Kubernetes.
pub const CONFIG_BYTES_MAX: usize = 1 << 20;
/// The maximum size of the annotations of an object without the last applied configuration, as in Kubernetes: lists of objects
/// must stay readable.
pub const ANNOTATION_BYTES_MAX: usize = 256 << 10;
/// The maximum size of all labels of an object, and of a selector. Labels are short by their rules, and every object of a
/// list is compared with them: this is room for a thousand.
pub const LABEL_BYTES_MAX: usize = 64 << 10;
/// How large a template may be. Nodes hear of all their pods at once, each with its template, and must not be silent meanwhile.
pub const TEMPLATE_BYTES_MAX: usize = 256 << 10;
