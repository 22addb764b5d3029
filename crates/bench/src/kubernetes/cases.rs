//! The order of the cases, and the turns of the clusters in each.

use anyhow::{Result, ensure};
use console::print;

use super::results::{Results, Unit};
use super::side::{Side, settle};
use super::watches::{self, Watches};
use super::writes::{self, Verb};
use super::{Case, Kubernetes, lists, namespace};
use crate::kube::objects::{self, Kind};

struct Run<'a> {
    args: &'a Kubernetes,
    sides: &'a [Side],
    results: Results,
}

pub(super) async fn run(args: &Kubernetes, sides: &[Side]) -> Result<Results> {
    let mut run = Run { args, sides, results: Results::new(sides.len()) };
    // Memory comes first, because a process keeps memory that earlier work has needed.
    run.memory_and_lists().await?;
    if args.has(Case::Create) || args.has(Case::Patch) {
        // Kubernetes gets the definition ready while config maps are measured.
        for side in sides {
            objects::define_widgets(&side.endpoint.connect().await?, &side.namespace).await?;
        }
        run.writes(Kind::ConfigMap).await?;
        run.writes(Kind::Widget).await?;
    }
    if args.has(Case::Watch) {
        let Watches { watchers, objects, rate, .. } = args.watches;
        let case = format!("{watchers} watchers of {objects} objects, {rate} changes/s");
        run.in_turns(&case, [Unit::P50Ms, Unit::P99Ms], |side| watches::measure(side, &args.watches)).await?;
    }
    Ok(run.results)
}

impl<'a> Run<'a> {
    async fn memory_and_lists(&mut self) -> Result<()> {
        let Kubernetes { pods, page, .. } = *self.args;
        let has_memory = self.args.has(Case::Memory) && self.sides.iter().all(|side| !side.pids.is_empty());
        if has_memory {
            self.memory("memory, idle").await?;
        } else if self.args.has(Case::Memory) {
            let reason = "memory is measured only with --pids for --kubeconfig, and --against-pids for --against";
            ensure!(self.args.cases.is_empty(), reason);
            print::note(format!("warning: {reason}"));
        }
        if !has_memory && !self.args.has(Case::List) {
            return Ok(());
        }
        for side in self.sides {
            print::note(format!("creating {pods} pods at {}", side.endpoint.url));
            writes::fill(side, Kind::Pod, pods).await?;
        }
        if has_memory {
            self.memory(&format!("memory, {pods} pods")).await?;
        }
        if self.args.has(Case::List) {
            for (how, page) in [("whole".to_owned(), None), (format!("pages of {page}"), Some(page))] {
                let case = format!("list {pods} pods, {how}");
                self.in_turns(&case, [Unit::Ms, Unit::Mib], |side| lists::measure(side, pods, page)).await?;
            }
        }
        for side in self.sides {
            print::note(format!("deleting {pods} pods at {}", side.endpoint.url));
            namespace::clear(side, Kind::Pod).await?;
        }
        Ok(())
    }

    async fn memory(&mut self, case: &str) -> Result<()> {
        settle(self.sides).await;
        for (index, side) in self.sides.iter().enumerate() {
            self.results.add(case, Unit::Mib, index, side.resident_mib()?);
        }
        Ok(())
    }

    async fn writes(&mut self, kind: Kind) -> Result<()> {
        let args = self.args;
        for side in self.sides {
            writes::warm_up(side, kind).await?;
        }
        let verbs = [(Case::Create, Verb::Create, "create"), (Case::Patch, Verb::Patch, "patch")];
        for (_, verb, word) in verbs.into_iter().filter(|(case, ..)| args.has(*case)) {
            for &clients in &args.clients {
                let (count, noun) =
                    if clients == 1 { (args.serial_writes, "client") } else { (args.writes, "clients") };
                let case = format!("{word} {}, {clients} {noun}", kind.plural());
                let measure = |side| async move { Ok([writes::measure(side, verb, kind, clients, count).await?]) };
                self.in_turns(&case, [Unit::PerSecond], measure).await?;
            }
        }
        Ok(())
    }

    /// Runs a case on the clusters alternately, so that a slow minute of the machine affects both.
    async fn in_turns<const N: usize, F: Future<Output = Result<[f64; N]>>>(
        &mut self,
        case: &str,
        units: [Unit; N],
        measure: impl Fn(&'a Side) -> F,
    ) -> Result<()> {
        print::note(format!("measuring: {case}"));
        for _ in 0..self.args.rounds {
            for (index, side) in self.sides.iter().enumerate() {
                settle(self.sides).await;
                let values = measure(side).await?;
                for (unit, value) in units.into_iter().zip(values) {
                    self.results.add(case, unit, index, value);
                }
            }
        }
        Ok(())
    }
}
