// This file sends a request to both systems and has the responses compared.

package main

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	retryTimeout          = 20 * time.Second
	requestTimedOut int16 = 7
)

// Client has one connection to each system. It has at most one request in flight.
type Client struct {
	run   *Run
	links Both[*connection]
}

// NewClient returns a client that is closed at the end of the run.
func (r *Run) NewClient() *Client {
	client := &Client{run: r}
	for side, address := range r.systems.addresses {
		client.links[side] = &connection{address: address}
	}
	r.Cleanup(client.Reconnect)
	return client
}

// Reconnect closes the connections. The next request opens new ones.
func (c *Client) Reconnect() {
	for _, link := range c.links {
		link.close()
	}
}

// Build returns the request for one system, with that system's ids. It must not draw from the seed,
// because it is called once for each system.
type Build func(Side) kmsg.Request

// Same returns a Build for a request that contains no ids.
func Same(request kmsg.Request) Build { return func(Side) kmsg.Request { return request } }

// Exchange is one request to both systems, with its responses.
type Exchange struct {
	Version   int16
	Note      string
	Requests  Both[kmsg.Request]
	Responses Both[kmsg.Response]
	Outcomes  Both[string]

	versions  versionRange
	isForced  bool
	unchecked bool
	isExact   bool
	isFinal   []func(Side, kmsg.Response) bool
	adjust    []func(Side, kmsg.Response)
}

// Option changes how a request is sent or compared.
type Option func(*Exchange)

// Version sends exactly this version, even if a system does not offer it.
func Version(version int16) Option {
	return func(e *Exchange) { e.Version, e.isForced = version, true }
}

// Versions limits the versions that are drawn. By default, all common versions are drawn.
func Versions(low, high int16) Option {
	return func(e *Exchange) { e.versions = versionRange{low, high} }
}

// Since limits the drawn versions to this one and later ones.
func Since(low int16) Option { return Versions(low, math.MaxInt16) }

// Note describes the case. Failures print it, and accepted differences can depend on it.
func Note(note string) Option { return func(e *Exchange) { e.Note = note } }

// Unchecked sends a request that only prepares or cleans up. It is neither compared nor counted.
func Unchecked() Option { return func(e *Exchange) { e.unchecked = true } }

// ExactEpochs compares the values of leader epochs, and not only their presence.
func ExactEpochs() Option { return func(e *Exchange) { e.isExact = true } }

// Until repeats the request on each system until its response is final, for at most 20 seconds.
// Only the last responses are compared.
func Until[R kmsg.Response](isFinal func(Side, R) bool) Option {
	return func(e *Exchange) {
		e.isFinal = append(e.isFinal, func(s Side, response kmsg.Response) bool { return isFinal(s, response.(R)) })
	}
}

// RetryOn repeats the request on each system while its response has one of these error codes.
func RetryOn(codes ...int16) Option {
	return Until(func(_ Side, response kmsg.Response) bool {
		return !slices.ContainsFunc(ErrorCodes(response), func(code int16) bool { return slices.Contains(codes, code) })
	})
}

// Adjust edits each response before the comparison, for example to remove the topics of other runs.
func Adjust[R kmsg.Response](edit func(Side, R)) Option {
	return func(e *Exchange) {
		e.adjust = append(e.adjust, func(s Side, response kmsg.Response) { edit(s, response.(R)) })
	}
}

// Send sends a request to both systems, compares the responses and returns them. A system that
// disconnects yields an empty response.
func Send[R kmsg.Response](c *Client, build Build, options ...Option) Both[R] {
	return Start[R](c, build, options...)()
}

// Lose sends a request whose response the client never receives, and reconnects. It waits for the
// responses, so that both systems have certainly processed the request.
func Lose(c *Client, build Build, options ...Option) {
	Send[kmsg.Response](c, build, options...)
	c.Reconnect()
}

// Start writes a request that may block, such as JoinGroup. The function that it returns waits for
// the responses and compares them.
func Start[R kmsg.Response](c *Client, build Build, options ...Option) func() Both[R] {
	e := &Exchange{versions: versionRange{0, math.MaxInt16}, Requests: Both[kmsg.Request]{build(Kafka), build(Trilog)}}
	for _, option := range options {
		option(e)
	}
	if !e.isForced {
		e.Version = c.run.DrawVersion(kmsg.Key(e.Requests[Kafka].Key()), e.versions.low, e.versions.high)
	}
	var written Both[error]
	for side, request := range e.Requests {
		request.SetVersion(e.Version)
		written[side] = c.links[side].write(request)
	}
	return func() Both[R] {
		// The systems are awaited in turn, so that a panic in a scenario's function is reported.
		for _, side := range []Side{Kafka, Trilog} {
			e.await(side, c.links[side], written[side])
		}
		timedOut := func(s Side) bool { return slices.Contains(ErrorCodes(e.Responses[s]), requestTimedOut) }
		if timedOut(Trilog) && !timedOut(Kafka) && !c.run.isRepeated {
			panic(&timeout{side: Trilog})
		}
		if !e.unchecked {
			c.run.report.add(c.run, e, compareExchange(c.run, e))
		}
		return Both[R]{e.Responses[Kafka].(R), e.Responses[Trilog].(R)}
	}
}

func (e *Exchange) await(side Side, link *connection, written error) {
	response, outcome := link.finish(e.Requests[side], written)
	isPending := func(isFinal func(Side, kmsg.Response) bool) bool { return !isFinal(side, response) }
	deadline := time.Now().Add(retryTimeout)
	for delay := 2 * time.Millisecond; outcome == Answered && time.Now().Before(deadline); delay *= 2 {
		if !slices.ContainsFunc(e.isFinal, isPending) {
			break
		}
		delay = min(delay, 100*time.Millisecond)
		time.Sleep(delay)
		response, outcome = link.roundTrip(e.Requests[side])
	}
	if side == Kafka && (outcome == TimedOut || outcome == Answered && slices.ContainsFunc(e.isFinal, isPending)) {
		panic(&timeout{Kafka, kmsg.NameForKey(e.Requests[side].Key()) + " " + render(e.Requests[side]) + "\nlast response: " + render(response)})
	}
	for _, edit := range e.adjust {
		edit(side, response)
	}
	e.Responses[side], e.Outcomes[side] = response, outcome
}
