# shellcheck shell=bash
include postgresql

serve() { database server 5432 --wal-retrieve-retry-interval=500ms; }
start_pair() {
    database primary 5433
    populate 5433
    sql "GRANT pg_read_all_stats TO probe; CREATE ROLE unprivileged LOGIN PASSWORD '$PASSWORD'" 5433
    clone server 5433
    serve
}
start() { create primary; start_pair; }

can_read_new_data() {
    local id
    id=$(sql 'INSERT INTO orders DEFAULT VALUES RETURNING id' 5433)
    sleep 1
    prints "^$id$" application "SELECT id FROM orders WHERE id = $id"
}

enter_lagging() { sql 'SELECT pg_wal_replay_pause()'; }
leave_lagging() { sql 'SELECT pg_wal_replay_resume()'; }
enter_broken_replication() { configure "primary_slot_name = 'dropped'"; }
leave_broken_replication() { configure "primary_slot_name = ''"; }
enter_stalled_replication() { sql 'SELECT pid FROM pg_stat_replication' 5433 >sender.pid; freeze sender; }
