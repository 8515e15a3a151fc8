//! XML as the JDK's parser reads it by default: well-formed, without namespaces.
//!
//! Declarations in a DOCTYPE are only searched for the names of entities, and no entity is
//! expanded or fetched.

use muster_spring::{MAX_TRACKED_NAMES, ParseResult, fail};
use std::collections::HashSet;

const PREDEFINED_ENTITIES: [&str; 5] = ["amp", "lt", "gt", "quot", "apos"];
const BARE_AMPERSAND: &str = "'&' starts a reference that ends with ';'; write &amp; for the character";

pub(super) fn check(text: &str) -> ParseResult {
    let mut parser =
        XmlParser { text, offset: 0, entities: HashSet::new(), has_unread_dtd: false, is_xml_1_1: false };
    if let Some(offset) = text.find(|c| !is_allowed(c)) {
        return fail(offset, "XML does not allow this control character");
    }
    parser.document()
}

struct XmlParser<'a> {
    text: &'a str,
    offset: usize,
    entities: HashSet<&'a str>,
    /// An external DTD or a parameter entity may declare more entities.
    has_unread_dtd: bool,
    is_xml_1_1: bool,
}

impl<'a> XmlParser<'a> {
    fn document(&mut self) -> ParseResult {
        self.eat("\u{feff}");
        self.declaration()?;
        self.skip_misc()?;
        if self.rest().starts_with("<!DOCTYPE") {
            self.doctype()?;
            self.skip_misc()?;
        }
        if !self.rest().starts_with('<') {
            return fail(self.offset, "expected the root element");
        }
        self.root()?;
        self.skip_misc()?;
        if self.rest().is_empty() {
            Ok(())
        } else {
            fail(self.offset, "only comments may follow the root element")
        }
    }

    fn declaration(&mut self) -> ParseResult {
        let start = self.offset;
        if !self.rest().strip_prefix("<?xml").is_some_and(|rest| rest.starts_with([' ', '\t', '\r', '\n'])) {
            return Ok(());
        }
        self.eat("<?xml");
        self.skip_spaces();
        let version = match self.attribute()? {
            ("version", version @ ("1.0" | "1.1")) => version,
            _ => return fail(start, "the XML declaration has to begin with version=\"1.0\""),
        };
        self.is_xml_1_1 = version == "1.1";
        self.attributes()?;
        self.expect("?>", "expected '?>' at the end of the XML declaration")
    }

    fn doctype(&mut self) -> ParseResult {
        let start = self.offset;
        let mut is_in_subset = false;
        self.eat("<!DOCTYPE");
        loop {
            self.skip_misc()?;
            if self.eat("<!ENTITY") {
                self.skip_spaces();
                let name = self.take_while(is_name_char);
                if self.entities.len() < MAX_TRACKED_NAMES {
                    self.entities.insert(name);
                } else {
                    self.has_unread_dtd = true;
                }
            }
            let at = self.offset;
            match self.next() {
                None => return fail(start, "the DOCTYPE is not closed"),
                Some('>') if !is_in_subset => return Ok(()),
                Some(bracket @ ('[' | ']')) => is_in_subset = bracket == '[',
                Some('%') => self.has_unread_dtd = true,
                Some(quote @ ('"' | '\'')) => {
                    self.has_unread_dtd |= !is_in_subset;
                    self.skip_past(if quote == '"' { "\"" } else { "'" }, at, "the quote is not closed")?;
                }
                Some(_) => {}
            }
        }
    }

    /// Parses the root element without recursion.
    fn root(&mut self) -> ParseResult {
        // Offsets of the names of the open elements.
        let mut open = Vec::from_iter(self.start_tag()?);
        while let Some(&name_at) = open.last() {
            self.character_data()?;
            let start = self.offset;
            if self.rest().is_empty() {
                return fail(name_at - 1, "this element is not closed");
            } else if self.eat("</") {
                if self.text[name_at..].split(|c| !is_name_char(c)).next() != Some(self.name()?) {
                    return fail(start, "this end tag does not match the element that is open");
                }
                self.skip_spaces();
                self.expect(">", "expected '>'")?;
                open.pop();
            } else if self.eat("<![CDATA[") {
                self.skip_past("]]>", start, "the CDATA section is not closed")?;
            } else if !self.comment_or_instruction()? {
                open.extend(self.start_tag()?);
            }
        }
        Ok(())
    }

    /// Returns the offset of the element's name, unless the tag closes itself.
    fn start_tag(&mut self) -> ParseResult<Option<usize>> {
        self.eat("<");
        let name_at = self.offset;
        self.name()?;
        self.attributes()?;
        if self.eat("/>") {
            return Ok(None);
        }
        self.expect(">", "expected '>', or a space and an attribute").map(|()| Some(name_at))
    }

    fn attributes(&mut self) -> ParseResult {
        let mut names = HashSet::new();
        while self.skip_spaces() && self.rest().starts_with(is_name_char) {
            let start = self.offset;
            let (name, _) = self.attribute()?;
            let is_new =
                if names.len() < MAX_TRACKED_NAMES { names.insert(name) } else { !names.contains(name) };
            if !is_new {
                return fail(start, "duplicate attribute");
            }
        }
        Ok(())
    }

    /// Returns the name and the raw value.
    fn attribute(&mut self) -> ParseResult<(&'a str, &'a str)> {
        let name = self.name()?;
        self.skip_spaces();
        self.expect("=", "expected '=' after the name of an attribute")?;
        self.skip_spaces();
        let start = self.offset;
        let Some(quote @ ('"' | '\'')) = self.next() else {
            return fail(start, "the value of an attribute needs quotes");
        };
        loop {
            let at = self.offset;
            match self.next() {
                None => return fail(start, "the quote is not closed"),
                Some('<') => return fail(at, "'<' in an attribute: close the quote, or write &lt;"),
                Some('&') => self.reference(at)?,
                Some(c) if c == quote => return Ok((name, &self.text[start + 1..at])),
                Some(_) => {}
            }
        }
    }

    fn character_data(&mut self) -> ParseResult {
        loop {
            self.take_while(|c| !matches!(c, '<' | '&' | ']'));
            let at = self.offset;
            if self.eat("]]>") {
                return fail(at, "']]>' outside a CDATA section; write ]]&gt;");
            } else if self.eat("&") {
                self.reference(at)?;
            } else if !self.eat("]") {
                return Ok(());
            }
        }
    }

    /// Parses what follows the `&` at `start`.
    fn reference(&mut self, start: usize) -> ParseResult {
        let radix = if self.eat("#x") { Some(16) } else { self.eat("#").then_some(10) };
        let name = self.take_while(is_name_char);
        if name.is_empty() || !self.eat(";") {
            return fail(start, BARE_AMPERSAND);
        }
        let Some(radix) = radix else {
            let is_declared = PREDEFINED_ENTITIES.contains(&name) || self.entities.contains(name);
            return if is_declared || self.has_unread_dtd {
                Ok(())
            } else {
                fail(start, "this entity is not declared")
            };
        };
        match u32::from_str_radix(name, radix).ok().and_then(char::from_u32) {
            Some(c) if is_allowed(c) || (self.is_xml_1_1 && c != '\0') => Ok(()),
            _ => fail(start, "XML does not allow the referenced character"),
        }
    }

    /// Skips spaces, comments and processing instructions.
    fn skip_misc(&mut self) -> ParseResult {
        while self.skip_spaces() || self.comment_or_instruction()? {}
        Ok(())
    }

    /// Skips a comment or processing instruction, and returns whether there was one.
    fn comment_or_instruction(&mut self) -> ParseResult<bool> {
        let start = self.offset;
        if self.eat("<!--") {
            self.skip_past("--", start, "the comment is not closed")?;
            self.expect(">", "a comment cannot contain '--'")?;
        } else if self.eat("<?") {
            if self.name()?.eq_ignore_ascii_case("xml") {
                return fail(start, "the XML declaration has to be at the very beginning, in lower case");
            }
            self.skip_past("?>", start, "the processing instruction is not closed")?;
        }
        Ok(self.offset > start)
    }

    fn name(&mut self) -> ParseResult<&'a str> {
        if !self.rest().starts_with(|c| is_name_char(c) && !matches!(c, '0'..='9' | '-' | '.')) {
            return fail(self.offset, "expected a name; write &lt; for the character '<'");
        }
        Ok(self.take_while(is_name_char))
    }

    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    fn next(&mut self) -> Option<char> {
        self.rest().chars().next().inspect(|c| self.offset += c.len_utf8())
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let exists = self.rest().starts_with(prefix);
        if exists {
            self.offset += prefix.len();
        }
        exists
    }

    fn expect(&mut self, prefix: &str, message: &'static str) -> ParseResult {
        if self.eat(prefix) { Ok(()) } else { fail(self.offset, message) }
    }

    fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let length = rest.find(|c| !predicate(c)).unwrap_or(rest.len());
        self.offset += length;
        &rest[..length]
    }

    /// Skips white space, and returns whether there was any.
    fn skip_spaces(&mut self) -> bool {
        let is_xml_1_1 = self.is_xml_1_1;
        let is_space =
            |c| matches!(c, ' ' | '\t' | '\r' | '\n') || (is_xml_1_1 && matches!(c, '\u{85}' | '\u{2028}'));
        !self.take_while(is_space).is_empty()
    }

    fn skip_past(&mut self, end: &str, start: usize, message: &'static str) -> ParseResult {
        let Some(length) = self.rest().find(end) else { return fail(start, message) };
        self.offset += length + end.len();
        Ok(())
    }
}

fn is_allowed(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Accepts more than the JDK outside ASCII, where its tables depend on the version of XML.
fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | ':' | '-' | '.') || !(c.is_ascii() || c.is_whitespace())
}
