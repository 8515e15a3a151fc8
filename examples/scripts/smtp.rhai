// smtp.rhai
// SMTP with STARTTLS
//
// Set `tls=true`. An expired certificate fails the handshake, and the script warns two weeks before.

fn reply(smtp) { loop { let line = smtp.read_line(); if line.get(3) != '-' { return line; } } }
fn expect(smtp, code) { let line = reply(smtp); if !line.starts_with(code) { failed(line) } }
let smtp = connect_plain();
expect(smtp, "220");
smtp.send("EHLO probe\r\n"); expect(smtp, "250");
smtp.send("STARTTLS\r\n"); expect(smtp, "220");
smtp.start_tls();
let days = smtp.certificate_days();
smtp.send("QUIT\r\n"); expect(smtp, "221");
if days < 14 { warning(`the certificate expires in ${days} days`) } else { passed() }
