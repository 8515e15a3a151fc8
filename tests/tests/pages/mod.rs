//! Runs the commands on a Markdown page as a reader would type them. `tests/README.md` describes the markup.

#![allow(dead_code, reason = "each test program uses a part of this module")]

pub(crate) mod output;
mod session;

use output::Comparison;
pub(crate) use session::Session;
use session::Step;
use std::path::{Path, PathBuf};

/// The directory of the Chinese pages. Their code blocks are copies, so they are not run.
pub(crate) const TRANSLATIONS: &str = "host/docs/zh-CN";

/// Precedes a `text` block that is not the output of the commands before it.
const ILLUSTRATION: &str = "<!-- illustration -->";

/// A fenced code block, or the commands of a `<!-- run: … -->` comment.
pub(crate) struct Block {
    /// The number of the session and its setup, unless the block precedes all sessions.
    pub(crate) session: Option<(usize, String)>,
    pub(crate) language: String,
    pub(crate) text: String,
    is_hidden: bool,
    /// Whether it follows [`ILLUSTRATION`].
    is_illustration: bool,
}

impl Block {
    /// Returns whether the block is a part of its session's script.
    pub(crate) fn is_run(&self) -> bool {
        self.language == "sh" && self.session.is_some()
    }
}

/// Returns the root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("the repository")
}

/// Returns the repository's toolchain, which has the WebAssembly target. The default elsewhere may differ.
pub(crate) fn toolchain() -> String {
    let text = std::fs::read_to_string(root().join("rust-toolchain.toml")).expect("rust-toolchain.toml");
    let line = text.lines().find_map(|line| line.trim().strip_prefix("channel")).expect("a channel");
    line.split('"').nth(1).expect("a quoted channel").to_owned()
}

/// Returns the pages in `directory` and below it. All paths of pages are relative to the repository.
pub(crate) fn pages_in(directory: &str) -> Vec<String> {
    let mut pages = Vec::new();
    for entry in std::fs::read_dir(root().join(directory)).expect("a directory") {
        let entry = entry.expect("an entry");
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            pages.extend(pages_in(&path));
        } else if entry.path().extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages.sort();
    pages
}

/// Returns the README and all pages of the manual, except for [`TRANSLATIONS`].
pub(crate) fn all_pages() -> Vec<String> {
    let mut pages = [vec!["README.md".to_owned()], pages_in("host/docs"), pages_in("sdk/docs")].concat();
    pages.retain(|page| !page.starts_with(TRANSLATIONS));
    pages
}

/// Returns the code blocks of a page in order, including those in lists and quotes.
pub(crate) fn blocks(page: &str) -> Vec<Block> {
    parse(page).into_iter().filter(|block| !block.is_hidden).collect()
}

/// Returns the code blocks and the hidden commands of a page, in order.
fn parse(page: &str) -> Vec<Block> {
    let text = std::fs::read_to_string(root().join(page)).expect("the page is readable");
    let mut blocks = Vec::new();
    let mut session = None;
    let mut is_illustration = false;
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        let content = line.trim_start_matches([' ', '>']);
        let indent = &line[..line.len() - content.len()];
        let language = content.trim_start_matches(['`', '~']);
        let fence = &content[..content.len() - language.len()];
        if let Some(setup) = content.strip_prefix("<!-- test: ").and_then(|rest| rest.strip_suffix(" -->")) {
            session = Some((number, setup.to_owned()));
        } else if content == ILLUSTRATION {
            is_illustration = true;
        } else if let Some(rest) = content.strip_prefix("<!-- run: ") {
            assert!(session.is_some(), "{page}: no `test` marker precedes {line}");
            let text = format!("{}\n", rest.strip_suffix(" -->").expect("a `run` comment has one line"));
            blocks.push(Block {
                session: session.clone(),
                language: "sh".to_owned(),
                text,
                is_hidden: true,
                is_illustration: false,
            });
        } else if fence.len() >= 3 {
            let body = lines.by_ref().map(|(_, line)| line.strip_prefix(indent).unwrap_or(line));
            let text = body.take_while(|line| *line != fence).flat_map(|line| [line, "\n"]).collect();
            blocks.push(Block {
                session: session.clone(),
                language: language.to_owned(),
                text,
                is_hidden: false,
                is_illustration: std::mem::take(&mut is_illustration),
            });
        }
    }
    blocks
}

/// Returns the sessions of a page that have commands.
pub(crate) fn sessions(page: &str) -> Vec<Session> {
    let session = |blocks: &[Block]| {
        let (_, setup) = blocks[0].session.clone()?;
        let steps = steps(blocks);
        (!steps.is_empty()).then(|| Session {
            page: page.to_owned(),
            setup,
            steps,
            comparison: Comparison::Excerpt,
        })
    };
    parse(page).chunk_by(|a, b| a.session == b.session).filter_map(session).collect()
}

/// Pairs the command blocks of a session with the `text` blocks that follow them.
fn steps(blocks: &[Block]) -> Vec<Step> {
    let step = |(index, block): (usize, &Block)| {
        let next = blocks[index + 1..].iter().find(|next| !next.is_hidden);
        let shown = next.filter(|next| !block.is_hidden && next.language == "text" && !next.is_illustration);
        Step { commands: block.text.clone(), shown: shown.map(|next| next.text.clone()) }
    };
    blocks.iter().enumerate().filter(|(_, block)| block.is_run()).map(step).collect()
}

/// Runs the sessions of a page that need no other test program, and returns their output. Panics if one fails.
pub(crate) fn run_page(page: &str) -> String {
    let mut sessions = sessions(page);
    sessions.retain(Session::is_self_contained);
    assert!(!sessions.is_empty(), "{page} has no commands to run");
    sessions.iter().map(Session::run).collect()
}
