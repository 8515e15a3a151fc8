// memcached.rhai
// memcached
//
// Warns when more than half of the connections are in use.

let memcached = connect();
memcached.send("stats\r\n");
let stats = memcached.read_until("END\r\n");
let used = stats.capture("STAT curr_connections (\\d+)").parse_int();
let limit = stats.capture("STAT max_connections (\\d+)").parse_int();
fact("connections", used);
if used * 2 > limit { warning(`${used} of ${limit} connections are in use`) } else { passed() }
