// actuator.rhai
// A component of Spring Boot's actuator
//
// Fails if the component db is down, and only warns of other components. The application needs
// management.endpoint.health.show-components=always.

let health = http_get("/actuator/health");
let components = health.json.components;
if components == () && health.status >= 500 { return failed(`status ${health.status}`); }
if components?.db == () { return inconclusive("the actuator does not show the component db"); }
if components.db.status != "UP" { return failed(`db is ${components.db.status}`); }
let names = components.keys();
let down = names.filter(|name| components[name].status == "DOWN");
if down.is_empty() { passed() } else { warning(`down: ${down}`) }
