// metric.rhai
// A Prometheus metric
//
// Reads one metric without labels. The line break before its name keeps the lines HELP and TYPE from
// matching.

let page = http_get("/metrics");
if page.status != 200 { return failed(`status ${page.status}`); }
let parts = split("\n" + page.body, "\netcd_server_has_leader ");
if parts.len() < 2 { return inconclusive("the page does not have the metric"); }
if parts[1].capture("\\S+").parse_float() >= 1 { passed() } else { failed("it has no leader") }
