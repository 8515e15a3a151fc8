//! A real OpenLDAP server from the Debian package, with its own directory and loopback ports. The system's server is
//! never used.

use crate::config::Config;
use crate::ports::free_port;
use crate::process::{Process, run};
use crate::secrets::MARKER;
use crate::tls::TlsFiles;
use crate::wait::eventually;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Only `cn=muster` may search. Like Active Directory, the server accepts an empty password as an anonymous bind.
/// It does not show an entry whose description is `hidden`.
const SETTINGS: &str = r#"
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
attributetype ( 1.2.840.113556.1.4.8 NAME 'userAccountControl' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )
attributetype ( 2.16.840.1.113730.3.1.610 NAME 'nsAccountLock' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
allow bind_anon_dn
TLSCertificateFile server.pem
TLSCertificateKeyFile server.key
database mdb
suffix "dc=example"
directory .
dbnosync
overlay ppolicy
ppolicy_default "cn=policy,dc=example"
rootdn "cn=admin,dc=example"
rootpw admin
access to attrs=userPassword by anonymous auth
access to filter=(description=hidden) by dn.exact="cn=muster,dc=example" search
access to * by dn.exact="cn=muster,dc=example" read
"#;

/// Returns the password of an account in the directory.
pub fn password(name: &str) -> String {
    format!("{MARKER}-ldap-{name}")
}

fn entries(people: &[&str], groups: &[(&str, &[&str])]) -> String {
    let account = |dn: &str, name: &str| {
        let classes = "objectClass: account\nobjectClass: simpleSecurityObject";
        format!("dn: {dn}\n{classes}\nuid: {name}\nuserPassword: {}\n", password(name))
    };
    let mut entries = vec![
        "dn: dc=example\nobjectClass: domain\ndc: example\n".to_owned(),
        "dn: cn=policy,dc=example\nobjectClass: device\nobjectClass: pwdPolicy\ncn: policy\npwdAttribute: userPassword\npwdMustChange: TRUE\n".to_owned(),
        format!(
            "dn: cn=muster,dc=example\nobjectClass: person\ncn: muster\nsn: muster\nuserPassword: {}\n",
            password("muster")
        ),
    ];
    entries.extend(people.iter().map(|name| account(&format!("uid={name},dc=example"), name)));
    entries.extend(groups.iter().map(|(group, members)| {
        let members: String = members.iter().map(|name| format!("member: uid={name},dc=example\n")).collect();
        format!("dn: cn={group},dc=example\nobjectClass: groupOfNames\ncn: {group}\n{members}")
    }));
    entries.join("\n")
}

fn program(name: &str, files: &TlsFiles) -> Command {
    let mut command = Command::new(format!("/usr/sbin/{name}"));
    command.current_dir(files.dir()).args(["-f", "slapd.conf"]);
    command
}

/// A running server for `dc=example`.
pub struct Slapd {
    process: Process,
    /// Its certificates, settings and data.
    pub files: TlsFiles,
    /// Its `ldap://` address, which offers StartTLS.
    pub url: String,
    /// Its `ldaps://` address.
    pub tls_url: String,
}

impl Slapd {
    /// Starts a server with these people, and groups with their members.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn start(people: &[&str], groups: &[(&str, &[&str])]) -> Self {
        Self::start_with(people, groups, "")
    }

    /// Like [`Slapd::start`], with further entries in LDIF. The certificate is self-signed, as by `openssl req -x509`.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn start_with(people: &[&str], groups: &[(&str, &[&str])], ldif: &str) -> Self {
        let (files, key) = (TlsFiles::new(), KeyPair::generate().expect("a key"));
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        files.write("server.pem", &params.self_signed(&key).expect("a certificate").pem());
        files.write("server.key", &key.serialize_pem());
        files.write("slapd.conf", SETTINGS);
        files.write("entries.ldif", &format!("{}\n{ldif}", entries(people, groups)));
        run(program("slapadd", &files).args(["-l", "entries.ldif"]), TIMEOUT);
        let ports = [free_port(), free_port()];
        let (url, tls_url) =
            (format!("ldap://127.0.0.1:{}", ports[0]), format!("ldaps://127.0.0.1:{}", ports[1]));
        // `-d` keeps it in the foreground.
        let mut command = program("slapd", &files);
        command.args(["-d", "none", "-h", &format!("{url} {tls_url}")]);
        let process = Process::start(&mut command, Some(files.dir()));
        for port in ports {
            eventually(TIMEOUT, || {
                TcpStream::connect(("127.0.0.1", port))
                    .map_err(|error| format!("{error}: {}", process.log.text()))
            });
        }
        Self { process, files, url, tls_url }
    }

    /// Adds the settings with which a node uses this server over LDAPS.
    pub fn configure(&self, config: Config) -> Config {
        config
            .set("access.ldap", "urls", &format!("[{:?}]", self.tls_url))
            .text("access.ldap", "ca", &self.files.path("server.pem"))
            .text("access.ldap", "bind-dn", "cn=muster,dc=example")
            .text("access.ldap", "bind-password", &password("muster"))
            .text("access.ldap", "base", "dc=example")
            .text("access.ldap", "user-filter", "(uid={name})")
            .text("access.ldap", "group-filter", "(member={dn})")
            .text("access.ldap", "timeout", "20s")
    }

    /// Applies changes in LDIF, as the directory's administrator.
    ///
    /// # Panics
    /// If the server refuses one.
    #[track_caller]
    pub fn modify(&self, ldif: &str) {
        self.files.write("changes.ldif", ldif);
        let mut command = Command::new("ldapmodify");
        command.args([
            "-x",
            "-H",
            &self.url,
            "-D",
            "cn=admin,dc=example",
            "-w",
            "admin",
            "-e",
            "relax",
            "-M",
        ]);
        run(command.args(["-f", &self.files.path("changes.ldif")]), TIMEOUT);
    }

    /// Suspends the server, so that it accepts connections and never answers.
    pub fn freeze(&self) {
        self.process.signal("STOP");
    }
}
