// elasticsearch.rhai
// Elasticsearch's colour

let health = http_get("/_cluster/health?local=true");
if health.status in [401, 403] { return inconclusive("Elasticsearch requires a login"); }
if health.status != 200 { return failed(`status ${health.status}`); }
let colour = health.json.status;
switch colour { "green" => passed(), "yellow" => warning("yellow"), _ => failed(colour) }
