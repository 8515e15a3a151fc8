# shellcheck shell=bash
# The server never blocks 127.0.0.1, so checks and clients come from another address.
address() { echo 127.0.0.2:3306; }

create() {
    mariadb-install-db --no-defaults --datadir="$PWD/$1" --auth-root-authentication-method=normal --skip-test-db \
        --innodb-log-file-size=8M
}
# database NAME PORT OPTION...
database() {
    launch "$1" mariadbd --no-defaults --datadir="$PWD/$1" --socket="$PWD/$1.sock" --port="$2" --server-id="$2" \
        --innodb-log-file-size=8M --connect-timeout=600 --ssl-cert="$PWD/server.pem" --ssl-key="$PWD/server.pem" "${@:3}"
}
serve() { database server 3306 "$@"; }
cli() { client mariadb --no-defaults "$@"; }
sql() { PATIENCE=3600 cli --user=root --socket="${2:-server}.sock" -Ne "$1"; }
# run_recipe SERVER NAME...
run_recipe() { recipe "${@:2}" | cli --user=root --socket="$1.sock"; }
# The check's account, probe, has no privileges.
populate() {
    await sql 'SELECT 1' "$1"
    sql "CREATE DATABASE shop; CREATE TABLE shop.orders (id SERIAL PRIMARY KEY);
        CREATE USER probe IDENTIFIED BY '$PASSWORD', app IDENTIFIED BY '$PASSWORD'; GRANT ALL ON shop.* TO app" "$1"
}
start() { create server; serve; populate server; }

application() { cli --host=127.0.0.2 --port=3306 --user=app --password="$PASSWORD" -Ne "$@"; }
can_write() { application 'INSERT INTO shop.orders VALUES ()'; }
can_read() { application 'SELECT COUNT(*) FROM shop.orders'; }
can_read_new_data() {
    # Diverged servers generate the same IDs.
    local id=${EPOCHREALTIME/[.,]/}
    sql "INSERT INTO shop.orders VALUES ($id)" primary
    sleep 1
    prints "^$id$" application "SELECT id FROM shop.orders WHERE id = $id"
}
can_verify_tls() { application 'SELECT 1' --host=127.0.0.1 --ssl-ca=ca.pem --ssl-verify-server-cert; }

set_password() { sql "ALTER USER probe IDENTIFIED BY '$1'"; }
reload_certificate() { sql 'FLUSH SSL'; }
enter_starting() { for _ in {1..600}; do echo 'DO SLEEP(1);'; done >init.sql; restart --init-file="$PWD/init.sql"; }
enter_out_of_connections() { occupy 3306 12; sql 'SET GLOBAL max_connections = 10'; }
leave_out_of_connections() { crash idle; await sql 'SET GLOBAL max_connections = DEFAULT'; }
enter_read_only() { sql 'SET GLOBAL read_only = ON'; }
leave_read_only() { sql 'SET GLOBAL read_only = OFF'; }
enter_locked_for_a_backup() { launch backup sql 'FLUSH TABLES WITH READ LOCK; DO SLEEP(3600)'; }
leave_locked_for_a_backup() { crash backup; }

# As probes that time out do. A login in between resets the server's count.
abandon_handshakes() { for _ in {1..210}; do read -rn1 </dev/tcp/127.0.0.2/3306; done; }
is_blocked() { abandon_handshakes; prints 1129 can_read; }
enter_blocked_address() { await is_blocked; }
leave_blocked_address() { mariadb-admin --no-defaults --user=root --socket=server.sock flush-hosts; }
enter_unfinished_handshakes_with_the_raised_limit() {
    sql "$(grep -o 'SET GLOBAL max_connect_errors = [0-9]*' "$STATES/../../host/docs/reference/check-codes.md")"
    abandon_handshakes
}
leave_unfinished_handshakes_with_the_raised_limit() { :; }
enter_blocked_account() { sql 'SET GLOBAL max_password_errors = 2'; set_password changed; }
leave_blocked_account() { set_password "$PASSWORD"; sql 'FLUSH PRIVILEGES'; }
