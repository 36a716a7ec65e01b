package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const callTimeout, attemptTimeout, hedgeAfter = 10 * time.Second, 2500 * time.Millisecond, time.Second

// Asking a second node must not add to an overload. So it takes 20 answers to pay for it, with credit for 100 times.
const hedgeCost, debtMax = 20, 2000

var retried = map[codes.Code]bool{
	codes.Unavailable: true, codes.DeadlineExceeded: true, codes.Aborted: true,
	codes.Canceled: true, codes.ResourceExhausted: true,
}

// Cluster sends each call to a node that answers. Keep one for the life of the program; goroutines can share it.
type Cluster struct {
	endpoints    []*Endpoint
	debt         atomic.Int32
	preferred    atomic.Int32
	incarnations *Incarnations
}

// Connect takes a path such as shop/shop.pem. The certificate's key and ca.pem are beside it.
func Connect(certificate string, endpoints []string) (*Cluster, error) {
	incarnations, err := LoadIncarnations(filepath.Join(filepath.Dir(certificate), "client.incarnation"))
	if err != nil {
		return nil, err
	}
	cluster := &Cluster{incarnations: incarnations}
	for _, address := range endpoints {
		endpoint := &Endpoint{address: address, certificate: certificate}
		if err := endpoint.connect(); err != nil {
			return nil, err
		}
		cluster.endpoints = append(cluster.endpoints, endpoint)
	}
	return cluster, nil
}

type outcome struct {
	attempt  int
	response proto.Message
	err      error
}

// Invoke follows rules 1 and 2: every attempt sends the same request, and has a deadline.
func (c *Cluster) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	first, count, newest := int(c.preferred.Load()), len(c.endpoints), -1
	outcomes, failure := make(chan outcome), context.DeadlineExceeded
	var due, silence <-chan time.Time = time.After(0), nil
	var leave func()
	for {
		select {
		case <-due:
			newest++
			endpoint := c.endpoints[(first+newest)%count]
			node := endpoint.Connection()
			leave = func() { endpoint.Leave(node) }
			go func(ended outcome, leave func()) {
				ended.err = c.send(ctx, node, method, request, ended.response)
				if code := status.Code(ended.err); code == codes.Unavailable || code == codes.DeadlineExceeded {
					leave()
				}
				select {
				case outcomes <- ended:
				case <-ctx.Done():
				}
			}(outcome{attempt: newest, response: proto.Clone(response.(proto.Message))}, leave)
			if !strings.HasSuffix(method, "/Await") {
				silence = time.After(hedgeAfter)
			}
		case <-silence:
			if c.debt.Load()+hedgeCost <= debtMax {
				c.debt.Add(hedgeCost)
				leave()
				due = time.After(0)
			}
		case ended := <-outcomes:
			if ended.err == nil {
				c.preferred.Store(int32((first + ended.attempt) % count))
				if c.debt.Load() > 0 {
					c.debt.Add(-1)
				}
				proto.Merge(response.(proto.Message), ended.response)
				return nil
			}
			wait, explained := explain(ended.err)
			if failure = explained; !retried[status.Code(ended.err)] {
				return failure
			}
			if status.Code(ended.err) == codes.ResourceExhausted {
				c.debt.Store(debtMax)
			}
			if isLastNode := (newest+1)%count == 0; !isLastNode {
				wait = 0
			}
			if ended.attempt == newest {
				due, silence = time.After(wait+time.Duration(rand.Float64()*float64(wait)/4)), nil
			}
		case <-ctx.Done():
			return failure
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
