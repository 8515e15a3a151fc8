//! YAML as Spring Boot reads it with SnakeYAML: a recursive-descent parser.
//!
//! SnakeYAML differs from YAML 1.2, and from libyaml, in what it accepts: tabs, escapes, the indentation of
//! quoted and bracketed values, names of anchors, `?` and `:` in brackets. No library predicts it in both
//! directions.

mod scanner;
mod summary;
mod text;

use crate::MAX_TRACKED_NAMES;
use crate::error::{ParseResult, fail};
use crate::pitfalls;
use crate::tree::{ItemId, Kind, Tree};
use scanner::{Mark, Scanner, is_blank, is_break};
use std::collections::{HashMap, HashSet};
use summary::Summary;

/// SnakeYAML's default `nestingDepthLimit`, plus the root. It also bounds the recursion here.
const MAX_OPEN_COLLECTIONS: usize = 51;
/// Characters from the start of a key to its colon, unless the key follows `?`. Source: YAML 1.1.
const MAX_KEY_COLUMNS: usize = 1024;
/// The types that Spring can construct, as in `!!str`.
const STANDARD_TAGS: [&str; 13] = [
    "null",
    "bool",
    "int",
    "float",
    "binary",
    "timestamp",
    "omap",
    "pairs",
    "set",
    "str",
    "seq",
    "map",
    "merge",
];

const MISPLACED: &str = "unexpected text; check the indentation, and the quotes of the value before it";

pub(crate) fn parse(text: &str, tree: &mut Tree) -> ParseResult {
    if let Some(offset) = text.find(|c| !is_printable(c)) {
        return fail(offset, "YAML does not allow this control character");
    }
    let mut scanner = Scanner::new(text);
    // Spring's decoder skips one byte order mark, and SnakeYAML another.
    let _ = scanner.eat('\u{feff}') && scanner.eat('\u{feff}');
    let anchors = HashMap::new();
    YamlParser { scanner, tree, anchors, depth: 0, last_line: 0, is_merging: false, has_tag_directive: false }
        .stream()
}

fn is_printable(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{fffd}' | '\u{10000}'..)
}

/// The anchor and the tag of a node.
#[derive(Clone, Copy, Default)]
struct NodeProperties<'a> {
    anchor: Option<&'a str>,
    tag: Option<&'a str>,
}

impl NodeProperties<'_> {
    fn is_empty(self) -> bool {
        self.anchor.is_none() && self.tag.is_none()
    }
}

/// The syntax that precedes a node in a block.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockContext {
    /// `---`
    DocumentStart,
    /// `key:`
    Key,
    /// `-`, which a collection may follow on the same line
    Dash,
    /// `?`, or the `:` that belongs to it, which a collection may follow on the same line
    ExplicitIndicator,
}

/// Each function that returns a [`Summary`] also pushes that node onto the tree.
struct YamlParser<'a> {
    scanner: Scanner<'a>,
    tree: &'a mut Tree,
    /// An anchor has no item until its node is complete.
    anchors: HashMap<&'a str, (Summary<'a>, Option<ItemId>)>,
    /// Number of open collections.
    depth: usize,
    /// The line on which the previous token ended.
    last_line: usize,
    /// In the value of `<<`, where SnakeYAML does not look for duplicate keys.
    is_merging: bool,
    has_tag_directive: bool,
}

impl<'a> YamlParser<'a> {
    fn stream(&mut self) -> ParseResult {
        self.scanner.skip_to_token()?;
        if !self.scanner.is_at_document_end() {
            self.block_node(0, BlockContext::DocumentStart)?;
        }
        loop {
            while self.scanner.is_at_marker("...") {
                self.consume(3)?;
            }
            while self.scanner.is_at_directive() {
                self.has_tag_directive |= self.scanner.take_while(|c| !is_break(c)).starts_with("%TAG");
                self.scanner.skip_to_token()?;
            }
            if self.scanner.peek().is_none() {
                return Ok(());
            }
            if !self.scanner.is_at_marker("---") {
                return self.fail(MISPLACED);
            }
            self.consume(3)?;
            self.anchors = HashMap::new();
            self.block_node(0, BlockContext::DocumentStart)?;
        }
    }

    /// Parses a node of the block collection at column `indent`.
    fn block_node(&mut self, indent: usize, after: BlockContext) -> ParseResult<Summary<'a>> {
        let mut properties = NodeProperties::default();
        let first = self.scanner.mark;
        loop {
            let start = self.scanner.mark;
            let height = self.tree.height();
            let is_compact = matches!(after, BlockContext::Dash | BlockContext::ExplicitIndicator)
                && properties.is_empty();
            let may_open = self.starts_line() || is_compact;
            if !self.continues_block(indent, after) {
                self.warn_of_empty_anchor(first, properties);
                let node = self.empty();
                return Ok(self.finish(properties, node));
            }
            if may_open && self.scanner.is_at("-") {
                self.nested(start, height, Kind::List, |parser| parser.block_sequence(start.column))?;
                return Ok(self.finish(properties, Summary::Other));
            }
            if may_open && self.scanner.is_at("?") {
                self.nested(start, height, Kind::Map, |parser| parser.block_mapping(start.column, None))?;
                return Ok(self.finish(properties, Summary::Other));
            }
            // Properties on the line of a key belong to the key, and earlier ones to its mapping.
            let same_line = self.properties(true)?;
            if !same_line.is_empty() && self.starts_line() {
                properties = Self::combine(properties, same_line, start)?;
                continue;
            }
            let rest = self.scanner.rest();
            let node = self.block_content(indent, same_line)?;
            if !self.scanner.is_at(":") || self.starts_line() {
                // An item such as `- host:8080` is usual.
                if may_open && after != BlockContext::Dash {
                    self.tree.warn(start.offset, pitfalls::in_block_value(rest));
                }
                return Ok(self.finish(Self::combine(properties, same_line, start)?, node));
            }
            if !may_open || !self.is_at_colon_of(start) {
                return self
                    .fail("unexpected ':'; quote a value that contains ': ', or check the indentation");
            }
            let key = self.finish(same_line, node);
            self.nested(start, height, Kind::Map, |parser| {
                parser.block_mapping(start.column, Some((start, key)))
            })?;
            return Ok(self.finish(properties, Summary::Other));
        }
    }

    /// Returns whether the next token still belongs to a node of the block collection at column `indent`.
    fn continues_block(&self, indent: usize, after: BlockContext) -> bool {
        let column = self.scanner.mark.column;
        let needs_no_indentation = matches!(self.scanner.peek(), Some('|' | '>'))
            || (after != BlockContext::Dash && self.scanner.is_at("-"));
        !self.scanner.is_at_document_end() && (column > indent || (column == indent && needs_no_indentation))
    }

    fn block_sequence(&mut self, column: usize) -> ParseResult {
        while self.is_at_entry(column)? && self.scanner.is_at("-") {
            self.consume(1)?;
            self.block_node(column, BlockContext::Dash)?;
        }
        Ok(())
    }

    /// Parses a mapping. `first` is its first key, if that had to be parsed to recognise the mapping.
    fn block_mapping(&mut self, column: usize, first: Option<(Mark, Summary<'a>)>) -> ParseResult {
        let mut keys = HashSet::new();
        let value =
            |parser: &mut Self| parser.consume(1).and_then(|()| parser.block_node(column, BlockContext::Key));
        if let Some((start, key)) = first {
            self.entry(&mut keys, start, key, value)?;
        } else {
            self.explicit_entry(&mut keys, column)?;
        }
        while self.is_at_entry(column)? {
            let start = self.scanner.mark;
            if self.scanner.is_at("?") {
                self.explicit_entry(&mut keys, column)?;
                continue;
            }
            if self.scanner.is_at("-") {
                return self.fail("a list entry among keys; check the indentation");
            }
            let properties = self.properties(true)?;
            let key = self.block_content(column, properties)?;
            if !self.scanner.is_at(":") || !self.is_at_colon_of(start) {
                return fail(start.offset, "expected a key, followed by ':' and a space");
            }
            let key = self.finish(properties, key);
            self.entry(&mut keys, start, key, value)?;
        }
        Ok(())
    }

    /// Parses `? key` and its optional `: value`.
    fn explicit_entry(&mut self, keys: &mut HashSet<Summary<'a>>, column: usize) -> ParseResult {
        let start = self.scanner.mark;
        self.consume(1)?;
        let key = self.block_node(column, BlockContext::ExplicitIndicator)?;
        self.entry(keys, start, key, |parser| {
            if parser.scanner.mark.column == column && parser.starts_line() && parser.scanner.is_at(":") {
                parser.consume(1)?;
                parser.block_node(column, BlockContext::ExplicitIndicator)
            } else if parser.continues_block(column, BlockContext::Dash) {
                // SnakeYAML takes a scalar for the value even without the colon.
                parser.block_content(column, NodeProperties::default())
            } else {
                Ok(parser.empty())
            }
        })
    }

    /// Returns whether the block collection at `column` has another entry.
    fn is_at_entry(&self, column: usize) -> ParseResult<bool> {
        if self.scanner.is_at_document_end() || self.scanner.mark.column < column {
            return Ok(false);
        }
        if self.scanner.mark.column > column { self.fail(MISPLACED) } else { Ok(true) }
    }

    /// Checks the key of a mapping's entry, and parses its value.
    fn entry(
        &mut self,
        keys: &mut HashSet<Summary<'a>>,
        start: Mark,
        key: Summary<'a>,
        value: impl FnOnce(&mut Self) -> ParseResult<Summary<'a>>,
    ) -> ParseResult {
        let mut is_new =
            || if keys.len() < MAX_TRACKED_NAMES { keys.insert(key) } else { !keys.contains(&key) };
        if key.is_unique_key() && !self.is_merging && !is_new() {
            return fail(start.offset, "duplicate key");
        }
        let was_merging = self.is_merging;
        self.is_merging |= key == Summary::Merge;
        let value = value(self)?;
        self.is_merging = was_merging;
        if key == Summary::Merge && value != Summary::Other && !was_merging {
            return fail(start.offset, "'<<' needs a mapping, such as *name");
        }
        Ok(())
    }

    /// Parses what follows the properties of a node in a block, unless that is a block collection.
    fn block_content(&mut self, indent: usize, properties: NodeProperties<'a>) -> ParseResult<Summary<'a>> {
        match self.scanner.peek() {
            Some('|' | '>') => {
                let offset = self.scanner.mark.offset;
                let scalar = self.scanner.block_scalar(indent)?;
                self.tree.push(offset, || Kind::Text(text::block(scalar)));
                // It has consumed its last line break.
                self.last_line = 0;
                self.scanner.skip_to_token().map(|()| Summary::Other)
            }
            _ if !properties.is_empty() && self.scanner.is_at(":") => Ok(self.empty()),
            _ => self.content(indent, false, properties),
        }
    }

    /// Parses an alias, a flow collection, or a scalar with or without quotes.
    fn content(
        &mut self,
        indent: usize,
        is_in_flow: bool,
        properties: NodeProperties<'a>,
    ) -> ParseResult<Summary<'a>> {
        let start = self.scanner.mark;
        let height = self.tree.height();
        let node = match self.scanner.peek() {
            Some(open @ ('[' | '{')) => {
                let (kind, close): (fn(_) -> _, _) =
                    if open == '[' { (Kind::List, ']') } else { (Kind::Map, '}') };
                self.nested(start, height, kind, |parser| parser.flow_collection(close))?;
                Summary::Other
            }
            Some('"' | '\'') => {
                let raw = self.scanner.quoted_scalar()?;
                self.tree.push(start.offset, || Kind::Text(text::quoted(raw)));
                Summary::quoted(raw)
            }
            Some('*') if properties.is_empty() => self.alias()?,
            Some('@') => return self.fail("quote a value that starts with '@'; only Maven replaces @name@"),
            _ if self.starts_plain_scalar(is_in_flow) => {
                let raw = self.scanner.plain_scalar(indent, is_in_flow);
                self.tree.warn(start.offset, pitfalls::in_plain_scalar(raw));
                self.tree.push(start.offset, || Kind::Literal(text::fold(raw, None)));
                self.last_line = start.line + raw.matches(is_break).count();
                self.scanner.skip_to_token()?;
                if properties.tag.is_none() {
                    self.tree.warn(start.offset, pitfalls::in_untagged_scalar(raw, self.scanner.is_at(":")));
                }
                return Ok(Summary::plain(raw));
            }
            _ => return self.fail("expected a value; quote one that starts with this character"),
        };
        self.consume(0).map(|()| node)
    }

    /// `password: &Abc123` is an anchor without a value.
    fn warn_of_empty_anchor(&mut self, start: Mark, properties: NodeProperties<'a>) {
        let is_bare = properties.anchor.is_some() && properties.tag.is_none();
        self.tree.warn(start.offset, is_bare.then_some(pitfalls::EMPTY_ANCHOR));
    }

    fn empty(&mut self) -> Summary<'a> {
        self.tree.push(self.scanner.mark.offset, || Kind::Literal(String::new()));
        Summary::Null
    }

    fn alias(&mut self) -> ParseResult<Summary<'a>> {
        let offset = self.scanner.mark.offset;
        let name = self.anchor_name()?;
        let untracked = (!self.has_room_for_anchor()).then_some((Summary::Other, None));
        let Some((node, item)) = self.anchors.get(name).copied().or(untracked) else {
            return fail(offset, "no anchor has this name; quote a value that starts with '*'");
        };
        match item {
            Some(item) => self.tree.stack.push(item),
            None => self.tree.push(offset, || Kind::Recursion),
        }
        Ok(node)
    }

    fn starts_plain_scalar(&self, is_in_flow: bool) -> bool {
        match self.scanner.peek() {
            _ if self.scanner.is_at_document_end() => false,
            Some('-') => !self.scanner.is_at("-"),
            Some('?' | ':') => !is_in_flow && !self.scanner.is_at("?") && !self.scanner.is_at(":"),
            c => c.is_some_and(|c| !",[]{}&*!|>%@`".contains(c)),
        }
    }

    /// Parses `[…]` or `{…}`, whose lines need no indentation.
    fn flow_collection(&mut self, close: char) -> ParseResult {
        let open = self.scanner.mark;
        let mut keys = HashSet::new();
        self.consume(1)?;
        while !self.scanner.eat(close) {
            if self.scanner.is_at_document_end() {
                return fail(open.offset, "the bracket is not closed");
            }
            self.flow_entry(&mut keys, close)?;
            match self.scanner.peek() {
                Some(',') => self.consume(1)?,
                Some(c) if c != close && !self.scanner.is_at_document_end() => {
                    return self.fail(
                        "expected ',' or the closing bracket; in brackets, quote values with any of ,?[]{}",
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn flow_entry(&mut self, keys: &mut HashSet<Summary<'a>>, close: char) -> ParseResult {
        let start = self.scanner.mark;
        let height = self.tree.height();
        let is_explicit = self.scanner.peek() == Some('?');
        if is_explicit {
            self.consume(1)?;
        }
        let key = self.flow_node(is_explicit)?;
        let has_value = self.scanner.peek() == Some(':') && (is_explicit || self.is_at_colon_of(start));
        let value = |parser: &mut Self| match has_value {
            true => parser.consume(1).and_then(|()| parser.flow_node(true)),
            false => Ok(parser.empty()),
        };
        match close {
            '}' => self.entry(keys, start, key, value),
            // In a sequence, each pair is a mapping of its own.
            _ if has_value || is_explicit => {
                self.entry(&mut HashSet::new(), start, key, value)?;
                self.tree.collect(height, start.offset, Kind::Map);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn flow_node(&mut self, may_be_empty: bool) -> ParseResult<Summary<'a>> {
        let start = self.scanner.mark;
        let properties = self.properties(false)?;
        let is_empty = matches!(self.scanner.peek(), Some(',' | ':' | ']' | '}'));
        if is_empty {
            self.warn_of_empty_anchor(start, properties);
        }
        let node = match is_empty && (may_be_empty || !properties.is_empty()) {
            true => self.empty(),
            false => self.content(0, true, properties)?,
        };
        Ok(self.finish(properties, node))
    }

    /// Parses an anchor and a tag, in either order.
    fn properties(&mut self, is_one_line: bool) -> ParseResult<NodeProperties<'a>> {
        let mut properties = NodeProperties::default();
        while properties.is_empty() || !(is_one_line && self.starts_line()) {
            match self.scanner.peek() {
                Some('&') if properties.anchor.is_none() => {
                    let name = self.anchor_name()?;
                    // The node may refer to itself.
                    self.define_anchor(name, Summary::Other, None);
                    properties.anchor = Some(name);
                }
                Some('!') if properties.tag.is_none() => properties.tag = Some(self.tag()?),
                _ => break,
            }
            self.consume(0)?;
        }
        Ok(properties)
    }

    fn combine(
        earlier: NodeProperties<'a>,
        later: NodeProperties<'a>,
        start: Mark,
    ) -> ParseResult<NodeProperties<'a>> {
        if earlier.anchor.and(later.anchor).is_some() || earlier.tag.and(later.tag).is_some() {
            return fail(start.offset, "a value can have only one anchor and one tag");
        }
        Ok(NodeProperties { anchor: earlier.anchor.or(later.anchor), tag: earlier.tag.or(later.tag) })
    }

    /// Applies the properties to a node that has been parsed.
    fn finish(&mut self, properties: NodeProperties<'a>, node: Summary<'a>) -> Summary<'a> {
        match properties.tag {
            Some("str") => self.tree.retag(Kind::Text),
            Some("!" | "null" | "bool" | "int" | "float" | "merge") => self.tree.retag(Kind::Literal),
            _ => {}
        }
        let node = if properties.tag.is_some() { Summary::Other } else { node };
        // An anchor within the node may have taken over the name.
        if let Some(name) = properties.anchor
            && self.anchors.get(name).is_none_or(|anchor| *anchor == (Summary::Other, None))
        {
            self.define_anchor(name, node, self.tree.stack.last().copied());
        }
        node
    }

    fn has_room_for_anchor(&self) -> bool {
        self.anchors.len() < MAX_TRACKED_NAMES || self.tree.is_building()
    }

    fn define_anchor(&mut self, name: &'a str, node: Summary<'a>, item: Option<ItemId>) {
        if self.has_room_for_anchor() || self.anchors.contains_key(name) {
            self.anchors.insert(name, (node, item));
        }
    }

    /// Parses `&name` or `*name`.
    fn anchor_name(&mut self) -> ParseResult<&'a str> {
        let start = self.scanner.mark.offset;
        self.scanner.advance();
        let name = self.scanner.take_while(|c| !is_blank(c) && !":,[]{}/.*&".contains(c));
        if name.is_empty() || self.scanner.peek().is_some_and(|c| "[{/.*&".contains(c)) {
            return fail(start, "not the name of an anchor; quote a value that starts with '*' or '&'");
        }
        Ok(name)
    }

    /// Parses a tag, and returns it without the prefix of the standard ones.
    fn tag(&mut self) -> ParseResult<&'a str> {
        let start = self.scanner.mark.offset;
        let tag = self.scanner.take_while(|c| !is_blank(c));
        let verbatim = || tag.strip_prefix("!<tag:yaml.org,2002:")?.strip_suffix('>');
        let standard = tag.strip_prefix("!!").or_else(verbatim).filter(|name| STANDARD_TAGS.contains(name));
        if tag == "!" || standard.is_some() || self.has_tag_directive || self.is_merging {
            return Ok(standard.unwrap_or(tag));
        }
        fail(start, "Spring does not know this tag; quote a value that starts with '!'")
    }

    /// Parses a collection at `start`, whose children are on the tree above `height`.
    fn nested(
        &mut self,
        start: Mark,
        height: usize,
        kind: fn(Vec<ItemId>) -> Kind,
        collection: impl FnOnce(&mut Self) -> ParseResult,
    ) -> ParseResult {
        if self.depth == MAX_OPEN_COLLECTIONS {
            return self.fail("Spring does not read more than 50 levels of nesting");
        }
        self.depth += 1;
        collection(self)?;
        self.depth -= 1;
        self.tree.collect(height, start.offset, kind);
        Ok(())
    }

    /// Consumes the last `characters` of a token, and skips to the next one.
    fn consume(&mut self, characters: usize) -> ParseResult {
        for _ in 0..characters {
            self.scanner.advance();
        }
        self.last_line = self.scanner.mark.line;
        self.scanner.skip_to_token()
    }

    /// Returns whether the next token is the first on its line, or there is none.
    fn starts_line(&self) -> bool {
        self.scanner.mark.line > self.last_line || self.scanner.peek().is_none()
    }

    /// Returns whether the next colon is close enough to `start` for the text in between to be a key.
    fn is_at_colon_of(&self, start: Mark) -> bool {
        let at = self.scanner.mark;
        at.line == start.line && at.column - start.column <= MAX_KEY_COLUMNS
    }

    fn fail<T>(&self, message: &'static str) -> ParseResult<T> {
        fail(self.scanner.mark.offset, message)
    }
}
