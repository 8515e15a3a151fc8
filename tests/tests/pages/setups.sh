# shellcheck shell=bash
# What a reader has done before the commands of a page. The step NAME of a marker is the function setup_NAME.
# This file precedes each session's commands, and its ports are replaced like theirs.

SESSION=$PWD

# Kills the background jobs, and prints their logs after a failure.
clean_up() {
    local status=$?
    set +ex
    # This job has to stop its own processes.
    [ -z "${SITES-}" ] || { kill "$SITES" && wait "$SITES"; }
    # shellcheck disable=SC2046 # one argument per process
    kill -9 $(jobs -p) 2> /dev/null
    [ $status = 0 ] || tail -n 30 "$SESSION"/*.log "$SESSION"/data/*.log "$PRINTED"/*.log 2> /dev/null
    exit $status
}
trap clean_up EXIT
trap 'exit 124' TERM

PATH=$(dirname "$MUSTER"):$PATH
export MUSTER_SERVER=http://127.0.0.1:8848/nacos

# await COMMAND...: waits until the command succeeds. Fails if the latest background job ends first.
await() {
    until "$@" > /dev/null 2>&1; do
        kill -0 $!
        sleep 0.2
    done
}

# eventually 'COMMANDS': repeats a command line until it succeeds. The session's time limit ends the wait.
eventually() {
    until eval "$*"; do sleep 0.3; done
}

is_listening() { : < "/dev/tcp/127.0.0.1/$1"; }

# serve FILE: starts a node with these settings.
serve() {
    MUSTER_HTTP__BIND=127.0.0.1:8848 MUSTER_NODE__DATA_DIR=data muster serve --config "$1" > node.log 2>&1 &
    await curl -fs "$MUSTER_SERVER/actuator/health/readiness"
}

# Nothing is running.
setup_empty() { :; }

# A new standalone node, which session.rs starts.
setup_node() { :; }

# A new standalone node, with the page's first `toml` block as its muster.toml.
setup_settings() {
    cp page/toml muster.toml
    serve muster.toml
}

# A copy of examples/standalone is running.
setup_example() {
    mkdir -p examples/standalone/plugins
    cp "$REPOSITORY/examples/standalone/muster.toml" examples/standalone
    serve examples/standalone/muster.toml
}

# The node has an administrator, who is logged in.
setup_administrator() {
    muster access bootstrap <<< 'a long admin password'
    muster login <<< 'a long admin password'
}

# A running copy of examples/three-nodes is the working directory.
setup_cluster() {
    local node port
    cp "$REPOSITORY/examples/three-nodes/run" .
    mkdir data plugins
    head -c 32 /dev/urandom | base64 > data/secret
    for node in 1 2 3; do ./run $node > data/$node.log 2>&1 & done
    for port in 8848 8858 8868; do
        await curl -fs http://127.0.0.1:$port/nacos/actuator/health/readiness
    done
    await muster status
}

# A running copy of examples/two-sites is the working directory.
setup_sites() {
    install example/* .
    ./run > run.log 2>&1 &
    SITES=$!
    await grep 'Both sites are ready' run.log
}

# The data directory of a running examples/production is the working directory, and the tour's first line has run.
# The server is one member: behind nginx, a command can overtake the replication of the previous one's write.
setup_production() {
    export PATH="$PWD/bin:$PATH" MUSTER_SERVER=https://127.0.2.11:8848/nacos MUSTER_CA="$PWD/ca.pem"
}

# A mock Nacos, which session.rs starts, and its password.
setup_nacos() {
    MUSTER_SOURCE_PASSWORD=$(cat nacos.password)
    export MUSTER_SOURCE_PASSWORD NACOS=http://127.0.0.1:8858
}

# A dump of Nacos's database.
setup_dump() { cp "$REPOSITORY/tests/dumps/mysqldump.sql" nacos.sql; }

# The command of the page's systemd unit links that Nacos to the node, and has caught up.
setup_link() {
    local options
    read -ra options <<< "$(tr -d '\\\n' < page/ini | grep -oP 'ExecStart=\S+ import \S+\K.*(?=DynamicUser)' | sed 's/--server [^ ]*//')"
    muster import "$NACOS" "${options[@]}" > link.log 2>&1 &
    await grep 'caught up' link.log
}

# A PostgreSQL primary and its streaming replica, which session.rs starts.
setup_replication() { :; }

# Promotes that replica. Its superuser logs in only through the socket, whose directory session.rs has chosen.
promote_replica() {
    local socket
    socket=$(grep -m 1 -o '/.*/\.s\.PGSQL\.5433$' /proc/net/unix)
    psql --no-psqlrc -h "$(dirname "$socket")" -p 5433 -U postgres -c 'SELECT pg_promote()'
}

# A ZooKeeper server, and the page's first script as zookeeper.rhai.
setup_zookeeper() {
    cp page/rhai zookeeper.rhai
    printf '%s\n' dataDir=zookeeper admin.enableServer=false clientPortAddress=127.0.0.1 clientPort=2181 > zoo.cfg
    java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp /usr/share/java/zookeeper.jar \
        org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg > zookeeper.log 2>&1 &
    # It never answers a connection that it accepts during its start.
    await timeout 2 bash -c 'exec 3<> /dev/tcp/127.0.0.1/2181 && printf srvr >&3 && grep Mode: <&3'
}

# The working directory is the built Rust project `ping`.
setup_project() {
    muster plugin new ping --kind health-check
    cp -r ping/. .
    muster plugin build
}

# That project is signed, and a new standalone node trusts its key.
setup_trusted() {
    muster plugin keygen team.key --name 'our team'
    muster plugin sign dist/ping.wasm --key team.key
    printf '[plugins]\ntrust-keys = ["%s"]\n' "$(cat team.key.pub)" > muster.toml
    serve muster.toml
}

# An OCI registry with a certificate from session.rs, and the user `me` with the password in `token`.
setup_registry() {
    export REGISTRY=127.0.0.1:15000
    echo 'open sesame' > token
    # shellcheck disable=SC2016 # its bcrypt hash
    echo 'me:$2b$04$.FPnSG7j7kzaGvgXbJyiKOoCOUhAIS9oMgCvgKo9J6AyKDAY5je6e' > htpasswd
    cat > registry.yml << END
version: 0.1
storage: {filesystem: {rootdirectory: $PWD/registry}}
http: {addr: "$REGISTRY", tls: {certificate: server.pem, key: server.key}}
auth: {htpasswd: {realm: muster, path: htpasswd}}
END
    docker-registry serve registry.yml > registry.log 2>&1 &
    await is_listening 15000
}
