// php-fpm.rhai
// PHP-FPM
//
// The pool needs ping.path = /ping. A worker answers the request, so a pool whose workers are all busy fails.

fn record(kind, data) { from_hex(`01 ${kind} 0001`) + be_bytes(data.len(), 2) + blob(2) + data }
fn pair(name, value) { be_bytes(name.len(), 1) + be_bytes(value.len(), 1) + to_blob(name + value) }
let params = pair("REQUEST_METHOD", "GET") + pair("SCRIPT_NAME", "/ping") + pair("SCRIPT_FILENAME", "/ping");
let php = connect();
// FastCGI records: the start of a request, its parameters, their end, and an empty body
php.send(record("01", from_hex("0001 000000000000")) + record("04", params) + record("04", blob()) + record("05", blob()));
if "pong" in php.read_all() { passed() } else { failed("the reply is not pong") }
