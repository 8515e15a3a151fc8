# shellcheck shell=bash
include mariadb
PATH=$TARGET/tools/mysqld/bin:$PATH

create() { mysqld --no-defaults --initialize-insecure --datadir="$PWD/$1" --innodb-redo-log-capacity=8M; }
database() {
    launch "$1" mysqld --no-defaults --datadir="$PWD/$1" --socket="$PWD/$1.sock" --port="$2" --server-id="$2" --mysqlx=OFF \
        --innodb-redo-log-capacity=8M --connect-timeout=600 --ssl-cert="$PWD/server.pem" --ssl-key="$PWD/server.pem" "${@:3}"
}
cli() { client mysql --no-defaults "$@"; }
can_verify_tls() { application 'SELECT 1' --ssl-ca=ca.pem --ssl-mode=VERIFY_CA; }

reload_certificate() { restart; await can_read; }
leave_blocked_address() { mysqladmin --no-defaults --user=root --socket=server.sock flush-hosts; }
enter_blocked_account() { sql 'ALTER USER probe FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1'; set_password changed; }
enter_offline_mode() { sql 'SET GLOBAL offline_mode = ON'; }
leave_offline_mode() { sql 'SET GLOBAL offline_mode = OFF'; }
