# shellcheck shell=bash
# shellcheck disable=SC2034 # mariadb-heartbeat.sh reads the variables
include mariadb-heartbeat
include mysql-programs

FRESHNESS=mysql-freshness
PRIVILEGE='REPLICATION CLIENT'
READ_ONLY=super_read_only
follow() { sql "CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1', source_port = 3307, source_user = 'root'; START REPLICA"; }
