# shellcheck shell=bash
include redis

peer() { cli -p 6381 "$@"; }
follow() { peer REPLICAOF 127.0.0.1 6379; await prints master_link_status:up peer INFO replication; }
start() { serve; database peer 6381; follow; }

# Writes to the peer if it has been promoted.
can_read_new_data() {
    local value=$EPOCHREALTIME
    peer SET b "$value" || cli SET b "$value"
    sleep 1
    prints "^$value$" cli GET b
}
fail_over() { crash server; peer REPLICAOF NO ONE; }

enter_stuck_failover() { await prints state=online cli INFO replication; freeze peer; can_write; cli FAILOVER; }
leave_stuck_failover() { cli FAILOVER ABORT; thaw peer; }
enter_old_primary_back_as_a_replica() { fail_over; serve --replicaof 127.0.0.1 6381; }
leave_old_primary_back_as_a_replica() { cli REPLICAOF NO ONE; follow; }
enter_old_primary_back_as_a_primary() { fail_over; serve; }
