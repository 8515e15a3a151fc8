"""Certificates, and the TLS settings of generated servers. Files are in the current directory."""

import ssl
import subprocess
from pathlib import Path

P256 = "ec -pkeyopt ec_paramgen_curve:P-256"
NAMES = "-addext subjectAltName=DNS:localhost,IP:127.0.0.1"
ISSUED = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE"
# The arguments of `openssl req -x509 -newkey`.
CERTIFICATES = {
    "ca": P256,
    "server": f"{P256} {ISSUED} {NAMES}",
    "rsa-key": f"rsa:2048 {ISSUED} {NAMES}",
    "ed25519-key": f"ed25519 {ISSUED} {NAMES}",
    "p521-key": f"ec -pkeyopt ec_paramgen_curve:P-521 {ISSUED} {NAMES}",
    "other-name": f"{P256} {ISSUED} -addext subjectAltName=DNS:other.invalid",
    "self-signed": f"{P256} {NAMES}",
    "untrusted": f"{P256} {NAMES}",
    "unverified": P256,
}
TRUST = {"off": None, "self-signed": "self-signed", "unverified": "insecure"}
VARIANTS = ("off", "1.3", "1.2", "cbc", "p384-exchange", "no-alpn", "asks-certificate", *list(CERTIFICATES)[2:])


def create() -> None:
    """Writes NAME.pem and NAME.key for each certificate, and the settings file that makes secrets of them."""
    for name, arguments in CERTIFICATES.items():
        command = f"openssl req -x509 -nodes -subj /CN={name} -out {name}.pem -keyout {name}.key -newkey {arguments}"
        subprocess.run(command.split(), check=True, capture_output=True)
    Path("secrets.toml").write_text("".join(f'secrets.{name}.file = "{name}.pem"\n' for name in CERTIFICATES))


def server_context(variant: str, protocol: str, host: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    name = variant if variant in CERTIFICATES else "server"
    context.load_cert_chain(f"{name}.pem", f"{name}.key")
    if variant != "no-alpn":
        context.set_alpn_protocols(["h2" if protocol == "grpc" else "http/1.1"])
    if variant in ("1.2", "cbc"):
        context.maximum_version = ssl.TLSVersion.TLSv1_2
    if variant == "cbc":
        context.set_ciphers("ECDHE-ECDSA-AES128-SHA")
    if variant == "p384-exchange":
        context.set_ecdh_curve("secp384r1")
    if variant == "asks-certificate":
        context.verify_mode = ssl.CERT_OPTIONAL
    if host == "localhost":
        context.sni_callback = lambda _, name, __: None if name == host else ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
    return context
