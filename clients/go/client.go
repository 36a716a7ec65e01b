// Package watchword checks the second factor of a user at a Watchword cluster.
//
// Admit the user only if a result's Accepted is true. Every error is an *Error, and comes with an empty result.
//
// A call tries one node after another, and counts only once. It has 10 seconds, or until the deadline of its context,
// but at most 30 seconds. The manual's page "Add MFA to your own program" has the steps of a sign-in.
package watchword

import (
	"context"
	"sync/atomic"
	"time"
)

// Client calls one cluster. Keep it for the life of the program; goroutines can share it.
type Client struct {
	endpoints    []*endpoint
	incarnations *incarnations
	preferred    atomic.Int32 // the endpoint that the next call tries first
	hedges       hedgeBudget
	closed       <-chan struct{}
	stop         context.CancelFunc
}

// Open reads a profile: the folder from "watchword application add", or the client.toml in it.
// The client connects at its first call, and uses a renewed certificate within seconds.
func Open(path string) (*Client, error) {
	profile, err := readProfile(path)
	if err != nil {
		return nil, err
	}
	identity, err := profile.readIdentity()
	if err != nil {
		return nil, err
	}
	newest, err := readIncarnation(profile.incarnationFile)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	c := &Client{incarnations: &incarnations{file: profile.incarnationFile, newest: newest}, closed: ctx.Done(), stop: stop}
	for _, address := range profile.Endpoints {
		c.endpoints = append(c.endpoints, &endpoint{address: address, tls: identity.tls})
	}
	go c.followRenewals(profile, identity)
	return c, nil
}

// Close ends the calls in progress, and closes the connections. It always returns nil.
func (c *Client) Close() error {
	c.stop()
	for _, each := range c.endpoints {
		each.close()
	}
	return nil
}

// followRenewals ignores unusable files, because somebody may still be copying them.
func (c *Client) followRenewals(profile *profile, current *identity) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-c.closed:
			return
		case <-ticker.C:
		}
		if renewed, err := profile.readIdentity(); err == nil && renewed.digest != current.digest {
			current = renewed
			for _, each := range c.endpoints {
				each.use(current.tls)
			}
		}
	}
}
