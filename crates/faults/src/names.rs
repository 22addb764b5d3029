//! Turns the names and selectors of a `fault` command into the targets of its faults.

use crate::arguments::{Links, OneWay};
use crate::{Direction, Endpoint, Error, FaultKind, ProcessName, Resolve, Selector, SomePods, Target};

/// Resolves the targets of one command.
pub(crate) struct Names<'a, 'r> {
    pub(crate) namespace: &'a str,
    pub(crate) resolve: &'a mut Resolve<'r>,
}

impl Names<'_, '_> {
    /// The processes and pods that the targets stand for, each once.
    pub(crate) fn any(&mut self, targets: &[Target]) -> Result<Vec<Endpoint>, Error> {
        let mut found = Vec::new();
        for target in targets {
            for name in (self.resolve)(&target.selector(self.namespace)?)? {
                if !found.contains(&name) {
                    found.push(name);
                }
            }
        }
        Ok(found)
    }

    pub(crate) fn processes(&mut self, targets: &[Target]) -> Result<Vec<ProcessName>, Error> {
        let wrong = |name: &Endpoint| {
            let error = format!(
                "invalid name \"{name}\": expected a server or a node; `fault crash` kills the containers of a pod"
            );
            Error::Usage(error)
        };
        self.any(targets)?.iter().map(|name| name.process().ok_or_else(|| wrong(name))).collect()
    }

    fn pods(&mut self, targets: &[Target]) -> Result<Vec<Endpoint>, Error> {
        for target in targets {
            if self.namespace_of_pods(target).is_none() {
                return Err(Error::Usage(format!(
                    "invalid name {:?}: expected a pod, such as pod/web-0",
                    target.to_string()
                )));
            }
        }
        self.any(targets)
    }

    pub(crate) fn links(
        &mut self,
        links: &Links,
        kind: impl Fn(Endpoint, Vec<Endpoint>, Direction) -> FaultKind,
    ) -> Result<Vec<FaultKind>, Error> {
        let targets = if links.port.is_some() { self.pods(&links.target)? } else { self.any(&links.target)? };
        let from = self.any(&links.from)?;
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
    fn namespace_of_pods(&self, target: &Target) -> Option<String> {
        match target.selector(self.namespace).ok()? {
            Selector::Named(Endpoint::Pod { namespace, .. }) | Selector::Pods(SomePods { namespace, .. }) => {
                Some(namespace)
            }
            _ => None,
        }
    }

    /// Both sides have only pods, or none. There is no fault if no pod is left for the other side.
    pub(crate) fn split(&mut self, side: &[Target], from: &[Target]) -> Result<Vec<FaultKind>, Error> {
        let namespace = side.iter().find_map(|target| self.namespace_of_pods(target));
        let mut of_side = |targets: &[Target]| match namespace {
            Some(_) => self.pods(targets),
            None => Ok(self.processes(targets)?.into_iter().map(Endpoint::from).collect()),
        };
        let mut side = of_side(side)?;
        side.sort_unstable();
        let all = match &namespace {
            _ if !from.is_empty() => of_side(from)?,
            Some(namespace) => (self.resolve)(&Selector::Pods(SomePods::all(namespace)))?,
            None => of_side(&[Target::Selector(Selector::Every(None))])?,
        };
        let others: Vec<Endpoint> = all.iter().filter(|name| !side.contains(name)).cloned().collect();
        match namespace {
            Some(_) if others.is_empty() => Ok(Vec::new()),
            None if others.is_empty() && !all.is_empty() => {
                Err(Error::NothingToCut("no server and no node is left for the other side"))
            }
            _ => Ok(vec![FaultKind::Split { side, others }]),
        }
    }

    /// There is no fault if the group is so small that it would cut nothing.
    pub(crate) fn group(
        &mut self,
        targets: &[Target],
        kind: fn(Vec<Endpoint>) -> FaultKind,
    ) -> Result<Vec<FaultKind>, Error> {
        let fault = kind(self.any(targets)?);
        Ok(if fault.on_links().is_empty() { Vec::new() } else { vec![fault] })
    }

    pub(crate) fn each_pod(
        &mut self,
        targets: &[Target],
        kind: impl Fn(Endpoint) -> FaultKind,
    ) -> Result<Vec<FaultKind>, Error> {
        Ok(self.pods(targets)?.into_iter().map(kind).collect())
    }

    /// One value for each process and each pod among the targets.
    pub(crate) fn either<T>(
        &mut self,
        targets: &[Target],
        of_process: impl Fn(ProcessName) -> T,
        of_pod: impl Fn(Endpoint) -> T,
    ) -> Result<Vec<T>, Error> {
        Ok(self
            .any(targets)?
            .into_iter()
            .map(|name| name.process().map_or_else(|| of_pod(name), &of_process))
            .collect())
    }

    pub(crate) fn each(
        &mut self,
        targets: &[Target],
        kind: impl Fn(ProcessName) -> FaultKind,
    ) -> Result<Vec<FaultKind>, Error> {
        Ok(self.processes(targets)?.into_iter().map(kind).collect())
    }
}
