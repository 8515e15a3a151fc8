#!/usr/bin/env bash
# tests/oracles/servers.sh NAME
#
# Runs a real server on 127.0.0.1:$PORT, in the current directory, whose parent has the certificates. A web server also
# has TLS on $TLS_PORT, and responds to /up with 200 and to /down with 503. A gRPC proxy forwards to $BACKEND.
set -euo pipefail
: "${PORT:?}" "${TLS_PORT:?}" "${BACKEND:?}" "${GO_CLIENT:?}"
export CERT=$PWD/../server.pem KEY=$PWD/../server.key

run_nginx() {
    echo "daemon off; master_process off; pid pid; events {} http { access_log off; client_body_temp_path .;
        proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .; $1 }" >nginx.conf
    exec nginx -e stderr -p "$PWD" -c nginx.conf
}

run_haproxy() {
    printf '%s\n' defaults 'mode http' 'timeout client 1m' 'timeout server 1m' 'timeout connect 1m' 'listen site' "$@" >haproxy.cfg
    exec haproxy -db -f haproxy.cfg
}

# Gives a script each connection as its input and output, as xinetd does.
run_inetd() {
    cat >respond
    exec socat "TCP-LISTEN:$PORT,bind=127.0.0.1,reuseaddr,nodelay,backlog=64,fork" 'EXEC:bash respond,nofork'
}

case $1 in
    nginx)
        run_nginx "gzip on; gzip_min_length 1; gzip_types text/plain; ssl_certificate $CERT; ssl_certificate_key $KEY;
            server { listen 127.0.0.1:$TLS_PORT ssl default_server; return 404; }
            server { listen 127.0.0.1:$PORT; listen 127.0.0.1:$TLS_PORT ssl; server_name localhost;
                location /up { return 200 UP; } location /down { return 503; } location /status { stub_status; } }"
        ;;
    apache)
        for module in mpm_event authz_core alias ssl; do
            echo "LoadModule ${module}_module /usr/lib/apache2/modules/mod_$module.so"
        done >httpd.conf
        printf '%s\n' 'ServerName localhost' 'PidFile pid' 'ErrorLog error.log' 'User nobody' 'Group nogroup' \
            "Listen 127.0.0.1:$PORT" "Listen 127.0.0.1:$TLS_PORT" 'Redirect 503 /down' 'Redirect 200 /up' 'ErrorDocument 200 UP' \
            "<VirtualHost *:$TLS_PORT>" 'SSLEngine on' "SSLCertificateFile $CERT" "SSLCertificateKeyFile $KEY" '</VirtualHost>' >>httpd.conf
        # Apache signals its whole process group when it stops.
        exec setsid apache2 -d "$PWD" -f httpd.conf -DFOREGROUND
        ;;
    haproxy)
        cat "$CERT" "$KEY" >both.pem
        run_haproxy "bind 127.0.0.1:$PORT" "bind 127.0.0.1:$TLS_PORT ssl crt both.pem alpn h2,http/1.1" \
            'http-request return content-type text/plain string UP if { path /up }'
        ;;
    caddy)
        routes=$'bind 127.0.0.1\n encode gzip\n respond /up UP\n respond /down 503'
        printf '%s\n' '{' 'admin off' 'auto_https off' '}' "http://:$PORT {" "$routes" '}' \
            "https://localhost:$TLS_PORT {" "tls $CERT $KEY" "$routes" '}' >Caddyfile
        HOME=$PWD XDG_CONFIG_HOME=$PWD XDG_DATA_HOME=$PWD exec caddy run
        ;;
    tomcat)
        exec java -XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true \
            -cp /usr/share/java/tomcat10-embed-core.jar "$(dirname "$0")/Site.java"
        ;;
    node)
        exec node -e '
            const { env } = process, read = fs.readFileSync;
            const respond = (request, response) => response.writeHead(request.url == "/up" ? 200 : 503).end("UP");
            http.createServer(respond).listen(env.PORT, "127.0.0.1");
            https.createServer({ cert: read(env.CERT), key: read(env.KEY) }, respond).listen(env.TLS_PORT, "127.0.0.1");'
        ;;
    python)
        exec python3 - <<'END'
import os, threading, http.server as http
class Handler(http.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/up" else 503)
        self.end_headers()
        self.wfile.write(b"UP")
env = os.environ
threading.Thread(target=http.HTTPServer(("127.0.0.1", int(env["PORT"])), Handler).serve_forever).start()
http.HTTPSServer(("127.0.0.1", int(env["TLS_PORT"])), Handler, certfile=env["CERT"], keyfile=env["KEY"]).serve_forever()
END
        ;;
    # Like Galera's, it never reads the request, so the connection ends with a reset.
    clustercheck)
        run_inetd <<'END'
for line in 'HTTP/1.1 200 OK' 'Content-Type: text/plain' 'Connection: close' 'Content-Length: 13' '' 'Node is UP.' ''; do
    echo -en "$line\r\n"
done
sleep 0.1
END
        ;;
    echo) run_inetd <<<'sed -n "/^\r$/q"; echo HTTP/1.0 200 OK; echo; echo UP' ;;
    # Like `echo -e … | nc -l -N`, it responds first.
    netcat) run_inetd <<<'echo -e "HTTP/1.1 200 OK\n\n UP"; sed -n "/^\r$/q"' ;;
    grpc-nginx) run_nginx "server { listen 127.0.0.1:$PORT http2; location / { grpc_pass 127.0.0.1:$BACKEND; } }" ;;
    grpc-haproxy) run_haproxy "bind 127.0.0.1:$PORT proto h2" "server grpc 127.0.0.1:$BACKEND proto h2" ;;
    grpc-*) exec "$GO_CLIENT" serve "$PORT" "${1#grpc-}" ;;
    redis) exec redis-server --bind 127.0.0.1 --port "$PORT" --save '' ;;
    mariadb)
        exec mariadbd --no-defaults --user="$(id -un)" --datadir="$PWD" --socket=socket --bind-address=127.0.0.1 --port="$PORT" \
            --skip-grant-tables --skip-innodb --default-storage-engine=Aria
        ;;
    *) exit 2 ;;
esac
