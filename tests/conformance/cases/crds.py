"""Custom resources."""

from kit import (
    ANYTHING,
    CM,
    CRD,
    GROUP,
    JSON_PATCH,
    STRATEGIC,
    TABLE,
    WIDGET,
    WIDGET2,
    case,
    cm,
    overlay,
    owned_by,
    parsed,
    version,
    widget,
    widgets,
)

OWN = CRD + "/widgets.$NS.example.com"
STATUS = "subresources: {status: {}}"
SECOND = version(ANYTHING, "{name: v2, storage: false}")


def fields(properties, more=""):
    return f"{{type: object, properties: {{{properties}}}, {more}}}"


def attempts(t, schema, *specs):
    t.define(version(schema))
    for number, spec in enumerate(specs):
        t.create(widget(f"w{number}", {"spec": parsed(spec)}), "spec!")


@case
def definition(t):
    t.create(widgets(), "spec.names spec.conversion status.storedVersions metadata.generation")
    t.until(
        OWN,
        lambda a: a["status.conditions[type=Established].status"] == "True",
        "status.acceptedNames status.conditions[type=NamesAccepted].status",
    )


@case
def refused_definitions(t):
    t.create(widgets(more="metadata: {name: other.$NS.example.com}"))
    t.create(widgets(version(ANYTHING, "schema: null")))
    t.create(widgets(version(), version(ANYTHING, "name: v2")))


@case
def in_discovery(t):
    t.define(version(ANYTHING, STATUS), more="spec: {names: {shortNames: [wd], categories: [toys]}}")
    answer = t.until(
        GROUP + "/v1",
        lambda a: a.code == 200,
        "groupVersion resources[name=widgets/status].kind "
        + " ".join(
            f"resources[name=widgets].{key}"
            for key in ("kind", "singularName", "namespaced", "shortNames", "categories")
        ),
    )
    t.note("verbs", sorted(answer["resources[name=widgets].verbs"]))
    t.until("/apis", lambda a: a[f"groups[name={t.ns}.example.com]"])
    t.until("/openapi/v3", lambda a: a[f"paths[apis/{t.ns}.example.com/v1]"])


@case
def life_of_an_object(t):
    t.define()
    watch = t.watch(WIDGET, f"resourceVersion={t.get(WIDGET, 'kind apiVersion items').rv}")
    first = t.create(widget("a", "spec: {size: 1}"), "spec! metadata.generation metadata.uid")
    t.put(WIDGET + "/a", overlay(first.body, {"spec": {"size": 2}}), "spec! metadata.generation")
    t.get(WIDGET, "items[].kind items[].apiVersion items[].spec")
    t.delete(WIDGET + "/a")
    watch.take(3, "kind spec")
    t.get(WIDGET + "/a")


@case
def update_needs_a_version(t):
    t.define()
    t.make(widget("a"))
    t.put(WIDGET + "/a", widget("a", "spec: {size: 1}"))


@case
def patch_types(t):
    t.define()
    t.make(widget("a", "spec: {list: [1, 2], size: 1}"))
    t.patch(WIDGET + "/a", "spec: {size: 2}", media=STRATEGIC)
    t.patch(WIDGET + "/a", "spec: {list: [3], size: null}", "spec!")
    t.patch(WIDGET + "/a", "[{op: add, path: /spec/list/-, value: 4}]", "spec!", JSON_PATCH)


@case
def pruning(t):
    t.define(version(fields(f"size: {{type: integer}}, free: {ANYTHING}")))
    t.create(widget("a", "{spec: {size: 1, other: 2, free: {any: {thing: 3}}}, top: 4}"), "spec! top warnings")
    t.create(widget("b", "spec: {other: 2}"), query="?fieldValidation=Strict")


@case
def defaults(t):
    attempts(
        t,
        fields(f"size: {{type: integer, default: 3}}, inner: {fields('mode: {type: string, default: fast}')}"),
        "{}",
        "{size: 0, inner: {}}",
        "{size: null}",
    )


@case
def types_and_required_fields(t):
    attempts(
        t,
        fields("size: {type: integer}, name: {type: string}", "required: [size]"),
        "{name: a}",
        "{size: big}",
        "{size: 1.5}",
        "{size: 1}",
    )


@case
def bounds(t):
    attempts(
        t,
        fields(
            "size: {type: integer, minimum: 1, maximum: 5}, mode: {type: string, enum: [fast, safe]}, "
            "name: {type: string, pattern: '^[a-z]+$', maxLength: 4}"
        ),
        "{size: 0}",
        "{mode: other}",
        "{name: A}",
        "{name: abcde}",
        "{size: 5, mode: safe, name: abcd}",
    )


@case
def cel_rule(t):
    t.define(
        version(
            fields(
                "min: {type: integer}, max: {type: integer}",
                "x-kubernetes-validations: [{rule: 'self.min <= self.max', message: min is above max}]",
            )
        )
    )
    t.note("the rule's own message", "min is above max" in t.create(widget("a", "spec: {min: 2, max: 1}"))["message"])
    t.create(widget("a", "spec: {min: 1, max: 1}"))


@case
def cel_transition_rule(t):
    t.define(
        version(
            fields("class: {type: string, x-kubernetes-validations: [{rule: self == oldSelf}]}, size: {type: integer}")
        )
    )
    t.create(widget("a", "spec: {class: fast}"))
    t.patch(WIDGET + "/a", "spec: {class: slow}")
    t.patch(WIDGET + "/a", "spec: {size: 1}")


@case
def status_subresource(t):
    t.define(version(ANYTHING, STATUS))
    see = "spec! status! metadata.generation metadata.labels"
    t.create(widget("a", "{spec: {size: 1}, status: {seen: 1}}"), see)
    t.patch(WIDGET + "/a/status", "{spec: {size: 2}, status: {seen: 2}, metadata: {labels: {x: a}}}", see)
    t.patch(WIDGET + "/a", "{spec: {size: 3}, status: {seen: 3}}", see)


@case
def scale_subresource(t):
    t.define(
        version(
            ANYTHING,
            "subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size, "
            "labelSelectorPath: .status.pods}}",
        )
    )
    t.make(widget("a", "{spec: {size: 2}, status: {size: 1, pods: app=db}}"))
    t.get(WIDGET + "/a/scale", "kind apiVersion spec status")
    t.patch(WIDGET + "/a/scale", "spec: {replicas: 4}", "spec")
    t.get(WIDGET + "/a", "spec! metadata.generation")


@case
def two_versions(t):
    t.define(version(), SECOND)
    t.create(widget("a", "spec: {size: 1}"), "metadata.uid")
    t.get(WIDGET2 + "/a", "apiVersion spec metadata.uid")
    t.get(WIDGET2, "apiVersion items[].apiVersion")
    t.until(GROUP, lambda a: a.code == 200, "preferredVersion versions")


@case
def conversion_webhook(t):
    def convert(request):
        wanted = request["desiredAPIVersion"]
        return {
            "result": {"status": "Success"},
            "convertedObjects": [
                {
                    **thing,
                    "apiVersion": wanted,
                    "spec": {"count" if wanted.endswith("v2") else "size": value for value in thing["spec"].values()},
                }
                for thing in request["objects"]
            ],
        }

    t.define(
        version(),
        SECOND,
        more={
            "spec": {
                "conversion": {
                    "strategy": "Webhook",
                    "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": t.hook(convert)},
                }
            }
        },
    )
    t.make(widget("a", "spec: {size: 1}"))
    t.get(WIDGET2 + "/a", "apiVersion spec!")
    t.patch(WIDGET2 + "/a", "spec: {count: 2}", "spec!")
    t.get(WIDGET + "/a", "apiVersion spec!")


@case
def printer_columns(t):
    t.define(
        version(
            ANYTHING,
            """additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size},
        {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'},
        {name: Mode, type: string, priority: 1, jsonPath: .spec.mode},
        {name: Age, type: date, jsonPath: .metadata.creationTimestamp}]""",
        )
    )
    t.make(
        widget(
            "a",
            "{spec: {size: 2}, status: {conditions: [{type: Other, status: 'False'}, {type: Ready, status: 'True'}]}}",
        )
    )
    t.get(WIDGET, "columns rows[].cells", headers=TABLE)


@case
def apply_follows_list_types(t):
    member = fields("name: {type: string}, size: {type: integer}", "required: [name]")
    t.define(
        version(
            fields(
                f"members: {{type: array, items: {member}, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name]}}, "
                "plain: {type: array, items: {type: string}}"
            )
        )
    )
    t.apply("one", widget("a", "spec: {members: [{name: a, size: 1}], plain: [x]}"))
    t.apply("two", widget("a", "spec: {members: [{name: b}]}"), "spec! managers!")
    t.apply("two", widget("a", "spec: {members: [{name: a, size: 2}], plain: [z]}"))


@case
def deleting_the_definition(t):
    t.define()
    t.make(widget("a", "metadata: {finalizers: [example.com/hold]}"), widget("b"))
    t.delete(OWN, see="kind metadata.finalizers")
    t.until(WIDGET, lambda a: a["items[].metadata.name"] == ["a"] and a["items[0].metadata.deletionTimestamp"], slow=2)
    t.change(WIDGET + "/a", "metadata: {finalizers: null}")
    t.gone(OWN, slow=2)
    t.wait(WIDGET, lambda a: a.code == 404)


@case
def as_an_owner(t):
    t.define()
    t.make(cm("child", owned_by(t.make(widget("a")), controller=True)))
    t.delete(WIDGET + "/a")
    t.gone(CM + "/child", slow=6)  # The real collector looks for new kinds every 30 seconds.
