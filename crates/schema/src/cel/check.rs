//! Checks the names and types of an expression, and finds the fields that it reads.

use super::functions;
use super::program::{CompileError, names_type};
use super::signatures;
use super::types::Type;
use cel::IdedExpr;
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, LiteralValue, operators};
use std::collections::HashMap;

/// A local variable of a deeper type is not checked: chained macros could make its type grow with the expression.
const VARIABLE_DEPTH_MAX: usize = 8;
/// The prefixes of functions in extensions of CEL.
const NAMESPACES: [&str; 9] = ["base64", "cel", "format", "lists", "math", "optional", "regex", "sets", "strings"];

type Checked<'a> = Result<Type<'a>, CompileError>;

pub(super) struct Checker<'a> {
    globals: &'a [(&'a str, Type<'a>)],
    locals: Vec<(&'a str, Type<'a>)>,
    /// Each use of a global variable: its name, and those of the fields that are selected from it.
    pub(super) reads: Vec<Vec<String>>,
    /// The types of the nodes, by id.
    pub(super) types: HashMap<u64, Type<'a>>,
    /// The id of the node whose value the last of `reads` names.
    last_read: Option<u64>,
    /// Whether a list may mix types, as it may in the arguments of `format`.
    allows_mixing: bool,
}

impl<'a> Checker<'a> {
    pub(super) fn new(globals: &'a [(&'a str, Type<'a>)]) -> Self {
        Self {
            globals,
            locals: Vec::new(),
            reads: Vec::new(),
            types: HashMap::new(),
            last_read: None,
            allows_mixing: false,
        }
    }

    pub(super) fn check(&mut self, node: &'a IdedExpr) -> Checked<'a> {
        let found = self.infer(node)?;
        self.types.insert(node.id, found.clone());
        Ok(found)
    }

    fn infer(&mut self, node: &'a IdedExpr) -> Checked<'a> {
        match &node.expr {
            Expr::Literal(LiteralValue::Null) => Ok(Type::Simple("null")),
            Expr::Literal(LiteralValue::Boolean(_)) => Ok(Type::BOOL),
            Expr::Literal(LiteralValue::Bytes(_)) => Ok(Type::Simple("bytes")),
            Expr::Literal(LiteralValue::Double(_)) => Ok(Type::Simple("double")),
            Expr::Literal(LiteralValue::Int(_)) => Ok(Type::INT),
            Expr::Literal(LiteralValue::String(_)) => Ok(Type::STRING),
            Expr::Literal(LiteralValue::UInt(_)) => Ok(Type::Simple("uint")),
            Expr::Ident(name) => self.variable(node, name),
            Expr::Select(_) if names_type(node) => Ok(Type::Simple("type")),
            Expr::Select(select) => {
                let field = self.select(node, &select.operand, &select.field)?;
                Ok(if select.test { Type::BOOL } else { field })
            }
            Expr::Call(call) => self.call(node, call),
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
            Expr::List(list) => {
                let mut common = Type::Open;
                for (index, element) in list.elements.iter().enumerate() {
                    common = self.element(element, list.optional_indices.contains(&index), &common)?;
                }
                Ok(Type::List(common.into()))
            }
            Expr::Map(map) => {
                let mut key = Type::Open;
                let mut value = Type::Open;
                for entry in &map.entries {
                    let EntryExpr::MapEntry(entry) = &entry.expr else { return Err(CompileError::Construction) };
                    key = self.element(&entry.key, false, &key)?;
                    value = self.element(&entry.value, entry.optional, &value)?;
                }
                Ok(Type::map(key, value))
            }
            Expr::Struct(_) | Expr::Unspecified => Err(CompileError::Construction),
        }
    }

    fn variable(&mut self, node: &IdedExpr, name: &str) -> Checked<'a> {
        if let Some((_, local)) = self.locals.iter().rfind(|(own, _)| *own == name) {
            return Ok(if local.depth() > VARIABLE_DEPTH_MAX { Type::Open } else { local.clone() });
        }
        if let Some((own, global)) = self.globals.iter().find(|(own, _)| *own == name.trim_start_matches('.')) {
            self.reads.push(vec![(*own).to_owned()]);
            self.last_read = Some(node.id);
            return Ok(global.clone());
        }
        if names_type(node) { Ok(Type::Simple("type")) } else { Err(CompileError::Undeclared(name.to_owned())) }
    }

    fn select(&mut self, node: &IdedExpr, operand: &'a IdedExpr, name: &str) -> Checked<'a> {
        let outer = self.check(operand)?;
        if self.last_read == Some(operand.id)
            && let Some(path) = self.reads.last_mut()
        {
            path.push(name.to_owned());
            self.last_read = Some(node.id);
        }
        outer.field(name).ok_or_else(|| CompileError::UndefinedField(name.to_owned()))
    }

    /// Checks a part of a literal list or map. Returns the type that it has in common with the parts before it.
    fn element(&mut self, node: &'a IdedExpr, is_optional: bool, common: &Type<'a>) -> Checked<'a> {
        let mut own = self.check(node)?;
        if is_optional {
            own = signatures::result(".value", std::slice::from_ref(&own))
                .ok_or_else(|| CompileError::mismatch("an optional value", &own))?;
        }
        match common.join(&own) {
            Some(joined) => Ok(joined),
            None if self.allows_mixing => Ok(Type::Dynamic),
            None => Err(CompileError::mismatch(common, &own)),
        }
    }

    fn call(&mut self, node: &IdedExpr, call: &'a CallExpr) -> Checked<'a> {
        let (name, arguments) = signatures::resolve(call);
        if let (operators::OPT_SELECT, [operand, field]) = (name.as_str(), arguments.as_slice()) {
            let field = self.select(node, operand, literal_text(field).unwrap_or_default())?;
            return Ok(if matches!(field, Type::Optional(_)) { field } else { field.optional() });
        }
        if !signatures::is_known(&name) {
            if let Some(target) = &call.target {
                match self.check(target) {
                    Err(CompileError::Undeclared(prefix)) if NAMESPACES.contains(&prefix.as_str()) => {
                        return Err(CompileError::UnknownFunction(prefix + &name));
                    }
                    other => other?,
                };
            }
            return Err(CompileError::UnknownFunction(call.func_name.clone()));
        }
        let allowed_mixing = self.allows_mixing;
        self.allows_mixing |= name == ".format";
        let types = arguments.iter().map(|argument| self.check(argument)).collect::<Result<Vec<_>, _>>()?;
        self.allows_mixing = allowed_mixing;
        let texts: Vec<_> = arguments.iter().map(|argument| literal_text(argument)).collect();
        functions::check_literals(&name, &texts).map_err(|error| CompileError::Literal(error.into()))?;
        signatures::result(&name, &types).ok_or_else(|| CompileError::NoOverload {
            function: call.func_name.clone(),
            arguments: types.iter().map(Type::to_string).collect::<Vec<_>>().join(", "),
        })
    }

    fn comprehension(&mut self, comprehension: &'a ComprehensionExpr) -> Checked<'a> {
        let range = self.check(&comprehension.iter_range)?;
        let initial = self.check(&comprehension.accu_init)?;
        let (first, second) = match &range {
            Type::List(element) if comprehension.iter_var2.is_some() => (&Type::INT, element.as_ref()),
            Type::List(element) => (element.as_ref(), element.as_ref()),
            Type::Map(key, value) => (key.as_ref(), value.as_ref()),
            Type::Dynamic | Type::Open => (&range, &range),
            other => return Err(CompileError::mismatch("a list or a map", other)),
        };
        let outer = self.locals.len();
        self.locals.push((&comprehension.accu_var, initial));
        self.locals.push((&comprehension.iter_var, first.clone()));
        self.locals.extend(comprehension.iter_var2.as_deref().map(|name| (name, second.clone())));
        self.locals[outer].1 = self.check(&comprehension.loop_step)?;
        let result = self.check(&comprehension.result);
        self.locals.truncate(outer);
        result
    }
}

fn literal_text(node: &IdedExpr) -> Option<&str> {
    match &node.expr {
        Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
        _ => None,
    }
}
