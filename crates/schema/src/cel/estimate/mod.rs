//! Estimates the cost of an expression in the worst case, with the same result as Kubernetes 1.34.
//!
//! The estimate only decides whether Kubernetes takes a definition. [`cost`](super::cost) limits the evaluations.

mod calls;
mod path;
mod sizes;

pub(crate) use sizes::{Sizes, bound};

use super::signatures;
use super::types::Type;
use calls::Argument;
use cel::IdedExpr;
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, ListExpr, LiteralValue, MapExpr, operators};
use path::{Path, Step};
use serde_json::Value;
use std::collections::HashMap;

const LIST_COST: u64 = 10;
const MAP_COST: u64 = 30;
/// The size that is assumed for a value without a known bound. All arithmetic saturates.
const UNBOUNDED: u64 = u64::MAX;
/// The variable that the library binds the receiver of `optMap` and `optFlatMap` to. Kubernetes repeats the receiver instead.
const RECEIVER: &str = "@target";

/// The cost of a node, and the bounds of its value.
#[derive(Clone, Default)]
struct Estimate<'a> {
    cost: u64,
    size: Option<u64>,
    members: Option<Members>,
    path: Path<'a>,
}

impl Estimate<'_> {
    fn new(cost: u64, size: Option<u64>) -> Self {
        Self { cost, size, ..Self::default() }
    }

    fn size_max(&self) -> u64 {
        self.size.unwrap_or(UNBOUNDED)
    }
}

/// The largest sizes within a list or a map that the expression builds.
#[derive(Clone, Copy)]
struct Members {
    key: u64,
    value: u64,
}

pub(super) struct Estimator<'a> {
    /// The types of the nodes, by id.
    types: &'a HashMap<u64, Type<'a>>,
    /// The schema of `self`.
    schema: &'a Value,
    is_resource: bool,
    sizes: &'a mut Sizes,
    locals: Vec<(&'a str, Estimate<'a>)>,
}

impl<'a> Estimator<'a> {
    pub(super) fn new(
        types: &'a HashMap<u64, Type<'a>>,
        schema: &'a Value,
        is_resource: bool,
        sizes: &'a mut Sizes,
    ) -> Self {
        Self { types, schema, is_resource, sizes, locals: Vec::new() }
    }

    pub(super) fn cost(mut self, expression: &'a IdedExpr) -> u64 {
        self.estimate(expression).cost
    }

    fn type_of(&self, node: &IdedExpr) -> Type<'a> {
        self.types.get(&node.id).cloned().unwrap_or(Type::Open)
    }

    fn size_at(&mut self, path: &Path<'_>) -> Option<u64> {
        Some(self.sizes.largest(path.resolve(self.schema, self.is_resource)?))
    }

    /// The size of a value according to its schema, or else to its type.
    fn declared_size(&mut self, node: &IdedExpr, path: &Path<'_>) -> Option<u64> {
        self.size_at(path).or_else(|| is_scalar(&self.type_of(node)).then_some(1))
    }

    fn estimate(&mut self, node: &'a IdedExpr) -> Estimate<'a> {
        let mut estimate = match &node.expr {
            Expr::Literal(LiteralValue::String(text)) => Estimate::new(0, Some(text.inner().chars().count() as u64)),
            Expr::Literal(LiteralValue::Bytes(bytes)) => Estimate::new(0, Some(bytes.inner().len() as u64)),
            Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => Estimate::new(0, Some(1)),
            Expr::Ident(name) => self.variable(node, name),
            Expr::Select(_) if super::program::names_type(node) => self.variable(node, ""),
            Expr::Select(select) if select.test => Estimate::new(self.estimate(&select.operand).cost, None),
            Expr::Select(select) => {
                let operand = self.estimate(&select.operand);
                let has_cost = matches!(self.type_of(&select.operand), Type::Map(..) | Type::Object { .. });
                let cost = operand.cost.saturating_add(has_cost.into());
                Estimate { cost, path: operand.path.join(Step::Name(&select.field)), ..Estimate::default() }
            }
            Expr::List(list) => self.list(list),
            Expr::Map(map) => self.map(map),
            Expr::Call(call) => self.call(call),
            Expr::Comprehension(parts) => self.comprehension(parts),
        };
        if estimate.size.is_none() {
            estimate.size = self.declared_size(node, &estimate.path);
        }
        estimate
    }

    fn variable(&mut self, node: &IdedExpr, name: &'a str) -> Estimate<'a> {
        let value = match self.locals.iter().rfind(|(own, _)| *own == name) {
            Some((_, local)) => local.clone(),
            None => Estimate { path: Path::default().join(Step::Name(name)), ..Estimate::default() },
        };
        let cost = if name == RECEIVER { value.cost } else { 1 };
        Estimate { cost, size: self.declared_size(node, &value.path).or(value.size), ..value }
    }

    fn list(&mut self, list: &'a ListExpr) -> Estimate<'a> {
        let mut cost = LIST_COST;
        let mut members = Members { key: 1, value: 0 };
        for element in &list.elements {
            let element = self.estimate(element);
            cost = cost.saturating_add(element.cost);
            members.value = members.value.max(element.size_max());
        }
        Estimate { members: Some(members), ..Estimate::new(cost, Some(list.elements.len() as u64)) }
    }

    fn map(&mut self, map: &'a MapExpr) -> Estimate<'a> {
        let mut cost = MAP_COST;
        let mut members = Members { key: 0, value: 0 };
        for entry in &map.entries {
            let EntryExpr::MapEntry(entry) = &entry.expr else { continue };
            let key = self.estimate(&entry.key);
            let value = self.estimate(&entry.value);
            cost = sum([cost, key.cost, value.cost]);
            members.key = members.key.max(key.size_max());
            members.value = members.value.max(value.size_max());
        }
        Estimate { members: Some(members), ..Estimate::new(cost, Some(map.entries.len() as u64)) }
    }

    fn call(&mut self, call: &'a CallExpr) -> Estimate<'a> {
        let (name, mut nodes) = signatures::resolve(call);
        // The receiver is estimated last. The order matters to `Path::join`.
        let receivers = usize::from(name.starts_with('.'));
        nodes.rotate_left(receivers);
        let mut arguments: Vec<_> = nodes.into_iter().map(|node| self.argument(node)).collect();
        arguments.rotate_right(receivers);

        let of_arguments = match (name.as_str(), arguments.as_slice()) {
            (operators::CONDITIONAL, [condition, yes, no]) => {
                condition.estimate.cost.saturating_add(yes.estimate.cost.max(no.estimate.cost))
            }
            _ => sum(arguments.iter().map(|argument| argument.estimate.cost)),
        };
        let own = calls::estimate(&name, &arguments);
        Estimate { cost: own.cost.saturating_add(of_arguments), ..own }
    }

    fn argument(&mut self, node: &'a IdedExpr) -> Argument<'a> {
        let estimate = self.estimate(node);
        let element = estimate.path.resolve(self.schema, self.is_resource).and_then(path::member);
        Argument {
            expression: &node.expr,
            value_type: self.type_of(node),
            size: estimate.size_max(),
            element_size: element.map_or(UNBOUNDED, |schema| self.sizes.largest(schema)),
            estimate,
        }
    }

    fn comprehension(&mut self, parts: &'a ComprehensionExpr) -> Estimate<'a> {
        let mut range = self.estimate(&parts.iter_range);
        let initial = self.estimate(&parts.accu_init);
        let setup = if parts.accu_var == RECEIVER { 0 } else { range.cost.saturating_add(initial.cost) };
        let outer = self.locals.len();
        self.locals.push((&parts.accu_var, initial));
        self.declare_loop_variables(parts, &range);
        let condition = self.estimate(&parts.loop_cond);
        let step = self.estimate(&parts.loop_step);
        self.locals.truncate(outer + 1);
        let result = self.estimate(&parts.result);
        self.locals.truncate(outer);

        // Kubernetes looks up the size of a field only now, when the body may have overwritten its path.
        if matches!(parts.iter_range.expr, Expr::Select(_)) {
            range.size = self.size_at(&range.path);
        }
        let iterations = range.size_max();
        let cost = sum([setup, iterations.saturating_mul(condition.cost.saturating_add(step.cost)), result.cost]);
        let collects = parts.accu_var.starts_with('@') && matches!(parts.accu_init.expr, Expr::List(_) | Expr::Map(_));
        if collects {
            Estimate { members: step.members, ..Estimate::new(cost, Some(iterations)) }
        } else {
            Estimate { members: result.members, ..Estimate::new(cost, result.size) }
        }
    }

    fn declare_loop_variables(&mut self, parts: &'a ComprehensionExpr, range: &Estimate<'a>) {
        let part = |step, size| Estimate { size, path: range.path.join(step), ..Estimate::default() };
        let key = || part(Step::Key, range.members.map(|members| members.key));
        let member = || part(Step::Member, range.members.map(|members| members.value));
        let is_list = matches!(self.type_of(&parts.iter_range), Type::List(_));
        self.locals.push((&parts.iter_var, if is_list && parts.iter_var2.is_none() { member() } else { key() }));
        if let Some(second) = &parts.iter_var2 {
            self.locals.push((second, member()));
        }
    }
}

/// Whether the values of a type have the size one. A type that is not determined counts as such, to keep the estimate low.
fn is_scalar(value_type: &Type<'_>) -> bool {
    match value_type {
        Type::Optional(inner) => is_scalar(inner),
        other => {
            matches!(other, Type::Open | Type::Simple("bool" | "int" | "uint" | "double" | "duration" | "timestamp"))
        }
    }
}

fn sum(costs: impl IntoIterator<Item = u64>) -> u64 {
    costs.into_iter().fold(0, u64::saturating_add)
}
