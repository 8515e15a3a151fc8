# shellcheck shell=bash
include mariadb

start() {
    create primary
    cp -r primary server
    database primary 3307 --log-bin=binlog
    serve --read-only
    populate primary
    sql 'GRANT REPLICA MONITOR ON *.* TO probe' primary
    await sql "CHANGE MASTER TO master_host = '127.0.0.1', master_port = 3307, master_user = 'root'; START SLAVE"
}

enter_broken_replication() { for name in server primary; do sql 'INSERT INTO shop.orders VALUES (1000)' $name; done; }
leave_broken_replication() { sql 'DELETE FROM shop.orders WHERE id = 1000; START SLAVE'; }
enter_lagging() { sql 'STOP SLAVE; CHANGE MASTER TO master_delay = 3600; START SLAVE'; }
leave_lagging() { sql 'STOP SLAVE; CHANGE MASTER TO master_delay = 0; START SLAVE'; }
enter_without_its_primary() { crash primary; }
