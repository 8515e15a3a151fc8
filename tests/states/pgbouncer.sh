# shellcheck shell=bash
include postgresql

start() {
    create primary
    database primary 5433
    populate 5433
    printf '"%s" "%s"\n' probe "$PASSWORD" app "$PASSWORD" >users
    cat >pgbouncer.ini <<EOF
[databases]
postgres = host=127.0.0.1 port=5433
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = 5432
unix_socket_dir =
auth_file = users
pool_mode = transaction
default_pool_size = 1
EOF
    launch server pgbouncer pgbouncer.ini
}

enter_exhausted_pool() { launch idle within 3600 application 'SELECT pg_sleep(3600)'; }
