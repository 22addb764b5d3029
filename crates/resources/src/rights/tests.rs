//! Rules, bindings, and grants.

use super::*;
use crate::write::tests::Cluster;

const ROLES: &str = "
{kind: Role, metadata: {name: own}, rules: [{apiGroups: [''], resources: [configmaps], resourceNames: [a], verbs: [get]},
  {apiGroups: [apps], resources: ['*/scale'], verbs: ['*']}, {apiGroups: [''], resources: [pods], verbs: [get, list]},
  {apiGroups: [''], resources: [secrets], resourceNames: [''], verbs: [get]},
  {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [view], verbs: [bind]}]}
---
{kind: Role, metadata: {name: secrets}, rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]}
---
{kind: RoleBinding, metadata: {name: own}, roleRef: {apiGroup: '', kind: Role, name: own}, subjects: [{kind: ServiceAccount, name: db}]}
---
{kind: ClusterRole, metadata: {name: widgets, labels: {rbac.authorization.k8s.io/aggregate-to-view: 'true', in: ring}},
  aggregationRule: {clusterRoleSelectors: [{matchLabels: {in: ring}}]},
  rules: [{apiGroups: [a.test], resources: [gadgets], verbs: [get]}]}
---
{kind: ClusterRole, metadata: {name: part, labels: {in: ring}},
  rules: [{apiGroups: [a.test], resources: [widgets], verbs: [get]}, {nonResourceURLs: ['/logs/*'], verbs: [get]}]}
---
{kind: RoleBinding, metadata: {name: admins}, roleRef: {kind: ClusterRole, name: admin}, subjects: [{kind: User, name: anna}]}
---
{kind: RoleBinding, metadata: {name: reader, namespace: kube-system}, subjects: [{kind: User, name: anna}],
  roleRef: {kind: Role, name: extension-apiserver-authentication-reader}}
---
{kind: ClusterRoleBinding, metadata: {name: all}, roleRef: {kind: ClusterRole, name: part},
  subjects: [{kind: Group, name: 'system:serviceaccounts:shop'}]}
";
const DB: &str = "system:serviceaccount:default:db";

fn cluster() -> Cluster {
    let mut cluster = Cluster::new();
    for mut object in api::manifest::parse_values("roles.yaml", ROLES).expect("they are YAML") {
        object["apiVersion"] = format!("{GROUP}/v1").into();
        assert_eq!(cluster.put(&object), Ok(true));
    }
    cluster
}

#[test]
fn a_user_has_the_rights_of_its_bindings_and_no_others() {
    let (cluster, roles, shop) = (cluster(), Roles::default(), "system:serviceaccount:shop:db");
    let table = [
        (DB, "get,,configmaps,,default,a", true),
        (DB, "get,,configmaps,,default,b", false),
        (DB, "get,,configmaps,,default,", false),
        (DB, "get,,configmaps,,shop,a", false),
        (DB, "list,,pods,,,", false),
        (DB, "get,,pods,log,default,a", false),
        (DB, "patch,apps,statefulsets,scale,default,a", true),
        (DB, "patch,apps,statefulsets,,default,a", false),
        (DB, "get,,,,,/apis/apps", true),
        (DB, "get,,,,,/logs/a", false),
        (shop, "get,,configmaps,,default,a", false),
        (shop, "get,,,,,/logs/a", true),
        (shop, "get,a.test,widgets,,default,a", true),
        ("anna", "get,a.test,widgets,,default,a", true),
        ("anna", "get,a.test,gadgets,,default,a", false),
        ("anna", "create,,pods,exec,default,a", true),
        ("anna", "get,,,,,/logs/a", false),
        ("anna", "get,,configmaps,,kube-system,extension-apiserver-authentication", true),
        ("anna", "get,,configmaps,,kube-system,a", false),
        ("anna", "delete,,nodes,,,a", false),
        (DB, "get,,secrets,,default,a", false),
        (ANONYMOUS, "get,,,,,/apis/apps", false),
        (ANONYMOUS, "get,,,,,/version", true),
    ];
    for (user, asked, expected) in table {
        let [verb, group, resource, subresource, namespace, name] = asked.split(',').collect::<Vec<_>>()[..] else {
            panic!("{asked}")
        };
        let action = Action { verb, group, resource, subresource, namespace, name };
        assert_eq!(roles.allow(cluster.state(), &User::named(user), &action), expected, "{user} {asked}");
    }
}

#[test]
fn a_user_is_authenticated_unless_it_is_anonymous_or_said_not_to_be() {
    let table: [(&str, &[&str], &[&str]); 7] = [
        ("anna", &[], &[AUTHENTICATED]),
        ("anna", &[AUTHENTICATED, "staff"], &[AUTHENTICATED, "staff"]),
        ("anna", &[UNAUTHENTICATED], &[UNAUTHENTICATED]),
        (ANONYMOUS, &[], &[UNAUTHENTICATED]),
        (ANONYMOUS, &["staff"], &["staff", UNAUTHENTICATED]),
        (DB, &[], &["system:serviceaccounts", "system:serviceaccounts:default", AUTHENTICATED]),
        (DB, &["staff"], &["staff", AUTHENTICATED]),
    ];
    for (name, given, expected) in table {
        let user = User::in_groups(name, given.iter().map(|group| (*group).to_owned()).collect());
        assert_eq!(user.groups, expected, "{name} {given:?}");
    }
}

#[test]
fn nobody_grants_more_than_they_have() {
    let (cluster, roles) = (cluster(), Roles::default());
    let table = [
        ("{kind: Role, rules: [{apiGroups: [''], resources: [pods], resourceNames: [a], verbs: [get]}]}", true),
        ("{kind: Role, rules: [{apiGroups: [apps], resources: [deployments/scale], verbs: ['*']}]}", true),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [pods], verbs: ['*']}]}", false),
        ("{kind: Role, rules: [{apiGroups: ['*'], resources: [pods], verbs: [get]}]}", false),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [configmaps], verbs: [get]}]}", false),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]}", false),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [secrets], resourceNames: [], verbs: [get]}]}", false),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [secrets], resourceNames: ['', a], verbs: [get]}]}", false),
        ("{kind: Role, rules: [{apiGroups: [''], resources: [secrets], resourceNames: [''], verbs: [get]}]}", true),
        ("{kind: RoleBinding, roleRef: {kind: Role, name: secrets}}", false),
        ("{kind: ClusterRole, aggregationRule: {}}", false),
        ("{kind: RoleBinding, roleRef: {kind: Role, name: own}}", true),
        ("{kind: RoleBinding, roleRef: {kind: Role, name: later}}", false),
        ("{kind: RoleBinding, roleRef: {kind: ClusterRole, name: view}}", true),
        ("{kind: RoleBinding, roleRef: {kind: ClusterRole, name: edit}}", false),
    ];
    for (text, expected) in table {
        let object = api::manifest::parse_value("role.yaml", text).expect("it is YAML");
        let check =
            |former| roles.check_grant(cluster.state(), &User::named(DB), &Key::new("default", "new"), &object, former);
        assert_eq!((check(None).is_ok(), check(Some(&object))), (expected, Ok(())), "{text}");
    }
}
