// mcp.rhai
// An MCP server
//
// Passes if a server with the streamable HTTP transport offers tools. The script ends its session, so that
// the server keeps none.

let client = #{ name: "muster", version: "1" };
let params = #{ protocolVersion: "2025-06-18", capabilities: #{}, clientInfo: client };
let request = #{ jsonrpc: "2.0", id: 1, method: "initialize", params: params };
let reply = http_post("/mcp", request, #{ Accept: "application/json, text/event-stream" });
if reply.status != 200 { return failed(`status ${reply.status}`); }
let session = reply.header("Mcp-Session-Id");
if session != () { http("DELETE", "/mcp", (), #{ "Mcp-Session-Id": session }); }
// The reply is JSON, or an event whose data is.
let result = parse_json(reply.body.capture("(?m)^data: ?(\\{.*)") ?? reply.body).result;
fact("server", result?.serverInfo?.name);
if result?.capabilities?.tools == () { failed("it offers no tools") } else { passed() }
