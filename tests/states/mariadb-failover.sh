# shellcheck shell=bash
include mariadb

serve() { database server 3306 --log-bin=binlog "$@"; }
# follow NAME PORT
follow() {
    await sql "CHANGE MASTER TO master_host = '127.0.0.1', master_port = $2, master_user = 'root',
        master_use_gtid = current_pos; START SLAVE" "$1"
}
start() {
    create server
    cp -r server peer
    serve
    database peer 3307 --log-bin=binlog --log-slave-updates --read-only
    populate server
    sql 'GRANT REPLICA MONITOR ON *.* TO probe'
    follow peer 3306
    ln -s server.sock primary.sock
}

# Promotes the peer, which lacks the last write.
fail_over() {
    await sql 'SELECT COUNT(*) FROM shop.orders' peer
    sql 'STOP SLAVE; RESET SLAVE ALL' peer
    sql 'INSERT INTO shop.orders VALUES ()'
    crash server
    sql 'SET GLOBAL read_only = OFF' peer
    ln -sf peer.sock primary.sock
}
# Discards the peer's own writes.
fail_back() {
    sql 'STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF'
    sql "SET GLOBAL read_only = ON; DELETE FROM shop.orders; RESET MASTER;
        SET GLOBAL gtid_slave_pos = '$(sql 'SELECT @@gtid_binlog_pos')'" peer
    follow peer 3306
    ln -sf server.sock primary.sock
}

enter_old_primary_back_as_a_replica() {
    fail_over
    serve --read-only
    follow server 3307
    await prints 'error 1236' sql 'SHOW SLAVE STATUS'
}
leave_old_primary_back_as_a_replica() { fail_back; }
enter_old_primary_back_read_only() { fail_over; serve --read-only; }
leave_old_primary_back_read_only() { fail_back; }
enter_old_primary_back_as_a_primary() { fail_over; serve; }
