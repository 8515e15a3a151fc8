# shellcheck shell=bash
address() { echo 127.0.0.1:2182; }

# member NAME ID JAVA_OPTION...: of two new members, the one with the higher id leads.
member() {
    mkdir -p "$1"
    echo "$2" >"$1/myid"
    printf '%s\n' tickTime=1000 initLimit=30 syncLimit=10 "dataDir=$PWD/$1" "clientPort=218$2" admin.enableServer=false \
        minSessionTimeout=600000 maxSessionTimeout=600000 server.1=127.0.0.1:2881:3881 server.2=127.0.0.1:2882:3882 >"$1.cfg"
    launch "$1" java -Dzookeeper.nio.sessionlessCnxnTimeout=600000 "${@:3}" \
        -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar org.apache.zookeeper.server.quorum.QuorumPeerMain "./$1.cfg"
}
serve() { member server 2 "$@"; }
start() { member peer 1; serve; await prints leader status; }

can_write() {
    python_client "
from kazoo.client import KazooClient
client = KazooClient('$(address)')
client.start()
client.create('/order', sequence=True)
client.stop()"
}

enter_out_of_connections() { occupy 2182 65; }
enter_without_a_quorum() { crash peer; }
leave_without_a_quorum() { member peer 1; }
enter_read_only() {
    crash peer
    restart -Dreadonlymode.enabled=true
    await prints read-only status
}
leave_read_only() { member peer 1; }
status() { { echo srvr >&3; timeout 2 cat <&3; } 3<>/dev/tcp/127.0.0.1/2182; }
