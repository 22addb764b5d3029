//! The types of the arguments and results of functions. `signatures.txt` has the table: the library declares no types of results.

use super::types::Type;
use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr};
use std::collections::HashMap;
use std::sync::LazyLock;

struct Signature {
    arguments: Vec<Type<'static>>,
    result: Type<'static>,
}

static SIGNATURES: LazyLock<HashMap<&str, Vec<Signature>>> = LazyLock::new(|| {
    let mut table: HashMap<_, Vec<_>> = HashMap::new();
    for line in include_str!("signatures.txt").lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<&str> = line.split(';').map(str::trim).collect();
        for name in columns[0].split_whitespace() {
            for choice in columns.get(3).unwrap_or(&"").split(' ') {
                let arguments = columns[1].split_whitespace().map(|argument| parse(argument, choice)).collect();
                table.entry(name).or_default().push(Signature { arguments, result: parse(columns[2], choice) });
            }
        }
    }
    table
});

/// Parses a type of the table, in which `T` stands for `choice`.
fn parse(text: &'static str, choice: &'static str) -> Type<'static> {
    match text.split_once(':').unwrap_or((text, "")) {
        ("T", _) => parse(choice, ""),
        ("dyn", _) => Type::Dynamic,
        ("list", inner) => Type::List(parse(inner, choice).into()),
        ("optional", inner) => parse(inner, choice).optional(),
        ("map", parts) => {
            let (key, value) = parts.split_once(':').unwrap_or_default();
            Type::map(Type::Simple(key), parse(value, choice))
        }
        _ => Type::Simple(text),
    }
}

/// The name of a call as the table spells it, and its arguments. In `sets.contains(a, b)`, `sets` is no receiver.
pub(super) fn resolve(call: &CallExpr) -> (String, Vec<&IdedExpr>) {
    let Some(target) = call.target.as_deref() else {
        return (call.func_name.trim_start_matches('.').to_owned(), call.args.iter().collect());
    };
    if let Expr::Ident(namespace) = &target.expr {
        let name = format!("{namespace}.{}", call.func_name);
        if SIGNATURES.contains_key(name.as_str()) {
            return (name, call.args.iter().collect());
        }
    }
    (format!(".{}", call.func_name), std::iter::once(target).chain(&call.args).collect())
}

/// Whether a function or a method has this name.
pub(super) fn is_known(name: &str) -> bool {
    SIGNATURES.contains_key(name.trim_start_matches('.'))
        || SIGNATURES.contains_key(format!(".{}", name.trim_start_matches('.')).as_str())
}

/// The type of a call's result, if a signature fits its arguments.
pub(super) fn result<'a>(name: &str, arguments: &[Type<'a>]) -> Option<Type<'a>> {
    let candidates = SIGNATURES.get(name)?.iter().filter(|signature| signature.arguments.len() == arguments.len());
    let results = candidates.filter_map(|signature| {
        let mut bound = [Type::Open, Type::Open];
        let fits = signature.arguments.iter().zip(arguments).all(|(declared, given)| bind(declared, given, &mut bound));
        fits.then(|| substitute(&signature.result, &bound))
    });
    results.reduce(|one, other| match (&one, &other) {
        (Type::Simple(name), Type::Simple(other)) if name == other => one,
        _ => Type::Dynamic,
    })
}

/// Whether an argument fits. `bound` has the types that `A` and `B` stand for so far.
fn bind<'a>(declared: &Type<'a>, given: &Type<'a>, bound: &mut [Type<'a>; 2]) -> bool {
    match (declared, given) {
        (Type::Simple(name @ ("A" | "B")), _) => {
            let parameter = &mut bound[usize::from(*name == "B")];
            let Some(joined) = parameter.join(given) else { return false };
            *parameter = joined;
            true
        }
        (Type::List(declared) | Type::Optional(declared), Type::Dynamic) => bind(declared, given, bound),
        (Type::List(declared), Type::List(given)) | (Type::Optional(declared), Type::Optional(given)) => {
            bind(declared, given, bound)
        }
        (Type::Map(key, value), Type::Map(given_key, given_value)) => {
            bind(key, given_key, bound) && bind(value, given_value, bound)
        }
        _ => declared.join(given).is_some(),
    }
}

fn substitute<'a>(declared: &Type<'a>, bound: &[Type<'a>; 2]) -> Type<'a> {
    match declared {
        Type::Simple(name @ ("A" | "B")) => bound[usize::from(*name == "B")].clone(),
        Type::List(inner) => Type::List(substitute(inner, bound).into()),
        Type::Optional(inner) => substitute(inner, bound).optional(),
        Type::Map(key, value) => Type::map(substitute(key, bound), substitute(value, bound)),
        _ => declared.clone(),
    }
}
