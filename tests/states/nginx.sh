# shellcheck shell=bash
address() { if [[ $* = *tls=true* ]]; then echo 127.0.0.1:8443; else echo 127.0.0.1:8080; fi; }

serve() { launch server nginx -e stderr -p "$PWD" -c nginx.conf; }
backend() { launch backend python3 -m http.server --bind 127.0.0.1 8000; }
start() {
    cat >nginx.conf <<EOF
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off; $(printf '%s_temp_path tmp; ' client_body proxy fastcgi uwsgi scgi)
    limit_conn_zone all zone=all:1m; limit_conn all 10; client_body_timeout 1h;
    server {
        listen 8080; listen 8443 ssl; ssl_certificate server.pem; ssl_certificate_key server.pem;
        location / { proxy_pass http://127.0.0.1:8000/; }
        location /private { auth_basic shop; auth_basic_user_file users; proxy_pass http://127.0.0.1:8000/; }
    }
}
EOF
    set_password "$PASSWORD"
    backend
    serve
}

can_read() { client curl -fsS --noproxy '*' -o /dev/null http://127.0.0.1:8080/; }
can_verify_tls() { client curl -fsS --noproxy '*' -o /dev/null --cacert ca.pem https://127.0.0.1:8443/; }

set_password() { echo "probe:{PLAIN}$1" >users; }
enter_out_of_connections() { occupy 8080 12 'POST / HTTP/1.0\r\nContent-Length: 1\r\n\r\n'; }
enter_without_its_backend() { crash backend; }
leave_without_its_backend() { backend; }
