# shellcheck shell=bash
address() { echo 127.0.0.1:9000; }

start() {
    local programs=(/usr/sbin/php-fpm*)
    printf '%s\n' '[global]' "error_log = $PWD/fpm.log" '[shop]' "listen = $(address)" 'pm = static' 'pm.max_children = 1' \
        'ping.path = /ping' >fpm.conf
    echo '<?php echo "orders";' >index.php
    echo '<?php while (file_exists("busy")) usleep(100000);' >busy.php
    launch server "${programs[-1]}" -n --nodaemonize --fpm-config "$PWD/fpm.conf"
}

request() { client env -i REQUEST_METHOD=GET SCRIPT_FILENAME="$PWD/$1" cgi-fcgi -bind -connect "$(address)"; }
can_read() { prints orders request index.php; }

enter_all_workers_busy() { touch busy; launch caller request busy.php; }
leave_all_workers_busy() { rm busy; }
