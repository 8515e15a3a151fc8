//! The output of the parsers: items as they are written, in which an alias is only a reference.

use crate::error::OffsetError;

/// Maximum number of warnings. Locating each takes a pass over the content.
const MAX_WARNINGS: usize = 5;

/// Index of an [`Item`].
pub(crate) type ItemId = usize;

pub(crate) struct Item {
    /// Where it starts in the content.
    pub(crate) offset: usize,
    pub(crate) kind: Kind,
}

pub(crate) enum Kind {
    Text(String),
    /// A scalar without quotes, whose spelling decides its type.
    Literal(String),
    List(Vec<ItemId>),
    /// Keys and values in turn.
    Map(Vec<ItemId>),
    /// An alias inside the node that it refers to.
    Recursion,
}

/// A stack of finished items, which in the end holds the documents.
/// A collection takes its children from the top.
pub(crate) struct Tree {
    is_building: bool,
    pub(crate) items: Vec<Item>,
    pub(crate) stack: Vec<ItemId>,
    pub(crate) warnings: Vec<OffsetError>,
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self { is_building: true, items: Vec::new(), stack: Vec::new(), warnings: Vec::new() }
    }

    /// Returns a tree that stays empty, for a syntax check.
    pub(crate) fn discarding() -> Self {
        Self { is_building: false, ..Self::new() }
    }

    pub(crate) fn is_building(&self) -> bool {
        self.is_building
    }

    pub(crate) fn height(&self) -> usize {
        self.stack.len()
    }

    pub(crate) fn push(&mut self, offset: usize, kind: impl FnOnce() -> Kind) {
        if self.is_building {
            self.stack.push(self.items.len());
            self.items.push(Item { offset, kind: kind() });
        }
    }

    /// Records `warning`, if there is one.
    pub(crate) fn warn(&mut self, offset: usize, warning: Option<&'static str>) {
        if let Some(message) = warning.filter(|_| self.warnings.len() < MAX_WARNINGS) {
            self.warnings.push(OffsetError::new(offset, message));
        }
    }

    /// Replaces the items above `height` with a collection of them.
    pub(crate) fn collect(&mut self, height: usize, offset: usize, kind: fn(Vec<ItemId>) -> Kind) {
        let children = self.stack.drain(height..).collect();
        self.push(offset, || kind(children));
    }

    /// Makes the scalar on top text or a literal, whatever its quotes say.
    pub(crate) fn retag(&mut self, kind: fn(String) -> Kind) {
        if let Some(item) = self.stack.last().map(|id| &mut self.items[*id])
            && let Kind::Text(text) | Kind::Literal(text) = &mut item.kind
        {
            item.kind = kind(std::mem::take(text));
        }
    }
}
