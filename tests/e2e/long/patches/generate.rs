//! Makes objects, patches and kustomizations from a seed. Names come from small pools, so that they often meet.

use api::patch::PatchKind;
use fastrand::Rng;
use serde_json::{Map, Value, json};

const NAMES: [&str; 3] = ["db", "db-1", "web"];
const WORDS: [&str; 4] = ["a", "b", "c", "d"];
const IMAGES: [&str; 5] = ["redis", "redis:6", "redis-side:1", "localhost:5000/redis:6", "redis:6@sha256:ab"];
const PATTERNS: [&str; 7] = ["db", "db.*", "(db|web)-.*", "db-[12]", "p-.+", "web|db", "p-db"];

pub(super) struct Generator {
    rng: Rng,
    /// Whether values may be `null`.
    is_patch: bool,
    /// Whether ports name their protocol.
    has_protocols: bool,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        Self { is_patch: false, has_protocols: rng.bool(), rng }
    }

    fn pick<T: Copy>(&mut self, pool: &[T]) -> T {
        pool[self.rng.usize(..pool.len())]
    }

    /// Up to three different members of a pool, in any order.
    fn some<T: Copy>(&mut self, pool: &[T]) -> Vec<T> {
        let mut all = pool.to_vec();
        self.rng.shuffle(&mut all);
        all.truncate(self.rng.usize(..4));
        all
    }

    /// A map with the fields of `always`, and about half of those of `maybe`.
    fn map(&mut self, always: Value, maybe: Value) -> Value {
        let fields = |value| if let Value::Object(fields) = value { fields } else { Map::new() };
        let mut map = fields(always);
        for (name, value) in fields(maybe) {
            match self.rng.u8(..12) {
                0 if self.is_patch => drop(map.insert(name, Value::Null)),
                0..6 => drop(map.insert(name, value)),
                _ => {}
            }
        }
        map.into()
    }

    /// A list whose elements have some of the `names` at `key`, and more fields from `more`.
    fn list<T: Copy + Into<Value>>(&mut self, key: &str, names: &[T], more: impl Fn(&mut Self) -> Value) -> Value {
        let mut list = Vec::new();
        for name in self.some(names) {
            let mut element = more(self);
            element[key] = name.into();
            list.push(element);
        }
        list.into()
    }

    fn pairs(&mut self) -> Value {
        let key = self.pick(&WORDS);
        let maybe = json!({"x": self.pick(&WORDS), "y": self.pick(&WORDS)});
        self.map(json!({key: "first"}), maybe)
    }

    fn ports(&mut self, key: &str) -> Value {
        self.list(key, &[53, 80, 81, 443], |own| {
            let protocol = own.pick(&["TCP", "TCP", "UDP"]);
            let always = if own.has_protocols { json!({"protocol": protocol}) } else { json!({}) };
            let maybe = json!({"name": own.pick(&WORDS)});
            own.map(always, maybe)
        })
    }

    fn container(&mut self) -> Value {
        let maybe = json!({
            "image": self.pick(&IMAGES),
            "args": self.some(&WORDS),
            "env": self.list("name", &WORDS, |own| json!({"value": own.pick(&WORDS)})),
            "envFrom": [{"configMapRef": {"name": self.pick(&NAMES)}}, {"secretRef": {"name": self.pick(&NAMES)}}],
            "ports": self.ports("containerPort"),
            "volumeMounts": self.list("mountPath", &["/a", "/b", "/c"], |own| json!({"name": own.pick(&WORDS)})),
        });
        self.map(json!({}), maybe)
    }

    fn pod(&mut self) -> Value {
        let always = json!({"containers": self.list("name", &WORDS, Self::container)});
        let spread = |own: &mut Self| json!({"maxSkew": own.rng.u8(1..4), "whenUnsatisfiable": own.pick(&["DoNotSchedule", "ScheduleAnyway"])});
        let maybe = json!({
            "initContainers": self.list("name", &WORDS, |own| json!({"image": own.pick(&IMAGES)})),
            "volumes": self.list("name", &WORDS, |own| json!({"secret": {"secretName": own.pick(&NAMES)}})),
            "tolerations": self.list("key", &WORDS, |_| json!({"operator": "Exists"})),
            "hostAliases": self.list("ip", &["10.0.0.1", "10.0.0.2"], |own| json!({"hostnames": own.some(&WORDS)})),
            "imagePullSecrets": self.list("name", &NAMES, |_| json!({})),
            "topologySpreadConstraints": self.list("topologyKey", &WORDS, spread),
            "nodeSelector": self.pairs(),
        });
        self.map(always, maybe)
    }

    /// The `apiVersion`, `kind` and `metadata` of an object.
    fn head(&mut self, kind: &str) -> Value {
        let version = if kind == "StatefulSet" { "apps/v1" } else { "v1" };
        let mut head = json!({"apiVersion": version, "kind": kind, "metadata": {"name": self.pick(&NAMES)}});
        if let Some(namespace) = self.pick(&[None, None, None, Some("staging"), Some("default")]) {
            head["metadata"]["namespace"] = namespace.into();
        }
        head
    }

    fn object(&mut self, head: &Value) -> Value {
        let mut object = head.clone();
        let maybe = json!({"labels": self.pairs(), "finalizers": self.some(&["x/a", "x/b", "x/c"])});
        object["metadata"] = self.map(object["metadata"].take(), maybe);
        match head["kind"].as_str() {
            Some("StatefulSet") => {
                let always = json!({"template": {"spec": self.pod()}, "serviceName": self.pick(&NAMES)});
                let maybe =
                    json!({"replicas": self.rng.u8(..5), "volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
                object["spec"] = self.map(always, maybe);
            }
            Some("Service") => object["spec"] = json!({"ports": self.ports("port"), "selector": self.pairs()}),
            Some("Secret") => object["stringData"] = self.pairs(),
            _ => object["data"] = self.pairs(),
        }
        object
    }

    fn change(&mut self, head: &Value) -> Value {
        self.is_patch = true;
        let change = self.object(head);
        self.is_patch = false;
        change
    }

    /// A strategic patch, perhaps with a directive for a list that the object has.
    fn strategic(&mut self, object: &Value, head: &Value, is_for_kubectl: bool) -> Value {
        let mut change = self.change(head);
        for list in ["containers", "volumes", "initContainers"] {
            let at = format!("/spec/template/spec/{list}");
            let has = object.pointer(&at).is_some();
            let Some(Value::Array(elements)) = change.pointer_mut(&at).filter(|_| has) else { continue };
            let name = self.pick(&WORDS);
            match self.rng.u8(..8) {
                0 | 1 => {
                    elements.retain(|element| element["name"] != name);
                    elements.push(json!({"name": name, "$patch": "delete"}));
                }
                2 => elements.push(json!({"$patch": "replace"})),
                3 if is_for_kubectl && !elements.is_empty() => {
                    let mut order: Vec<_> = elements.iter().map(|element| json!({"name": element["name"]})).collect();
                    if !order.contains(&json!({"name": name})) {
                        order.insert(self.rng.usize(..=order.len()), json!({"name": name}));
                    }
                    change["spec"]["template"]["spec"][format!("$setElementOrder/{list}")] = order.into();
                }
                _ => {}
            }
        }
        change
    }

    fn operations(&mut self) -> Value {
        let (word, op) = (self.pick(&WORDS), self.pick(&["add", "replace"]));
        let all = [
            json!({"op": op, "path": "/metadata/generateName", "value": word}),
            json!({"op": op, "path": "/metadata/annotations", "value": {"note": word}}),
            json!({"op": "copy", "from": "/kind", "path": "/metadata/uid"}),
            json!({"op": "remove", "path": "/metadata/finalizers"}),
            json!({"op": op, "path": "/metadata/finalizers/0", "value": "x/z"}),
        ];
        (0..self.rng.usize(1..3)).map(|_| all[self.pick(&[0, 0, 1, 1, 2, 2, 3, 4])].clone()).collect()
    }

    pub(super) fn patched_object(&mut self) -> (Value, PatchKind, Value) {
        let kind = self.pick(&["StatefulSet", "StatefulSet", "StatefulSet", "Service", "ConfigMap"]);
        let head = self.head(kind);
        let object = self.object(&head);
        let (kind, change) = match self.rng.u8(..6) {
            0 => (PatchKind::Operations, self.operations()),
            1 => (PatchKind::Merge, self.change(&head)),
            _ => (PatchKind::Strategic, self.strategic(&object, &head, true)),
        };
        (object, kind, change)
    }

    fn generators(&mut self, behaviors: &[&str]) -> Value {
        let literals: Vec<_> =
            self.some(&WORDS).iter().map(|key| format!("{key}={}", "<x".repeat(self.pick(&[1, 25, 26, 53])))).collect();
        let always = json!({"name": self.pick(&NAMES), "behavior": self.pick(behaviors), "literals": literals});
        let options = json!({"disableNameSuffixHash": self.rng.bool(), "labels": self.pairs()});
        let namespace = self.pick(&["", "", "staging"]);
        json!([self.map(always, json!({"namespace": namespace, "options": options}))])
    }

    /// The fields of a kustomization that change all of its objects.
    fn transformers(&mut self, always: Value, prefix: &str) -> Value {
        let name = self.pick(&["redis", "redis:6", "localhost:5000/redis", "redis.*"]);
        let maybe =
            json!({"newName": self.pick(&["", "other"]), "newTag": self.pick(&["", "7"]), "digest": "sha256:cd"});
        let labels = json!({"includeSelectors": self.rng.bool(), "includeTemplates": self.rng.bool()});
        // Kustomize keeps one value for all places of such a label, so that a later change of one place changes others.
        let pairs = json!({format!("{prefix}stage"): self.pick(&WORDS)});
        let maybe = json!({
            "namePrefix": prefix,
            "nameSuffix": self.pick(&["", "-s"]),
            "namespace": self.pick(&["", "shop"]),
            "labels": [self.map(json!({"pairs": pairs}), labels)],
            "commonAnnotations": self.pairs(),
            "images": [self.map(json!({"name": name}), maybe)],
        });
        self.map(always, maybe)
    }

    fn patch_entry(&mut self, head: &Value, object: &Value) -> Value {
        let maybe = json!({
            "name": self.pick(&PATTERNS),
            "namespace": self.pick(&["", "default", "staging", "s.*"]),
            "labelSelector": self.pick(&["", "a", "!x"]),
        });
        let target = self.map(json!({"kind": head["kind"]}), maybe);
        match self.rng.u8(..8) {
            0 => json!({"patch": self.map(head.clone(), json!({"$patch": "delete"})).to_string()}),
            1 | 2 => json!({"patch": self.operations().to_string(), "target": target}),
            3 | 4 => {
                // With a target, Kustomize makes the word "null" of a label that is to be removed.
                let mut change = self.change(head);
                change["metadata"]["labels"] = self.pairs();
                json!({"patch": change.to_string(), "target": target})
            }
            _ => json!({"patch": self.strategic(object, head, false).to_string()}),
        }
    }

    /// The files of a base, and of an overlay in the directory `top`.
    pub(super) fn kustomization(&mut self) -> [(&'static str, String); 3] {
        let heads = ["StatefulSet", "StatefulSet", "Service", "ConfigMap", "Secret"].map(|kind| self.head(kind));
        let mut objects = heads.each_ref().map(|head| self.object(head));
        if self.rng.u8(..8) == 0 {
            objects[2]["metadata"]["annotations"] = json!({"config.kubernetes.io/local-config": "true"});
        }
        let mut base = self.transformers(json!({"resources": ["all.yaml"]}), "p-");
        let mut top = self.transformers(json!({"resources": ["../base"]}), "q-");
        let at = self.pick(&[0, 0, 1, 2, 3, 4]);
        top["patches"] = json!([self.patch_entry(&heads[at], &objects[at])]);
        if self.rng.u8(..4) == 0 {
            top["replicas"] = json!([{"name": heads[0]["metadata"]["name"], "count": 7}]);
        }
        for (field, head) in [("configMapGenerator", &heads[3]), ("secretGenerator", &heads[4])] {
            let mut named = head["metadata"].clone();
            if self.rng.u8(..3) == 0 {
                base[field] = self.generators(&["create"]);
                named = base[field][0].clone();
            }
            if self.rng.u8(..3) == 0 {
                top[field] = self.generators(&["merge", "replace"]);
                top[field][0]["name"] = named["name"].clone();
                top[field][0]["namespace"] = named["namespace"].as_str().unwrap_or_default().into();
            }
        }
        [
            ("base/all.yaml", objects.map(|object| object.to_string()).join("\n---\n")),
            ("base/kustomization.yaml", base.to_string()),
            ("top/kustomization.yaml", top.to_string()),
        ]
    }
}
