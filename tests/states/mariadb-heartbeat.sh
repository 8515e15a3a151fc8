# shellcheck shell=bash
include mariadb

FRESHNESS=mariadb-freshness
PRIVILEGE='REPLICA MONITOR'
READ_ONLY=read_only
follow() { sql "CHANGE MASTER TO master_host = '127.0.0.1', master_port = 3307, master_user = 'root'; START SLAVE"; }

serve() { database server 3306 --event-scheduler --read-only; }
serve_primary() { database primary 3307 --event-scheduler --log-bin=binlog; await sql 'SELECT 1' primary; }
start() {
    create primary
    create server
    serve
    serve_primary
    populate primary
    sql "GRANT $PRIVILEGE ON *.* TO probe" primary
    run_recipe primary mysql-heartbeat "$FRESHNESS" mysql-schedule
    await follow
    await run_recipe server mysql-schedule
    sql "SET GLOBAL $READ_ONLY = ON"
}

enter_stopped_applier() { sql 'STOP REPLICA SQL_THREAD'; }
leave_stopped_applier() { sql 'START REPLICA'; }
enter_without_its_primary() { crash primary; await prints '^1$' sql 'SELECT age > 3 FROM muster.freshness'; }
leave_without_its_primary() { serve_primary; sql 'STOP REPLICA; START REPLICA'; }
enter_promoted() { enter_without_its_primary; sql 'STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF'; }
# It stays the primary, for the next state.
leave_promoted() { ln -sf server.sock primary.sock; }
enter_old_primary_back_read_only() { restart; rm primary.sock; serve_primary; }
