// patroni.rhai
// Patroni's primary
//
// Register PostgreSQL's port, and set `ports=8008` for Patroni's API. Give the service --single-primary.
// This is the check for readers. For writers, replace the last line by `failed("it is a replica")`.

use_port(8008);
let response = http_get("/primary");
let status = response.json;
// A promotion starts a new timeline, so this names one primary, and its replicas name it as their source.
let history = if "timeline" in status { `${status.database_system_identifier}/${status.timeline}` };
if response.status == 200 { fact("role", "primary"); fact("id", history); return passed(); }
if http_get("/replica?lag=16MB").status != 200 {
    return failed("it is neither the primary nor a replica that lags less than 16 MB");
}
fact("role", "replica");
// Patroni reports the state of the replication since 3.0.4.
if (status.replication_state ?? "streaming") == "streaming" { fact("source", history); }
passed()
