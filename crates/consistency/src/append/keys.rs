//! The appends and reads of a history, by key. A transaction is known by its index among the operations.

use std::collections::BTreeMap;

use foldhash::HashMap;

use crate::entry::Kind;
use crate::micro_op::MicroOp;
use crate::reading::{History, Operation, Symbol};

#[derive(Default)]
pub(super) struct Key<'a> {
    pub(super) name: Symbol,
    /// The appends with any outcome. Those of one transaction are neighbours, in their order.
    pub(super) appends: Vec<Append<'a>>,
    /// The reads of acknowledged transactions, in the order of their beginnings.
    pub(super) reads: Vec<Read<'a>>,
    /// The longest list that was read. `None` if the reads are too damaged to give an order.
    pub(super) order: Option<&'a [Symbol]>,
    /// The index in `appends` of each value.
    indexes: HashMap<Symbol, usize>,
}

pub(super) struct Append<'a> {
    pub(super) transaction: usize,
    pub(super) operation: &'a Operation,
    pub(super) key: Symbol,
    pub(super) value: Symbol,
    /// Whether any read has the value.
    pub(super) is_seen: bool,
}

pub(super) struct Read<'a> {
    pub(super) transaction: usize,
    pub(super) operation: &'a Operation,
    pub(super) list: &'a [Symbol],
    /// How many values its transaction had appended to the key before.
    pub(super) own_appends: usize,
}

impl<'a> Key<'a> {
    pub(super) fn append_of(&self, value: Symbol) -> Option<&Append<'a>> {
        self.indexes.get(&value).map(|index| &self.appends[*index])
    }

    /// The append that the same transaction has made `offset` appends later to this key.
    pub(super) fn sibling(&self, append: &Append<'_>, offset: isize) -> Option<&Append<'a>> {
        let index = self.indexes[&append.value].checked_add_signed(offset)?;
        self.appends.get(index).filter(|other| other.transaction == append.transaction)
    }

    pub(super) fn appends_by(&self, transaction: usize) -> &[Append<'a>] {
        let start = self.appends.partition_point(|append| append.transaction < transaction);
        let end = self.appends.partition_point(|append| append.transaction <= transaction);
        &self.appends[start..end]
    }

    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &Append<'a>> {
        self.appends.iter().filter(|append| append.operation.outcome == Kind::Ok)
    }
}

pub(super) fn index(history: &History) -> Vec<Key<'_>> {
    let mut keys = BTreeMap::new();
    for (transaction, operation) in history.operations.iter().enumerate() {
        for micro_op in &operation.micro_ops {
            let name = micro_op.key();
            let key = keys.entry(name).or_insert_with(|| Key { name, ..Key::default() });
            match micro_op {
                MicroOp::Append { value, .. } => {
                    key.indexes.insert(*value, key.appends.len());
                    key.appends.push(Append { transaction, operation, key: name, value: *value, is_seen: false });
                }
                MicroOp::Read { list, .. } if operation.outcome == Kind::Ok => {
                    let own_appends = key.appends_by(transaction).len();
                    key.reads.push(Read { transaction, operation, list, own_appends });
                }
                MicroOp::Read { .. } => {}
            }
        }
    }
    for key in keys.values_mut() {
        key.reads.sort_by_key(|read| read.operation.began);
        for index in key.reads.iter().flat_map(|read| read.list).filter_map(|value| key.indexes.get(value)) {
            key.appends[*index].is_seen = true;
        }
    }
    keys.into_values().collect()
}
