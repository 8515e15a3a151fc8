// block-age.rhai
// The age of the last block
//
// For an Ethereum node.

let reply = http_post("/", #{ jsonrpc: "2.0", id: 1, method: "eth_getBlockByNumber", params: ["latest", false] });
if reply.status != 200 { return failed(`status ${reply.status}`); }
let time = reply.json.result?.timestamp;
if time == () { return failed("it has no block"); }
let age = now() - time.sub_string(2).parse_int(16);
if age > 120 { failed(`the last block is ${age} s old`) } else { passed() }
