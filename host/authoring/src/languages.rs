//! Project templates for languages other than Rust.
//!
//! Health checks are embedded copies of `examples/probes` with the name substituted, so authors get exactly
//! what the tests build. Lookups and filters share those build files; their sources and traces are in
//! `sdk/templates/script`.

use super::embedded::{self, EmbeddedFile, files};
use muster_core::verdicts::plugin::PluginKind;

/// Template files for one language.
#[derive(Debug)]
pub(super) struct LanguageTemplate {
    /// Display name.
    pub(super) title: &'static str,
    /// Identifier used in the names of the examples.
    id: &'static str,
    /// Tools that must be installed.
    pub(super) prerequisites: &'static str,
    /// Build files of the example.
    build: &'static [EmbeddedFile],
    /// README of the example.
    readme: &'static str,
    /// Whether the build needs `tool/`.
    uses_tool: bool,
    /// Health check source and manifest.
    probe: &'static [EmbeddedFile],
    lookup: &'static [EmbeddedFile],
    filter: &'static [EmbeddedFile],
    /// Why push filters are not supported, if they are not.
    filter_unsupported: Option<&'static str>,
    /// `[limits]` section for lookup and filter manifests.
    limits: &'static str,
    /// Whether components import their whole world, used or not.
    imports_all: bool,
}

/// Language-independent template data for one plugin kind.
struct KindTemplate {
    /// Noun used in file names and prose.
    noun: &'static str,
    world: &'static str,
    /// Name of the world in generated bindings.
    binding_name: &'static str,
    /// Interface exported in addition to `about`.
    interface: &'static str,
    /// The only function of that interface.
    function: &'static str,
    /// Description for the README.
    description: &'static str,
    /// Traces that serve as the project's tests.
    traces: &'static [EmbeddedFile],
    /// The Rust template of the same kind.
    rust: &'static embedded::RustTemplate,
    fuzz_hint: &'static str,
}

const COMMON: EmbeddedFile = ("common", include_str!("../../../examples/probes/common"));
const TOOL: &[EmbeddedFile] = files!("examples/probes":
    "tool/Cargo.lock",
    "tool/Cargo.toml",
    "tool/src/main.rs",
);
/// The lookup world without the `files` and `names` imports, which these manifests do not grant.
const URL_LOOKUP: EmbeddedFile =
    ("wit/url-lookup.wit", include_str!("../../../sdk/templates/script/url-lookup.wit"));
const EXAMPLES: &str = include_str!("../../../examples/probes/README.md");
const README: &str = include_str!("../../../sdk/templates/script/README.md");
const IGNORE: &str = include_str!("../../../sdk/templates/script/gitignore");

const PROBE: KindTemplate = KindTemplate {
    noun: "probe",
    world: "health-check",
    binding_name: "health_check",
    interface: "checker",
    function: "check",
    description: EXAMPLES,
    traces: files!("examples/probes":
        "traces/good-answer-in-pieces.trace",
        "traces/no-answer.trace",
        "traces/other-answer.trace",
        "traces/own-settings.trace",
        "traces/refused.trace",
    ),
    rust: &embedded::HEALTH_CHECK,
    fuzz_hint: "`muster plugin fuzz . traces/good-answer-in-pieces.trace` runs a thousand mutations of the \
                responses.\n",
};
const LOOKUP: KindTemplate = KindTemplate {
    noun: "lookup",
    world: "member-lookup",
    binding_name: "member_lookup",
    interface: "lookup",
    function: "find",
    description: include_str!("../../../sdk/templates/script/member-lookup.md"),
    traces: files!("sdk/templates/script/member-lookup":
        "traces/a-list.trace",
        "traces/an-empty-list.trace",
        "traces/an-error-page.trace",
        "traces/the-same-list.trace",
    ),
    rust: &embedded::MEMBER_LOOKUP,
    fuzz_hint: "",
};
const FILTER: KindTemplate = KindTemplate {
    noun: "filter",
    world: "push-filter",
    binding_name: "push_filter",
    interface: "filter",
    function: "select",
    description: include_str!("../../../sdk/templates/script/push-filter.md"),
    traces: files!("sdk/templates/script/push-filter":
        "traces/a-zone-without-instances.trace",
        "traces/its-own-zone.trace",
        "traces/none-healthy-there.trace",
        "traces/without-a-zone.trace",
    ),
    rust: &embedded::PUSH_FILTER,
    fuzz_hint: "",
};

pub(super) const C: LanguageTemplate = LanguageTemplate {
    title: "C",
    id: "c",
    prerequisites: "clang and lld 14 or later, and cargo",
    build: files!("examples/probes/c": "build", "libc.c", "libc/stdlib.h", "libc/string.h"),
    readme: include_str!("../../../examples/probes/c/README.md"),
    uses_tool: true,
    probe: files!("examples/probes/c": "plugin.toml", "probe.c"),
    lookup: files!("sdk/templates/script/c": "lookup.c"),
    filter: files!("sdk/templates/script/c": "filter.c"),
    filter_unsupported: None,
    limits: "",
    imports_all: false,
};
pub(super) const GO: LanguageTemplate = LanguageTemplate {
    title: "Go",
    id: "go",
    prerequisites: "Go (it downloads the required version) and cargo",
    build: files!("examples/probes/go": "build", "go.mod", "network/network.go"),
    readme: include_str!("../../../examples/probes/go/README.md"),
    uses_tool: true,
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
    filter_unsupported: None,
    limits: "\n[limits]\nmemory = \"64MiB\" # every instance has its own runtime and garbage collector\n",
    imports_all: false,
};
pub(super) const JAVASCRIPT: LanguageTemplate = LanguageTemplate {
    title: "JavaScript",
    id: "javascript",
    prerequisites: "Node.js 26 or later with npm",
    build: files!(
        "examples/probes/javascript": "build",
        "last_words.js",
        "package-lock.json",
        "package.json",
        "select_port.js",
        "unasync.js",
        "web.js"
    ),
    readme: include_str!("../../../examples/probes/javascript/README.md"),
    uses_tool: false,
    probe: files!("examples/probes/javascript": "plugin.toml", "probe.js"),
    lookup: files!("sdk/templates/script/javascript": "lookup.js"),
    filter: &[],
    filter_unsupported: Some(
        "componentize-qjs does not release borrowed resources (seen with 0.4.5 and 0.5.0), so every \
         call traps",
    ),
    limits: "",
    imports_all: true,
};
pub(super) const PYTHON: LanguageTemplate = LanguageTemplate {
    title: "Python",
    id: "python",
    prerequisites: "Python 3.15 or later with venv",
    build: files!("examples/probes/python": "build", "last_words.py", "requirements.txt"),
    readme: include_str!("../../../examples/probes/python/README.md"),
    uses_tool: false,
    probe: files!("examples/probes/python": "plugin.toml", "probe.py"),
    lookup: files!("sdk/templates/script/python": "lookup.py"),
    filter: files!("sdk/templates/script/python": "filter.py"),
    filter_unsupported: None,
    limits: "\n[limits]\nmemory = \"96MiB\" # every instance has its own interpreter\n\
             cpu = \"200ms\" # its first calls can exceed a filter's default of 10 ms\n",
    imports_all: true,
};

impl KindTemplate {
    const fn for_kind(kind: PluginKind) -> Option<&'static Self> {
        match kind {
            PluginKind::HealthCheck => Some(&PROBE),
            PluginKind::MemberLookup => Some(&LOOKUP),
            PluginKind::PushFilter => Some(&FILTER),
            PluginKind::EventHook | PluginKind::ConfigValidator => None,
        }
    }
}

impl LanguageTemplate {
    /// Returns why this language does not support `kind`, if it does not.
    pub(super) fn unsupported_reason(&self, kind: PluginKind) -> Option<String> {
        if KindTemplate::for_kind(kind).is_none() {
            return Some(format!(
                "there is no template for {} in {}; use --lang rust, or build against the interfaces from \
                 `muster plugin wit DIR`",
                kind.with_article(),
                self.title
            ));
        }
        let reason = self.filter_unsupported.filter(|_| kind == PluginKind::PushFilter)?;
        Some(format!("push filters are not supported in {} yet: {reason}; choose another --lang", self.title))
    }

    /// Returns the relative path and content of every file of the project `name`.
    pub(super) fn project(&self, name: &str, kind: PluginKind) -> Vec<(String, String)> {
        let Some(kind_template) = KindTemplate::for_kind(kind) else { return Vec::new() };
        let verbatim = |(path, text): &EmbeddedFile| ((*path).to_owned(), (*text).to_owned());
        let filled = |(path, text): &EmbeddedFile| ((*path).to_owned(), self.substitute(text, name));
        let mut files: Vec<_> = self.source(kind).iter().chain(kind_template.traces).map(filled).collect();
        let built = |(path, text): &EmbeddedFile| {
            ((*path).to_owned(), self.substitute(&self.adapt_to_kind(text, kind_template), name))
        };
        let is_used =
            |(path, _): &&EmbeddedFile| kind != PluginKind::PushFilter || !path.starts_with("network/");
        files.extend(self.build.iter().filter(is_used).map(built));
        if kind != PluginKind::HealthCheck {
            let manifest = kind_template.rust.manifest.to_owned() + self.limits;
            files.push(("plugin.toml".into(), self.substitute(&manifest, name)));
        }
        files.push(verbatim(&COMMON));
        files.push(("README.md".into(), self.readme(name, kind_template)));
        files.push((".gitignore".into(), IGNORE.to_owned()));
        files.extend(embedded::WIT.iter().map(|(path, text)| (format!("wit/{path}"), (*text).to_owned())));
        if kind == PluginKind::PushFilter {
            files.push(verbatim(&embedded::INSTANCES));
        }
        if self.needs_custom_world(kind_template) {
            files.push(verbatim(&URL_LOOKUP));
        }
        if self.uses_tool {
            files.extend(TOOL.iter().map(verbatim));
        }
        files
    }

    const fn source(&self, kind: PluginKind) -> &'static [EmbeddedFile] {
        match kind {
            PluginKind::HealthCheck => self.probe,
            PluginKind::MemberLookup => self.lookup,
            PluginKind::PushFilter => self.filter,
            PluginKind::EventHook | PluginKind::ConfigValidator => &[],
        }
    }

    /// Substitutes the project's name into an example file and makes its paths self-contained.
    fn substitute(&self, text: &str, name: &str) -> String {
        text.replace("{{name}}", name)
            .replace(&format!("LINE-{}", self.id.to_ascii_uppercase()), name)
            .replace(&format!("line-{}.", self.id), &format!("{name}."))
            .replace("\"LINE\"", &format!("\"{name}\""))
            // Verdict codes.
            .replace("\"line.", &format!("\"{name}."))
            .replace("`line.", &format!("`{name}."))
            .replace("/../common\"", "/common\"")
            .replace("../README.md", "README.md")
    }

    fn needs_custom_world(&self, kind_template: &KindTemplate) -> bool {
        self.imports_all && kind_template.world == LOOKUP.world
    }

    /// Rewrites text about the health check example for another plugin kind.
    fn adapt_to_kind(&self, text: &str, kind_template: &KindTemplate) -> String {
        let world = if self.needs_custom_world(kind_template) { "url-lookup" } else { kind_template.world };
        text.replace(PROBE.world, world)
            .replace(PROBE.binding_name, kind_template.binding_name)
            .replace(PROBE.interface, kind_template.interface)
            .replace(&format!("\"{}\"", PROBE.function), &format!("\"{}\"", kind_template.function))
            .replace(PROBE.noun, kind_template.noun)
    }

    fn readme(&self, name: &str, kind_template: &KindTemplate) -> String {
        let tool = if self.uses_tool {
            "`tool/` wraps the required parts of `wit-bindgen` and `wasm-tools`; it is compiled once, in \
             about a minute.\n"
        } else {
            ""
        };
        let readme = README
            .replace("{{title}}", self.title)
            .replace("{{kind}}", kind_template.world)
            .replace("{{needs}}", self.prerequisites)
            .replace("{{run}}", &kind_template.rust.run.replace("dist/{{name}}.wasm", "."))
            .replace("{{does}}\n", between(kind_template.description, "## What the probe does\n", "\n## "))
            .replace(
                "{{how}}\n",
                &self.adapt_to_kind(between(self.readme, "What `build` runs", "\n## "), kind_template),
            )
            .replace("{{fuzz}}\n", kind_template.fuzz_hint)
            .replace("{{tool}}\n", tool);
        self.substitute(&readme, name)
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
    use super::super::embedded::tests::collect_files;
    use super::*;
    use muster_wasm::{CallTrace, PluginManifest};
    use std::collections::BTreeSet;
    use std::path::Path;

    const LANGUAGES: [&LanguageTemplate; 4] = [&C, &GO, &JAVASCRIPT, &PYTHON];
    const KINDS: [PluginKind; 3] =
        [PluginKind::HealthCheck, PluginKind::MemberLookup, PluginKind::PushFilter];

    fn text<'a>(project: &'a [(String, String)], path: &str) -> &'a str {
        project.iter().find(|(found, _)| found == path).map(|(_, text)| text.as_str()).unwrap()
    }

    /// Returns a project for every supported language and kind.
    fn projects() -> impl Iterator<Item = (&'static LanguageTemplate, PluginKind, Vec<(String, String)>)> {
        let with_languages = |kind| LANGUAGES.map(|language| (language, kind));
        let all = KINDS
            .into_iter()
            .flat_map(with_languages)
            .filter(|(language, kind)| language.unsupported_reason(*kind).is_none());
        all.map(|(language, kind)| (language, kind, language.project("redis-role", kind)))
    }

    #[test]
    fn all_example_and_template_files_are_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let compare = |directory: &str, embedded: &[&[EmbeddedFile]], extra: &[&str]| {
            let directory = root.join(directory);
            let mut found = BTreeSet::new();
            collect_files(&directory, &directory, &mut found);
            // Ignore build artifacts.
            found.retain(|path| !path.contains("__pycache__") && !path.starts_with("target/"));
            let embedded = embedded.iter().flat_map(|files| files.iter().map(|(path, _)| *path));
            let embedded: BTreeSet<_> = embedded.chain(extra.iter().copied()).map(str::to_owned).collect();
            assert_eq!(embedded, found, "{}", directory.display());
        };
        for language in LANGUAGES {
            let probe = format!("examples/probes/{}", language.id);
            compare(&probe, &[language.build, language.probe], &["README.md"]);
            if language.id != GO.id {
                let others = format!("sdk/templates/script/{}", language.id);
                compare(&others, &[language.lookup, language.filter], &[]);
            }
        }
        compare("sdk/templates/script/go/member-lookup", &[GO.lookup], &[]);
        compare("sdk/templates/script/go/push-filter", &[GO.filter], &[]);
        compare("sdk/templates/script/member-lookup", &[LOOKUP.traces], &[]);
        compare("sdk/templates/script/push-filter", &[FILTER.traces], &[]);
        let below = |directory: &str, files: &'static [EmbeddedFile]| -> Vec<EmbeddedFile> {
            files.iter().map(|(path, text)| (path.strip_prefix(directory).unwrap(), *text)).collect()
        };
        compare("examples/probes/tool", &[&below("tool/", TOOL)], &[]);
        compare("examples/probes/traces", &[&below("traces/", PROBE.traces)], &[]);
    }

    #[test]
    fn project_is_renamed_and_self_contained() {
        for (language, kind, project) in projects() {
            let example_name = format!("line-{}", language.id);
            let mut forbidden = vec![
                "LINE-",
                "\"LINE\"",
                "\"line.",
                "`line.",
                &example_name,
                "../../",
                "/../",
                "since_v",
                "{{name}}",
            ];
            if kind != PluginKind::HealthCheck {
                forbidden.extend(["health-check", "health_check", "checker", "probe"]);
            }
            let is_generated =
                |path: &str| path != "common" && !path.starts_with("wit/") && !path.starts_with("tool/");
            for (path, text) in project.iter().filter(|(path, _)| is_generated(path)) {
                for fragment in &forbidden {
                    assert!(!text.contains(fragment), "{} {kind:?}: {path} has {fragment}", language.title);
                }
            }
            let manifest = PluginManifest::parse(text(&project, "plugin.toml")).unwrap();
            assert_eq!((manifest.plugin.name.as_str(), manifest.plugin.kind), ("redis-role", kind));
            let named = |(path, text): &&(String, String)| {
                !path.ends_with(".trace") && text.contains("\"redis-role\"")
            };
            assert!(project.iter().filter(named).count() >= 2, "{}: manifest and source", language.title);
        }
    }

    /// `muster plugin wit wit` then moves a project to a later version.
    #[test]
    fn only_the_current_wit_files_name_a_version() {
        let names_version = |text: &str| {
            let mut names = text.split("muster:plugin").skip(1);
            names.any(|rest| {
                rest.trim_start_matches(|c: char| c == '/' || c.is_ascii_lowercase()).starts_with('@')
            })
        };
        for (language, kind, project) in projects() {
            let versioned = project.into_iter().filter(|(_, text)| names_version(text));
            let current =
                embedded::WIT.iter().map(|(path, text)| (format!("wit/{path}"), (*text).to_owned()));
            assert!(versioned.eq(current), "{} {kind:?}", language.title);
        }
    }

    #[test]
    fn only_javascript_push_filters_are_unsupported() {
        assert_eq!(projects().count(), 11);
        let reason = JAVASCRIPT.unsupported_reason(PluginKind::PushFilter).unwrap();
        assert!(reason.starts_with("push filters are not supported in JavaScript yet"), "{reason}");
    }

    #[test]
    fn readme_describes_behavior_and_build() {
        for (language, kind, project) in projects() {
            let readme = text(&project, "README.md");
            let behavior = match kind {
                PluginKind::HealthCheck => "`redis-role.mismatch`",
                PluginKind::MemberLookup => "| `interval` | `5000` |",
                PluginKind::PushFilter => "| `key` | `zone` |",
                PluginKind::EventHook | PluginKind::ConfigValidator => {
                    panic!("{kind:?} has only a Rust template")
                }
            };
            let world = format!("A {} plugin for Muster in {}.", kind.world(), language.title);
            for part in [behavior, &world, "What `build` runs", "plugin.toml", "muster plugin check ."] {
                assert!(readme.contains(part), "{}: {part} is missing in {readme}", language.title);
            }
            assert!(!readme.contains("{{") && !readme.contains("](../"), "{readme}");
            assert_eq!(readme.contains("`tool/`"), language.uses_tool, "{}", language.title);
            assert_eq!(project.iter().any(|(path, _)| path == "tool/Cargo.toml"), language.uses_tool);
        }
    }

    #[test]
    fn traces_are_scripted_and_match_the_plugin_kind() {
        for (_, kind, project) in projects() {
            for (path, text) in project.iter().filter(|(path, _)| path.ends_with(".trace")) {
                let trace = CallTrace::parse(text).unwrap();
                assert!(trace.header.scripted, "{path}");
                assert_eq!((trace.header.plugin.as_str(), trace.header.input.kind()), ("redis-role", kind));
            }
        }
    }
}
