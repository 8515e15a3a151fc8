# shellcheck shell=bash
ES_JAVA_HOME=$(dirname "$(dirname "$(realpath "$(command -v java)")")")
export ES_JAVA_HOME ES_JAVA_OPTS='-Xms256m -Xmx256m -XX:TieredStopAtLevel=1'

address() { echo 127.0.0.1:9200; }

member() {
    launch "$1" elasticsearch-*/bin/elasticsearch -Enode.name="$1" -Enode.roles="$2" -Ehttp.port="$3" -Epath.data="$PWD/$1" \
        -Ecluster.initial_master_nodes=master -Ediscovery.seed_hosts=127.0.0.1:9300,127.0.0.1:9301 \
        -Ecluster.routing.allocation.disk.threshold_enabled=false -Expack.security.enabled=false
    await is_listening "$3"
}
put() { client curl -fsS --noproxy '*' -X PUT -H 'Content-Type: application/json' "http://$(address)/$1" -d "$2"; }
start() {
    python3 -m zipfile -e "$TARGET"/clients/elasticsearch/dependency/*.zip .
    chmod +x elasticsearch-*/bin/*
    member master master 9201
    member server data 9200
    await can_write
    leave_unassigned_replica
}

can_write() { put orders/_doc/1 '{}'; }

enter_unassigned_replica() { put orders/_settings '{"number_of_replicas": 1}'; }
leave_unassigned_replica() { put orders/_settings '{"number_of_replicas": 0}'; }
enter_read_only() { put orders/_settings '{"blocks.write": true}'; }
leave_read_only() { put orders/_settings '{"blocks.write": false}'; }
enter_without_a_quorum() { crash master; }
leave_without_a_quorum() { member master master 9201; }
