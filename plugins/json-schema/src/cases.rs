//! Contents with their verdicts in the style `spring`. `tests/tests/java_parsers/binder.rs` includes this
//! file, and checks that the plugin sees in each content the values that Spring binds.

/// Returns a schema for the keys below `db`, with more keywords.
macro_rules! db {
    ($keywords:literal) => {
        concat!(
            r#"{"properties": {"db": {"type": "object", "properties": {
                "pool-size": {"type": "integer", "minimum": 1, "maximum": 200},
                "max-bytes": {"type": "integer", "minimum": 1000},
                "url": {"type": "string", "pattern": "^jdbc:mysql://"},
                "user": {"type": "string"},
                "password": {"type": "string", "pattern": "^[0-9]{6}$"},
                "version": {"type": "string", "enum": ["1.10", "1.20"]},
                "mode": {"enum": ["on", "off", "auto"]},
                "ssl": {"type": "boolean"},
                "hosts": {"type": "array", "minItems": 2, "items": {"type": "string"}},
                "ports": {"type": "array", "items": {"type": "integer", "maximum": 65535}},
                "levels": {"type": "object", "additionalProperties": {"enum": ["info", "warn"]}}}"#,
            $keywords,
            "}}}"
        )
    };
}

const OPEN: &str = db!("");
const CLOSED: &str = db!(r#", "additionalProperties": false"#);
const REQUIRED: &str = db!(r#", "required": ["url"]"#);
const DOTTED: &str = r#"{"properties": {"db.pool-size": {"type": "integer", "maximum": 200}}}"#;
const DOTTED_REQUIRED: &str = r#"{"required": ["db.url"]}"#;

/// The type, the schema, the content, and a fragment of the findings. It is empty for valid content.
pub(super) const CASES: &[(&str, &str, &str, &str)] = &[
    ("yaml", OPEN, "db:\n  pool-size: 500\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "db:\n  poolSize: 500\n", "db.poolSize: must be at most 200, not 500"),
    ("yaml", CLOSED, "db:\n  poolSize: 20\n", ""),
    ("properties", OPEN, "db.pool_size=500", "must be at most 200, not 500"),
    ("properties", CLOSED, "DB.pool-size=500", "must be at most 200, not 500"),
    ("yaml", OPEN, "db:\n  pool-size: ${POOL:500}\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "size: 500\ndb:\n  pool-size: ${size}\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "db:\n  url: jbdc:mysql://${H:h}/x\n", "not \"jbdc:mysql://h/x\""),
    ("yaml", OPEN, "db:\n  max-bytes: 10_000_000\n", ""),
    ("yaml", OPEN, "db:\n  password: 012345\n", "not \"5349\" (written as 012345)"),
    ("yaml", OPEN, "db:\n  max-bytes: 01000\n", "not 512"),
    ("yaml", OPEN, "db:\n  version: 1.10\n", "not \"1.1\""),
    ("yaml", OPEN, "db:\n  mode: off\n", "not \"false\" (written as off)"),
    ("properties", OPEN, "db.pool-size=10.0", "must be of type integer"),
    ("properties", OPEN, "db.pool-size=1e2", "must be of type integer"),
    ("yaml", OPEN, "db:\n  pool-size: \"10.0\"\n", "must be of type integer"),
    ("yaml", OPEN, "db:\n  pool-size: \"20\"\n", ""),
    ("properties", OPEN, "db.pool-size=20  \ndb.ssl=TRUE ", ""),
    ("properties", OPEN, "db.pool-size=99999999999", "must be at most 200"),
    ("yaml", OPEN, "db:\n  pool-size:\n  ssl:\n", ""),
    ("yaml", REQUIRED, "db:\n  url:\n", "must match"),
    ("yaml", OPEN, "db.pool-size: 500\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "db.pool-size: 20\ndb:\n  pool-size: 500\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "x: &d\n  pool-size: 500\ndb:\n  <<: *d\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "x: &d\n  pool-size: 500\ndb:\n  <<: *d\n  pool-size: 5\n", ""),
    ("properties", OPEN, "db.ports[0]=1\ndb.ports[1]=70000", "db.ports[1]: must be at most"),
    ("properties", OPEN, "db.hosts[0]=a\ndb.hosts[2]=b", "[1] is missing"),
    ("properties", OPEN, "db.hosts[1]=a\ndb.hosts[2]=b", "[0] is missing"),
    ("properties", OPEN, "db.hosts=a,b\ndb.ports=1, 2", ""),
    ("properties", OPEN, "db.hosts.0=a\ndb.hosts.1=b", ""),
    ("yaml", OPEN, "db:\n  levels:\n    com.example.orders: warn\n    root: info\n", ""),
    ("properties", OPEN, "db.levels.com.example=warn", ""),
    ("yaml", OPEN, "db:\n  levels:\n    \"[com.example]\": warn\n", ""),
    (
        "yaml",
        REQUIRED,
        "db:\n  pool-size: 5\n---\nspring.config.activate.on-profile: dev\ndb:\n  url: jdbc:mysql://d\n---\n\
         spring.config.activate.on-profile: prod\ndb:\n  url: jdbc:mysql://p\n",
        "",
    ),
    ("yaml", REQUIRED, "server:\n  port: 1\n---\ndb:\n  url: jdbc:mysql://d\n---\nother: 1\n", ""),
    (
        "yaml",
        OPEN,
        "db:\n  pool-size: 5\n---\nspring.config.activate.on-profile: prod\ndb:\n  pool-size: 500\n",
        "must be at most 200, not 500 in the profile prod",
    ),
    (
        "properties",
        OPEN,
        "db.pool-size=5\n#---\nspring.config.activate.on-profile=prod\ndb.pool-size=500\n",
        "must be at most 200, not 500",
    ),
    ("properties", DOTTED, "db.pool-size=500", "must be at most 200, not 500"),
    ("properties", DOTTED_REQUIRED, "db.url=jdbc:mysql://x", ""),
    ("yaml", OPEN, "db:\n  hosts: [\n    a,\n    b\n]\n  pool-size: 5\n", ""),
    ("yaml", OPEN, "db:\n  user: \"abc\ndef\"\n  pool-size: 5\n", ""),
    ("yaml", OPEN, "db:\n  hosts: [\n    a,\n    b\n  ]\n  pool-size: 5\n", ""),
    ("json", OPEN, "{\"db\":{\"pool-size\":\"500\"}}", "must be at most 200, not 500"),
    ("json", OPEN, "{\"db\":{\"pool-size\":5 /* x */}}", ""),
    ("json", OPEN, "{\"db\":{\"pool-size\":null}}", ""),
    ("properties", OPEN, "db.user=张三\ndb.pool-size=５", ""),
    ("yaml", OPEN, "db:\n  pool-size: 500\n  poolSize: 20\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "db:\n  pool-size: 10.0\n  max-bytes: 1:30:00\n", ""),
    ("yaml", OPEN, "db.ssl: 1\n", "must be of type boolean"),
    ("yaml", OPEN, "pool: 500\ndb.pool-size: ${POOL:20}\n", ""),
    ("yaml", OPEN, "maxPool: 500\ndb.pool-size: ${A:${max-pool:20}}\n", "must be at most 200, not 500"),
    ("yaml", OPEN, "db: pool-size:500\n", "must be of type object"),
    ("properties", OPEN, "db.levels.com=info\ndb.levels.com.example=loud", "db.levels.com.example: must be"),
    ("properties", OPEN, "db.hosts=a,b\n#---\ndb.hosts[1]=c", "[0] is missing"),
    ("properties", REQUIRED, "db.pool-size=5", "db.url: is required"),
    ("json", REQUIRED, "{\"db\": {\"url\": null}}", "db.url: is required"),
];
