# shellcheck shell=bash
# Stand-ins for machines that have the package, on which the runbooks run. This file follows setups.sh.
#
# Machine N is the directory machine-N with the address 127.0.0.1N. session.rs maps a page's /etc and /var to the
# working directory, and its 10.0.0.1N to that address. Everything runs as the test's user, so owners are not tested.

# A child process does not see the functions below, and must not reach the real programs either.
mkdir "$XDG_CONFIG_HOME/bin"
ln -s /bin/false "$XDG_CONFIG_HOME/bin/sudo"
ln -s /bin/false "$XDG_CONFIG_HOME/bin/systemctl"
PATH=$XDG_CONFIG_HOME/bin:$PATH

# on N: runs the following commands on machine N. The first visit installs the package's files.
on() {
    MACHINE=$SESSION/machine-$1
    export MUSTER_CONFIG=$MACHINE/etc/muster/muster.toml
    export MUSTER_HTTP__BIND=127.0.0.1$1:8848
    export MUSTER_SERVER=http://$MUSTER_HTTP__BIND/nacos
    if [ ! -d "$MACHINE" ]; then
        mkdir -p "$MACHINE"/{etc/muster/plugins,var/lib/muster}
        sed "s,/var/,$MACHINE/var/," "$REPOSITORY/examples/deploy/systemd/muster.toml" > "$MUSTER_CONFIG"
    fi
    cd "$MACHINE" || return
}

refuse() {
    echo "the test's machines do not support: $*" >&2
    exit 1
}

sudo() {
    local - word previous='' words=()
    set +x
    [ -n "${MACHINE-}" ] || refuse "sudo before a machine is selected"
    if [ "$1 $2" = '-u muster' ]; then shift 2; fi
    for word; do
        # A sed script can begin with a slash too, but not with the name of a real directory.
        if [[ $word != /proc/self/cwd/* && $word =~ ^/[^/]* && -e ${BASH_REMATCH[0]} ]]; then
            refuse "the path $word"
        fi
        case "$previous $word" in
            '-o muster') words+=("$(id -u)") ;;
            '-g muster') words+=("$(id -g)") ;;
            *) words+=("${word//\/proc\/self\/cwd/$MACHINE}") ;;
        esac
        previous=$word
    done
    case "$*" in
        # The page tells the reader to repeat this while the members elect a leader.
        'muster raft rebuild '*) eventually "${words[@]@Q}" ;;
        muster\ * | systemctl\ * | grep\ * | install\ * | mv\ * | rm\ * | sed\ * | tee\ *) "${words[@]}" ;;
        *) refuse sudo "$@" ;;
    esac
}

systemctl() {
    case "$*" in
        'start muster' | 'enable --now muster') start_service ;;
        'stop muster' | 'disable --now muster') stop_service TERM ;;
        'enable muster') ;;
        'restart muster')
            stop_service TERM
            start_service
            ;;
        'reload muster') kill -HUP "$(< "$MACHINE.pid")" ;;
        *) refuse systemctl "$@" ;;
    esac
}

# Like muster.service, creates the state directory and returns once the ports are open.
start_service() {
    [ ! -e "$MACHINE.pid" ] || refuse "starting a node that runs"
    install -d -m 700 "$MACHINE/var/lib/muster"
    : > "$MACHINE.out"
    muster serve --config "$MUSTER_CONFIG" >> "$MACHINE.out" 2>> "$MACHINE.log" &
    echo $! > "$MACHINE.pid"
    await grep '^muster ready' "$MACHINE.out"
    # The unit lets the node write nowhere else.
    test -e "$MACHINE/var/lib/muster/muster.redb"
}

# stop_service SIGNAL: ends the node, if it runs. KILL stands for a crash.
stop_service() {
    [ -e "$MACHINE.pid" ] || return 0
    kill "-$1" "$(< "$MACHINE.pid")"
    wait "$(< "$MACHINE.pid")" || [ "$1" = KILL ]
    rm "$MACHINE.pid"
}

# init_remote_members LIST: writes what `muster init` does for the page's addresses, which differs from what it writes for
# loopback, and then moves the members to the machines' addresses.
init_remote_members() {
    local directory
    muster init --member "${1//127.0.0./10.0.0.}"
    for directory in 10.0.0.*; do
        sed -i 's/10\.0\.0\./127.0.0./' "$directory"/{muster.toml,cluster.conf}
        mv "$directory" "127${directory#10}"
    done
}

# Waits until the selected member is ready and serves the configuration of setup_orders.
await_orders() { eventually 'muster health && muster config get orders.yaml | grep "port: 8080"'; }

# await_voters N: waits until the Raft group has exactly N voters.
await_voters() { eventually "muster raft status | grep -c ', voter' | grep -x $1"; }

# The package is installed on machine 1, and nothing is running.
setup_machine() { on 1; }

# Machines 1 to 3 run a cluster, and machine 1 is selected.
setup_machines() {
    local number
    muster init --member 127.0.0.11:8848,127.0.0.12:8848,127.0.0.13:8848
    for number in 3 2 1; do
        on $number
        cp -r "$SESSION/127.0.0.1$number-8848/." etc/muster
        sed -i "s,^data-dir = .*,data-dir = \"$MACHINE/var/lib/muster\"," "$MUSTER_CONFIG"
        start_service
    done
    await_voters 3
    eventually muster status
}

# The configuration orders.yaml exists.
setup_orders() { muster config set orders.yaml <<< 'port: 8080'; }
