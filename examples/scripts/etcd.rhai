// etcd.rhai
// etcd with a login
//
// Set `secret` to the password of the user probe, who needs read access to the key health. The key need not
// exist. A member fails without a quorum, and during an alarm. Every probe costs etcd one bcrypt hash.

let login = http_post("/v3/auth/authenticate", #{ name: "probe", password: secret() });
if login.status == 400 { return inconclusive("etcd refuses the login"); }
if login.status != 200 { return failed(`the login returned ${login.status}`); }
let read = http_post("/v3/kv/range", #{ key: base64("health") }, #{ Authorization: login.json.token });
if read.status == 403 { return inconclusive("the user may not read the key health"); }
read.status == 200 && http_get("/health").status == 200
