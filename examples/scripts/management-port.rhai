// management-port.rhai
// A port from the metadata
//
// The instance's own port must be open too. List the ports that instances may name, such as
// `ports=9000-9099`.

connect();
use_port(target().metadata["management.port"]);
let page = http_get("/actuator/health");
if page.status == 200 { passed() } else { failed(`status ${page.status}`) }
