use super::*;

const SCHEMA: &str = r##"{
  "type": "object",
  "properties": {
    "db": {
      "type": "object", "required": ["url"], "additionalProperties": false,
      "properties": {
        "url": {"type": "string", "pattern": "^jdbc:"},
        "pool-size": {"$ref": "#/$defs/size"},
        "ports": {"type": "array", "items": {"$ref": "#/$defs/size"}},
        "tls": {"type": "boolean"}
      }
    }
  },
  "$defs": {"size": {"type": "integer", "minimum": 1, "maximum": 200}}
}"##;

fn run(style: &str, schema: &str, name: &str, content: &str) -> Result<Vec<String>, Fault> {
    let settings = Settings::with_defaults(&JsonSchema::describe(), &[("style", style)]);
    let findings = JsonSchema::inspect(&Change::new(name, content).with_rules(schema), &settings)?;
    Ok(findings
        .iter()
        .map(|found| format!("{} {}: {}", found.line.unwrap_or(0), found.path, found.message))
        .collect())
}

fn spring(name: &str, content: &str) -> Vec<String> {
    run("spring", SCHEMA, name, content).unwrap()
}

#[test]
fn every_spelling_of_the_same_settings_gets_the_same_findings() {
    for (name, content) in [
        ("a.yaml", "db:\n  url: jdbc:x\n  pool-size: 500\n  ports: [1, x]\n  tsl: on\n"),
        ("a.YML", "\u{feff}#\ndb.url: jdbc:x\ndb.pool-size: '500'\ndb.ports: 1, x\ndb: {tsl: on}\n"),
        (
            "a.properties",
            "db.ports[0]=1\r\ndb.url jdbc\\:x\r\ndb.pool-size = 500\r\ndb.ports[1]:x\r\ndb.t\\u0073l=\\\r\n on",
        ),
        (
            "a.json",
            "{\"db\": {\n\t\"url\": \"jdbc:\\ud83d\\ude00\",\n\"pool-size\": /* a */ 500, // b\n\"ports\": [1, \"x\"],\n\"tsl\": true}}",
        ),
    ] {
        let expected = [
            "3 db.pool-size: must be at most 200, not 500",
            "4 db.ports[1]: must be of type integer, not \"x\"",
            "5 db.tsl: is not allowed by the schema",
        ];
        assert_eq!(spring(name, content), expected, "{name}");
    }
}

#[test]
fn spring_style_converts_text_and_accepts_placeholders() {
    let content = "db.url=${URL}\ndb.pool-size=${PORT:80}\ndb.tls=Yes\ndb.ports=\nlog.a=1\nlog.a.b=2";
    assert_eq!(spring("a.properties", content), [""; 0]);
    let list = r##"{"additionalProperties": {"$ref": "#/$defs/list"}, "$defs": {"list": {"items": {"maximum": 1}}}}"##;
    assert_eq!(run("spring", list, "a.yaml", "a.b: 1,2").unwrap(), ["1 a.b[1]: must be at most 1, not 2"]);
    let plain = run("plain", SCHEMA, "a.yaml", "db: {url: 'jdbc:', pool-size: '5'}\ndb.tls: 7");
    assert_eq!(plain.unwrap(), ["1 db.pool-size: must be of type integer, not \"5\""]);
    let schema = r#"{"additionalProperties": {"not": {"const": 1}, "oneOf": [{"type": "integer"}, {"type": "string"}]}}"#;
    assert_eq!(run("spring", schema, "a.yaml", "a: ${A}\nb: 2\nc: 1").unwrap(), ["3 c: must not be \"1\""]);
}

#[test]
fn verdicts_follow_what_spring_binds() {
    for (kind, schema, content, expected) in cases::CASES {
        let findings = run("spring", schema, &format!("a.{kind}"), content).unwrap().join("\n");
        assert!(
            findings.contains(expected) && findings.is_empty() == expected.is_empty(),
            "{content:?}: {findings}"
        );
    }
}

#[test]
fn each_profile_is_checked_over_the_documents_without_one() {
    let on =
        |profiles: &str, rest: &str| format!("---\nspring.config.activate.on-profile: {profiles}\n{rest}\n");
    let yaml = [
        "db.ports: [1, 0]\n",
        &on("a, b", "db.pool-size: 0"),
        &on("a | c", "db: {url: 'jdbc:', ports: [300]}"),
        &on("'!a & b'", "db.tls: 7"),
        "---\ndb.tls: true\n---\n",
    ];
    let expected = [
        "1 db.ports[1]: must be at least 1, not 0",
        "4 db.pool-size: must be at least 1, not 0 in the profile a",
        "4 db.pool-size: must be at least 1, not 0 in the profile b",
        "7 db.ports[0]: must be at most 200, not 300 in the profile a",
        "7 db.ports[0]: must be at most 200, not 300 in the profile c",
        "12 db.url: is required in the profile b",
    ];
    assert_eq!(spring("a.yaml", &yaml.concat()), expected);
    assert_eq!(spring("a.properties", "db.url=x\n#---\ndb.url=jdbc:"), [""; 0]);
    let legacy = "db.url=jdbc:\n#---\nspring.profiles=a\ndb.url=x\n#---\nspring.profiles=b\ndb.url=jdbc:";
    assert_eq!(spring("a.properties", legacy), ["4 db.url: must match ^jdbc:, not \"x\" in the profile a"]);
}

#[test]
fn dotted_keys_of_the_schema_and_of_maps_span_levels() {
    let schema = r#"{"additionalProperties": false, "required": ["a.tls.max-age"],
        "properties": {"a.tls": {"type": "boolean"}, "a.tls.max-age": {"type": "integer"}, "a.ids[0]": {"const": 1},
            "lists": {"additionalProperties": {"type": "array", "maxItems": 1}}},
        "patternProperties": {"^x\\..*size$": {"maximum": 5}}}"#;
    let findings = |content| run("spring", schema, "a.properties", content).unwrap();
    assert_eq!(findings("a.tls=on\na.tls.maxAge=1\na.ids[0]=1\nx.y.size=5\nlists.b.c[0]=1"), [""; 0]);
    let expected = [
        "1 a.tls: must be of type boolean, not \"2\"",
        "1 a.tls.max-age: is required",
        "3 a.tls.b: is not allowed by the schema",
        "4 x.y.size: must be at most 5, not 6",
        "5 x.z: is not allowed by the schema",
        "6 lists.b.c: must have at most 1 items, not 2",
    ];
    assert_eq!(findings("a.tls=2\na.tls.maxAge=\na.tls.b=1\nx.y.size=6\nx.z=1\nlists.b.c=1,2"), expected);
}

#[test]
fn aliases_and_merge_keys_are_expanded() {
    let yaml = "base: &base {pool-size: 900, tls: 7}\ndb:\n  <<: *base\n  tls: true";
    assert_eq!(
        spring("a.yaml", yaml),
        ["1 db.pool-size: must be at most 200, not 900", "2 db.url: is required"]
    );
}

#[test]
fn each_keyword_accepts_and_rejects() {
    for (schema, valid, invalid) in [
        (r#""type": ["null", "integer"]"#, "2.0", "2.5"),
        (r#""enum": [1, {"a": [true]}]"#, r#"{"a": [true]}"#, r#""1""#),
        (r#""exclusiveMinimum": 1"#, "1.5", "1"),
        (r#""exclusiveMaximum": 1"#, r#""5""#, "1"),
        (r#""multipleOf": 0.1"#, "0.3", "0.35"),
        (r#""maxLength": 2"#, r#""配置""#, r#""abc""#),
        (r#""minItems": 1"#, "[0]", "[]"),
        (r#""maxProperties": 0"#, "{}", r#"{"a": 1}"#),
        (r#""uniqueItems": true"#, r#"[1, "1"]"#, "[1, 1.0]"),
        (r#""prefixItems": [true], "items": false"#, "[1]", "[1, 2]"),
        (r#""items": [{"const": 1}], "additionalItems": {"const": 2}"#, "[1, 2]", "[1, 1]"),
        (r#""contains": {"const": 1}"#, "[2, 1]", "[2]"),
        (r#""contains": {"const": 1}, "maxContains": 1"#, "[1]", "[1, 1]"),
        (
            r#""patternProperties": {"^x-": true}, "additionalProperties": false"#,
            r#"{"x-a": 1}"#,
            r#"{"a": 1}"#,
        ),
        (r#""propertyNames": {"maxLength": 1}"#, r#"{"a": 1}"#, r#"{"ab": 1}"#),
        (r#""dependentRequired": {"a": ["b"]}"#, r#"{"b": 1}"#, r#"{"a": 1}"#),
        (r#""dependencies": {"a": {"required": ["b"]}}"#, "{}", r#"{"a": 1}"#),
        (r#""anyOf": [{"const": 1}, {"const": 2}]"#, "2", "3"),
        (r#""oneOf": [{"minimum": 1}, {"minimum": 2}]"#, "1", "2"),
        (r#""if": {"minimum": 5}, "then": {"const": 7}, "else": {"const": 1}"#, "7", "2"),
        (r##""$ref": "#/$defs/a%20b~1%25", "$defs": {"a b/%": {"const": 1}}"##, "1", "2"),
        (r##""type": "array", "items": {"$ref": "#"}"##, "[[[]]]", "[[1]]"),
    ] {
        let count = |content| run("plain", &format!("{{{schema}}}"), "a.json", content).unwrap().len();
        assert_eq!((count(valid), count(invalid)), (0, 1), "{schema}");
    }
}

#[test]
fn a_schema_that_cannot_be_enforced_is_a_fault() {
    for (schema, expected) in [
        ("{\n\"type\": }", "line 2: expected value"),
        ("type: int", "type must be one of"),
        (r#"{"properties": {"a": {"maximum": "5"}}}"#, "expected a number"),
        (r#"{"pattern": "(?=a)"}"#, "unsupported pattern"),
        (r#"{"$ref": "other.json"}"#, "must point into this schema"),
        (r##"{"$ref": "#/$defs/a"}"##, "does not exist"),
        (r#"{"unevaluatedProperties": false}"#, "is not supported"),
        (r#"{"properties": {}}, "required": ["a"]}"#, "trailing characters"),
        (r#"{"properties": {"a": {"maximun": 5}}}"#, "maximun is not a keyword; did you mean maximum?"),
        ("aditionalProperites: false", "did you mean additionalProperties?"),
        (r##"{"$ref": "#"}"##, "refers to itself"),
        (r##"{"items": {"anyOf": [{"not": {"$ref": "#/items"}}]}}"##, "refers to itself"),
    ] {
        let fault = format!("{:?}", run("spring", schema, "a.yaml", "").unwrap_err());
        assert!(fault.contains(expected), "{fault}");
    }
    assert!(run("spring", r##"{"$ref": "#"}"##, "a.yaml", "a: 1").is_err());
    assert!(run("spring", "{}", "a.xml", "<a/>").is_err());
}

#[test]
fn a_stored_schema_with_a_misspelt_keyword_keeps_working() {
    let change = Change::new("a.yaml", "a: 1").with_rules("requierd: [b]");
    let findings = JsonSchema::inspect(&change, &Settings::default()).unwrap();
    assert!(matches!(&findings[..], [one] if !one.is_error && one.message.ends_with("mean required?")));
    let annotated =
        "{id: a, x-type: b, note: c, title: d, default: 1, format: e, properties: {maximun: true}}";
    assert_eq!(run("spring", &format!("--- {annotated}"), "a.yaml", "").unwrap(), [""; 0]);
}

#[test]
fn large_content_within_the_limits_is_checked() {
    let numbered = |piece: fn(usize) -> String| (0..30_000).map(piece).collect::<String>();
    for (name, content) in [
        ("a.yaml", numbered(|n| format!("k{n}: ${{db.url}}\n---\n")) + "db.url: 'jdbc:'\ndb.tls: 7"),
        ("a.properties", numbered(|n| format!("db.ports[{n}]=1\n")) + "db.url=jdbc:\ndb.tls=7"),
    ] {
        let findings = spring(name, &content);
        assert!(
            findings.len() == 1 && findings[0].contains("db.tls: must be of type boolean"),
            "{findings:?}"
        );
    }
}

#[test]
fn unreadable_content_is_a_finding() {
    let level = |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
    let aliases = format!("a0: &a0 x\n{}", (1..12).map(level).collect::<String>());
    let lines = |count, line: fn(usize) -> String| (1..=count).map(line).collect::<String>();
    let profiles = |count| lines(count, |n| format!("#---\nspring.profiles=p{n}\n"));
    for (name, content, expected) in [
        (
            "a.yaml",
            "a0: &a0 []\n".to_owned() + &lines(200, |n| format!("a{n}: &a{n} [*a{}]\n", n - 1)),
            "deeper than",
        ),
        (
            "a.yaml",
            "a0: &a0 {}\n".to_owned()
                + &lines(40, |n| format!("a{n}: &a{n} {{<<: [*a{0}, *a{0}]}}\n", n - 1)),
            "too many values",
        ),
        ("a.properties", lines(40, |n| format!("a{n}=${{a{}}}\n", n + 1)), "placeholders nest"),
        ("a.properties", lines(30, |n| format!("a{n}=${{a{0}:}}${{a{0}:}}\n", n + 1)), "too many values"),
        ("a.properties", format!("a={}\nb={}", "x".repeat(2_000), "${a}".repeat(2_000)), "more than 1 MiB"),
        ("a.properties", profiles(101), "more than 100 profiles"),
        ("a.properties", format!("a={}\n{}", "x".repeat(1 << 20), profiles(100)), "too many values"),
        ("a.properties", "a".repeat(5_000), "longer than 4 KiB"),
        ("a.yaml", "a: 1\na: 2".to_owned(), "duplicate key"),
        ("a.yaml", aliases, "too many values"),
        ("a.yaml", "a: &a [*a]".to_owned(), "its own parent"),
        ("a.yaml", "a: [".to_owned(), "cannot be parsed"),
        ("a.json", "[".repeat(10_000), "levels of nesting"),
        ("a.json", "{\"a\": 1,}".to_owned(), "trailing comma"),
        ("a.properties", "a.".repeat(10_000), "deeper than"),
        ("a.properties", "a=\\u12".to_owned(), "four hexadecimal digits"),
    ] {
        let findings = spring(name, &content);
        assert!(findings.len() == 1 && findings[0].contains(expected), "{findings:?}");
    }
}

/// Returns `text` cut at each character, and with each character replaced by each piece of syntax.
fn mutations(text: &str) -> impl Iterator<Item = String> {
    const PIECES: [&str; 18] = [
        "",
        "{",
        "}",
        "[",
        "]",
        "\"",
        "\\",
        "\\u",
        "\\ud800",
        "\n",
        ":",
        ".",
        "-",
        "*a",
        "\u{5e93}",
        "1e999",
        "[9999999999]",
        "#",
    ];
    text.char_indices().flat_map(move |(at, old)| {
        let (before, after) = (&text[..at], &text[at + old.len_utf8()..]);
        PIECES.iter().map(move |piece| format!("{before}{piece}{after}")).chain([before.to_owned()])
    })
}

#[test]
fn no_mutation_of_a_content_or_schema_panics() {
    let settings = Settings::with_defaults(&JsonSchema::describe(), &[]);
    let inspect = |schema: &str, name: &str, content: &str| {
        JsonSchema::inspect(&Change::new(name, content).with_rules(schema), &settings)
    };
    let json = r#"{"db": {"url": "jdbc:\u00e9\n", "ports": [1, -2.5e3], "tls": null}}"#;
    let properties =
        "db.url = jdbc:\\u00e9\\\n  x\n! note\ndb.ports[1]: 7\ndb.tls ${TLS}\n#---\ndb.ports=1,2";
    let yaml = "a: &a {url: 'jdbc:'}\ndb:\n  <<: *a\n  ports: [0x1, !!str 2]\n---\ndb.ports[0]: 3\n";
    for (name, sample) in [("a.json", json), ("a.properties", properties), ("a.yaml", yaml)] {
        for content in mutations(sample) {
            assert!(inspect(SCHEMA, name, &content).is_ok(), "{content}");
        }
    }
    assert!(mutations(SCHEMA).filter(|schema| inspect(schema, "a.json", json).is_err()).count() > 0);
}
