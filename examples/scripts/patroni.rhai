// patroni.rhai
// Patroni's primary
//
// Register PostgreSQL's port, and set `ports=8008` for Patroni's API.

use_port(8008);
if http_get("/primary").status == 200 { fact("role", "primary"); return passed(); }
if http_get("/replica?lag=16MB").status == 200 { fact("role", "replica"); return passed(); }
failed("it is neither the primary nor a replica that lags less than 16 MB")
