# shellcheck shell=bash
# Replaces the programs of mariadb.sh by those of MySQL.
PATH=$TARGET/tools/mysqld/bin:$PATH

create() { mysqld --no-defaults --initialize-insecure --datadir="$PWD/$1" --innodb-redo-log-capacity=8M; }
database() {
    launch "$1" mysqld --no-defaults --datadir="$PWD/$1" --socket="$PWD/$1.sock" --port="$2" --server-id="$2" --mysqlx=OFF \
        --innodb-redo-log-capacity=8M --connect-timeout=600 --ssl-cert="$PWD/server.pem" --ssl-key="$PWD/server.pem" "${@:3}"
}
cli() { client mysql --no-defaults "$@"; }
