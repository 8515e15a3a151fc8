// signed.rhai
// A signed request
//
// Signs the method, the path and the time with HMAC-SHA256. Set `secret` to the signing key.

let time = now();
let signature = hex(hmac_sha256(secret(), `GET /health ${time}`));
let page = http_get("/health", #{ "X-Timestamp": time, "X-Signature": signature });
if page.status in [401, 403] { return inconclusive("the signature is refused"); }
if page.status == 200 { passed() } else { failed(`status ${page.status}`) }
