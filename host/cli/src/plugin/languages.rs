//! Project templates for languages other than Rust.
//!
//! Health checks are embedded copies of `examples/probes` with the name substituted, so authors get exactly
//! what the tests build. Lookups and filters share those build files; their sources and traces are in
//! `sdk/templates/script`.

use super::embedded::{self, File, files};
use muster_core::plugin::PluginKind;

/// Template files for one language.
#[derive(Debug)]
pub(super) struct Template {
    /// Display name.
    pub(super) title: &'static str,
    /// Identifier used in the names of the examples.
    word: &'static str,
    /// Tools that must be installed.
    pub(super) needs: &'static str,
    /// Build files of the example.
    build: &'static [File],
    /// README of the example.
    readme: &'static str,
    /// Whether the build needs `tool/`.
    tool: bool,
    /// Health check source and manifest.
    probe: &'static [File],
    lookup: &'static [File],
    filter: &'static [File],
    /// Why push filters are not supported, if they are not.
    no_filter: Option<&'static str>,
    /// `[limits]` section for lookup and filter manifests.
    limits: &'static str,
    /// Whether components import their whole world, used or not.
    imports_all: bool,
}

/// Language-independent template data for one plugin kind.
struct Kind {
    /// Noun used in file names and prose.
    word: &'static str,
    world: &'static str,
    /// Name of the world in generated bindings.
    snake: &'static str,
    /// Interface exported in addition to `about`.
    interface: &'static str,
    /// The only function of that interface.
    function: &'static str,
    /// Description for the README.
    does: &'static str,
    /// Traces that serve as the project's tests.
    traces: &'static [File],
    /// The Rust template of the same kind.
    rust: &'static embedded::Template,
    fuzz: &'static str,
}

const COMMON: File = ("common", include_str!("../../../../examples/probes/common"));
const TOOL: &[File] = files!("examples/probes":
    "tool/Cargo.lock",
    "tool/Cargo.toml",
    "tool/src/main.rs",
);
/// The WIT version that the examples target. Every later host supports it.
const WIT: &[File] = files!("wit/since_v0.1.0":
    "about.wit",
    "candidates.wit",
    "checker.wit",
    "dial.wit",
    "fetch.wit",
    "files.wit",
    "filter.wit",
    "host.wit",
    "lookup.wit",
    "types.wit",
    "worlds.wit",
);
/// The lookup world without the `files` import, which these manifests do not grant.
const URL_LOOKUP: File =
    ("wit/url-lookup.wit", include_str!("../../../../sdk/templates/script/url-lookup.wit"));
const EXAMPLES: &str = include_str!("../../../../examples/probes/README.md");
const README: &str = include_str!("../../../../sdk/templates/script/README.md");
const IGNORE: &str = include_str!("../../../../sdk/templates/script/gitignore");

const PROBE: Kind = Kind {
    word: "probe",
    world: "health-check",
    snake: "health_check",
    interface: "checker",
    function: "check",
    does: EXAMPLES,
    traces: files!("examples/probes":
        "traces/good-answer-in-pieces.trace",
        "traces/no-answer.trace",
        "traces/other-answer.trace",
        "traces/own-settings.trace",
        "traces/refused.trace",
    ),
    rust: &embedded::HEALTH_CHECK,
    fuzz: "`muster plugin fuzz . traces/good-answer-in-pieces.trace` runs a thousand mutations of the responses.\n",
};
const LOOKUP: Kind = Kind {
    word: "lookup",
    world: "member-lookup",
    snake: "member_lookup",
    interface: "lookup",
    function: "find",
    does: include_str!("../../../../sdk/templates/script/member-lookup.md"),
    traces: files!("sdk/templates/script/member-lookup":
        "traces/a-list.trace",
        "traces/an-empty-list.trace",
        "traces/an-error-page.trace",
        "traces/the-same-list.trace",
    ),
    rust: &embedded::MEMBER_LOOKUP,
    fuzz: "",
};
const FILTER: Kind = Kind {
    word: "filter",
    world: "push-filter",
    snake: "push_filter",
    interface: "filter",
    function: "select",
    does: include_str!("../../../../sdk/templates/script/push-filter.md"),
    traces: files!("sdk/templates/script/push-filter":
        "traces/a-zone-without-instances.trace",
        "traces/its-own-zone.trace",
        "traces/none-healthy-there.trace",
        "traces/without-a-zone.trace",
    ),
    rust: &embedded::PUSH_FILTER,
    fuzz: "",
};

pub(super) const C: Template = Template {
    title: "C",
    word: "c",
    needs: "clang and lld 14 or later, and cargo",
    build: files!("examples/probes/c": "build", "libc.c", "libc/stdlib.h", "libc/string.h"),
    readme: include_str!("../../../../examples/probes/c/README.md"),
    tool: true,
    probe: files!("examples/probes/c": "plugin.toml", "probe.c"),
    lookup: files!("sdk/templates/script/c": "lookup.c"),
    filter: files!("sdk/templates/script/c": "filter.c"),
    no_filter: None,
    limits: "",
    imports_all: false,
};
pub(super) const GO: Template = Template {
    title: "Go",
    word: "go",
    needs: "Go (it downloads the required version) and cargo",
    build: files!("examples/probes/go": "build", "go.mod"),
    readme: include_str!("../../../../examples/probes/go/README.md"),
    tool: true,
    probe: files!("examples/probes/go":
        "export_muster_plugin_about/about.go",
        "export_muster_plugin_checker/checker.go",
        "plugin.toml",
    ),
    lookup: files!("sdk/templates/script/go/member-lookup":
        "export_muster_plugin_about/about.go",
        "export_muster_plugin_lookup/lookup.go",
    ),
    filter: files!("sdk/templates/script/go/push-filter":
        "export_muster_plugin_about/about.go",
        "export_muster_plugin_filter/filter.go",
    ),
    no_filter: None,
    limits: "\n[limits]\nmemory = \"64MiB\" # every instance has its own runtime and garbage collector\n",
    imports_all: false,
};
pub(super) const JAVASCRIPT: Template = Template {
    title: "JavaScript",
    word: "javascript",
    needs: "Node.js 18 or later with npm",
    build: files!("examples/probes/javascript": "build", "last_words.js", "package-lock.json", "package.json"),
    readme: include_str!("../../../../examples/probes/javascript/README.md"),
    tool: false,
    probe: files!("examples/probes/javascript": "plugin.toml", "probe.js"),
    lookup: files!("sdk/templates/script/javascript": "lookup.js"),
    filter: &[],
    no_filter: Some(
        "componentize-qjs does not release borrowed resources (seen with 0.4.5 and 0.5.0), so every call traps",
    ),
    limits: "",
    imports_all: true,
};
pub(super) const PYTHON: Template = Template {
    title: "Python",
    word: "python",
    needs: "Python 3.10 or later with venv",
    build: files!("examples/probes/python": "build", "last_words.py", "requirements.txt"),
    readme: include_str!("../../../../examples/probes/python/README.md"),
    tool: false,
    probe: files!("examples/probes/python": "plugin.toml", "probe.py"),
    lookup: files!("sdk/templates/script/python": "lookup.py"),
    filter: files!("sdk/templates/script/python": "filter.py"),
    no_filter: None,
    limits: "\n[limits]\nmemory = \"96MiB\" # every instance has its own interpreter\n",
    imports_all: true,
};

impl Kind {
    const fn of(kind: PluginKind) -> &'static Self {
        match kind {
            PluginKind::HealthCheck => &PROBE,
            PluginKind::MemberLookup => &LOOKUP,
            PluginKind::PushFilter => &FILTER,
        }
    }
}

impl Template {
    /// Returns why this language does not support `kind`, if it does not.
    pub(super) fn lacks(&self, kind: PluginKind) -> Option<String> {
        let why = self.no_filter.filter(|_| kind == PluginKind::PushFilter)?;
        Some(format!("push filters are not supported in {} yet: {why}; choose another --lang", self.title))
    }

    /// Returns the relative path and content of every file of the project `name`.
    pub(super) fn project(&self, name: &str, kind: PluginKind) -> Vec<(String, String)> {
        let of = Kind::of(kind);
        let kept = |(path, text): &File| ((*path).to_owned(), (*text).to_owned());
        let filled = |(path, text): &File| ((*path).to_owned(), self.filled(text, name));
        let mut all: Vec<_> = self.source(kind).iter().chain(of.traces).map(filled).collect();
        let built = |(path, text): &File| ((*path).to_owned(), self.filled(&self.told(text, of), name));
        all.extend(self.build.iter().map(built));
        if kind != PluginKind::HealthCheck {
            let manifest = of.rust.manifest.to_owned() + self.limits;
            all.push(("plugin.toml".into(), self.filled(&manifest, name)));
        }
        all.push(kept(&COMMON));
        all.push(("README.md".into(), self.readme(name, of)));
        all.push((".gitignore".into(), IGNORE.to_owned()));
        all.extend(WIT.iter().map(|(path, text)| (format!("wit/{path}"), (*text).to_owned())));
        if kind == PluginKind::PushFilter {
            all.push(kept(&embedded::INSTANCES));
        }
        if self.has_own_world(of) {
            all.push(kept(&URL_LOOKUP));
        }
        if self.tool {
            all.extend(TOOL.iter().map(kept));
        }
        all
    }

    const fn source(&self, kind: PluginKind) -> &'static [File] {
        match kind {
            PluginKind::HealthCheck => self.probe,
            PluginKind::MemberLookup => self.lookup,
            PluginKind::PushFilter => self.filter,
        }
    }

    /// Substitutes the project's name into an example file and makes its paths self-contained.
    fn filled(&self, text: &str, name: &str) -> String {
        text.replace("{{name}}", name)
            .replace(&format!("LINE-{}", self.word.to_ascii_uppercase()), name)
            .replace(&format!("line-{}.", self.word), &format!("{name}."))
            .replace("\"LINE\"", &format!("\"{name}\""))
            // Verdict codes.
            .replace("\"line.", &format!("\"{name}."))
            .replace("`line.", &format!("`{name}."))
            .replace("/../common\"", "/common\"")
            .replace("../README.md", "README.md")
            .replace("wit/since_v0.1.0", "wit")
    }

    fn has_own_world(&self, of: &Kind) -> bool {
        self.imports_all && of.world == LOOKUP.world
    }

    /// Rewrites text about the health check example for another plugin kind.
    fn told(&self, text: &str, of: &Kind) -> String {
        let world = if self.has_own_world(of) { "url-lookup" } else { of.world };
        text.replace(PROBE.world, world)
            .replace(PROBE.snake, of.snake)
            .replace(PROBE.interface, of.interface)
            .replace(&format!("\"{}\"", PROBE.function), &format!("\"{}\"", of.function))
            .replace(PROBE.word, of.word)
    }

    fn readme(&self, name: &str, of: &Kind) -> String {
        let tool = if self.tool {
            "`tool/` wraps the required parts of `wit-bindgen` and `wasm-tools`; it is compiled once, in about a minute.\n"
        } else {
            ""
        };
        let readme = README
            .replace("{{title}}", self.title)
            .replace("{{kind}}", of.world)
            .replace("{{needs}}", self.needs)
            .replace("{{run}}", &of.rust.run.replace("dist/{{name}}.wasm", "."))
            .replace("{{does}}\n", between(of.does, "## What the probe does\n", "\n## "))
            .replace("{{how}}\n", &self.told(between(self.readme, "What `build` runs", "\n## "), of))
            .replace("{{fuzz}}\n", of.fuzz)
            .replace("{{tool}}\n", tool);
        self.filled(&readme, name)
    }
}

/// Returns the text from `start` up to `end`, or to the end of `text`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let Some(from) = text.find(start).and_then(|at| text.get(at..)) else { return text };
    from.get(start.len()..)
        .and_then(|rest| rest.find(end))
        .and_then(|at| from.get(..start.len() + at))
        .unwrap_or(from)
}

#[cfg(test)]
mod tests {
    use super::super::embedded::tests::on_disk;
    use super::*;
    use muster_wasm::{Manifest, Trace};
    use std::collections::BTreeSet;
    use std::path::Path;

    const LANGUAGES: [&Template; 4] = [&C, &GO, &JAVASCRIPT, &PYTHON];
    const KINDS: [PluginKind; 3] =
        [PluginKind::HealthCheck, PluginKind::MemberLookup, PluginKind::PushFilter];

    fn text<'a>(project: &'a [(String, String)], path: &str) -> &'a str {
        project.iter().find(|(found, _)| found == path).map(|(_, text)| text.as_str()).unwrap()
    }

    /// Returns a project for every supported language and kind.
    fn projects() -> impl Iterator<Item = (&'static Template, PluginKind, Vec<(String, String)>)> {
        let of = |kind| LANGUAGES.map(|language| (language, kind));
        let all = KINDS.into_iter().flat_map(of).filter(|(language, kind)| language.lacks(*kind).is_none());
        all.map(|(language, kind)| (language, kind, language.project("redis-role", kind)))
    }

    #[test]
    fn no_file_of_the_examples_the_templates_and_the_interfaces_is_missing() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let compare = |folder: &str, embedded: &[&[File]], besides: &[&str]| {
            let folder = root.join(folder);
            let mut found = BTreeSet::new();
            on_disk(&folder, &folder, &mut found);
            // Ignore build artifacts.
            found.retain(|path| !path.contains("__pycache__") && !path.starts_with("target/"));
            let embedded = embedded.iter().flat_map(|files| files.iter().map(|(path, _)| *path));
            let embedded: BTreeSet<_> = embedded.chain(besides.iter().copied()).map(str::to_owned).collect();
            assert_eq!(embedded, found, "{}", folder.display());
        };
        for language in LANGUAGES {
            let probe = format!("examples/probes/{}", language.word);
            compare(&probe, &[language.build, language.probe], &["README.md"]);
            if language.word != GO.word {
                let others = format!("sdk/templates/script/{}", language.word);
                compare(&others, &[language.lookup, language.filter], &[]);
            }
        }
        compare("sdk/templates/script/go/member-lookup", &[GO.lookup], &[]);
        compare("sdk/templates/script/go/push-filter", &[GO.filter], &[]);
        compare("sdk/templates/script/member-lookup", &[LOOKUP.traces], &[]);
        compare("sdk/templates/script/push-filter", &[FILTER.traces], &[]);
        let below = |folder: &str, files: &'static [File]| -> Vec<File> {
            files.iter().map(|(path, text)| (path.strip_prefix(folder).unwrap(), *text)).collect()
        };
        compare("examples/probes/tool", &[&below("tool/", TOOL)], &[]);
        compare("examples/probes/traces", &[&below("traces/", PROBE.traces)], &[]);
        compare("wit/since_v0.1.0", &[WIT], &[]);
    }

    #[test]
    fn a_project_has_its_own_name_and_kind_everywhere_and_needs_nothing_above_it() {
        for (language, kind, project) in projects() {
            let own = format!("line-{}", language.word);
            let mut others =
                vec!["LINE-", "\"LINE\"", "\"line.", "`line.", &own, "../../", "/../", "since_v", "{{name}}"];
            if kind != PluginKind::HealthCheck {
                others.extend(["health-check", "health_check", "checker", "probe"]);
            }
            let is_own =
                |path: &str| path != "common" && !path.starts_with("wit/") && !path.starts_with("tool/");
            for (path, text) in project.iter().filter(|(path, _)| is_own(path)) {
                for left in &others {
                    assert!(!text.contains(left), "{} {kind:?}: {path} has {left}", language.title);
                }
            }
            let manifest = Manifest::parse(text(&project, "plugin.toml")).unwrap();
            assert_eq!((manifest.plugin.name.as_str(), manifest.plugin.kind), ("redis-role", kind));
            let named = |(path, text): &&(String, String)| {
                !path.ends_with(".trace") && text.contains("\"redis-role\"")
            };
            assert!(project.iter().filter(named).count() >= 2, "{}: manifest and source", language.title);
        }
    }

    #[test]
    fn all_but_one_can_be_made() {
        assert_eq!(projects().count(), 11);
        let why = JAVASCRIPT.lacks(PluginKind::PushFilter).unwrap();
        assert!(why.starts_with("push filters are not supported in JavaScript yet"), "{why}");
    }

    #[test]
    fn a_project_says_what_it_does_and_how_it_is_built() {
        for (language, kind, project) in projects() {
            let readme = text(&project, "README.md");
            let does = match kind {
                PluginKind::HealthCheck => "`redis-role.mismatch`",
                PluginKind::MemberLookup => "| `interval` | `5000` |",
                PluginKind::PushFilter => "| `key` | `zone` |",
            };
            let world = format!("A {} plugin for Muster in {}.", kind.world(), language.title);
            for part in [does, &world, "What `build` runs", "plugin.toml", "muster plugin check ."] {
                assert!(readme.contains(part), "{}: {part} is missing in {readme}", language.title);
            }
            assert!(!readme.contains("{{") && !readme.contains("](../"), "{readme}");
            assert_eq!(readme.contains("`tool/`"), language.tool, "{}", language.title);
            assert_eq!(project.iter().any(|(path, _)| path == "tool/Cargo.toml"), language.tool);
        }
    }

    #[test]
    fn the_traces_are_scripts_of_this_kind_of_plugin() {
        for (_, kind, project) in projects() {
            for (path, text) in project.iter().filter(|(path, _)| path.ends_with(".trace")) {
                let trace = Trace::parse(text).unwrap();
                assert!(trace.head.scripted, "{path}");
                assert_eq!((trace.head.plugin.as_str(), trace.head.question.kind()), ("redis-role", kind));
            }
        }
    }
}
