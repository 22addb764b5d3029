//! Turns the names and selectors of a `fault` command into the targets of its faults.

use console::error::CliError;
use local_cluster::{Direction, Endpoint, FaultKind, ProcessName};

use super::injection::{Links, OneWay, Resolve};
use crate::selectors::{Selector, SomePods};

/// Resolves the words of one command.
pub(super) struct Names<'a, 'r> {
    pub(super) namespace: &'a str,
    pub(super) resolve: &'a mut Resolve<'r>,
}

impl Names<'_, '_> {
    /// The selectors in a text, which has commas between them.
    pub(super) fn any(&mut self, text: &str) -> Result<Vec<Endpoint>, CliError> {
        let mut found = Vec::new();
        for part in text.split(',') {
            for name in (self.resolve)(&Selector::parse(part, self.namespace)?)? {
                if !found.contains(&name) {
                    found.push(name);
                }
            }
        }
        Ok(found)
    }

    pub(super) fn processes(&mut self, text: &str) -> Result<Vec<ProcessName>, CliError> {
        let wrong = |name: &Endpoint| {
            let error = format!(
                "invalid name \"{name}\": expected a server or a node; `fault crash` kills the containers of a pod"
            );
            CliError::usage(error)
        };
        self.any(text)?.iter().map(|name| name.process().ok_or_else(|| wrong(name))).collect()
    }

    fn pods(&mut self, text: &str) -> Result<Vec<Endpoint>, CliError> {
        for part in text.split(',') {
            if self.namespace_of_pods(part).is_none() {
                return Err(CliError::usage(format!("invalid name {part:?}: expected a pod, such as pod/web-0")));
            }
        }
        self.any(text)
    }

    pub(super) fn links(
        &mut self,
        links: &Links,
        kind: impl Fn(Endpoint, Vec<Endpoint>, Direction) -> FaultKind,
    ) -> Result<Vec<FaultKind>, CliError> {
        let targets = if links.port.is_some() { self.pods(&links.target)? } else { self.any(&links.target)? };
        let from = if links.from.is_empty() { Vec::new() } else { self.any(&links.from.join(","))? };
        let direction = match links.one_way {
            None => Direction::Both,
            Some(OneWay::In) => Direction::In,
            Some(OneWay::Out) => Direction::Out,
        };
        // A selector such as `servers` may include the target.
        let others =
            |target: &Endpoint| from.iter().filter(|other| from.len() == 1 || *other != target).cloned().collect();
        let of_port = |fault| match links.port {
            Some(port) => FaultKind::OfPort { port, fault: Box::new(fault) },
            None => fault,
        };
        let has_links = |target: &&Endpoint| targets.len() == 1 || from != std::slice::from_ref(*target);
        Ok(targets
            .iter()
            .filter(has_links)
            .map(|target| of_port(kind(target.clone(), others(target), direction)))
            .collect())
    }

    /// The namespace of a selector that stands for pods.
    fn namespace_of_pods(&self, selector: &str) -> Option<String> {
        match Selector::parse(selector, self.namespace).ok()? {
            Selector::Named(Endpoint::Pod { namespace, .. }) | Selector::Pods(SomePods { namespace, .. }) => {
                Some(namespace)
            }
            _ => None,
        }
    }

    /// Both sides have only pods, or none. There is no fault if no pod is left for the other side.
    pub(super) fn split(&mut self, side: &str, from: &[String]) -> Result<Vec<FaultKind>, CliError> {
        let namespace = side.split(',').find_map(|part| self.namespace_of_pods(part));
        let mut of_side = |text: &str| match namespace {
            Some(_) => self.pods(text),
            None => Ok(self.processes(text)?.into_iter().map(Endpoint::from).collect()),
        };
        let mut side = of_side(side)?;
        side.sort_unstable();
        let all = match &namespace {
            _ if !from.is_empty() => of_side(&from.join(","))?,
            Some(namespace) => (self.resolve)(&Selector::Pods(SomePods::all(namespace)))?,
            None => of_side("all")?,
        };
        let others: Vec<Endpoint> = all.iter().filter(|name| !side.contains(name)).cloned().collect();
        match namespace {
            Some(_) if others.is_empty() => Ok(Vec::new()),
            None if others.is_empty() && !all.is_empty() => {
                Err(CliError::refused("no server and no node is left for the other side"))
            }
            _ => Ok(vec![FaultKind::Split { side, others }]),
        }
    }

    /// There is no fault if the group is so small that it would cut nothing.
    pub(super) fn group(
        &mut self,
        text: &str,
        kind: fn(Vec<Endpoint>) -> FaultKind,
    ) -> Result<Vec<FaultKind>, CliError> {
        let fault = kind(self.any(text)?);
        Ok(if fault.on_links().is_empty() { Vec::new() } else { vec![fault] })
    }

    pub(super) fn each_pod(
        &mut self,
        text: &str,
        kind: impl Fn(Endpoint) -> FaultKind,
    ) -> Result<Vec<FaultKind>, CliError> {
        Ok(self.pods(text)?.into_iter().map(kind).collect())
    }

    /// One value for each process and each pod in a text.
    pub(super) fn either<T>(
        &mut self,
        text: &str,
        of_process: impl Fn(ProcessName) -> T,
        of_pod: impl Fn(Endpoint) -> T,
    ) -> Result<Vec<T>, CliError> {
        Ok(self.any(text)?.into_iter().map(|name| name.process().map_or_else(|| of_pod(name), &of_process)).collect())
    }

    pub(super) fn each(
        &mut self,
        text: &str,
        kind: impl Fn(ProcessName) -> FaultKind,
    ) -> Result<Vec<FaultKind>, CliError> {
        Ok(self.processes(text)?.into_iter().map(kind).collect())
    }
}
