//! The fields of a `kustomization.yaml` that Holdfast knows. Any other field is refused by name.

use std::collections::BTreeMap;

use serde::Deserialize;

pub(super) type Pairs = BTreeMap<String, String>;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(super) struct Kustomization {
    pub(super) resources: Vec<String>,
    pub(super) bases: Vec<String>,
    pub(super) components: Vec<String>,
    pub(super) namespace: String,
    pub(super) name_prefix: String,
    pub(super) name_suffix: String,
    pub(super) common_labels: Pairs,
    pub(super) labels: Vec<Labels>,
    pub(super) common_annotations: Pairs,
    pub(super) images: Vec<Image>,
    pub(super) replicas: Vec<Replicas>,
    pub(super) patches: Vec<Patch>,
    /// Each is the name of a file, or a patch.
    pub(super) patches_strategic_merge: Vec<String>,
    pub(super) patches_json6902: Vec<Patch>,
    pub(super) config_map_generator: Vec<Generator>,
    pub(super) secret_generator: Vec<Generator>,
    pub(super) generator_options: GeneratorOptions,
    /// Files with a [`Configuration`].
    pub(super) configurations: Vec<String>,
}

/// More fields that name other objects, such as those of custom kinds.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(super) struct Configuration {
    pub(super) name_reference: Vec<NameReference>,
}

/// The fields that name objects of one kind.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NameReference {
    pub(super) kind: String,
    pub(super) field_specs: Vec<FieldSpec>,
}

#[derive(Debug, Deserialize)]
pub(super) struct FieldSpec {
    /// Of the objects that have the field; empty for all.
    #[serde(default)]
    pub(super) kind: String,
    /// Names of fields, separated by `/`.
    pub(super) path: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(super) struct Labels {
    pub(super) pairs: Pairs,
    pub(super) include_selectors: bool,
    pub(super) include_templates: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(super) struct Image {
    pub(super) name: String,
    pub(super) new_name: Option<String>,
    pub(super) new_tag: Option<String>,
    pub(super) digest: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a map")]
pub(super) struct Replicas {
    pub(super) name: String,
    pub(super) count: u32,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a map")]
pub(super) struct Patch {
    pub(super) path: Option<String>,
    pub(super) patch: Option<String>,
    pub(super) target: Option<Target>,
}

/// Selects objects; an empty field selects all.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(super) struct Target {
    pub(super) group: String,
    pub(super) version: String,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) label_selector: String,
}

/// The description of a config map or a secret.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a map")]
pub(crate) struct Generator {
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// Empty, `create`, `merge` or `replace`.
    pub(crate) behavior: String,
    /// Each is `KEY=VALUE`.
    pub(crate) literals: Vec<String>,
    /// Each is `PATH` or `KEY=PATH`.
    pub(crate) files: Vec<String>,
    /// Files with a line `KEY=VALUE` for each key.
    pub(crate) envs: Vec<String>,
    pub(crate) env: Option<String>,
    /// The type of a secret.
    pub(crate) r#type: Option<String>,
    pub(crate) options: GeneratorOptions,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase", expecting = "a map")]
pub(crate) struct GeneratorOptions {
    pub(super) labels: Pairs,
    pub(super) annotations: Pairs,
    pub(super) disable_name_suffix_hash: bool,
    pub(super) immutable: bool,
}
