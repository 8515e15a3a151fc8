# shellcheck shell=bash
address() { echo 127.0.0.1:5300; }

# serve [ACCESS]
serve() {
    cat >unbound.conf <<EOF
server:
    interface: 127.0.0.1@5300
    access-control: 127.0.0.0/8 ${1:-allow}
    username: ""
    chroot: ""
    pidfile: ""
    directory: "$PWD"
    use-syslog: no
    do-not-query-localhost: no
    local-zone: test. nodefault
    cache-max-ttl: 0
forward-zone:
    name: .
    forward-addr: 127.0.0.1@5301
EOF
    launch server unbound -d -c unbound.conf
}
upstream() { launch upstream dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --port=5301 "$@"; }
start() { upstream --host-record=db.test,127.0.0.7; serve; }

can_resolve() { prints '^127.0.0.7$' client dig +short +tries=1 -p 5300 @127.0.0.1 db.test; }

enter_refusing_the_network() { restart refuse; }
leave_refusing_the_network() { restart; }
enter_failing_upstream() { crash upstream; upstream; }
leave_failing_upstream() { crash upstream; crash server; start; }
