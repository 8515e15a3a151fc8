# shellcheck shell=bash
include redis

# The key of the clients is in the first server's slots.
start() {
    local options=(--cluster-enabled yes --cluster-node-timeout 2000)
    database server 6379 "${options[@]}"
    database second 6381 "${options[@]}"
    database third 6382 "${options[@]}"
    redis-cli --cluster create 127.0.0.1:{6379,6381,6382} --cluster-yes
    cli ACL SETUSER without-info on ">$PASSWORD" +@all -@dangerous
    cli ACL SETUSER without-cluster on ">$PASSWORD" +ping +info
}

enter_without_a_quorum() { freeze second; freeze third; }
leave_without_a_quorum() { thaw second; thaw third; }
enter_unassigned_slot() { cli CLUSTER DELSLOTS 0; }
