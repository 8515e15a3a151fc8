# shellcheck shell=bash
address() { if [[ $* = *tls=true* ]]; then echo 127.0.0.1:8443; else echo 127.0.0.1:8080; fi; }

# serve [STATUS [CONCURRENT_CALLS]]
serve() {
    launch server "$TARGET/clients/states/bin/python" -c "
import grpc
from concurrent.futures import ThreadPoolExecutor
from grpc_health.v1 import health, health_pb2_grpc
server = grpc.server(ThreadPoolExecutor(8), maximum_concurrent_rpcs=${2:-None})
service = health.HealthServicer()
service.set('', '${1:-SERVING}')
health_pb2_grpc.add_HealthServicer_to_server(service, server)
echo = grpc.unary_unary_rpc_method_handler(lambda request, context: request)
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler('Shop', {'Echo': echo})])
pem = open('server.pem', 'rb').read()
server.add_insecure_port('127.0.0.1:8080')
server.add_secure_port('127.0.0.1:8443', grpc.ssl_server_credentials([(pem, pem)]))
server.start()
server.wait_for_termination()"
}
start() { serve; }

# The client uses gRPC's own health checking.
call() {
    python_client "
import grpc, json
config = {'loadBalancingConfig': [{'round_robin': {}}], 'healthCheckConfig': {'serviceName': ''}}
options = [('grpc.service_config', json.dumps(config)), ('grpc.enable_http_proxy', 0)]
tls = grpc.ssl_channel_credentials(open('ca.pem', 'rb').read())
grpc.$1.unary_unary('/Shop/Echo')(b'a')"
}
can_call() { call "insecure_channel('127.0.0.1:8080', options)"; }
can_verify_tls() { call "secure_channel('127.0.0.1:8443', tls, options)"; }

enter_starting() { restart NOT_SERVING; }
enter_at_its_limit_of_calls() { restart SERVING 0; }
leave_at_its_limit_of_calls() { restart; }
