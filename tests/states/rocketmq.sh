# shellcheck shell=bash
export CLASSPATH="$TARGET/clients/rocketmq/dependency/*" ROCKETMQ_HOME=$PWD NAMESRV_ADDR=127.0.0.1:9876
JAVA_TOOL_OPTIONS+=" -Duser.home=$PWD"
for package in java.nio sun.nio.ch jdk.internal.ref; do JAVA_TOOL_OPTIONS+=" --add-opens=java.base/$package=ALL-UNNAMED"; done

address() { echo 127.0.0.1:10911; }

admin() { client java org.apache.rocketmq.tools.command.MQAdminStartup "$@"; }
start() {
    mkdir conf
    echo '<configuration/>' | tee conf/logback_{broker,namesrv,tools}.xml
    printf '%s\n' brokerIP1=127.0.0.1 mappedFileSizeCommitLog=8388608 messageIndexEnable=false >broker.conf
    launch names java org.apache.rocketmq.namesrv.NamesrvStartup
    await is_listening 9876
    launch server java org.apache.rocketmq.broker.BrokerStartup -c broker.conf
    await is_listening 10911
    await can_write
}

can_write() { prints SEND_OK admin sendMessage -t orders -p a; }

permit() { await prints success admin updateBrokerConfig -b "$(address)" -k brokerPermission -v "$1"; }
enter_read_only() { permit 4; }
leave_read_only() { permit 6; }
