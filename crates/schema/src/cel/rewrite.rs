//! Rewrites an expression so that it counts its cost, and calls [our functions](super::functions).
//!
//! The library can only limit the number of iterations, and a few iterations can double a value until memory is full. So variables,
//! loops and calls pass through functions whose names no expression can spell.

use super::program::names_type;
use super::{Outcome, cost, functions, signatures};
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, ListExpr, LiteralValue, operators};
use cel::common::types::{CelInt, CelNull, CelOptional, CelString, DYN_TYPE};
use cel::common::value::CowVal;
use cel::{DeclarationError, Env, IdedExpr};

/// `@copy(value)` counts a copy of the value, and returns it.
const COPY: &str = "@copy";
/// `@loop(range, steps)` counts the steps for each member of the range, and returns the range.
const LOOP: &str = "@loop";
/// `@call(arguments..., name)` calls a function.
const CALL: &str = "@call";
/// `@operand(value)` turns null into an empty optional, so that `object.?field` has no value for an absent object.
const OPERAND: &str = "@operand";
/// The most arguments in a signature.
const ARGUMENTS_MAX: usize = 4;
/// The variable for the receiver of `or` and `orValue`.
const RECEIVER: &str = "@receiver";

/// Declares the functions that a rewritten expression calls.
pub(super) fn declare(env: &mut Env) -> Result<(), DeclarationError> {
    let any = |count: usize| (0..count).map(|_| DYN_TYPE).collect::<Vec<_>>();
    env.add_overload(COPY, COPY, any(1), count_copy)?;
    env.add_overload(OPERAND, OPERAND, any(1), none_if_null)?;
    env.add_overload(LOOP, LOOP, any(2), count_loop)?;
    (0..=ARGUMENTS_MAX).try_for_each(|count| env.add_overload(CALL, &count.to_string(), any(count + 1), dispatch))
}

fn count_copy<'b, 'v>(mut arguments: Vec<CowVal<'b, 'v>>) -> Outcome<CowVal<'b, 'v>> {
    cost::spend_on_copy(arguments[0].as_ref())?;
    Ok(arguments.swap_remove(0))
}

fn none_if_null<'b, 'v>(mut arguments: Vec<CowVal<'b, 'v>>) -> Outcome<CowVal<'b, 'v>> {
    let is_null = arguments[0].downcast_ref::<CelNull>().is_some();
    Ok(if is_null { CowVal::owned(CelOptional::none()) } else { arguments.swap_remove(0) })
}

fn count_loop<'b, 'v>(mut arguments: Vec<CowVal<'b, 'v>>) -> Outcome<CowVal<'b, 'v>> {
    let members = arguments[0].as_sizer().map_or(0, |range| *range.size().inner());
    let steps = arguments[1].downcast_ref::<CelInt>().map_or(0, |steps| *steps.inner());
    cost::spend((members * steps) as usize)?;
    cost::spend_on_parts(arguments[0].as_ref(), cost::spend_on_copy)?;
    Ok(arguments.swap_remove(0))
}

fn dispatch<'b, 'v>(mut arguments: Vec<CowVal<'b, 'v>>) -> Outcome<CowVal<'b, 'v>> {
    let name = arguments.remove(arguments.len() - 1);
    functions::call(name.downcast_ref::<CelString>().map_or("", CelString::inner), arguments)
}

/// Rewrites a node. Returns the steps of one evaluation, without those that it counts by itself.
pub(super) fn rewrite(node: &mut IdedExpr) -> usize {
    if matches!(node.expr, Expr::Select(_)) && names_type(node) {
        return cost::ELEMENT;
    }
    let of_text = |bytes: usize| 1 + bytes / cost::BYTES_PER_STEP;
    match &mut node.expr {
        Expr::Literal(LiteralValue::String(text)) => of_text(text.len()),
        Expr::Literal(LiteralValue::Bytes(bytes)) => of_text(bytes.inner().len()),
        // The variables of macros are used a fixed number of times, and the library appends to them in place.
        Expr::Ident(name) if !name.starts_with('@') => {
            let steps = of_text(name.len());
            wrap(node, COPY, None);
            steps
        }
        Expr::Select(select) => of_text(select.field.len()) + rewrite(&mut select.operand),
        Expr::List(list) => {
            // The library searches the optional indices for each element.
            let each = cost::ELEMENT + list.optional_indices.len() / 64;
            1 + list.elements.iter_mut().map(|element| each + rewrite(element)).sum::<usize>()
        }
        Expr::Map(map) => {
            let entries = map.entries.iter_mut().map(|entry| match &mut entry.expr {
                EntryExpr::MapEntry(entry) => 4 * cost::ELEMENT + rewrite(&mut entry.key) + rewrite(&mut entry.value),
                EntryExpr::StructField(_) => 0,
            });
            cost::ELEMENT + entries.sum::<usize>()
        }
        Expr::Comprehension(parts) => {
            let names = parts.iter_var.len() + parts.iter_var2.as_ref().map_or(0, String::len);
            let each = of_text(names) + rewrite(&mut parts.loop_cond) + rewrite(&mut parts.loop_step);
            let once = rewrite(&mut parts.iter_range) + rewrite(&mut parts.accu_init) + rewrite(&mut parts.result);
            wrap(&mut parts.iter_range, LOOP, Some(each));
            cost::ELEMENT + once
        }
        Expr::Call(call) => {
            let (name, _) = signatures::resolve(call);
            let receiver = if name.starts_with('.') { call.target.take().map(|target| *target) } else { None };
            let mut arguments: Vec<_> = receiver.into_iter().chain(call.args.drain(..)).collect();
            let steps = 2 + arguments.iter_mut().map(rewrite).sum::<usize>();
            *node = rewrite_call(name, arguments);
            steps
        }
        _ => 1,
    }
}

/// The operators that stay with the library take no longer than a copy of their operands, which is counted.
fn rewrite_call(name: String, mut arguments: Vec<IdedExpr>) -> IdedExpr {
    match (name.as_str(), arguments.as_mut_slice()) {
        (".or" | ".orValue", [receiver, fallback]) => {
            return lazy_fallback(std::mem::take(receiver), std::mem::take(fallback), name == ".orValue");
        }
        (operators::OPT_SELECT | operators::OPT_INDEX, [operand, _]) => wrap(operand, OPERAND, None),
        ("cel.@mapInsert", [_, entries]) => wrap(entries, LOOP, Some(0)),
        ("cel.@mapInsert", _) => {}
        (operators::ADD, [IdedExpr { expr: Expr::Ident(_), .. }, _]) => {}
        (operators::ADD | operators::EQUALS | operators::NOT_EQUALS | operators::IN, _) => {
            return dispatched(name, arguments);
        }
        _ if name.starts_with(['_', '!', '-', '@']) => {}
        _ => return dispatched(name, arguments),
    }
    call(&name, arguments)
}

/// The library evaluates a fallback even if it is not needed, and fails if the fallback does. A loop over an empty list is CEL's way
/// to bind a variable.
fn lazy_fallback(receiver: IdedExpr, fallback: IdedExpr, unwraps: bool) -> IdedExpr {
    let variable = || node(Expr::Ident(RECEIVER.to_owned()));
    let method = |name: &str| dispatched(name.to_owned(), vec![variable()]);
    let present = if unwraps { method(".value") } else { call(COPY, vec![variable()]) };
    node(Expr::Comprehension(Box::new(ComprehensionExpr {
        iter_range: node(Expr::List(ListExpr::default())),
        accu_var: RECEIVER.to_owned(),
        accu_init: receiver,
        result: call(operators::CONDITIONAL, vec![method(".hasValue"), present, fallback]),
        ..ComprehensionExpr::default()
    })))
}

fn dispatched(name: String, mut arguments: Vec<IdedExpr>) -> IdedExpr {
    arguments.push(node(Expr::Literal(LiteralValue::String(name.into()))));
    call(CALL, arguments)
}

fn wrap(inner: &mut IdedExpr, function: &str, steps: Option<usize>) {
    let mut arguments = vec![std::mem::take(inner)];
    arguments.extend(steps.map(|steps| node(Expr::Literal(LiteralValue::Int((steps as i64).into())))));
    *inner = call(function, arguments);
}

fn call(name: &str, mut args: Vec<IdedExpr>) -> IdedExpr {
    args.shrink_to_fit();
    node(Expr::Call(CallExpr { func_name: name.to_owned(), target: None, args }))
}

fn node(expr: Expr) -> IdedExpr {
    IdedExpr { id: 0, expr }
}
