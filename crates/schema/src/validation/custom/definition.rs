//! The rules for a `CustomResourceDefinition`, apart from those within its schemas.

use super::values::Checker;
use super::{keywords, structure};
use crate::custom::pattern::Patterns;
use crate::custom::schema::Schema;
use crate::custom::{APPROVAL, Approval, is_established};
use crate::validation::field::Field;
use crate::validation::syntax::{KIND, SERVICE_NAME, SUBDOMAIN};
use serde_json::Value;
use std::collections::BTreeSet;

const WARNING_BYTES_MAX: usize = 256;
const SELECTABLE_MAX: usize = 8;
/// How many names a path of the subresource `scale` may have. A write creates an object for each.
const SCALE_DEPTH_MAX: usize = 100;
/// The most bytes in the paths of all columns. A parsed path takes a hundred times as many.
const COLUMN_PATHS_BYTES_MAX: usize = 128 << 10;
const COLUMN_TYPES: &[&str] = &["boolean", "date", "integer", "number", "string"];
const COLUMN_FORMATS: &[&str] = &["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];

pub(super) fn check(definition: &Field<'_>, former: Option<&Value>) {
    let spec = definition.at("spec");
    let group = spec.at("group");
    let name = definition.at("metadata").at("name");
    if name.is_set() && name.text() != format!("{}.{}", spec.at("names").at("plural").text(), group.text()) {
        name.invalid("must be spec.names.plural, a dot and spec.group");
    }
    group.require_as(SUBDOMAIN);
    if !group.text().is_empty() && !group.text().contains('.') {
        group.invalid("must be a domain with at least one dot");
    }
    check_approval(definition);
    spec.at("scope").require_one_of(&["Cluster", "Namespaced"]);
    check_names(&spec.at("names"));
    if spec.has("preserveUnknownFields") {
        spec.at("preserveUnknownFields")
            .invalid("must be false: use x-kubernetes-preserve-unknown-fields in the schema");
    }
    check_conversion(&spec.at("conversion"));
    check_versions(&spec);
    check_stored_versions(&definition.at("status").at("storedVersions"), &spec.at("versions"));
    if let Some(former) = former {
        check_fixed(&spec, former);
    }
    // A definition that an older version has taken may exceed the present limits.
    if former.is_none_or(|former| former["spec"]["versions"] != spec.value["versions"]) {
        check_size_of_columns(&spec.at("versions"));
        check_schemas(&spec);
    }
}

fn check_approval(definition: &Field<'_>) {
    let annotation = definition.at("metadata").at("annotations").key(APPROVAL);
    let detail =
        "a group of the Kubernetes project needs the URL of its approval, or a text that begins with \"unapproved\"";
    match Approval::of(definition.value) {
        Some(Approval::Missing) => annotation.missing(detail),
        Some(Approval::Malformed) => annotation.invalid(detail),
        Some(Approval::Approved | Approval::Bypassed) | None => {}
    }
}

fn check_names(names: &Field<'_>) {
    names.at("plural").require_as(SERVICE_NAME);
    names.at("singular").require_as(SERVICE_NAME);
    names.at("kind").require_as(KIND);
    names.at("listKind").require_as(KIND);
    names.at("shortNames").items().chain(names.at("categories").items()).for_each(|name| name.is(SERVICE_NAME));
    if names.has("listKind") && names.value["listKind"] == names.value["kind"] {
        names.at("listKind").invalid("must differ from kind");
    }
}

fn check_conversion(conversion: &Field<'_>) {
    let strategy = conversion.at("strategy");
    if strategy.value == "Webhook" {
        return strategy.forbidden("the strategy Webhook is not supported: Holdfast calls no conversion webhooks");
    }
    strategy.require_one_of(&["None"]);
    for (name, shown) in
        [("clientConfig", "webhookClientConfig"), ("conversionReviewVersions", "conversionReviewVersions")]
    {
        conversion.at(shown).with(&conversion.value["webhook"][name]).forbid("only for the strategy Webhook");
    }
}

fn check_fixed(spec: &Field<'_>, former: &Value) {
    let fixed = |field: Field<'_>, former: &Value| {
        if field.value != former {
            field.invalid("field is immutable");
        }
    };
    let former_spec = &former["spec"];
    fixed(spec.at("group"), &former_spec["group"]);
    fixed(spec.at("names").at("plural"), &former_spec["names"]["plural"]);
    if is_established(former) {
        fixed(spec.at("scope"), &former_spec["scope"]);
        fixed(spec.at("names").at("kind"), &former_spec["names"]["kind"]);
    }
}

/// One field of each version. Kubernetes reports a field that is equal in all versions once, as `shared` in the spec.
pub(super) fn of_versions<'a>(spec: &Field<'a>, name: &'a str, shared: &'a str) -> Vec<Field<'a>> {
    let fields: Vec<_> = spec.at("versions").items().map(|version| version.at(name)).collect();
    match fields.first() {
        Some(first) if fields.iter().all(|field| field.value == first.value) => vec![spec.at(shared).with(first.value)],
        _ => fields,
    }
}

fn check_versions(spec: &Field<'_>) {
    let versions = spec.at("versions");
    // Kubernetes repeats the first name in a field of an older API.
    spec.at("version").with(&versions.value[0]["name"]).is(SERVICE_NAME);
    let mut names = BTreeSet::new();
    for version in versions.items() {
        version.at("name").is_even_if_absent(SERVICE_NAME);
        if !names.insert(version.at("name").text()) {
            versions.with(&version.value["name"]).invalid("the names of the versions must differ");
        }
        version.at("schema").at("openAPIV3Schema").require();
        let warning = version.at("deprecationWarning");
        if warning.is_set() && !version.has("deprecated") {
            warning.invalid("only for a deprecated version");
        } else if warning.value == ""
            || warning.text().len() > WARNING_BYTES_MAX
            || warning.text().contains(char::is_control)
        {
            warning.invalid(&format!("must be 1 to {WARNING_BYTES_MAX} bytes of printable characters"));
        }
    }
    let stored = versions.elements().filter(|version| version["storage"] == true).count();
    if stored != 1 {
        versions.with(&stored.into()).invalid("exactly one version must be the storage version");
    }
    for scale in
        of_versions(spec, "subresources", "subresources").iter().map(|all| all.at("scale")).filter(Field::is_set)
    {
        check_scale(&scale);
    }
    for columns in of_versions(spec, "additionalPrinterColumns", "additionalPrinterColumns") {
        columns.items().for_each(|column| check_column(&column));
    }
    let selectable = of_versions(spec, "selectableFields", "selectableFields");
    for (fields, version) in selectable.iter().cycle().zip(versions.elements()) {
        check_selectable(fields, &version["schema"]["openAPIV3Schema"]);
    }
}

fn check_stored_versions(stored: &Field<'_>, versions: &Field<'_>) {
    if stored.count() == 0 {
        return stored.invalid("must have at least one version");
    }
    let names: BTreeSet<&str> = versions.items().map(|version| version.at("name").text()).collect();
    for version in stored.items().filter(|version| !names.contains(version.text())) {
        version.invalid("must stay in spec.versions while objects may be stored in it");
    }
    let listed: BTreeSet<&str> = stored.elements().filter_map(Value::as_str).collect();
    if versions.items().any(|version| version.value["storage"] == true && !listed.contains(version.at("name").text())) {
        stored.invalid("must have the storage version");
    }
}

fn check_scale(scale: &Field<'_>) {
    let check_path = |path: &Field<'_>, roots: &[&str]| {
        if !roots.iter().any(|root| path.text().starts_with(root)) {
            path.invalid(&format!("must begin with {}", roots.join(" or ")));
        } else if path.text().matches('.').count() > SCALE_DEPTH_MAX {
            path.too_long(&format!("must have at most {SCALE_DEPTH_MAX} names"));
        }
    };
    for (name, root) in [("specReplicasPath", ".spec."), ("statusReplicasPath", ".status.")] {
        scale.at(name).require().into_iter().for_each(|path| check_path(path, &[root]));
    }
    let selector = scale.at("labelSelectorPath");
    if !selector.text().is_empty() {
        check_path(&selector, &[".spec.", ".status."]);
    }
}

fn check_size_of_columns(versions: &Field<'_>) {
    let columns = versions.items().flat_map(|version| version.at("additionalPrinterColumns").elements());
    let bytes: usize = columns.filter_map(|column| column["jsonPath"].as_str()).map(str::len).sum();
    if bytes > COLUMN_PATHS_BYTES_MAX {
        versions.too_long(&format!("the paths of all columns may have at most {COLUMN_PATHS_BYTES_MAX} bytes"));
    }
}

fn check_column(column: &Field<'_>) {
    column.at("name").require();
    for (field, known) in [(column.at("type"), COLUMN_TYPES), (column.at("format"), COLUMN_FORMATS)] {
        if !field.text().is_empty() && !known.contains(&field.text()) {
            field.invalid(&format!("must be one of {}", known.join(", ")));
        }
    }
    column.at("type").require();
    let path = column.renamed("jsonPath", "JSONPath");
    if path.require().is_some() && !path.text().starts_with('.') {
        path.invalid("must begin with a dot");
    }
}

fn check_selectable(fields: &Field<'_>, schema: &Value) {
    if fields.count() > SELECTABLE_MAX {
        return fields.too_many(SELECTABLE_MAX);
    }
    for path in fields.items().map(|field| field.at("jsonPath")).filter(|path| path.require().is_some()) {
        let target = path.text().strip_prefix('.').and_then(|names| {
            names.split('.').try_fold(schema, |of, name| of["properties"].get(name).or(of.get("additionalProperties")))
        });
        match target.map(|target| target["type"].as_str()) {
            _ if path.text().starts_with(".metadata.") => path.invalid("must not be in the metadata"),
            None => path.invalid("must be a field of the schema, such as .spec.color"),
            Some(Some("string" | "boolean" | "integer")) => {}
            Some(_) => path.invalid("must be a field of the type string, boolean or integer"),
        }
    }
    fields.unique_by("jsonPath");
}

fn check_schemas(spec: &Field<'_>) {
    let versions = spec.at("versions");
    let with_status: Vec<bool> =
        versions.elements().map(|version| version["subresources"]["status"].is_object()).collect();
    let schemas = of_versions(spec, "schema", "validation");
    let mut patterns = Patterns::of_written();
    let mut checker = Checker::new();
    for (index, schema) in schemas.iter().enumerate() {
        let root = schema.at("openAPIV3Schema");
        if !root.is_set() {
            continue;
        }
        let has_status = if schemas.len() == 1 { with_status.contains(&true) } else { with_status[index] };
        keywords::check_root(&root, has_status, &mut patterns);
        structure::check_root(&root);
        // Defaults can only be checked against a sound schema.
        if root.report.is_empty() {
            match Schema::parse_root(root.value, &mut patterns) {
                Ok(parsed) => keywords::check_defaults(&root, &parsed, false, &mut checker),
                Err(why) => root.invalid_secret(&why),
            }
        }
    }
}
