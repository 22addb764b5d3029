//! Builds the tree of one document of YAML from the events of the parser. It expands aliases and merges maps as kubectl does, and
//! stops at the first value beyond a limit.

use std::collections::BTreeMap;

use schema::size::{DEPTH_MAX, Position};
use serde_saphyr::granit_parser::{ErrorKind, Event, Marker, Options, Parser, ScalarStyle, ScanError, Tag};

use super::allowance::{Allowance, Size, TooLarge};
use super::node::{Node, Place, Value};
use super::scalar;

/// The namespace of the tags that begin with `!!`.
const YAML_TAGS: &str = "tag:yaml.org,2002:";

/// The program whose reading of YAML is followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// kubectl, Helm and the Kubernetes API. `no` is a boolean, and `<<` overrides the fields before it.
    Kubectl,
    /// Kustomize, for resources and strategic merge patches. `no` is a string, and `<<` overrides no field.
    Kustomize,
}

/// Why a document cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("invalid YAML: {0}")]
    Syntax(String),
    /// The text is YAML, but has no form in JSON.
    #[error("{0}")]
    Value(String),
    #[error("values are nested too deeply: at most {DEPTH_MAX} levels are allowed")]
    TooDeep,
    #[error("the anchors (&NAME) or aliases (*NAME) of the document repeat too much text, {0}: divide the document")]
    Copies(TooLarge),
    #[error("the manifests have {0}: divide them among several commands")]
    TooLarge(#[from] TooLarge),
}

/// A problem and its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct YamlError {
    pub(super) place: Place,
    pub(super) problem: Problem,
}

impl From<ScanError> for YamlError {
    fn from(error: ScanError) -> Self {
        let is_too_deep = matches!(error.kind(), ErrorKind::RecursionLimitExceeded);
        let problem = if is_too_deep { Problem::TooDeep } else { Problem::Syntax(error.info()) };
        Self { place: place_of(error.marker()), problem }
    }
}

fn place_of(marker: &Marker) -> Place {
    Place { line: marker.line() as u64, column: marker.col() as u64 + 1 }
}

/// Reads one document. An empty one is null.
pub(super) fn read(text: &str, dialect: Dialect, allowance: &mut Allowance) -> Result<Node, YamlError> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut builder = Builder {
        dialect,
        allowance,
        anchored: Allowance::COPIES,
        aliased: Allowance::COPIES,
        anchors: BTreeMap::new(),
        open: Vec::new(),
        root: None,
    };
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event?;
        builder.on_event(event, place_of(&span.start))?;
    }
    Ok(builder.root.unwrap_or(Node { value: Value::Null, place: Place { line: 1, column: 1 } }))
}

struct Builder<'a> {
    dialect: Dialect,
    allowance: &'a mut Allowance,
    anchored: Allowance,
    aliased: Allowance,
    anchors: BTreeMap<usize, Node>,
    /// The lists and maps that have begun, the innermost last.
    open: Vec<Open>,
    root: Option<Node>,
}

/// A list or a map that has begun.
struct Open {
    place: Place,
    /// 0 if it has none.
    anchor: usize,
    content: Content,
}

enum Content {
    List(Vec<Node>),
    /// With the key whose value comes next.
    Map(Vec<Entry>, Option<Key>),
}

enum Key {
    Name(Node),
    /// `<<`
    Merge,
}

struct Entry {
    key: Node,
    value: Node,
    is_merged: bool,
}

impl Builder<'_> {
    fn on_event(&mut self, event: Event<'_>, mut place: Place) -> Result<(), YamlError> {
        let outcome = match event {
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                self.on_scalar(&value, style, tag.as_deref(), anchor_id, place)
            }
            Event::Alias { anchor_id, .. } => self.on_alias(anchor_id, place),
            Event::SequenceStart { anchor_id: anchor, .. } => {
                self.begin(Open { place, anchor, content: Content::List(Vec::new()) })
            }
            Event::MappingStart { anchor_id: anchor, .. } => {
                self.begin(Open { place, anchor, content: Content::Map(Vec::new(), None) })
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let open = self.open.pop().expect("invariant: each end has a beginning");
                place = open.place;
                self.end(open)
            }
            _ => Ok(()),
        };
        outcome.map_err(|problem| YamlError { place, problem })
    }

    /// Where the next node stands; `None` if it is a key.
    fn position(&self) -> Option<Position> {
        match self.open.last().map(|open| &open.content) {
            None | Some(Content::List(_)) => Some(Position::Element),
            Some(Content::Map(_, key)) => key.as_ref().map(|_| Position::Field),
        }
    }

    fn on_scalar(
        &mut self,
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
        anchor: usize,
        place: Place,
    ) -> Result<(), Problem> {
        let tag = tag.map(|tag| tag.suffix_in_namespace(YAML_TAGS).unwrap_or_default());
        let is_plain = tag.is_none() && matches!(style, ScalarStyle::Plain { .. });
        if text == "<<"
            && (is_plain || tag.as_deref() == Some("merge"))
            && let Some(Open { content: Content::Map(_, key @ None), .. }) = self.open.last_mut()
        {
            *key = Some(Key::Merge);
            return Ok(());
        }
        let value = match tag {
            Some(tag) => scalar::tagged(text, &tag, self.dialect).map_err(Problem::Value)?,
            None if is_plain => scalar::plain(text, self.dialect),
            None => Value::Text(text.to_owned()),
        };
        let node = Node { value, place };
        self.allowance.take(self.position().map_or(Size::text(text), |position| node.size(position)))?;
        self.add(node, anchor)
    }

    fn on_alias(&mut self, anchor: usize, place: Place) -> Result<(), Problem> {
        let node = self.anchors.get(&anchor);
        let node = node.ok_or_else(|| Problem::Syntax("the alias is inside of its own anchor".to_owned()))?;
        let size = node.size(self.position().unwrap_or(Position::Field));
        self.allowance.take(size)?;
        self.aliased.take(size).map_err(Problem::Copies)?;
        if self.open.len() + node.levels() > DEPTH_MAX {
            return Err(Problem::TooDeep);
        }
        self.add(Node { value: node.value.clone(), place }, 0)
    }

    fn begin(&mut self, open: Open) -> Result<(), Problem> {
        if self.open.len() >= DEPTH_MAX {
            return Err(Problem::TooDeep);
        }
        self.open.push(open);
        Ok(self.allowance.take(Size::VALUE)?)
    }

    fn end(&mut self, open: Open) -> Result<(), Problem> {
        let value = match open.content {
            Content::List(mut items) => {
                items.shrink_to_fit();
                Value::List(items)
            }
            Content::Map(mut entries, _) => {
                entries.shrink_to_fit();
                let values = self.position().unwrap_or(Position::Field).map_values(entries.is_empty());
                self.allowance.take(Size::values(values - 1))?;
                Value::Map(without_overridden(entries, self.dialect))
            }
        };
        self.add(Node { value, place: open.place }, open.anchor)
    }

    /// Puts a finished node into the list or the map around it.
    fn add(&mut self, node: Node, anchor: usize) -> Result<(), Problem> {
        if anchor != 0 {
            self.anchored.take(node.size(Position::Field)).map_err(Problem::Copies)?;
            self.anchors.insert(anchor, node.clone());
        }
        if self.position().is_some() && matches!(node.value, Value::Float(number) if !number.is_finite()) {
            return Err(Problem::Value(".inf and .nan are no numbers in JSON: write a text in quotes".to_owned()));
        }
        match self.open.last_mut().map(|open| &mut open.content) {
            None if node.is_null() => {}
            None if self.root.is_some() => return Err(Problem::Syntax("another document begins here".to_owned())),
            None => self.root = Some(node),
            Some(Content::List(items)) => items.push(node),
            Some(Content::Map(entries, pending)) => match pending.take() {
                None => *pending = Some(Key::Name(name_of(&node)?)),
                Some(Key::Name(key)) => entries.push(Entry { key, value: node, is_merged: false }),
                Some(Key::Merge) => {
                    let merged = merged_entries(node)?;
                    // Nested merges move an entry once for each level, so it counts again.
                    self.allowance.take(Size::values(merged.len()))?;
                    entries.extend(merged);
                }
            },
        }
        Ok(())
    }
}

/// A key as a string.
fn name_of(key: &Node) -> Result<Node, Problem> {
    let refusal = || Problem::Value(format!("the name of a field must be a string, not {}", key.describe()));
    Ok(Node { value: Value::Text(scalar::name(&key.value).ok_or_else(refusal)?), place: key.place })
}

/// The entries of the value of `<<`. Those of the first map of a list come last, because they take precedence.
fn merged_entries(node: Node) -> Result<Vec<Entry>, Problem> {
    let maps = if let Value::List(maps) = node.value { maps } else { vec![node] };
    let mut merged = Vec::new();
    for map in maps.into_iter().rev() {
        let Value::Map(entries) = map.value else {
            return Err(Problem::Value("`<<` needs a map, or a list of maps".to_owned()));
        };
        merged.extend(entries.into_iter().map(|(key, value)| Entry { key, value, is_merged: true }));
    }
    Ok(merged)
}

/// Of two entries with the same name, the later one counts if one of them is merged. Otherwise both stay, for the reader to report.
fn without_overridden(mut entries: Vec<Entry>, dialect: Dialect) -> Vec<(Node, Node)> {
    if entries.iter().any(|entry| entry.is_merged) {
        if dialect == Dialect::Kustomize {
            entries.sort_by_key(|entry| !entry.is_merged);
        }
        let mut later = BTreeMap::new();
        entries.reverse();
        entries.retain(|entry| match later.insert(entry.key.as_key(), entry.is_merged) {
            Some(is_later_merged) => !is_later_merged && !entry.is_merged,
            None => true,
        });
        entries.reverse();
    }
    entries.into_iter().map(|entry| (entry.key, entry.value)).collect()
}
