# shellcheck shell=bash
include mariadb

start() {
    create server
    serve --log-bin="$PWD/disk/binlog" --event-scheduler
    populate server
    run_recipe server mysql-heartbeat mariadb-freshness mysql-schedule
}

enter_read_only_transactions() { sql 'SET GLOBAL tx_read_only = ON'; }
leave_read_only_transactions() { sql 'SET GLOBAL tx_read_only = OFF'; }
enter_without_its_semi_synchronous_replica() {
    sql 'SET GLOBAL rpl_semi_sync_master_timeout = 3600000, GLOBAL rpl_semi_sync_master_enabled = ON'
}
leave_without_its_semi_synchronous_replica() { sql 'SET GLOBAL rpl_semi_sync_master_enabled = OFF'; }
