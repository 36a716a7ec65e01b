package watchword

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	callTimeout     = 10 * time.Second
	callTimeoutMax  = 30 * time.Second // the cluster remembers a request ID for twice as long
	attemptTimeout  = 2500 * time.Millisecond
	hedgeAfter      = time.Second
	backoffFirst    = 50 * time.Millisecond
	backoffMax      = 800 * time.Millisecond
	requestBytesMax = 64 << 10
)

// attempt is one request to one node.
type attempt struct {
	index      int // of the endpoint
	connection *connection
	response   proto.Message
	failure    *failure
}

// call sends the same request to one node after another, until one decides (rules 1 and 2).
// After a second of silence it asks the next node as well, and the first answer counts.
func (c *Client) call(ctx context.Context, method string, request, response proto.Message) error {
	if encoded, err := proto.Marshal(request); err != nil || len(encoded) > requestBytesMax {
		return invalid(fmt.Sprintf("a request must be in UTF-8, and have at most %d bytes", requestBytesMax))
	}
	timeout := callTimeout
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		timeout = callTimeoutMax
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	first, count, backoff := int(c.preferred.Load()), len(c.endpoints), backoffFirst
	ends, clearest := make(chan *attempt), &failure{err: deadlineError(c.endpoints[first].address)}
	var due, silence <-chan time.Time = time.After(0), nil
	var newest *attempt
	for begun := 0; ctx.Err() == nil; {
		select {
		case <-due:
			index := (first + begun) % count
			connection, err := c.endpoints[index].take()
			if err != nil {
				return err
			}
			begun++
			newest = &attempt{index: index, connection: connection, response: proto.Clone(response)}
			go c.send(ctx, method, request, newest, ends)
			if method != awaitMethod {
				silence = time.After(hedgeAfter)
			}
		case <-silence:
			if c.hedges.take() {
				c.leave(newest)
				due = time.After(0)
			}
		case ended := <-ends:
			if ended.failure == nil {
				c.preferred.Store(int32(ended.index))
				c.hedges.answered()
				proto.Merge(response, ended.response)
				return nil
			}
			if ended.failure.err.kind != ErrUnavailable {
				return ended.failure.err
			}
			if ended.failure.rank() >= clearest.rank() {
				clearest = ended.failure
			}
			if ended == newest {
				var wait time.Duration
				if begun%count == 0 || ended.failure.code == codes.ResourceExhausted {
					wait, backoff = pause(backoff, ended.failure.retryAfter)
				}
				due, silence = time.After(wait), nil
			}
		case <-c.closed:
			return closedError()
		case <-ctx.Done():
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return &Error{"CLOSED", "the call was canceled", "", context.Canceled}
	}
	return clearest.err
}

// pause returns a partly random wait of at least both times, and the next backoff.
func pause(backoff, retryAfter time.Duration) (wait, next time.Duration) {
	if wait = backoff; wait < retryAfter {
		wait = retryAfter
	}
	if next = 2 * backoff; next > backoffMax {
		next = backoffMax
	}
	return wait + time.Duration(rand.Float64()*float64(wait)/4), next
}

func (c *Client) send(call context.Context, method string, request proto.Message, a *attempt, ends chan<- *attempt) {
	endpoint := c.endpoints[a.index]
	defer endpoint.release(a.connection)
	// This replaces any metadata that the program has attached for its other servers.
	ctx := metadata.NewOutgoingContext(call, metadata.Pairs(c.incarnations.report()...))
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	var trailer metadata.MD
	if err := a.connection.Invoke(ctx, "/watchword.v1."+method, request, a.response, grpc.Trailer(&trailer)); err != nil {
		a.failure = failureOf(status.Convert(err), endpoint.address)
	}
	if a.failure == nil || a.failure.isFromNode {
		if older := c.incarnations.check(strings.Join(trailer.Get(incarnationKey), ""), endpoint.address); older != nil {
			a.failure = &failure{err: older, code: codes.Unavailable}
		}
	}
	if a.failure != nil {
		switch a.failure.code {
		case codes.Unavailable, codes.DeadlineExceeded:
			c.leave(a)
		case codes.ResourceExhausted:
			c.hedges.overloaded()
		}
	}
	select {
	case ends <- a:
	case <-call.Done():
	}
}

// leave lets later calls begin elsewhere, even if this one has no time left to find a node that answers.
func (c *Client) leave(failed *attempt) {
	c.endpoints[failed.index].leave(failed.connection)
	c.preferred.CompareAndSwap(int32(failed.index), int32((failed.index+1)%len(c.endpoints)))
}

// It takes 20 answers to pay for a hedged attempt, and there is credit for 100 of them.
const hedgeCost, hedgeDebtMax = 20, 2000

// hedgeBudget keeps hedged attempts from adding to an overload.
type hedgeBudget struct {
	mutex sync.Mutex
	debt  int
}

func (b *hedgeBudget) take() bool {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.debt+hedgeCost > hedgeDebtMax {
		return false
	}
	b.debt += hedgeCost
	return true
}

func (b *hedgeBudget) answered() {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.debt > 0 {
		b.debt--
	}
}

func (b *hedgeBudget) overloaded() {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.debt = hedgeDebtMax
}
