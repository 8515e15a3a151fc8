# shellcheck shell=bash
include postgresql

serve() { launch server patroni patroni.yml; }
start() {
    cat >patroni.yml <<EOF
scope: shop
name: first
restapi: {listen: '127.0.0.1:8008', connect_address: '127.0.0.2:8008'}
etcd3: {host: '127.0.0.1:2379'}
bootstrap: {dcs: {ttl: 20, loop_wait: 1, retry_timeout: 5}}
postgresql:
  listen: 127.0.0.1:5432
  connect_address: 127.0.0.2:5432
  data_dir: $PWD/server
  authentication: {superuser: {username: postgres}, replication: {username: postgres}}
  parameters: {unix_socket_directories: '', superuser_reserved_connections: 92, dynamic_shared_memory_type: mmap}
EOF
    create server
    launch etcd etcd
    serve
    populate 5432
}

# PostgreSQL is not a descendant of Patroni.
postmaster() { head -1 server/postmaster.pid >postmaster.pid; "$1" postmaster; }
enter_frozen() { postmaster freeze; }
leave_frozen() { postmaster thaw; }
enter_without_a_quorum() { freeze etcd; }
leave_without_a_quorum() { thaw etcd; }
enter_stopped() { kill "$(<server.pid)"; }
