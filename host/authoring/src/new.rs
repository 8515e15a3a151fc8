//! `muster plugin new`: creates a plugin project.

use super::embedded::{self, RustTemplate};
use super::{Failure, languages, sdk_copy};
use muster_command::{exit, print_line};
use muster_core::verdicts::plugin::PluginKind;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub struct NewProjectArgs {
    /// Name of the plugin and its directory: letters, digits and dashes
    #[arg(value_parser = name)]
    name: String,
    /// Kind of plugin
    #[arg(long, value_enum)]
    kind: ProjectKind,
    /// Programming language
    #[arg(long, value_enum, default_value = "rust")]
    lang: ProjectLanguage,
    /// Rust: use the SDK in this directory instead of a copy of the bundled one
    #[arg(long, value_name = "DIR")]
    sdk: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum ProjectKind {
    HealthCheck,
    MemberLookup,
    PushFilter,
    EventHook,
    ConfigValidator,
}

impl ProjectKind {
    const fn kind(self) -> PluginKind {
        match self {
            Self::HealthCheck => PluginKind::HealthCheck,
            Self::MemberLookup => PluginKind::MemberLookup,
            Self::PushFilter => PluginKind::PushFilter,
            Self::EventHook => PluginKind::EventHook,
            Self::ConfigValidator => PluginKind::ConfigValidator,
        }
    }

    const fn template(self) -> &'static RustTemplate {
        match self {
            Self::HealthCheck => &embedded::HEALTH_CHECK,
            Self::MemberLookup => &embedded::MEMBER_LOOKUP,
            Self::PushFilter => &embedded::PUSH_FILTER,
            Self::EventHook => &embedded::EVENT_HOOK,
            Self::ConfigValidator => &embedded::CONFIG_VALIDATOR,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum ProjectLanguage {
    Rust,
    C,
    Go,
    #[value(name = "javascript")]
    JavaScript,
    Python,
}

impl ProjectLanguage {
    const fn template(self) -> Option<&'static languages::LanguageTemplate> {
        match self {
            Self::Rust => None,
            Self::C => Some(&languages::C),
            Self::Go => Some(&languages::GO),
            Self::JavaScript => Some(&languages::JAVASCRIPT),
            Self::Python => Some(&languages::PYTHON),
        }
    }
}

fn name(text: &str) -> Result<String, String> {
    let first = text.chars().next().is_some_and(|c| c.is_ascii_alphabetic());
    let rest = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    if first && rest && !text.ends_with('-') && text.len() <= 64 {
        return Ok(text.to_owned());
    }
    Err("a name must begin with a letter and have at most 64 letters, digits and dashes".into())
}

pub(super) fn run(new: &NewProjectArgs) -> Result<u8, Failure> {
    let language_template = new.lang.template();
    if let Some(template) = language_template.filter(|_| new.sdk.is_some()) {
        return Err(Failure::usage(format!(
            "--sdk applies only to Rust; there is no SDK for {}",
            template.title
        )));
    }
    if let Some(reason) = language_template.and_then(|template| template.unsupported_reason(new.kind.kind()))
    {
        return Err(Failure::usage(reason));
    }
    let root = PathBuf::from(&new.name);
    if root.exists() {
        return Err(Failure::usage(format!("{} already exists; choose another name", root.display())));
    }
    let sdk = new.sdk.as_deref().map(resolve_sdk).transpose()?;
    match language_template {
        None => write(new, &root, sdk.as_deref())?,
        Some(template) => write_script_project(&template.project(&new.name, new.kind.kind()), &root)?,
    }
    print_line(&next_steps(new));
    Ok(exit::OK)
}

/// Returns the instructions printed after a project is created.
fn next_steps(new: &NewProjectArgs) -> String {
    let name = &new.name;
    let kind = new.kind.kind().with_article();
    match new.lang.template() {
        None => format!(
            "{name}/ is {kind} plugin. Next:\n\n  cd {name}\n  cargo test\n  muster plugin build\n  \
             muster plugin check dist/{name}.wasm"
        ),
        Some(template) => format!(
            "{name}/ is {kind} plugin in {}. Building it requires {}. Next:\n\
             \n  cd {name}\n  muster plugin build\n  muster plugin replay . traces/*.trace\n  \
             muster plugin check .",
            template.title, template.prerequisites
        ),
    }
}

/// Returns the absolute path of the SDK directory.
fn resolve_sdk(directory: &Path) -> Result<PathBuf, Failure> {
    let absolute = directory.canonicalize().ok().filter(|directory| directory.join("Cargo.toml").is_file());
    absolute.ok_or_else(|| Failure::usage(format!("--sdk {}: no Cargo.toml found", directory.display())))
}

fn write(new: &NewProjectArgs, root: &Path, sdk: Option<&Path>) -> Result<(), Failure> {
    let RustTemplate { manifest, source, run } = new.kind.template();
    let fill = |text: &str| substitute(text, new, sdk);
    let readme = fill(&embedded::README.replace("{{run}}", run));
    for (path, text) in [
        ("Cargo.toml", fill(embedded::CARGO)),
        ("plugin.toml", fill(manifest)),
        ("src/lib.rs", fill(source)),
        ("README.md", readme),
        (".gitignore", fill(embedded::IGNORE)),
    ] {
        write_file(&root.join(path), &text)?;
    }
    if new.kind == ProjectKind::PushFilter {
        let (path, text) = embedded::INSTANCES;
        write_file(&root.join(path), text)?;
    }
    if sdk.is_some() {
        return Ok(());
    }
    sdk_copy::write(root)
}

/// Writes a non-Rust project and makes its scripts executable.
fn write_script_project(files: &[(String, String)], root: &Path) -> Result<(), Failure> {
    for (path, text) in files {
        let path = root.join(path);
        write_file(&path, text)?;
        if text.starts_with("#!") {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))
                .map_err(Failure::file("write", &path))?;
        }
    }
    Ok(())
}

fn write_file(path: &Path, text: &str) -> Result<(), Failure> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, text))
        .map_err(Failure::file("write", path))
}

fn substitute(text: &str, new: &NewProjectArgs, sdk: Option<&Path>) -> String {
    let sdk = sdk.map_or_else(|| "muster-sdk".to_owned(), |directory| directory.display().to_string());
    text.replace("{{name}}", &new.name)
        .replace("{{crate}}", &new.name.to_ascii_lowercase())
        .replace("{{type}}", &type_name(&new.name))
        .replace("{{kind}}", new.kind.kind().world())
        // Escape the path for a TOML string.
        .replace("{{sdk}}", &sdk.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Converts a name such as `redis-role` to a Rust type name, `RedisRole`.
fn type_name(name: &str) -> String {
    let capital = |part: &str| {
        let lower = part.to_ascii_lowercase();
        let mut letters = lower.chars();
        letters
            .next()
            .map(|first| first.to_ascii_uppercase().to_string() + letters.as_str())
            .unwrap_or_default()
    };
    let name: String = name.split('-').map(capital).collect();
    // Names in the SDK and standard preludes.
    let reserved = [
        "Answer",
        "Box",
        "Certificate",
        "Change",
        "Column",
        "ConfigValidator",
        "Connection",
        "Content",
        "Datagrams",
        "Delivery",
        "Descriptor",
        "Duration",
        "Endpoints",
        "Event",
        "EventHook",
        "Fault",
        "Finding",
        "Instance",
        "Kind",
        "Level",
        "Member",
        "Members",
        "Net",
        "None",
        "Ok",
        "Option",
        "Outcome",
        "Problem",
        "Read",
        "Request",
        "Response",
        "Result",
        "Retry",
        "Row",
        "Selection",
        "Self",
        "Service",
        "Setting",
        "Settings",
        "Some",
        "Sources",
        "String",
        "Subscriber",
        "Target",
        "Tls",
        "Vec",
        "Verdict",
        "View",
        "Write",
    ];
    if reserved.contains(&name.as_str()) { name + "Plugin" } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_names_avoid_prelude_names() {
        assert_eq!(type_name("redis-role"), "RedisRole");
        assert_eq!(type_name("MYSQL2"), "Mysql2");
        assert_eq!(type_name("target"), "TargetPlugin");
    }

    #[test]
    fn links_in_the_copied_sdk_pages_resolve() {
        let directory = tempfile::tempdir().unwrap();
        write(&parse_args("new mine --kind event-hook"), directory.path(), None).unwrap();
        let mut links = 0;
        let pages = embedded::PAGES.iter().map(|(name, _)| format!("docs/{name}"));
        for path in pages.chain(["README.md".to_owned()]) {
            let page = directory.path().join("muster-sdk").join(&path);
            for link in fs::read_to_string(&page).unwrap().split("](").skip(1) {
                let target = link.split([')', '#']).next().unwrap();
                if !target.is_empty() && !target.starts_with("https:") {
                    assert!(page.parent().unwrap().join(target).exists(), "{path}: {target}");
                    links += 1;
                }
            }
        }
        assert!(links > 10, "only {links} links were found");
    }

    fn parse_args(command_line: &str) -> NewProjectArgs {
        #[derive(clap::Parser)]
        struct TestCli {
            #[command(flatten)]
            new: NewProjectArgs,
        }
        <TestCli as clap::Parser>::try_parse_from(command_line.split(' ')).unwrap().new
    }

    #[test]
    fn next_steps_match_the_language() {
        let rust = next_steps(&parse_args("new redis --kind push-filter"));
        assert!(rust.contains("redis/ is a push-filter plugin") && rust.contains("cargo test"), "{rust}");
        let c = next_steps(&parse_args("new redis --kind health-check --lang c"));
        for part in ["plugin in C. Building it requires clang", "muster plugin replay . traces/*.trace"] {
            assert!(c.contains(part), "{c}");
        }
        assert!(!c.contains("cargo test"), "{c}");
    }

    #[test]
    fn sdk_option_requires_rust() {
        let error = run(&parse_args("new mine --kind health-check --lang go --sdk x")).unwrap_err();
        assert!(error.to_string().contains("--sdk applies only to Rust; there is no SDK for Go"));
    }

    #[test]
    fn invalid_crate_names_are_rejected() {
        for good in ["a", "redis-role", "MYSQL2"] {
            assert!(name(good).is_ok(), "{good}");
        }
        for bad in ["", "2a", "-a", "a-", "a_b/c", "a b", "../a"] {
            assert!(name(bad).is_err(), "{bad}");
        }
    }
}
