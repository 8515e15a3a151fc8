# shellcheck shell=bash
address() { echo 127.0.0.1:8000; }

serve() {
    launch server "$TARGET/clients/mcp/bin/python" -c "
from mcp.server.mcpserver import MCPServer
MCPServer('weather').run('streamable-http', host='127.0.0.1', port=8000, ${1:-})"
    await is_listening 8000
}
start() { serve; }

can_list_tools() {
    client "$TARGET/clients/mcp/bin/python" -c "
import asyncio, mcp
async def main():
    async with mcp.Client('http://$(address)/mcp') as client:
        await client.list_tools()
asyncio.run(main())"
}

enter_stateless() { restart 'json_response=True, stateless_http=True'; }
leave_stateless() { :; }
