//! Admission webhooks: which of them a write concerns, what they are sent, and what their answers mean.

mod unseen;

use crate::custom::DEFINITION;
use crate::json::{elements, put, text};
use crate::metadata::{labels_of, selects};
use crate::parsed::Parsed;
use crate::resource::Resource;
use crate::rights::User;
use crate::write::{Content, Part, Proposal, Write};
use api::patch::{PatchKind, patched};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use domain::extra::Propagation;
use domain::record::Store;
use domain::spec::Labels;
use domain::{ObjectKind, State, StoredKind};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
pub(crate) use unseen::warnings;

const MUTATING: StoredKind = StoredKind::MutatingWebhookConfiguration;
const VALIDATING: StoredKind = StoredKind::ValidatingWebhookConfiguration;
/// The group and the resource of the faults of a local cluster.
const FAULTS: (&str, &str) = ("holdfast.dev", "faults");
/// The name of their definition, which a local cluster writes at each start.
const FAULTS_DEFINITION: &str = "faults.holdfast.dev";

/// Finds the webhooks of a state.
#[derive(Debug, Default)]
pub struct Webhooks(Parsed<Value>);

impl Webhooks {
    /// Whether the cluster has any configuration of webhooks.
    #[must_use]
    pub fn exist_in(state: &State) -> bool {
        [MUTATING, VALIDATING].into_iter().any(|kind| state.stored_of(kind).next().is_some())
    }

    /// The hooks with a rule for the resource of a write, the mutating ones first. None sees a configuration, so one that is dead can
    /// always be removed. None sees a `Fault`, which may be what has cut it off.
    #[must_use]
    pub fn of(&self, state: &State, write: &Write) -> Vec<Hook> {
        if write.resource.kind == Some(ObjectKind::Stored(DEFINITION)) && write.key.name.as_str() == FAULTS_DEFINITION {
            return Vec::new();
        }
        self.with_rule_for(state, &write.resource, subresource(write))
    }

    /// The hooks with a rule for a subresource, the mutating ones first. The empty name stands for the object itself.
    #[must_use]
    pub fn with_rule_for(&self, state: &State, resource: &Resource, below: &str) -> Vec<Hook> {
        let row = &resource.row;
        if matches!(row.store, Store::Stored(MUTATING | VALIDATING)) || (row.group(), &*row.plural) == FAULTS {
            return Vec::new();
        }
        let mut hooks = Vec::new();
        for kind in [MUTATING, VALIDATING] {
            for configuration in self.0.all(state, kind, "") {
                let hook =
                    |index| Hook { configuration: Arc::clone(&configuration), index, is_mutating: kind == MUTATING };
                let all = (0..elements(&configuration["webhooks"]).len()).map(hook);
                hooks.extend(all.filter(|hook| hook.version_for(resource, below, None).is_some()));
            }
        }
        hooks
    }
}

/// One webhook.
#[derive(Clone, Debug)]
pub struct Hook {
    configuration: Arc<Value>,
    index: usize,
    /// Whether it may change an object.
    pub is_mutating: bool,
}

/// A write that hooks are asked about.
#[derive(Clone, Copy, Debug)]
pub struct Review<'a> {
    /// The request.
    pub write: &'a Write,
    /// Its objects.
    pub proposal: &'a Proposal,
    /// Its caller.
    pub user: &'a User,
    /// Whether nothing is stored.
    pub is_dry_run: bool,
}

/// The answer of a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The write may go on, with this object if the hook has changed it, and with these warnings.
    Allowed(Option<Value>, Vec<String>),
    /// It is refused.
    Denied(Denial),
}

/// The `Status` of a write that a hook has refused, or has not answered for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// From 400 to 599.
    pub code: u16,
    /// May be empty.
    pub reason: String,
    /// A sentence.
    pub message: String,
    /// An object.
    pub details: Value,
}

impl Review<'_> {
    /// The options of the request, such as `DeleteOptions`.
    fn options(&self) -> Value {
        let operation = self.operation();
        let kind = format!("{}{}Options", &operation[..1], operation[1..].to_lowercase());
        let mut options = json!({"apiVersion": "meta.k8s.io/v1", "kind": kind});
        put(&mut options, "dryRun", json!(self.is_dry_run.then_some(["All"])));
        put(&mut options, "fieldManager", json!(self.write.manager));
        if let Content::Delete(how) = &self.write.content {
            let policy = (how.propagation != Propagation::Unsaid).then(|| format!("{:?}", how.propagation));
            put(&mut options, "propagationPolicy", json!(policy));
            put(&mut options, "gracePeriodSeconds", json!(how.grace_ms.map(|ms| ms / 1_000)));
        }
        options
    }

    fn operation(&self) -> &'static str {
        match (&self.write.content, &self.proposal.former) {
            (Content::Delete(_), _) => "DELETE",
            (Content::Evict(_), _) | (_, None) => "CREATE",
            _ => "UPDATE",
        }
    }
}

fn subresource(write: &Write) -> &'static str {
    match (write.part, &write.content) {
        (_, Content::Evict(_)) => "eviction",
        (Part::Object, _) => "",
        (Part::Scale, _) => "scale",
        (Part::Status, _) => "status",
    }
}

fn lists(rule: &Value, list: &str, wanted: &str) -> bool {
    elements(&rule[list]).iter().any(|one| one == "*" || one == wanted)
}

fn own_version(resource: &Resource) -> &str {
    resource.row.api_version.rsplit('/').next().unwrap_or_default()
}

fn api_version(group: &str, version: &str) -> String {
    if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") }
}

impl Hook {
    fn spec(&self) -> &Value {
        &self.configuration["webhooks"][self.index]
    }

    /// Its `clientConfig`.
    #[must_use]
    pub fn client(&self) -> &Value {
        &self.spec()["clientConfig"]
    }

    /// How long a call may take.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.spec()["timeoutSeconds"].as_u64().unwrap_or_default())
    }

    /// Whether it is called again after a later hook has changed the object.
    #[must_use]
    pub fn is_reinvoked(&self) -> bool {
        self.spec()["reinvocationPolicy"] == "IfNeeded"
    }

    /// The version in which it wants to see a write, if a rule matches. Without an operation, any will do.
    fn version_for<'a>(&self, resource: &'a Resource, below: &str, operation: Option<&str>) -> Option<&'a str> {
        let is_resource = |one: &Value| {
            let (plural, own) = text(one).split_once('/').unwrap_or((text(one), ""));
            [&*resource.row.plural, "*"].contains(&plural) && [below, "*"].contains(&own)
        };
        let other_scope = if resource.is_namespaced() { "Cluster" } else { "Namespaced" };
        let rules: Vec<&Value> = elements(&self.spec()["rules"])
            .iter()
            .filter(|rule| {
                operation.is_none_or(|operation| lists(rule, "operations", operation)) && rule["scope"] != other_scope
            })
            .filter(|rule| {
                lists(rule, "apiGroups", resource.row.group()) && elements(&rule["resources"]).iter().any(is_resource)
            })
            .collect();
        let custom = resource.custom().filter(|_| self.spec()["matchPolicy"] == "Equivalent");
        let others =
            custom.into_iter().flat_map(|custom| &custom.definition.versions).map(|version| version.name.as_str());
        std::iter::once(own_version(resource))
            .chain(others)
            .find(|version| rules.iter().any(|rule| lists(rule, "apiVersions", version)))
    }

    fn selects(&self, state: &State, Review { write, proposal, .. }: Review<'_>) -> bool {
        let objects = || [&proposal.object, &proposal.former].into_iter().flatten();
        let of_namespace = match write.resource.row.store {
            Store::Namespaces => objects().next().map(labels_of),
            _ => state.namespaces.get(&proposal.key.namespace).map(|namespace| namespace.meta.labels.clone()),
        };
        // An Eviction does not have the labels of its pod.
        let labels =
            |object| if matches!(write.content, Content::Evict(_)) { Labels::new() } else { labels_of(object) };
        of_namespace.is_none_or(|labels| selects(&self.spec()["namespaceSelector"], &labels))
            && objects().any(|object| selects(&self.spec()["objectSelector"], &labels(object)))
    }

    /// The `AdmissionReview` for it, if its rules and its selectors match.
    #[must_use]
    pub fn request(&self, state: &State, review: Review<'_>, uid: &str) -> Option<Value> {
        let (Review { write, proposal, user, is_dry_run }, operation) = (review, review.operation());
        let version = self
            .version_for(&write.resource, subresource(write), Some(operation))
            .filter(|_| self.selects(state, review))?;
        let (row, below, key) = (&write.resource.row, subresource(write), &proposal.key);
        let kind = |version| match below {
            "eviction" => json!({"group": "policy", "version": "v1", "kind": "Eviction"}),
            "scale" => json!({"group": "autoscaling", "version": "v1", "kind": "Scale"}),
            _ => json!({"group": row.group(), "version": version, "kind": row.kind}),
        };
        let resource = |version| json!({"group": row.group(), "version": version, "resource": row.plural});
        let in_version = |object: &Option<Value>| {
            let mut object = object.clone()?;
            object["apiVersion"] = api_version(text(&kind(version)["group"]), text(&kind(version)["version"])).into();
            Some(object)
        };
        let (object, former) = match below {
            "eviction" => {
                let metadata = json!({"namespace": key.namespace.as_str(), "name": key.name.as_str()});
                (Some(json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata})), None)
            }
            _ => (in_version(&proposal.object), in_version(&proposal.former)),
        };
        let options = review.options();
        let own = own_version(&write.resource);
        let mut request = json!({"uid": uid, "kind": kind(version), "resource": resource(version), "requestKind": kind(own),
            "requestResource": resource(own), "name": key.name.as_str(), "operation": operation, "userInfo": user.to_json(),
            "dryRun": is_dry_run, "options": options});
        // The macro would copy them.
        request["object"] = object.into();
        request["oldObject"] = former.into();
        let texts = [("namespace", key.namespace.as_str()), ("subResource", below), ("requestSubResource", below)];
        texts.into_iter().filter(|(_, text)| !text.is_empty()).for_each(|(name, text)| request[name] = text.into());
        let form = elements(&self.spec()["admissionReviewVersions"])
            .iter()
            .map(text)
            .find(|one| ["v1", "v1beta1"].contains(one));
        let mut review = json!({"apiVersion": format!("admission.k8s.io/{}", form?), "kind": "AdmissionReview"});
        review["request"] = request;
        Some(review)
    }

    /// The result of a request that is not sent, because one of the hook's `matchConditions` is false or fails. This may take long.
    #[must_use]
    pub fn unless_matched(&self, review: Review<'_>, sent: &Value) -> Option<Answer> {
        let request = &sent["request"];
        let conditions = elements(&self.spec()["matchConditions"]);
        match schema::cel::matches(conditions, &request["object"], &request["oldObject"], request) {
            Ok(true) => None,
            Ok(false) => Some(Answer::Allowed(None, Vec::new())),
            Err(why) if self.spec()["failurePolicy"] == "Ignore" => {
                Some(self.answer(review, sent, Err(why.to_string())))
            }
            Err(why) => {
                let row = &review.write.resource.row;
                let name = review.proposal.key.name.as_str();
                let message = format!("{} {name:?} is forbidden: webhook {}: {why}", row.plural, self.spec()["name"]);
                let details = json!({"name": name, "group": row.group(), "kind": row.plural});
                Some(Answer::Denied(Denial { code: 403, reason: "Forbidden".to_owned(), message, details }))
            }
        }
    }

    /// Whether it has `matchConditions`.
    #[must_use]
    pub fn has_conditions(&self) -> bool {
        self.spec()["matchConditions"].is_array()
    }

    /// The meaning of what it has answered to a request, or of the reason why it has not.
    #[must_use]
    pub fn answer(&self, review: Review<'_>, sent: &Value, received: Result<Value, String>) -> Answer {
        let name = &self.spec()["name"];
        match received.and_then(|received| self.read(review, sent, &received["response"])) {
            Ok(answer) => answer,
            Err(why) if self.spec()["failurePolicy"] == "Ignore" => {
                Answer::Allowed(None, vec![format!("webhook {name} has failed, which its policy ignores: {why}")])
            }
            Err(why) => self.failure(&why),
        }
    }

    /// Programs know this error by its first words.
    fn failure(&self, why: &str) -> Answer {
        let message = format!("Internal error occurred: failed calling webhook {}: {why}", self.spec()["name"]);
        Answer::Denied(Denial { code: 500, reason: "InternalError".to_owned(), message, details: json!({}) })
    }

    fn read(&self, review: Review<'_>, sent: &Value, response: &Value) -> Result<Answer, String> {
        if !response.is_object()
            || sent["apiVersion"] == "admission.k8s.io/v1" && response["uid"] != sent["request"]["uid"]
        {
            return Err("its answer has no response with the uid of the request".to_owned());
        }
        if response["allowed"] != true {
            let status = &response["status"];
            let why = [&status["message"], &status["reason"]].map(text).into_iter().find(|why| !why.is_empty());
            return Ok(Answer::Denied(Denial {
                code: status["code"]
                    .as_u64()
                    .and_then(|code| code.try_into().ok())
                    .filter(|code| (400..600).contains(code))
                    .unwrap_or(400),
                reason: text(&status["reason"]).to_owned(),
                message: format!(
                    "admission webhook {} denied the request: {}",
                    self.spec()["name"],
                    why.unwrap_or("it gives no reason")
                ),
                details: if status["details"].is_object() { status["details"].clone() } else { json!({}) },
            }));
        }
        let warnings = elements(&response["warnings"]).iter().map(|warning| text(warning).to_owned()).collect();
        let operations = BASE64_STANDARD
            .decode(text(&response["patch"]))
            .map_err(|why| format!("its patch is not base64: {why}"))?;
        if operations.is_empty() {
            return Ok(Answer::Allowed(None, warnings));
        }
        let operations = schema::size::parse_json(&operations).map_err(|why| format!("its patch {why}"))?;
        if operations.is_null() || operations == json!([]) {
            return Ok(Answer::Allowed(None, warnings));
        }
        let Some(proposed) = review.proposal.object.as_ref().filter(|_| self.is_mutating) else {
            return Err("it has sent a patch, and may not change this request".to_owned());
        };
        // The hook has answered, so its failure policy does not count.
        let mut object = match patched(sent["request"]["object"].clone(), &operations, PatchKind::Operations) {
            Err(why) => return Ok(self.failure(&format!("its patch does not apply: {why}"))),
            Ok(object) if !object.is_object() => return Ok(self.failure("its patch leaves no object")),
            Ok(object) => object,
        };
        if let Err(excess) = schema::size::check(&object) {
            return Ok(self.failure(&format!("its patch leaves an object with {excess}")));
        }
        object["apiVersion"] = proposed["apiVersion"].clone();
        Ok(Answer::Allowed(Some(object).filter(|object| object != proposed), warnings))
    }
}
