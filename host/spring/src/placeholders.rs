//! Resolves `${name:default}` as an application does that has no other source of properties.

use crate::budget::Budget;
use crate::error::ContentSyntaxError;
use crate::name::Spelling;
use crate::node::{Node, Value};

/// Maximum number of placeholders within each other, in a name, a default or a value that they refer to.
const MAX_NESTING: usize = 32;
/// Maximum length of a value with its placeholders replaced.
const MAX_VALUE_BYTES: usize = 1 << 20;
/// The cost of a byte of replaced text in the budget of all profiles, so that they have at most 24 MiB.
const TEXT_WEIGHT: usize = 4;

type Result<T> = std::result::Result<T, ContentSyntaxError>;

/// Replaces the placeholders in all values. A value with one that stays open becomes [`Value::Unknown`].
pub(crate) fn resolve(root: &mut Node, budget: &mut Budget) -> Result<()> {
    let mut resolver = Resolver { root, budget, open: Vec::new(), line: 1, values: Vec::new() };
    resolver.visit(root)?;
    let mut values = resolver.values.into_iter();
    replace(root, &mut values);
    Ok(())
}

fn replace(node: &mut Node, values: &mut impl Iterator<Item = Value>) {
    match &mut node.value {
        Value::List(children) | Value::Map(children) | Value::Either(children) => {
            children.iter_mut().for_each(|child| replace(child, values));
        }
        Value::Text(text) if text.contains("${") => node.value = values.next().unwrap_or_default(),
        _ => {}
    }
}

struct Resolver<'a> {
    root: &'a Node,
    budget: &'a mut Budget,
    /// The nodes whose values are being resolved.
    open: Vec<&'a Node>,
    line: usize,
    /// The new values, in the order of the nodes.
    values: Vec<Value>,
}

/// Returns the position of the first `wanted` that is not within braces.
fn find_outside_braces(text: &str, wanted: u8) -> Option<usize> {
    let mut open = 0;
    text.bytes().position(|byte| {
        let is_found = open == 0 && byte == wanted;
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        is_found
    })
}

impl<'a> Resolver<'a> {
    fn visit(&mut self, node: &'a Node) -> Result<()> {
        match &node.value {
            Value::List(children) | Value::Map(children) | Value::Either(children) => {
                children.iter().try_for_each(|child| self.visit(child))?;
            }
            Value::Text(text) if text.contains("${") => {
                self.line = node.line;
                self.open = vec![node];
                let value = self.text(text, 0)?.map_or_else(|| Value::Unknown(text.clone()), Value::Text);
                self.values.push(value);
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the text with its placeholders replaced, or `None` if one stays open.
    fn text(&mut self, mut rest: &str, depth: usize) -> Result<Option<String>> {
        if depth > MAX_NESTING {
            return Err(ContentSyntaxError::at_line(self.line, "placeholders nest deeper than 32 levels"));
        }
        self.budget.spend(self.line, TEXT_WEIGHT * rest.len())?;
        let mut text = String::new();
        while let Some((before, after)) = rest.split_once("${")
            && let Some(end) = find_outside_braces(after, b'}')
        {
            // Whether a backslash escapes the placeholder depends on the version of Spring.
            let value =
                if before.ends_with('\\') { None } else { self.placeholder(&after[..end], depth + 1)? };
            let Some(value) = value else { return Ok(None) };
            text.extend([before, &value]);
            if text.len() > MAX_VALUE_BYTES {
                return Err(ContentSyntaxError::at_line(self.line, "placeholders expand to more than 1 MiB"));
            }
            rest = &after[end + 1..];
        }
        Ok(Some(text + rest))
    }

    fn placeholder(&mut self, body: &str, depth: usize) -> Result<Option<String>> {
        let (name, default) = body.split_at(find_outside_braces(body, b':').unwrap_or(body.len()));
        let Some(name) = self.text(name, depth)? else { return Ok(None) };
        match self.look_up(&name)? {
            // A key that refers to itself works only if the environment sets it.
            Some(node @ Node { value: Value::Text(text), .. })
                if !self.open.iter().any(|other| std::ptr::eq(*other, node)) =>
            {
                self.open.push(node);
                let value = self.text(text, depth);
                self.open.pop();
                value
            }
            _ => default.strip_prefix(':').map_or(Ok(None), |default| self.text(default, depth)),
        }
    }

    /// Finds a key by its exact spelling. A name in lower case with dashes also finds the other spellings.
    fn look_up(&mut self, name: &str) -> Result<Option<&'a Node>> {
        let Some(node) = self.root.find(name) else { return Ok(None) };
        let node = node.get("").unwrap_or(node);
        let values =
            if let Value::Either(values) = &node.value { values } else { std::slice::from_ref(node) };
        self.budget.spend_text(self.line, values.len())?;
        let is_relaxed =
            name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'[' | b']'));
        let spelling = Spelling::ROOT.join(name).hash;
        Ok(values.iter().find(|value| value.spelling == spelling).or(values.first().filter(|_| is_relaxed)))
    }
}
