# shellcheck shell=bash
PATH=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1):$PATH
export PGHOST=127.0.0.1 PGDATABASE=postgres PGPASSWORD=$PASSWORD

address() { echo 127.0.0.1:5432; }

create() {
    initdb --no-sync --username=postgres --locale=C "$1"
    printf 'host %s\n' 'all,replication postgres all trust' 'all all all scram-sha-256' >"$1/pg_hba.conf"
}
# database NAME PORT OPTION...
database() {
    launch "$1" postgres -D "$1" -p "$2" -k '' --fsync=off --shared-buffers=8MB --dynamic-shared-memory-type=mmap \
        --max-connections=16 --superuser-reserved-connections=8 \
        --ssl=on --ssl-cert-file="$PWD/server.pem" --ssl-key-file="$PWD/server.pem" "${@:3}"
}
serve() { database server 5432 "$@"; }
# A new server refuses to start while a process of the old one is left.
restart() { pg_ctl stop -D server -m immediate; crash server; serve "$@"; }
sql() { psql -XqAt -U postgres -p "${2:-5432}" -c "$1"; }
configure() { sql "ALTER SYSTEM SET $1" "${2:-}"; sql 'SELECT pg_reload_conf()' "${2:-}"; }
# clone NAME PORT: creates a replica of the server on that port.
clone() { rm -rf "$1"; pg_basebackup -U postgres -p "$2" -D "$1" --write-recovery-conf --checkpoint=fast --no-sync; }
populate() {
    await sql "CREATE ROLE probe LOGIN PASSWORD '$PASSWORD';
        CREATE ROLE reader LOGIN PASSWORD '$PASSWORD'; ALTER ROLE reader SET default_transaction_read_only = on;
        CREATE ROLE app LOGIN PASSWORD '$PASSWORD'; CREATE TABLE orders (id serial); ALTER TABLE orders OWNER TO app" "$1"
}
start() { create server; serve; populate 5432; }

application() { client psql -XqAt -U app -c "$1"; }
can_write() { application 'INSERT INTO orders DEFAULT VALUES'; }
can_read() { application 'SELECT count(*) FROM orders'; }
can_verify_tls() { PGSSLMODE=verify-ca PGSSLROOTCERT=ca.pem can_read; }

set_password() { sql "ALTER ROLE probe PASSWORD '$1'"; }
reload_certificate() { sql 'SELECT pg_reload_conf()'; }
enter_starting() { touch server/standby.signal; restart --hot-standby=off; }
leave_starting() { pg_ctl promote -D server; }
enter_out_of_connections() { echo '\sleep 600 s' >idle.sql; launch idle pgbench -n -U postgres -c 8 -f idle.sql; }
enter_read_only() { configure 'default_transaction_read_only = on'; }
leave_read_only() { configure 'default_transaction_read_only = off'; }
enter_without_its_synchronous_replica() { configure "synchronous_standby_names = 'replica'"; }
leave_without_its_synchronous_replica() { configure "synchronous_standby_names = ''"; }
