# shellcheck shell=bash
include redis

primary() { cli -p 6381 "$@"; }
start() { database primary 6381; primary SET b stored; serve --replicaof 127.0.0.1 6381; }

can_read() { prints stored cli GET b; }

enter_starting() {
    primary CONFIG SET repl-diskless-sync-delay 3600
    rm server/dump.rdb
    restart --replicaof 127.0.0.1 6381
}
leave_starting() { primary CONFIG SET repl-diskless-sync-delay 0; }
enter_broken_replication() { cli CONFIG SET masteruser missing masterauth wrong; primary CLIENT KILL TYPE replica; }
leave_broken_replication() { cli CONFIG SET masteruser '' masterauth ''; }
enter_refusing_stale_reads() { cli CONFIG SET replica-serve-stale-data no; enter_broken_replication; }
leave_refusing_stale_reads() { leave_broken_replication; }
enter_restarted_without_its_primary() { crash primary; restart --replicaof 127.0.0.1 6381; }
