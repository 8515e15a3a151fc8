# shellcheck shell=bash
address() { echo 127.0.0.1:8025; }

serve() {
    launch server "$TARGET/clients/states/bin/aiosmtpd" --nosetuid --listen "$(address)" --tlscert server.pem --tlskey server.pem
}
start() { serve; }

can_send() {
    python_client "
import smtplib, ssl
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.load_verify_locations('ca.pem')
with smtplib.SMTP('127.0.0.1', 8025, 'localhost') as smtp:
    smtp.starttls(context=tls)
    smtp.sendmail('shop@example.com', 'orders@example.com', 'a')"
}
