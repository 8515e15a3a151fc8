# shellcheck shell=bash
export CLASSPATH="$TARGET/clients/dubbo/dependency/*:."
JAVA_TOOL_OPTIONS+=" -Duser.home=$PWD -Ddubbo.application.name=shop -Ddubbo.application.qos-enable=false"

address() { echo 127.0.0.1:20880; }

start() {
    javac -proc:none -d . "$STATES/Shop.java"
    launch server java Shop provide
    await is_listening 20880
    await can_call
}

can_call() { client java Shop 0; }

enter_out_of_connections() { occupy 20880 20; }
enter_all_workers_busy() { launch caller java Shop 3600000; await grep 'sleeps 3600000' server.log; }
