# shellcheck shell=bash
address() { echo 127.0.0.1:2379; }

# member NAME PORT OPTION...
member() {
    local clients=http://127.0.0.1:$2 peers=http://127.0.0.1:$(($2 + 1))
    launch "$1" etcd --name "$1" --listen-client-urls "$clients" --advertise-client-urls "$clients" --bcrypt-cost 4 \
        --listen-peer-urls "$peers" --initial-advertise-peer-urls "$peers" --election-timeout 3000 \
        --initial-cluster server=http://127.0.0.1:2380,peer=http://127.0.0.1:2382 "${@:3}"
}
serve() { member server 2379 "$@"; }
start() {
    serve
    member peer 2381
    await etcdctl endpoint health
    for user in root probe; do
        cli user add "$user:$PASSWORD"
        cli role add "$user"
        cli user grant-role "$user" "$user"
    done
    cli role grant-permission probe read health
    cli auth enable
}

cli() { client etcdctl --user "root:$PASSWORD" --dial-timeout 20s --command-timeout 20s "$@"; }
can_write() { cli put order 1; }

set_password() { cli user passwd probe --interactive=false <<<"$1"; }
enter_starting() { crash peer; restart; }
leave_starting() { member peer 2381; }
enter_without_a_quorum() { freeze peer; }
leave_without_a_quorum() { thaw peer; }
enter_out_of_space() { restart --quota-backend-bytes 1; await prints 'space exceeded' can_write; }
leave_out_of_space() { restart; await cli alarm disarm; }
