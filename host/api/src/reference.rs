//! Generates the reference of the error reasons.

use crate::reasons::ErrorReason;
use std::fmt::Write;

fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

#[test]
fn reason_reference_is_up_to_date() {
    let mut page = String::from(
        "# Error reasons\n\n\
         <!-- Generated from host/api by `cargo test -p muster-api reference`. -->\n\n\
         These are the values of the [header `Muster-Error-Reason`](admin-api.md#error-reasons). A `service` \
         is `GROUP@@NAME`.\nA `cause` is another reason, or `null` if the cause has none.\n\n\
         | `code` | arguments | meaning |\n|---|---|---|\n",
    );
    for reason in schemars::schema_for!(ErrorReason).as_value()["oneOf"].as_array().unwrap() {
        let properties = reason["properties"].as_object().unwrap();
        let code = properties["code"]["const"].as_str().unwrap();
        let names = properties.keys().filter(|name| *name != "code");
        let arguments = names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let meaning = cell(reason["description"].as_str().expect("a doc comment"));
        writeln!(page, "| `{code}` | {arguments} | {meaning} |").unwrap();
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/error-reasons.md");
    if std::fs::read_to_string(path).ok().as_ref() != Some(&page) {
        std::fs::write(path, page).unwrap();
        panic!("{path} was outdated and has been rewritten; commit it");
    }
}
