# shellcheck shell=bash
address() { echo 127.0.0.1:8080; }

# The file db stands for the database: the application serves it, and has a health component for it.
start() {
    local built=$TARGET/clients/spring-actuator
    touch db volume
    launch server java -cp "$built/classes:$built/dependency/*" muster.actuator.Application \
        --management.endpoint.health.show-components=always --management.health.diskspace.path=volume \
        --spring.web.resources.static-locations="file:$PWD/" --server.tomcat.max-connections=20 \
        --server.tomcat.connection-timeout=1h
    await is_listening 8080
}

can_read() { client curl -fsS --noproxy '*' http://127.0.0.1:8080/db; }

enter_out_of_connections() { occupy 8080 30; }
enter_without_its_database() { rm db; }
leave_without_its_database() { touch db; }
enter_another_component_down() { rm volume; }
leave_another_component_down() { touch volume; }
