//! Layout of a plugin project.

use super::Failure;
use muster_base::secret::env_var;
use muster_base::text::read_text;
use muster_wasm::PluginManifest;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// File name of the manifest.
pub(super) const MANIFEST: &str = "plugin.toml";
/// Build script of a non-Rust project.
const SCRIPT: &str = "build";
/// Output path of the build script.
const SCRIPT_OUTPUT: &str = "target/component.wasm";
/// The last build with its debug information.
pub(super) const UNSTRIPPED: &str = "target/muster/unstripped.wasm";

/// The build method of a project.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Toolchain {
    Cargo,
    Script { script: PathBuf, output: PathBuf },
}

/// Detects the toolchain from the project's files.
pub(super) fn toolchain(root: &Path) -> Result<Toolchain, Failure> {
    if root.join("Cargo.toml").is_file() {
        return Ok(Toolchain::Cargo);
    }
    let absolute =
        root.canonicalize().map_err(|error| Failure::usage(format!("{}: {error}", root.display())))?;
    let script = absolute.join(SCRIPT);
    if script.is_file() {
        return Ok(Toolchain::Script { script, output: absolute.join(SCRIPT_OUTPUT) });
    }
    Err(Failure::usage(format!(
        "{}: a project needs either Cargo.toml or a script `{SCRIPT}` that writes {SCRIPT_OUTPUT}; create \
         one with `muster plugin new NAME --kind … --lang …`",
        root.display()
    )))
}

/// Reads the project's manifest.
pub(super) fn manifest(root: &Path) -> Result<PluginManifest, Failure> {
    let path = root.join(MANIFEST);
    let text = read_text(&path).map_err(|error| {
        Failure::usage(format!(
            "{}: {error}; create a project with `muster plugin new NAME --kind …`",
            path.display()
        ))
    })?;
    PluginManifest::parse(&text).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

/// Returns the path of the project's built component.
pub(super) fn component_path(root: &Path) -> Result<PathBuf, Failure> {
    let name = manifest(root)?.plugin.name;
    if name.contains(['/', '\\']) {
        return Err(Failure::usage(format!(
            "{MANIFEST}: plugin.name {name:?} cannot be used as a file name"
        )));
    }
    Ok(root.join("dist").join(format!("{name}.wasm")))
}

/// Runs the build script and returns the path of the component.
pub(super) fn run_script(script: &Path, output: PathBuf) -> Result<PathBuf, Failure> {
    // Remove stale output from an earlier run.
    remove_if_exists(&output)?;
    let directory = script.parent().unwrap_or(Path::new("."));
    let status = std::process::Command::new(script)
        .current_dir(directory)
        .stdin(std::process::Stdio::null())
        .status()
        .map_err(|error| spawn_error(script, &error))?;
    if !status.success() {
        return Err(Failure::failed(format!("the project does not build: {}: {status}", script.display())));
    }
    if !output.is_file() {
        return Err(Failure::failed(format!("{} did not produce {SCRIPT_OUTPUT}", script.display())));
    }
    Ok(output)
}

fn spawn_error(script: &Path, error: &io::Error) -> Failure {
    let shown = script.display();
    Failure::failed(match error.kind() {
        io::ErrorKind::PermissionDenied => format!("cannot run {shown}: {error}; run: chmod +x {shown}"),
        // The script exists, so its interpreter is missing.
        io::ErrorKind::NotFound => {
            format!("cannot run {shown}: the interpreter in its first line was not found; install bash")
        }
        _ => format!("cannot run {shown}: {error}"),
    })
}

/// Returns the compilation cache directory if the component belongs to a project, whose author loads it
/// repeatedly. The cache is never inside the project, which may be untrusted.
pub(super) fn compile_cache_dir(component: &Path) -> Option<PathBuf> {
    root_of(component).and_then(|_| user_cache())
}

/// Returns the absolute path of the project whose `dist/` holds the component.
pub(super) fn root_of(component: &Path) -> Option<PathBuf> {
    let dist = component.canonicalize().ok()?.parent()?.to_owned();
    let root = dist.parent()?;
    (dist.ends_with("dist") && root.join(MANIFEST).is_file()).then(|| root.to_owned())
}

/// Returns the directory in which the commands of this user keep compiled plugins.
pub fn user_cache() -> Option<PathBuf> {
    user_cache_dir(env_var("XDG_CACHE_HOME"), env_var("HOME"))
}

/// Follows the XDG base directory specification, which ignores relative paths.
fn user_cache_dir(xdg: Option<String>, home: Option<String>) -> Option<PathBuf> {
    let absolute = |path: Option<String>| path.map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = absolute(xdg).or_else(|| absolute(home).map(|home| home.join(".cache")))?;
    Some(caches.join("muster/compiled"))
}

/// Writes a file, creating its directory if needed.
pub(super) fn write(path: &Path, content: &[u8]) -> Result<(), Failure> {
    let directory = path.parent().map_or(Ok(()), fs::create_dir_all);
    directory.and_then(|()| fs::write(path, content)).map_err(Failure::file("write", path))
}

pub(super) fn remove_if_exists(path: &Path) -> Result<(), Failure> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Failure::failed(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use tempfile::TempDir;

    fn project_with(files: &[(&str, &str)]) -> TempDir {
        let directory = TempDir::new().unwrap();
        for (path, text) in files {
            let path = directory.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        directory
    }

    fn built(text: &str) -> Result<Vec<u8>, Failure> {
        let project = project_with(&[("build", text), (SCRIPT_OUTPUT, "of yesterday")]);
        let Toolchain::Script { script, output } = toolchain(project.path()).unwrap() else {
            panic!("no script")
        };
        run_script(&script, output).map(|output| fs::read(output).unwrap())
    }

    #[test]
    fn toolchain_is_detected_from_files() {
        let rust = project_with(&[("Cargo.toml", ""), ("build", "")]);
        assert_eq!(toolchain(rust.path()).unwrap(), Toolchain::Cargo);
        let error = toolchain(project_with(&[]).path()).unwrap_err();
        assert!(error.to_string().contains("either Cargo.toml or a script `build`"), "{error}");
    }

    #[test]
    fn stale_script_output_is_ignored() {
        assert_eq!(built("#!/bin/sh\nprintf new > target/component.wasm\n").unwrap(), b"new");
        assert!(
            built("#!/bin/sh\n").unwrap_err().to_string().contains("did not produce target/component.wasm")
        );
        assert!(built("#!/bin/sh\nexit 3\n").unwrap_err().to_string().contains("exit status: 3"));
    }

    #[test]
    fn script_spawn_errors_include_a_hint() {
        assert!(built("#!/nowhere/bash\n").unwrap_err().to_string().contains("install bash"));
        let project = project_with(&[("build", "#!/bin/sh\n")]);
        let script = project.path().join("build");
        fs::set_permissions(&script, fs::Permissions::from_mode(0o644)).unwrap();
        let error = run_script(&script, project.path().join(SCRIPT_OUTPUT)).unwrap_err();
        assert!(error.to_string().contains("chmod +x"), "{error}");
    }

    #[test]
    fn compile_cache_is_per_user_and_only_for_projects() {
        let text = |text: &str| Some(text.to_owned());
        let cache_dir = |xdg, home| user_cache_dir(xdg, home).map(|path| path.to_string_lossy().into_owned());
        assert_eq!(cache_dir(text("/c"), text("/home/a")).unwrap(), "/c/muster/compiled");
        assert_eq!(cache_dir(text("c"), text("/home/a")).unwrap(), "/home/a/.cache/muster/compiled");
        assert_eq!(cache_dir(None, None), None);
        let project = project_with(&[("dist/x.wasm", "")]);
        assert_eq!(compile_cache_dir(&project.path().join("dist/x.wasm")), None, "no manifest beside dist");
    }
}
