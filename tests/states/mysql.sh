# shellcheck shell=bash
include mariadb
include mysql-programs

can_verify_tls() { application 'SELECT 1' --ssl-ca=ca.pem --ssl-mode=VERIFY_CA; }

reload_certificate() { restart; await can_read; }
leave_blocked_address() { mysqladmin --no-defaults --user=root --socket=server.sock flush-hosts; }
enter_blocked_account() { sql 'ALTER USER probe FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1'; set_password changed; }
enter_offline_mode() { sql 'SET GLOBAL offline_mode = ON'; }
leave_offline_mode() { sql 'SET GLOBAL offline_mode = OFF'; }
