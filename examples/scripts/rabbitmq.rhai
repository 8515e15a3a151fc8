// rabbitmq.rhai
// RabbitMQ's alarms
//
// Register the AMQP port. Set `ports=15672` for the management API, and `secret` to the password of a user
// with the tag monitoring. An alarm on one node blocks the publishers on all nodes, so the check fails for
// every node.

connect();
use_port(15672);
let login = #{ Authorization: "Basic " + base64("probe:" + secret()) };
let alarms = http_get("/api/health/checks/alarms", login);
if alarms.status == 401 { return inconclusive("RabbitMQ refuses the login"); }
if alarms.status != 200 { return failed(`status ${alarms.status}: ${alarms.body}`); }
alarms.json.status == "ok"
