//! Compiles and runs expressions.

use super::check::Checker;
use super::estimate::{Estimator, Sizes};
use super::types::Type;
use super::{cost, rewrite};
use cel::common::ast::Expr;
use cel::common::value::Val;
use cel::{Context, Env, ExecutionError, IdedExpr, extensions};
use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

const SOURCE_BYTES_MAX: usize = 16 << 10;
/// The most bytes in all expressions of an object. One that is repeated counts a quarter, because it is not parsed again.
const TOTAL_BYTES_MAX: usize = 128 << 10;
/// How deeply brackets may be nested, and how many operators or methods may be chained.
const NESTING_MAX: u16 = 48;
/// Without optimization, the parser and the interpreter take far more stack than a thread of a server has.
const STACK_BYTES: usize = 64 << 20;

pub(super) static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib();
    for extend in [extensions::strings, extensions::network, extensions::two_var_comprehensions, rewrite::declare] {
        extend(&mut env).expect("invariant: no function is declared twice");
    }
    Arc::new(env)
});

/// Parsing is slow. The definitions of an operator repeat their rules, and conditions are compiled for every write.
static CACHE: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct Cache {
    by_source: HashMap<String, Result<Arc<Parsed>, CompileError>>,
    source_bytes: usize,
}

#[derive(Debug)]
struct Parsed {
    original: IdedExpr,
    rewritten: IdedExpr,
    steps: usize,
}

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CompileError {
    /// Such an expression is skipped with a warning, because Kubernetes may have the function.
    #[error("the function {0:.100} is not supported")]
    UnknownFunction(String),
    /// Such an expression is skipped with a warning, too.
    #[error("the variable {0} is not supported")]
    UnsupportedVariable(String),
    #[error("an expression may have at most {SOURCE_BYTES_MAX} bytes")]
    TooLong,
    #[error("all expressions together may have at most {TOTAL_BYTES_MAX} bytes")]
    TooMany,
    #[error("{0:.300}")]
    Syntax(String),
    #[error("undeclared reference to '{0:.100}'")]
    Undeclared(String),
    #[error("undefined field '{0:.100}'")]
    UndefinedField(String),
    #[error("no matching overload for '{function}' with the arguments ({arguments:.200})")]
    NoOverload { function: String, arguments: String },
    #[error("expected {expected}, found {found}")]
    Mismatch { expected: String, found: String },
    #[error("an expression cannot construct an object")]
    Construction,
    #[error(transparent)]
    Literal(RunError),
}

impl CompileError {
    pub(super) fn mismatch(expected: impl Display, found: &Type<'_>) -> Self {
        Self::Mismatch { expected: expected.to_string(), found: found.to_string() }
    }

    /// Whether the expression may be valid in Kubernetes, and only gets a warning.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(self, Self::UnknownFunction(_) | Self::UnsupportedVariable(_))
    }
}

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RunError {
    #[error("cost limit exceeded ({} steps for an expression, {} for a write)", cost::EXPRESSION_MAX, cost::WRITE_MAX)]
    TooCostly,
    #[error("no such key: {0:.100}")]
    NoSuchKey(Arc<String>),
    #[error("{:.300}", .0.to_string())]
    Other(Box<ExecutionError>),
}

impl From<ExecutionError> for RunError {
    fn from(error: ExecutionError) -> Self {
        match error {
            ExecutionError::Interrupted => Self::TooCostly,
            ExecutionError::NoSuchKey(key) => Self::NoSuchKey(key),
            other => Self::Other(other.into()),
        }
    }
}

/// Runs work on a thread with a large stack and fresh [counters](cost). Expressions must be compiled and run within it. Returns `None`
/// if the thread cannot start, or panics.
pub(crate) fn isolated<T: Send>(work: impl FnOnce() -> T + Send) -> Option<T> {
    let builder = std::thread::Builder::new().name("cel".to_owned()).stack_size(STACK_BYTES);
    std::thread::scope(|scope| builder.spawn_scoped(scope, work).ok()?.join().ok())
}

/// Compiles the expressions of one object.
#[derive(Default)]
pub(crate) struct Compiler {
    seen: HashSet<String>,
    source_bytes: usize,
}

impl Compiler {
    pub(crate) fn compile(
        &mut self,
        source: &str,
        variables: &[(&str, Type<'_>)],
        expected: &Type<'_>,
    ) -> Result<Program, CompileError> {
        if source.len() > SOURCE_BYTES_MAX {
            return Err(CompileError::TooLong);
        }
        self.source_bytes += if self.seen.contains(source) { source.len().div_ceil(4) } else { source.len() };
        if self.source_bytes > TOTAL_BYTES_MAX {
            return Err(CompileError::TooMany);
        }
        let parsed = parse_cached(source)?;
        self.seen.insert(source.to_owned());
        let mut checker = Checker::new(variables);
        let found = checker.check(&parsed.original)?;
        if matches!(found, Type::Dynamic) || found.join(expected).is_none() {
            return Err(CompileError::mismatch(expected, &found));
        }
        let mut reads = checker.reads;
        reads.sort();
        reads.dedup();
        Ok(Program { parsed: Arc::clone(&parsed), reads })
    }
}

fn parse_cached(source: &str) -> Result<Arc<Parsed>, CompileError> {
    let lock = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(parsed) = lock().by_source.get(source) {
        return parsed.clone();
    }
    let parsed = parse(source).map(Arc::new);
    let mut cache = lock();
    if cache.source_bytes > TOTAL_BYTES_MAX {
        *cache = Cache::default();
    }
    cache.source_bytes += source.len();
    cache.by_source.insert(source.to_owned(), parsed.clone());
    parsed
}

fn parse(source: &str) -> Result<Parsed, CompileError> {
    let original = ENV.parser().max_recursion_depth(NESTING_MAX).parse(source).map_err(|errors| {
        let first = errors.errors.first().map(|error| format!("{}:{}: {}", error.pos.0, error.pos.1, error.msg));
        CompileError::Syntax(first.unwrap_or_default())
    })?;
    let mut rewritten = original.clone();
    let steps = rewrite::rewrite(&mut rewritten);
    Ok(Parsed { original, rewritten, steps })
}

/// Whether a node is the name of a type, such as `int` or `google.protobuf.Duration`.
pub(super) fn names_type(node: &IdedExpr) -> bool {
    dotted_name(node, 2).is_some_and(|name| ENV.types().find_type(&name).is_some())
}

fn dotted_name(node: &IdedExpr, dots_max: usize) -> Option<String> {
    match &node.expr {
        Expr::Ident(name) => Some(name.clone()),
        Expr::Select(select) if !select.test => {
            Some(dotted_name(&select.operand, dots_max.checked_sub(1)?)? + "." + &select.field)
        }
        _ => None,
    }
}

/// An expression whose types have been checked.
#[derive(Debug)]
pub(crate) struct Program {
    parsed: Arc<Parsed>,
    /// The paths of the values that it reads. Each begins with a variable.
    pub(super) reads: Vec<Vec<String>>,
}

impl Program {
    pub(crate) fn uses(&self, variable: &str) -> bool {
        self.reads.iter().any(|path| path[0] == variable)
    }

    /// The cost of one evaluation as Kubernetes estimates it. `variables` are those of the compilation, and `schema` is that of `self`.
    pub(crate) fn estimate(
        &self,
        variables: &[(&str, Type<'_>)],
        schema: &serde_json::Value,
        sizes: &mut Sizes,
    ) -> u64 {
        let mut checker = Checker::new(variables);
        checker.check(&self.parsed.original).expect("invariant: the expression compiled with these variables");
        let is_resource =
            variables.iter().any(|variable| matches!(variable, ("self", Type::Object { is_resource: true, .. })));
        Estimator::new(&checker.types, schema, is_resource, sizes).cost(&self.parsed.original)
    }

    pub(super) fn run<'a>(
        &self,
        variables: impl IntoIterator<Item = (&'a str, &'a dyn Val)>,
    ) -> Result<cel::Value, RunError> {
        let result = cost::limited(|| {
            cost::spend(cost::ELEMENT + self.parsed.steps)?;
            let mut context = Context::with_env(Arc::clone(&ENV));
            for (name, value) in variables {
                cost::spend_on_copy(value)?;
                context.add_variable_as_val(name, value.clone_as_boxed());
            }
            context.resolve(&self.parsed.rewritten)
        });
        Ok(result?)
    }
}
