# shellcheck shell=bash
include mysql

member() {
    database "$1" "$2" --plugin-load-add=group_replication.so --report-host=127.0.0.1 --gtid-mode=ON --enforce-gtid-consistency \
        --group-replication-group-name=aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa --group-replication-start-on-boot=OFF \
        --group-replication-ssl-mode=DISABLED \
        --group-replication-local-address="127.0.0.1:${2}1" --group-replication-group-seeds=127.0.0.1:33061,127.0.0.1:33071
    await sql "CHANGE REPLICATION SOURCE TO SOURCE_USER = 'root' FOR CHANNEL 'group_replication_recovery'" "$1"
}
join_group() {
    await sql 'START GROUP_REPLICATION' "$1"
    await prints '^2$' sql "SELECT SUM(MEMBER_STATE = 'ONLINE') FROM performance_schema.replication_group_members"
}
# form_group PRIMARY SECONDARY
form_group() {
    create server
    create peer
    member server 3306
    member peer 3307
    populate "$1"
    sql "GRANT SELECT ON performance_schema.replication_group_members TO probe; GRANT REPLICATION CLIENT ON *.* TO probe;
        CREATE USER unprivileged IDENTIFIED BY '$PASSWORD'; SET GLOBAL group_replication_bootstrap_group = ON;
        START GROUP_REPLICATION; SET GLOBAL group_replication_bootstrap_group = OFF" "$1"
    join_group "$2"
}
start() { form_group server peer; }

can_write_to_the_group() {
    local id
    id=$(application 'INSERT INTO shop.orders VALUES (); SELECT LAST_INSERT_ID()')
    prints "^$id$" sql "SET group_replication_consistency = 'BEFORE'; SELECT id FROM shop.orders WHERE id = $id" peer
}

enter_without_a_quorum() { freeze peer; }
leave_without_a_quorum() { thaw peer; }
enter_outside_the_group() { sql 'STOP GROUP_REPLICATION'; }
leave_outside_the_group() { join_group server; sql "SELECT group_replication_set_as_primary('$(sql 'SELECT @@server_uuid')')"; }
enter_restarted() { sql SHUTDOWN; await test ! -e "/proc/$(<server.pid)"; member server 3306; }
enter_old_primary_back_outside_the_group() { enter_restarted; }
