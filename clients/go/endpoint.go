package watchword

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
)

// endpoint is a node, a DNS name of several, or a load balancer. There, only a new connection reaches another node.
type endpoint struct {
	address    string
	turn       atomic.Uint32 // among the addresses of its name
	mutex      sync.Mutex    // also guards the fields of its connections
	tls        *tls.Config
	current    *connection
	replacedAt time.Time
	isClosed   bool
}

// connection is closed when it has been replaced, and its last attempt has ended.
type connection struct {
	*grpc.ClientConn
	attempts  int
	hasFailed bool
}

// take returns the connection for an attempt. It replaces one that has failed, at most once a second (rule 2).
func (e *endpoint) take() (*connection, *Error) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if e.isClosed {
		return nil, closedError()
	}
	if e.current != nil && e.current.hasFailed && time.Since(e.replacedAt) >= time.Second {
		e.replacedAt = time.Now()
		e.retire()
	}
	if e.current == nil {
		opened, err := e.dial()
		if err != nil {
			return nil, &Error{"PROFILE", err.Error(), "correct the endpoint " + e.address, ErrProfile}
		}
		e.current = &connection{ClientConn: opened}
	}
	e.current.attempts++
	return e.current, nil
}

func (e *endpoint) release(used *connection) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if used.attempts--; used.attempts == 0 && used != e.current {
		go used.Close()
	}
}

func (e *endpoint) leave(failed *connection) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	failed.hasFailed = true
}

func (e *endpoint) use(renewed *tls.Config) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	e.tls = renewed
	e.retire()
}

func (e *endpoint) close() {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	e.isClosed = true
	e.retire()
}

func (e *endpoint) retire() {
	if e.current != nil && e.current.attempts == 0 {
		go e.current.Close() // it may wait for a frozen node
	}
	e.current = nil
}

// dial returns at once, and connects in the background.
func (e *endpoint) dial() (*grpc.ClientConn, error) {
	reconnect := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}
	//lint:file-ignore SA1019 NewClient needs gRPC 1.63, and all versions 1.x will have Dial.
	return grpc.Dial("passthrough:///"+e.address,
		grpc.WithTransportCredentials(credentials.NewTLS(e.tls)),
		grpc.WithContextDialer(e.connect),
		grpc.WithNoProxy(), // passcodes must not pass through a proxy that happens to be set in the environment
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: attemptTimeout}))
}

// connect takes the addresses of a name in turn. gRPC would return to the first one, even if that node is cut off.
func (e *endpoint) connect(ctx context.Context, _ string) (opened net.Conn, err error) {
	host, port, err := net.SplitHostPort(e.address)
	if err != nil {
		return nil, err
	}
	addresses, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", noAddress, err)
	}
	sort.Strings(addresses)
	for range addresses {
		next := addresses[(e.turn.Add(1)-1)%uint32(len(addresses))]
		opened, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(next, port))
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return opened, err
}
