package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const callTimeout, attemptTimeout = 10 * time.Second, 2500 * time.Millisecond

var retried = map[codes.Code]bool{
	codes.Unavailable: true, codes.DeadlineExceeded: true, codes.Aborted: true,
	codes.Canceled: true, codes.ResourceExhausted: true,
}

// Cluster sends each call to a node that answers. Keep one for the life of the program; goroutines can share it.
type Cluster struct {
	nodes        []*grpc.ClientConn
	preferred    atomic.Int32
	incarnations *Incarnations
}

// Connect takes a path such as shop/shop.pem. The certificate's key and ca.pem are beside it.
func Connect(certificate string, endpoints []string) (*Cluster, error) {
	pair, err := tls.LoadX509KeyPair(certificate, strings.TrimSuffix(certificate, ".pem")+".key")
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(filepath.Dir(certificate), "ca.pem"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	incarnations, err := LoadIncarnations(filepath.Join(filepath.Dir(certificate), "client.incarnation"))
	if err != nil {
		return nil, err
	}
	cluster := &Cluster{incarnations: incarnations}
	reconnect := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}
	for _, endpoint := range endpoints {
		// From gRPC 1.63 on, you can use grpc.NewClient instead.
		node, err := grpc.Dial(endpoint, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy(),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second}),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: attemptTimeout}))
		if err != nil {
			return nil, err
		}
		cluster.nodes = append(cluster.nodes, node)
	}
	return cluster, nil
}

// Invoke follows rules 1 and 2: every attempt sends the same request, and has a deadline.
func (c *Cluster) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for attempt, first := 0, int(c.preferred.Load()); ; attempt++ {
		index := (first + attempt) % len(c.nodes)
		err := c.send(ctx, c.nodes[index], method, request, response)
		if err == nil {
			c.preferred.Store(int32(index))
			return nil
		}
		wait, explained := explain(err)
		if !retried[status.Code(err)] {
			return explained
		}
		if isLastNode := (attempt+1)%len(c.nodes) == 0; isLastNode {
			select {
			case <-time.After(wait + time.Duration(rand.Float64()*float64(wait)/4)):
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return explained
		}
	}
}

func (c *Cluster) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.New("this example has no streams")
}

func (c *Cluster) send(ctx context.Context, node *grpc.ClientConn, method string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var trailer metadata.MD
	err := node.Invoke(ctx, method, request, response, grpc.Trailer(&trailer))
	isFromNode := err == nil || len(status.Convert(err).Details()) > 0
	if isFromNode && !c.incarnations.IsCurrent(strings.Join(trailer.Get("watchword-incarnation"), "")) {
		return status.Error(codes.Unavailable, "the node is of an older incarnation")
	}
	return err
}

// explain follows rule 4: the details of an error have its stable reason, and the time to wait.
func explain(err error) (wait time.Duration, explained error) {
	wait, explained = 200*time.Millisecond, err
	for _, detail := range status.Convert(err).Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			explained = fmt.Errorf("%s: %w", detail.Reason, err)
		case *errdetails.RetryInfo:
			wait = detail.RetryDelay.AsDuration()
		}
	}
	return wait, explained
}
