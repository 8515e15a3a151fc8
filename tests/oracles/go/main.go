// Command client makes one request with Go's own clients, and prints the result as JSON.
//
//	client http|grpc|tcp HOST:PORT[/PATH] SECONDS [CA-FILE|insecure]
//	client serve PORT serving|not-serving|unimplemented
//
// The second form is a gRPC server.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// writeFirstConn delays reads until the first write. Otherwise net/http discards, on a busy machine, a response
// that arrives before it has sent the request.
type writeFirstConn struct {
	net.Conn
	written chan struct{}
	once    sync.Once
}

func (c *writeFirstConn) Write(data []byte) (int, error) {
	defer c.once.Do(func() { close(c.written) })
	return c.Conn.Write(data)
}

func (c *writeFirstConn) Read(data []byte) (int, error) {
	<-c.written
	return c.Conn.Read(data)
}

func get(ctx context.Context, address string, config *tls.Config) (int, string, error) {
	scheme, dial := "http://", (&net.Dialer{}).DialContext
	if config != nil {
		scheme, dial = "https://", (&tls.Dialer{Config: config}).DialContext
	}
	connect := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return &writeFirstConn{Conn: conn, written: make(chan struct{})}, err
	}
	transport := http.Transport{DialContext: connect, DialTLSContext: connect}
	response, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, "GET", scheme+address, nil)))
	if err != nil {
		return 0, "", err
	}
	body, err := io.ReadAll(response.Body)
	return response.StatusCode, string(body), err
}

func check(ctx context.Context, address string, config *tls.Config) (string, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	conn := must(grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithNoProxy()))
	response, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return response.GetStatus().String(), err
}

func serve(port, state string) error {
	server, service := grpc.NewServer(), health.NewServer()
	if state == "not-serving" {
		service.Shutdown()
	}
	if state != "unimplemented" {
		grpc_health_v1.RegisterHealthServer(server, service)
	}
	return server.Serve(must(net.Listen("tcp", "127.0.0.1:"+port)))
}

func main() {
	mode, address := os.Args[1], os.Args[2]
	if mode == "serve" {
		log.Fatal(serve(os.Args[2], os.Args[3]))
	}
	var config *tls.Config
	if len(os.Args) > 4 {
		config = &tls.Config{RootCAs: x509.NewCertPool(), InsecureSkipVerify: os.Args[4] == "insecure"}
		if !config.InsecureSkipVerify {
			config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[4])))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), must(time.ParseDuration(os.Args[3]+"s")))
	defer cancel()
	var status int
	var body, message string
	var err error
	switch mode {
	case "http":
		status, body, err = get(ctx, address, config)
	case "grpc":
		body, err = check(ctx, address, config)
	case "tcp":
		// Only an established connection can be reset.
		if _, err = (&net.Dialer{}).DialContext(ctx, "tcp", address); errors.Is(err, syscall.ECONNRESET) {
			err = nil
		}
	}
	if err != nil {
		message = err.Error()
	}
	must(os.Stdout.Write(must(json.Marshal(map[string]any{"status": status, "body": body, "error": message}))))
}
