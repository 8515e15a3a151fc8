// stalled.rhai
// A counter that stalls
//
// Compares each probe with the previous one, so a single probe, such as a dry run, is inconclusive.

let page = http_get("/status");
if page.status != 200 { return failed(`status ${page.status}`); }
let done = page.json.processed;
if done == () { return inconclusive("the page does not have the counter"); }
if stalled("processed", done, 60) { failed(`stuck at ${done} for a minute`) } else { passed() }
