//! The allowlist of kubectl and Helm command lines for a confined run. Ambiguous forms are rejected: combined short flags, values
//! that look like flags, and any flag other than the namespace before the subcommand.

use super::verbs::has;

/// The part of a command line that is not allowed. It omits values, which could be passwords.
#[derive(Debug)]
pub(super) struct Unlisted(pub(super) String);

/// The files that a command reads, and the hosts that it asks for charts.
#[derive(Debug, Default)]
pub(super) struct Named<'a> {
    pub(super) files: Vec<&'a str>,
    pub(super) hosts: Vec<&'a str>,
    pub(super) has_chart: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flag {
    /// A flag that takes a value only after `=`.
    Switch,
    Text,
    /// `PATH,…`
    Files,
    /// `[KEY=]PATH,…`
    KeyedFiles,
    Output,
    Repository,
}

const KUBECTL: &[(Flag, &str)] = &[
    (
        Flag::Switch,
        "-A, --all-namespaces, --all, --all-containers, --attach, --cascade, --command, --delete-emptydir-data, \
        --disable-eviction, --dry-run, --follow, --force, --force-conflicts, --ignore-daemonsets, --ignore-not-found, \
        --no-headers, --now, --overwrite, --prefix, --previous, -q, --quiet, -R, --recursive, --rm, --save-config, \
        --server-side, --show-labels, --timestamps, --validate, --wait, -w, --watch, -i, --stdin",
    ),
    (
        Flag::Text,
        "-n, --namespace, -l, --selector, -c, --container, -p, --patch, --clusterrole, --current-replicas, --env, \
        --field-manager, --field-selector, --for, --from, --from-literal, --grace-period, --image, --labels, --limits, \
        --name, --port, --replicas, --request-timeout, --requests, --resource, --restart, --revision, --role, \
        --serviceaccount, --since, --sort-by, --subresource, --tail, --target-port, --timeout, --to-revision, --type, \
        --verb, --docker-server, --docker-username, --docker-password",
    ),
    (Flag::Files, "-f, --filename, --patch-file, --from-env-file, --cert, --key"),
    (Flag::KeyedFiles, "--from-file"),
    (Flag::Output, "-o, --output"),
];
const HELM: &[(Flag, &str)] = &[
    (
        Flag::Switch,
        "-A, --all-namespaces, --atomic, --cleanup-on-fail, --create-namespace, --debug, --devel, --force, \
        --force-conflicts, --ignore-not-found, -i, --install, --keep-history, --logs, --no-hooks, --plain-http, \
        --reset-then-reuse-values, --reset-values, --reuse-values, --rollback-on-failure, --skip-crds, --wait, \
        --wait-for-jobs",
    ),
    (
        Flag::Text,
        "-n, --namespace, --description, --history-max, --revision, --set, --set-json, --set-literal, --set-string, \
        --timeout, --version",
    ),
    (Flag::Files, "-f, --values"),
    (Flag::KeyedFiles, "--set-file"),
    (Flag::Output, "-o, --output"),
    (Flag::Repository, "--repo"),
];
/// The verbs whose arguments name only objects of the cluster.
const FOR_OBJECTS: &str = "kubectl annotate, kubectl cordon, kubectl delete, kubectl describe, kubectl drain, kubectl events, \
    kubectl exec, kubectl expose, kubectl get, kubectl label, kubectl logs, kubectl patch, kubectl rollout, kubectl run, \
    kubectl scale, kubectl set, kubectl taint, kubectl uncordon, kubectl version, kubectl wait, helm get, helm history, \
    helm list, helm rollback, helm status, helm test, helm uninstall, helm version";
/// The kinds that `kubectl create` may name. For any other word, it would look for a plugin.
const CREATED: &str = "clusterrole, clusterrolebinding, cm, configmap, deployment, job, namespace, ns, role, rolebinding, sa, \
    secret, serviceaccount";
const OUTPUTS: &str = "json, yaml, name, wide, table, jsonpath, custom-columns, go-template";

/// Checks a kubectl or Helm command line against the allowlist, and returns the files and hosts it names. `words[0]` is the tool.
pub(super) fn read(words: &[String]) -> Result<Named<'_>, Unlisted> {
    let tool = words[0].as_str();
    let mut rest = words[1..].iter().map(String::as_str);
    let mut named = Named::default();
    let mut arguments = Vec::new();
    while let Some(word) = rest.next() {
        if word == "--" && matches!(arguments[..], ["exec" | "run", ..] | ["create", "job" | "deployment", ..]) {
            break;
        }
        if !word.starts_with('-') {
            arguments.push(word);
            continue;
        }
        let (name, joined) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        let flag = flag(tool, arguments.first().copied(), name)?;
        let value = match joined {
            None if flag != Flag::Switch => rest.next().filter(|value| !value.starts_with('-')),
            _ => Some(joined.unwrap_or_default()),
        };
        value.and_then(|value| named.value(flag, value)).ok_or_else(|| Unlisted(format!("this value of {name}")))?;
    }
    let unlisted = || Unlisted(format!("`{}` and these arguments", arguments.first().unwrap_or(&"")));
    named.arguments(tool, &arguments).ok_or_else(unlisted)?;
    Ok(named)
}

pub fn reads_chart(words: &[String]) -> bool {
    read(words).is_ok_and(|named| named.has_chart)
}

fn flag(tool: &str, verb: Option<&str>, name: &str) -> Result<Flag, Unlisted> {
    // A short flag may be joined with its value.
    let shown: String = name.chars().take(if name.starts_with("--") { name.len() } else { 2 }).collect();
    let table = if tool == "helm" { HELM } else { KUBECTL };
    match (verb, name) {
        (_, "-n" | "--namespace") => Ok(Flag::Text),
        (None, _) => Err(Unlisted(format!("{shown} before its verb"))),
        (Some("logs"), "-f" | "-p") => Ok(Flag::Switch),
        _ if shown != name => Err(Unlisted(format!("no space after {shown}"))),
        _ => table.iter().find(|(_, names)| has(names, name)).map(|(flag, _)| *flag).ok_or(Unlisted(shown)),
    }
}

/// Each method returns `None` if the arguments it checks are not allowed.
impl<'a> Named<'a> {
    fn value(&mut self, flag: Flag, value: &'a str) -> Option<()> {
        match flag {
            Flag::Switch | Flag::Text => Some(()),
            Flag::Files => value.split(',').try_for_each(|path| self.file(path)),
            // kubectl parses the list as CSV and reads only the first record, so quotes and line breaks would change its meaning.
            Flag::KeyedFiles if value.contains(['"', '\n', '\r']) => None,
            Flag::KeyedFiles => {
                value.split(',').try_for_each(|item| self.file(item.split_once('=').map_or(item, |(_, path)| path)))
            }
            Flag::Output => has(OUTPUTS, value.split('=').next()?).then_some(()),
            Flag::Repository => self.url(value),
        }
    }

    fn arguments(&mut self, tool: &str, arguments: &[&'a str]) -> Option<()> {
        match (tool, arguments) {
            (_, [verb, ..]) if has(FOR_OBJECTS, &format!("{tool} {verb}")) => Some(()),
            ("kubectl", ["apply" | "create" | "replace"]) | ("helm", ["repo", "update"]) => Some(()),
            ("kubectl", ["create", kind, ..]) if has(CREATED, kind) => Some(()),
            ("kubectl", ["cp", source, target]) if target.contains(':') => self.file(source),
            ("helm", ["install" | "upgrade", _, chart]) => {
                self.has_chart = true;
                self.url(chart).or_else(|| self.file(chart))
            }
            ("helm", ["repo", "add", name, url]) if !name.contains('/') => self.url(url),
            _ => None,
        }
    }

    /// Records a path if it contains only safe characters. Others could turn it into a URL, a pattern or a quoted list.
    /// Leading and trailing spaces are rejected, because Helm trims them.
    fn file(&mut self, path: &'a str) -> Option<()> {
        let is_plain = path.chars().all(|char| char.is_alphanumeric() || "/._-+@ ".contains(char));
        (is_plain && !path.is_empty() && path.trim() == path).then(|| self.files.push(path))
    }

    /// Helm first tries a URL as a local path, so the URL must not contain `..`.
    fn url(&mut self, url: &'a str) -> Option<()> {
        let (scheme, rest) = url.split_once("://")?;
        let host = rest.split('/').next()?;
        (has("oci, http, https", scheme) && is_host(host) && !rest.contains("..")).then(|| self.hosts.push(host))
    }
}

pub(super) fn is_host(text: &str) -> bool {
    (1..=255).contains(&text.len()) && text.chars().all(|char| char.is_ascii_alphanumeric() || ".-:[]".contains(char))
}
