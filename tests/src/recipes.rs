//! Reads the recipes for script checks in `examples/scripts`.

use std::fs;
use std::path::Path;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/scripts");

/// Returns the script in the file `NAME.rhai`.
pub fn recipe(name: &str) -> String {
    fs::read_to_string(Path::new(DIRECTORY).join(format!("{name}.rhai"))).expect("the recipe")
}

/// Returns the file name and the script of each recipe.
pub fn recipes() -> Vec<(String, String)> {
    let mut recipes = Vec::new();
    for entry in fs::read_dir(DIRECTORY).expect("the recipes") {
        let file = entry.expect("an entry").file_name().to_string_lossy().into_owned();
        if let Some(script) = file.strip_suffix(".rhai").map(recipe) {
            recipes.push((file, script));
        }
    }
    assert!(!recipes.is_empty(), "{DIRECTORY} has no recipes");
    recipes
}
