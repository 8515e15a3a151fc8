# shellcheck shell=bash
include postgresql

start() {
    create primary
    database primary 5433
    populate 5433
    pg_basebackup -U postgres -p 5433 -D server --write-recovery-conf --checkpoint=fast --no-sync
    serve --wal-retrieve-retry-interval=500ms
}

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
