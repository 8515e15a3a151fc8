# shellcheck shell=bash
include mariadb

TIMEOUTS='evs.suspect_timeout=PT5S;evs.inactive_timeout=PT6S;evs.install_timeout=PT6S'

start() {
    create server
    serve --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-cluster-address=gcomm:// --binlog-format=ROW \
        --wsrep-cluster-name=shop --wsrep-node-address=127.0.0.1 --wsrep-provider-options="gcache.size=8M;$TIMEOUTS"
    populate server
}

enter_desynced() { sql 'SET GLOBAL wsrep_desync = ON'; }
leave_desynced() { sql 'SET GLOBAL wsrep_desync = OFF'; }
enter_rejecting_queries() { sql 'SET GLOBAL wsrep_reject_queries = ALL'; }
leave_rejecting_queries() { sql 'SET GLOBAL wsrep_reject_queries = NONE'; }
enter_without_a_quorum() {
    launch arbitrator garbd --group shop --address gcomm://127.0.0.1:4567 \
        --options "gmcast.listen_addr=tcp://127.0.0.1:4570;$TIMEOUTS"
    await prints '\s2$' sql "SHOW STATUS LIKE 'wsrep_cluster_size'"
    crash arbitrator
}
leave_without_a_quorum() { sql "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'"; }
enter_disconnected() { sql "SET GLOBAL wsrep_cluster_address = ''"; }
