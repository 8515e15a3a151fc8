# shellcheck shell=bash
address() { if [[ $* = *tls=true* ]]; then echo 127.0.0.1:6380; else echo 127.0.0.1:6379; fi; }

# database NAME PORT OPTION...: the account probe has the permissions that the manual lists.
database() {
    mkdir -p "$1"
    launch "$1" redis-server --dir "$1" --port "$2" --save '' --enable-debug-command yes --repl-diskless-sync-delay 0 \
        --user probe on ">$PASSWORD" +ping +info '+cluster|info' "${@:3}"
    await is_listening "$2"
}
serve() {
    database server 6379 --tls-port 6380 --tls-cert-file "$PWD/server.pem" --tls-key-file "$PWD/server.pem" \
        --tls-auth-clients no --busy-reply-threshold 100 "$@"
}
start() { serve; }

cli() { client redis-cli -e "$@"; }
can_write() { cli SET b 1; }
can_read() { cli GET b; }
can_verify_tls() { cli --tls --cacert ca.pem -p 6380 PING; }

set_password() { cli ACL SETUSER probe resetpass ">$1"; }
enter_starting() {
    cli DEBUG POPULATE 50000
    cli SAVE
    restart --key-load-delay 10000 --loading-process-events-interval-bytes 1024
}
enter_out_of_connections() { occupy 6379 10; cli CONFIG SET maxclients 10; }
enter_read_only() { cli REPLICAOF 127.0.0.1 1; }
leave_read_only() { cli REPLICAOF NO ONE; }
enter_out_of_memory() { cli CONFIG SET maxmemory 1; }
leave_out_of_memory() { cli CONFIG SET maxmemory 0; }
enter_too_few_replicas() { cli CONFIG SET min-replicas-to-write 1; }
leave_too_few_replicas() { cli CONFIG SET min-replicas-to-write 0; }
enter_unable_to_save() { chmod -w server; cli CONFIG SET save '3600 1'; cli BGSAVE; }
leave_unable_to_save() { chmod +w server; cli SAVE; }
enter_busy_with_a_script() { launch script redis-cli EVAL 'while true do end' 0; }
leave_busy_with_a_script() { cli SCRIPT KILL; }
enter_writes_paused() { cli CLIENT PAUSE 3600000 WRITE; }
leave_writes_paused() { cli CLIENT UNPAUSE; }
