# shellcheck shell=bash
include postgresql-replica

stop() { pg_ctl stop -D "$1" -m immediate; crash "$1"; }
has_order() { prints "^$1$" sql "SELECT id FROM orders WHERE id = $1" "$2"; }
# replicate_order FROM_PORT TO_PORT
replicate_order() { await has_order "$(sql 'INSERT INTO orders DEFAULT VALUES RETURNING id' "$1")" "$2"; }

# fail_over NAME PORT: replaces this primary by a replica on port 5433, which lacks the last write that `server` has.
# The timelines fork within one WAL segment, so `server` can connect to the new primary, but receives nothing.
fail_over() {
    clone successor "$2"
    database successor 5434
    replicate_order "$2" 5434
    stop successor
    replicate_order "$2" 5432
    stop "$1"
    rm -r primary
    mv successor primary
    database primary 5433 --primary-conninfo=
    await sql 'SELECT pg_promote()' 5433
}
rebuild() { stop server; clone server 5433; serve; }

enter_promoted() { stop primary; sql 'SELECT pg_promote()'; }
enter_diverged() { fail_over primary 5433; await prints waiting sql 'SELECT status FROM pg_stat_wal_receiver'; }
leave_diverged() { rebuild; }
enter_old_primary_back_as_a_replica() { enter_promoted; fail_over server 5432; touch server/standby.signal; serve; }
leave_old_primary_back_as_a_replica() { rebuild; }
enter_old_primary_back_as_a_primary() { enter_promoted; fail_over server 5432; serve; }
