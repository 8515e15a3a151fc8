# shellcheck shell=bash
include postgresql-failover

start() {
    create primary
    printf '%s\n' 'shared_preload_libraries = pg_cron' 'cron.use_background_workers = on' 'wal_receiver_timeout = 5s' \
        >>primary/postgresql.conf
    start_pair
    sql "$(recipe postgresql-heartbeat postgresql-schedule)" 5433
    launch heartbeat repeat_job "$(sql 'SELECT command FROM cron.job' 5433)"
}
# pg_cron 1.4 runs a job at most once a minute.
repeat_job() { while sleep 0.5; do sql "$1" 5433 || true; done; }
await_heartbeat() { await prints '^t$' sql "SELECT $1 FROM muster.freshness"; }

enter_without_its_primary() { stop primary; await_heartbeat 'age > 3'; }
leave_without_its_primary() { database primary 5433; }
enter_frozen_primary() { freeze primary; await_heartbeat 'age > 3'; }
leave_frozen_primary() { thaw primary; }
enter_upstream_replica_cut_off() {
    clone upstream 5433
    database upstream 5435
    configure "primary_conninfo = 'user=postgres port=5435'"
    await prints streaming sql 'SELECT state FROM pg_stat_replication' 5435
    configure "primary_conninfo = ''" 5435
}
leave_upstream_replica_cut_off() { stop upstream; rebuild; }
enter_promoted_with_its_scheduler() { enter_promoted; await_heartbeat "now() - age * interval '1s' > '$(sql 'SELECT now()')'"; }
