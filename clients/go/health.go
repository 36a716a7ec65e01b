package watchword

import (
	"context"

	"watchword/internal/wire"
)

// HasQuorum reports whether a node can sign users in, for the program's health check.
// It asks each endpoint once, for up to 2.5 seconds. The first quorum counts, so a silent node delays nothing.
func (c *Client) HasQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	ends := make(chan *attempt)
	for index, endpoint := range c.endpoints {
		connection, err := endpoint.take()
		if err != nil {
			return false
		}
		question := &attempt{index: index, connection: connection, response: &wire.GetStatusResponse{}}
		go c.send(ctx, "Cluster/GetStatus", &wire.GetStatusRequest{}, question, ends)
	}
	for range c.endpoints {
		select {
		case ended := <-ends:
			if ended.failure != nil {
				continue
			}
			if ended.response.(*wire.GetStatusResponse).Quorum {
				return true
			}
			c.leave(ended) // behind a load balancer, the next check can then reach another node
		case <-c.closed:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return false
}
