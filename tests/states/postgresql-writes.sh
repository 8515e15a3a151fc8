# shellcheck shell=bash
include postgresql

start() {
    create disk/server
    ln -s disk/server server
    serve
    populate 5432
    sql "$(recipe postgresql-heartbeat postgresql-write) GRANT SELECT ON orders TO probe"
}

# More rows than fit into the table's last block.
can_write() { application 'INSERT INTO orders SELECT generate_series(1, 1000)'; }

enter_locked_table() { launch lock sql 'LOCK orders; SELECT pg_sleep(3600)'; }
leave_locked_table() { sql "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"; }
enter_only_an_asynchronous_replica_left() {
    clone other 5432
    database other 5433
    await prints async sql 'SELECT sync_state FROM pg_stat_replication'
    enter_without_its_synchronous_replica
}
leave_only_an_asynchronous_replica_left() { leave_without_its_synchronous_replica; }
enter_demoted() { touch server/standby.signal; restart; }
leave_demoted() { pg_ctl promote -D server; }
