// certificate.rhai
// A certificate's expiry
//
// For any protocol that starts with TLS. Set `tls=true`.

let days = connect().certificate_days();
fact("certificate-days", days);
if days < 14 { warning(`the certificate expires in ${days} days`) } else { passed() }
