//! Generates Spring files that set the keys below `db` in many spellings.

use super::Random;

/// Values for YAML. A line break in one is followed by the indentation of the value.
const YAML_TEXTS: &[&str] = &[
    "a",
    "off",
    "Yes",
    "oN",
    "~",
    "",
    "012345",
    "089",
    "0x1F",
    "0b1_1",
    "-0",
    "+7",
    "1_000",
    "1.10",
    "1e3",
    "1.5e-7",
    ".5",
    "-.inf",
    "10.",
    "12345678.9",
    "12:30",
    "1:60",
    "1:30.5",
    "0o17",
    "2026-01-02",
    "1.2.3",
    "99999999999999999999",
    "'012'",
    "!!str 1.10",
    "!!int '010'",
    "'it''s'",
    "\"\\t\\x41\\u00e9\\uD83D\\uDE00\\\"\"",
    "\"a \\\n b\n\n c\"",
    "a  b\nc\n\nd # e",
    "|\na\n b\n",
    "|-\na\n\nb",
    ">\na\nb\n\nc\n d\ne",
    ">+\na\n",
    "${text}",
    "${TEXT:b}",
    "${no:${max-size}}",
    "a${no:}:${no:b:c}",
    "${no:{a}}",
    "*text",
    "张三",
];
const YAML_INTEGERS: &[&str] = &[
    "20",
    "-3",
    "010",
    "0x10",
    "1_000",
    "1:30",
    "10.0",
    "1e2",
    "'010'",
    "'0x10'",
    "'#10'",
    "' 1 0'",
    "'1_0'",
    "'1e2'",
    "${maxSize}",
    "${max-size:1}",
    "${MAX_SIZE:1}",
    "${text}",
];
const YAML_BOOLEANS: &[&str] = &["true", "off", "NO", "'on'", "'1'", "oN", "y", "${no:yes}", "0"];
const YAML_LISTS: &[&str] =
    &["[a, on, 010]", "[\na,\n'b'\n]", "\n- a\n- ${text}", "a, b", "[]", "1.10", "${no:a,b}"];
const PROPERTY_TEXTS: &[&str] = &[
    "a",
    "off",
    "012",
    "",
    "a b ",
    "a\\\n  b",
    "\\ a\\t\\u00e9\\:\\\\",
    "a=b#c",
    "张三",
    "${text}",
    "${no:${max-size}}",
];
const PROPERTY_INTEGERS: &[&str] =
    &["20", "010", "+5", "-0x10", "20 ", "10.0", "５", "${no:7}", "${maxSize}"];
const JSON_TEXTS: &[&str] =
    &["\"a\\n\\/\\u00e9\"", "1.10", "-0", "1E2", "true", "null", "\"${text}\"", "\"\""];
const JSON_INTEGERS: &[&str] = &["20", "10.0", "\"0x10\"", "\"10.0\"", "null", "\"${no:7}\""];
const POOL_SIZE: &[&str] = &["pool-size", "poolSize", "pool_size", "POOL-SIZE", "poolsize"];
const LEVELS: &[&str] = &["root", "com", "com.example", "com.example.Orders", "[a/b.c]", "404"];
const PROFILES: &[&str] = &["", "", "prod", "dev", "dev, prod", "dev | prod", "prod & eu", "prod & !eu"];

/// Returns a type and a content.
pub(super) fn content(random: &mut Random) -> (&'static str, String) {
    let (kind, text) = match random.below(5) {
        0 => ("json", json(random)),
        1 => ("properties", documents(random, properties, random_separator)),
        _ => ("yaml", documents(random, yaml, |_| "---\n")),
    };
    (kind, if random.below(4) == 0 { text.replace('\n', "\r\n") } else { text })
}

fn random_separator(random: &mut Random) -> &'static str {
    random.pick(&["#---\n", "!---\n", "# note\n\n#--- \n\n"])
}

fn documents(
    random: &mut Random,
    document: fn(&mut Random) -> String,
    separator: fn(&mut Random) -> &'static str,
) -> String {
    let mut text = format!("maxSize: 010\n{}", document(random));
    for _ in 0..random.below(3) {
        text += separator(random);
        match random.pick(PROFILES) {
            "" => {}
            profiles => text += &format!("spring.config.activate.on-profile: {profiles}\n"),
        }
        text += &document(random);
    }
    text
}

/// Returns about half of the entries, each with one of its keys and one of its values.
fn some(
    random: &mut Random,
    entries: &[(&[&'static str], &[&'static str])],
) -> Vec<(&'static str, &'static str)> {
    let pick = |(keys, values): &(&[_], &[_])| {
        (random.below(2) == 0).then(|| (random.pick(keys), random.pick(values)))
    };
    entries.iter().filter_map(pick).collect()
}

fn yaml(random: &mut Random) -> String {
    let entries = [
        (POOL_SIZE, YAML_INTEGERS),
        (&["ratio"], &["0.5", "1", "'1e2'", "1_0.5"]),
        (&["ssl", "SSL"], YAML_BOOLEANS),
        (&["url"], YAML_TEXTS),
        (&["user", "'user'"], YAML_TEXTS),
        (&["password", "pass-word"], YAML_TEXTS),
        (&["hosts"], YAML_LISTS),
    ];
    let (mut dotted, mut merged, mut nested) = (String::new(), String::new(), String::new());
    for (key, value) in some(random, &entries) {
        let entry = format!("{key}: {}\n", value.replace('\n', "\n    "));
        match random.below(4) {
            0 if !key.starts_with('\'') => dotted += &format!("{}.{entry}", random.pick(&["db", "DB"])),
            1 => merged += &format!("  {entry}"),
            _ => nested += &format!("  {entry}"),
        }
    }
    let level = format!("  levels:\n    \"{}\": {}\n", random.pick(LEVELS), random.pick(&["warn", "off"]));
    format!("text: &text 1.50\nbase: &base\n  mode: a\n{merged}{dotted}db:\n  <<: *base\n{nested}{level}")
}

fn properties(random: &mut Random) -> String {
    let entries = [
        (POOL_SIZE, PROPERTY_INTEGERS),
        (&["ssl"], &["true", "Off ", "1", "no", "2"]),
        (&["url", "\\u0075rl"], PROPERTY_TEXTS),
        (&["user"], PROPERTY_TEXTS),
        (&["hosts", "hosts[]", "hosts[0]", "hosts.0", "hosts[1]=b\ndb.hosts[0]", "hosts[1]"], &["a", "a, b"]),
        (&["levels.com", "levels[a/b.c]"], &["info"]),
        (&["levels.com.example", "levels.root"], &["warn"]),
    ];
    let mut text = "text=1.50\n".to_owned();
    for (key, value) in some(random, &entries) {
        text +=
            &format!("{}db.{key}{}{value}\n", random.pick(&["", "  "]), random.pick(&["=", " = ", ":", " "]));
    }
    text
}

fn json(random: &mut Random) -> String {
    let entries = [
        (POOL_SIZE, JSON_INTEGERS),
        (&["url"], JSON_TEXTS),
        (&["user"], JSON_TEXTS),
        (&["hosts"], &["[\"a\", 1.0]", "\"a,b\""]),
        (&["levels", "levels.org"], &["{\"com.example\": \"warn\"}", "{\"a\": {\"b\": true}}"]),
    ];
    let entries: String =
        some(random, &entries).iter().map(|(key, value)| format!("\"{key}\": {value}, // a\n")).collect();
    format!("{{\"text\": 1.50, \"db\": {{{entries} \"mode\": \"a\"}}}}")
}
