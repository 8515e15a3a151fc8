//! YAML as Spring Boot reads it with SnakeYAML: a recursive-descent parser that builds nothing.
//!
//! SnakeYAML differs from YAML 1.2, and from libyaml, in what it accepts: tabs, escapes, the indentation of quoted and
//! bracketed values, names of anchors, `?` and `:` in brackets. No library predicts it in both directions.

mod node;
mod scanner;

use super::MAX_TRACKED_NAMES;
use super::error::{ParseResult, fail};
use node::Node;
use scanner::{Mark, Scanner, is_blank, is_break};
use std::collections::{HashMap, HashSet};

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

pub(super) fn check(text: &str) -> ParseResult {
    if let Some(offset) = text.find(|c| !is_printable(c)) {
        return fail(offset, "YAML does not allow this control character");
    }
    let mut scanner = Scanner::new(text);
    // Spring's decoder skips one byte order mark, and SnakeYAML another.
    let _ = scanner.eat('\u{feff}') && scanner.eat('\u{feff}');
    let anchors = HashMap::new();
    YamlParser { scanner, anchors, depth: 0, last_line: 0, is_merging: false, has_tag_directive: false }
        .stream()
}

fn is_printable(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{fffd}' | '\u{10000}'..)
}

/// The anchor and the tag of a node.
#[derive(Clone, Copy, Default)]
struct NodeProperties<'a> {
    anchor: Option<&'a str>,
    has_tag: bool,
}

impl NodeProperties<'_> {
    fn is_empty(self) -> bool {
        self.anchor.is_none() && !self.has_tag
    }
}

/// What precedes a node in a block.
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

struct YamlParser<'a> {
    scanner: Scanner<'a>,
    anchors: HashMap<&'a str, Node<'a>>,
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
    fn block_node(&mut self, indent: usize, after: BlockContext) -> ParseResult<Node<'a>> {
        let mut properties = NodeProperties::default();
        loop {
            let start = self.scanner.mark;
            let is_compact = matches!(after, BlockContext::Dash | BlockContext::ExplicitIndicator)
                && properties.is_empty();
            let may_open = self.starts_line() || is_compact;
            if !self.continues_block(indent, after) {
                return Ok(self.finish(properties, Node::Null));
            }
            if may_open && self.scanner.is_at("-") {
                self.nested(|parser| parser.block_sequence(start.column))?;
                return Ok(self.finish(properties, Node::Other));
            }
            if may_open && self.scanner.is_at("?") {
                self.nested(|parser| parser.block_mapping(start.column, None))?;
                return Ok(self.finish(properties, Node::Other));
            }
            // Properties on the line of a key belong to the key, and earlier ones to its mapping.
            let same_line = self.properties(true)?;
            if !same_line.is_empty() && self.starts_line() {
                properties = Self::combine(properties, same_line, start)?;
                continue;
            }
            let node = self.block_content(indent, same_line)?;
            if !self.scanner.is_at(":") || self.starts_line() {
                return Ok(self.finish(Self::combine(properties, same_line, start)?, node));
            }
            if !may_open || !self.is_at_colon_of(start) {
                return self
                    .fail("unexpected ':'; quote a value that contains ': ', or check the indentation");
            }
            let key = self.finish(same_line, node);
            self.nested(|parser| parser.block_mapping(start.column, Some((start, key))))?;
            return Ok(self.finish(properties, Node::Other));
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
    fn block_mapping(&mut self, column: usize, first: Option<(Mark, Node<'a>)>) -> ParseResult {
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
    fn explicit_entry(&mut self, keys: &mut HashSet<Node<'a>>, column: usize) -> ParseResult {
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
                Ok(Node::Null)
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
        keys: &mut HashSet<Node<'a>>,
        start: Mark,
        key: Node<'a>,
        value: impl FnOnce(&mut Self) -> ParseResult<Node<'a>>,
    ) -> ParseResult {
        let mut is_new =
            || if keys.len() < MAX_TRACKED_NAMES { keys.insert(key) } else { !keys.contains(&key) };
        if key.is_unique_key() && !self.is_merging && !is_new() {
            return fail(start.offset, "duplicate key");
        }
        let was_merging = self.is_merging;
        self.is_merging |= key == Node::Merge;
        let value = value(self)?;
        self.is_merging = was_merging;
        if key == Node::Merge && value != Node::Other && !was_merging {
            return fail(start.offset, "'<<' needs a mapping, such as *name");
        }
        Ok(())
    }

    /// Parses what follows the properties of a node in a block, unless that is a block collection.
    fn block_content(&mut self, indent: usize, properties: NodeProperties<'a>) -> ParseResult<Node<'a>> {
        match self.scanner.peek() {
            Some('|' | '>') => {
                self.scanner.block_scalar(indent)?;
                // It has consumed its last line break.
                self.last_line = 0;
                self.scanner.skip_to_token().map(|()| Node::Other)
            }
            _ if !properties.is_empty() && self.scanner.is_at(":") => Ok(Node::Null),
            _ => self.content(indent, false, properties),
        }
    }

    /// Parses an alias, a flow collection, or a scalar with or without quotes.
    fn content(
        &mut self,
        indent: usize,
        is_in_flow: bool,
        properties: NodeProperties<'a>,
    ) -> ParseResult<Node<'a>> {
        let start = self.scanner.mark;
        let node = match self.scanner.peek() {
            Some('[') => self.nested(|parser| parser.flow_collection(']')).map(|()| Node::Other)?,
            Some('{') => self.nested(|parser| parser.flow_collection('}')).map(|()| Node::Other)?,
            Some('"' | '\'') => Node::quoted(self.scanner.quoted_scalar()?),
            Some('*') if properties.is_empty() => {
                let name = self.anchor_name()?;
                let unknown =
                    || fail(start.offset, "no anchor has this name; quote a value that starts with '*'");
                let untracked = (self.anchors.len() >= MAX_TRACKED_NAMES).then_some(Node::Other);
                self.anchors.get(name).copied().or(untracked).map_or_else(unknown, Ok)?
            }
            Some('@') => return self.fail("quote a value that starts with '@'; only Maven replaces @name@"),
            _ if self.starts_plain_scalar(is_in_flow) => {
                let text = self.scanner.plain_scalar(indent, is_in_flow);
                self.last_line = start.line + text.matches(is_break).count();
                return self.scanner.skip_to_token().map(|()| Node::plain(text));
            }
            _ => return self.fail("expected a value; quote one that starts with this character"),
        };
        self.consume(0).map(|()| node)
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
        let (open, mut keys) = (self.scanner.mark, HashSet::new());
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

    fn flow_entry(&mut self, keys: &mut HashSet<Node<'a>>, close: char) -> ParseResult {
        let start = self.scanner.mark;
        let is_explicit = self.scanner.peek() == Some('?');
        if is_explicit {
            self.consume(1)?;
        }
        let key = self.flow_node(is_explicit)?;
        let has_value = self.scanner.peek() == Some(':') && (is_explicit || self.is_at_colon_of(start));
        let value = |parser: &mut Self| match has_value {
            true => parser.consume(1).and_then(|()| parser.flow_node(true)),
            false => Ok(Node::Null),
        };
        match close {
            '}' => self.entry(keys, start, key, value),
            // In a sequence, each pair is a mapping of its own.
            _ if has_value => self.entry(&mut HashSet::new(), start, key, value),
            _ => Ok(()),
        }
    }

    fn flow_node(&mut self, may_be_empty: bool) -> ParseResult<Node<'a>> {
        let properties = self.properties(false)?;
        let is_empty = matches!(self.scanner.peek(), Some(',' | ':' | ']' | '}'));
        let node = match is_empty && (may_be_empty || !properties.is_empty()) {
            true => Node::Null,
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
                    self.define_anchor(name, Node::Other);
                    properties.anchor = Some(name);
                }
                Some('!') if !properties.has_tag => properties.has_tag = self.tag().map(|()| true)?,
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
        if earlier.anchor.and(later.anchor).is_some() || (earlier.has_tag && later.has_tag) {
            return fail(start.offset, "a value can have only one anchor and one tag");
        }
        Ok(NodeProperties {
            anchor: earlier.anchor.or(later.anchor),
            has_tag: earlier.has_tag || later.has_tag,
        })
    }

    /// Applies the properties to a node that has been parsed.
    fn finish(&mut self, properties: NodeProperties<'a>, node: Node<'a>) -> Node<'a> {
        let node = if properties.has_tag { Node::Other } else { node };
        if let Some(name) = properties.anchor.filter(|_| node != Node::Other) {
            self.define_anchor(name, node);
        }
        node
    }

    fn define_anchor(&mut self, name: &'a str, node: Node<'a>) {
        if self.anchors.len() < MAX_TRACKED_NAMES || self.anchors.contains_key(name) {
            self.anchors.insert(name, node);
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

    fn tag(&mut self) -> ParseResult {
        let start = self.scanner.mark.offset;
        let tag = self.scanner.take_while(|c| !is_blank(c));
        let verbatim = || tag.strip_prefix("!<tag:yaml.org,2002:")?.strip_suffix('>');
        let is_standard =
            tag.strip_prefix("!!").or_else(verbatim).is_some_and(|name| STANDARD_TAGS.contains(&name));
        if tag == "!" || is_standard || self.has_tag_directive || self.is_merging {
            return Ok(());
        }
        fail(start, "Spring does not know this tag; quote a value that starts with '!'")
    }

    fn nested(&mut self, collection: impl FnOnce(&mut Self) -> ParseResult) -> ParseResult {
        if self.depth == MAX_OPEN_COLLECTIONS {
            return self.fail("Spring does not read more than 50 levels of nesting");
        }
        self.depth += 1;
        collection(self)?;
        self.depth -= 1;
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
