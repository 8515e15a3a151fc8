# shellcheck shell=bash
export CLASSPATH="$TARGET/clients/kafka/dependency/*"

address() { echo 127.0.0.1:9092; }

# create NAME PROPERTY...
create() {
    printf '%s\n' "log.dirs=$PWD/$1" controller.quorum.voters=1@127.0.0.1:9093 controller.listener.names=CONTROLLER \
        log.cleaner.enable=false initial.broker.registration.timeout.ms=600000 "${@:2}" >"$1.properties"
    java kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAg --config "$1.properties"
}
serve() { launch server java kafka.Kafka server.properties; }
start() {
    create controller node.id=1 process.roles=controller listeners=CONTROLLER://127.0.0.1:9093
    create server node.id=2 process.roles=broker "listeners=PLAINTEXT://$(address)" max.connections.per.ip=20
    launch controller java kafka.Kafka controller.properties
    serve
    await can_write
}

produce() {
    python_client "
import kafka
kafka.KafkaProducer(bootstrap_servers='$(address)', acks='all', enable_idempotence=False).send('$1', b'a').get()"
}
can_write() { produce orders; }
can_create_a_topic() { produce "orders-$(date +%s%N)"; }

enter_starting() { freeze controller; restart; }
leave_starting() { thaw controller; }
enter_out_of_connections() { occupy 9092 40; }
enter_without_a_quorum() { freeze controller; }
leave_without_a_quorum() { thaw controller; }
