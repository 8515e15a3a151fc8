// Package network connects net/http to the node. Without it, Go would dial an empty network in its own memory.
//
// `build` adds it to every plugin that imports net or net/http. Import it yourself only to set TLS options.
package network

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing/iotest"
	"time"
	_ "unsafe" // for go:linkname

	fetch "wit_component/muster_plugin_fetch"
	tls "wit_component/muster_plugin_tls"

	wit "go.bytecodealliance.org/pkg/wit/types"
)

type pairs = []wit.Tuple2[string, string]

// The target, if there is one, and the settings of the current call.
var (
	address      string
	ownPort      uint16
	selectedPort uint16
	settings     pairs
)

//go:linkname dialTCP net.testHookDialTCP
var dialTCP func(context.Context, string, *net.TCPAddr, *net.TCPAddr) (*net.TCPConn, error)

func init() {
	// A panic, because an error would be taken for a failure of the target.
	const noSockets = "net.Dial and http.Transport have no sockets in a plugin: use http.DefaultTransport, " +
		"network.Transport or muster_plugin_dial"
	dialTCP = func(context.Context, string, *net.TCPAddr, *net.TCPAddr) (*net.TCPConn, error) { panic(noSockets) }
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) { panic(noSockets) }
	http.DefaultTransport = Transport{}
}

// OnCheck notes the arguments of a call. The generated code passes them through it.
func OnCheck[T any](of T, given pairs) (T, pairs) {
	fields := reflect.ValueOf(of)
	address = fields.FieldByName("Address").String()
	ownPort = uint16(fields.FieldByName("Port").Uint())
	selectedPort = ownPort
	settings = given
	return of, given
}

// OnSelectPort notes the port that further requests go to. The generated SelectPort returns through it.
func OnSelectPort(port wit.Option[uint16], isSelected bool) bool {
	if isSelected {
		selectedPort = port.SomeOr(ownPort)
	}
	return isSelected
}

// OnFind is like OnCheck.
func OnFind[N, C any](node N, given pairs, cookie C) (N, pairs, C) {
	settings = given
	return node, given, cookie
}

// Transport sends requests to the target, or to the server of a URL in a granted setting.
type Transport struct {
	// TLS sets the options for https, such as (*tls.Wishes).AnyCertificate. It may be nil.
	TLS func(*tls.Wishes)
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	outgoing, err := convert(request)
	if err != nil {
		return nil, err
	}
	endpoint, err := endpointOf(request.URL)
	if err != nil {
		return nil, err
	}
	if request.URL.Scheme != "https" {
		result := fetch.Send(endpoint, outgoing)
		if result.IsErr() {
			return nil, cause(result.Err())
		}
		return response(request, result.Ok()), nil
	}
	wishes := tls.MakeWishes()
	defer wishes.Drop()
	if t.TLS != nil {
		t.TLS(wishes)
	}
	switch result := fetch.SendSecure(endpoint, outgoing, wishes); {
	case result.IsOk():
		return response(request, result.Ok()), nil
	case result.Err().Tag() == fetch.SecureError_Settings:
		return nil, fmt.Errorf("setting %s: %s", result.Err().Settings().Key, result.Err().Settings().Message)
	default:
		return nil, cause(result.Err().Failed())
	}
}

func server(of *url.URL) string {
	port := of.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[of.Scheme]
	}
	return net.JoinHostPort(of.Hostname(), port)
}

// endpointOf returns none for the target, and otherwise the key of the setting that names the server.
func endpointOf(wanted *url.URL) (wit.Option[string], error) {
	if strings.EqualFold(server(wanted), net.JoinHostPort(address, fmt.Sprint(selectedPort))) {
		return wit.None[string](), nil
	}
	for _, setting := range settings {
		if set, err := url.Parse(setting.F1); err == nil && set.Scheme == wanted.Scheme && server(set) == server(wanted) {
			return wit.Some(setting.F0), nil
		}
	}
	return wit.None[string](), fmt.Errorf("%s is neither the target's selected port nor in a setting that grants.fetch names", server(wanted))
}

func convert(request *http.Request) (outgoing fetch.Request, err error) {
	outgoing = fetch.Request{Method: request.Method, Path: request.URL.RequestURI(), TimeoutMs: wit.None[uint32]()}
	if deadline, has := request.Context().Deadline(); has {
		outgoing.TimeoutMs = wit.Some(uint32(max(time.Until(deadline).Milliseconds(), 1)))
	}
	headers := http.Header{"Host": {cmp.Or(request.Host, request.URL.Host)}}
	maps.Copy(headers, request.Header)
	// The node frames the request.
	headers.Del("Connection")
	headers.Del("Content-Length")
	// Sorted, because a replay compares them.
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		for _, value := range headers[name] {
			outgoing.Headers = append(outgoing.Headers, wit.Tuple2[string, string]{F0: name, F1: value})
		}
	}
	if request.Body != nil {
		defer request.Body.Close()
		outgoing.Body, err = io.ReadAll(request.Body)
	}
	return outgoing, err
}

func response(request *http.Request, got fetch.Response) *http.Response {
	headers := http.Header{}
	for _, header := range got.Headers {
		headers.Add(header.F0, header.F1)
	}
	var body io.Reader = bytes.NewReader(got.Body)
	if got.Cut {
		body = io.MultiReader(body, iotest.ErrReader(fmt.Errorf("the node cut the body at %d bytes", len(got.Body))))
	}
	return &http.Response{
		Status: fmt.Sprint(got.Status, " ", http.StatusText(int(got.Status))), StatusCode: int(got.Status),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: headers, Body: io.NopCloser(body), ContentLength: -1, Request: request,
	}
}

func cause(err fetch.FetchError) error {
	switch err.Tag() {
	case fetch.FetchError_Refused:
		return syscall.ECONNREFUSED
	case fetch.FetchError_TimedOut:
		return os.ErrDeadlineExceeded
	case fetch.FetchError_Unreachable:
		return syscall.EHOSTUNREACH
	case fetch.FetchError_Denied:
		return os.ErrPermission
	case fetch.FetchError_BadResponse:
		return errors.New("bad response: " + err.BadResponse())
	case fetch.FetchError_Tls:
		return errors.New("TLS: " + err.Tls())
	default:
		return errors.New(err.Other())
	}
}
