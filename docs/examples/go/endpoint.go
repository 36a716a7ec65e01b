package main

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
)

// Endpoint is a node or a load balancer. Behind a load balancer, only a new connection reaches another node.
type Endpoint struct {
	address, certificate string
	lock                 sync.Mutex
	current              *grpc.ClientConn
	since                time.Time
}

func (e *Endpoint) Connection() *grpc.ClientConn {
	e.lock.Lock()
	defer e.lock.Unlock()
	return e.current
}

// Leave replaces a connection, at most once a second. The other calls on it have time to end.
func (e *Endpoint) Leave(failed *grpc.ClientConn) {
	e.lock.Lock()
	defer e.lock.Unlock()
	if failed != e.current || time.Since(e.since) < time.Second {
		return
	}
	if err := e.connect(); err != nil {
		log.Print("The connection can't be replaced: ", err)
		return
	}
	time.AfterFunc(callTimeout, func() { failed.Close() })
}

// connect reads the files each time, so that it uses a renewed certificate.
func (e *Endpoint) connect() error {
	e.since = time.Now()
	pair, err := tls.LoadX509KeyPair(e.certificate, strings.TrimSuffix(e.certificate, ".pem")+".key")
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(filepath.Join(filepath.Dir(e.certificate), "ca.pem"))
	if err != nil {
		return err
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	reconnect := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}
	// From gRPC 1.63 on, you can use grpc.NewClient instead.
	node, err := grpc.Dial(e.address, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: attemptTimeout}))
	if err == nil {
		e.current = node
	}
	return err
}
