# shellcheck shell=bash
include group-replication-primary

start() { form_group peer server; }

# The read waits for the group's earlier writes.
can_read_new_data() {
    local id
    id=$(cli --user=root --socket=peer.sock -Ne 'INSERT INTO shop.orders VALUES (); SELECT LAST_INSERT_ID()')
    prints "^$id$" application "SET group_replication_consistency = 'BEFORE'; SELECT id FROM shop.orders WHERE id = $id"
}

leave_outside_the_group() { join_group server; }
leave_restarted() { join_group server; }
recover_as() { sql "CHANGE REPLICATION SOURCE TO SOURCE_USER = '$1' FOR CHANNEL 'group_replication_recovery'"; }
enter_recovering() {
    enter_outside_the_group
    recover_as missing
    sql 'INSERT INTO shop.orders VALUES ()' peer
    await sql 'START GROUP_REPLICATION'
}
leave_recovering() { enter_outside_the_group; recover_as root; join_group server; }
enter_broken_replication() {
    sql 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = OFF; CREATE DATABASE conflict'
    sql 'CREATE DATABASE conflict' peer
}
