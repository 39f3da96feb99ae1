// This file generates load on NATS JetStream.

package main

import (
	"context"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type natsStreams struct {
	addresses []string
	client    jetstream.JetStream
}

func newNats(addresses []string) system {
	return &natsStreams{addresses, connectNats(addresses...)}
}

func connectNats(addresses ...string) jetstream.JetStream {
	connection, err := nats.Connect(strings.Join(addresses, ","))
	must(err)
	client, err := jetstream.New(connection, jetstream.WithPublishAsyncTimeout(patience))
	must(err)
	return client
}

func (n *natsStreams) create(queues []string) {
	for _, name := range queues {
		config := jetstream.StreamConfig{Name: name, Replicas: 3, Storage: jetstream.FileStorage}
		eventually(func() error {
			limited, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_, err := n.client.CreateStream(limited, config)
			return err
		})
	}
}

func (n *natsStreams) remove(queues []string) {
	for _, name := range queues {
		must(n.client.DeleteStream(context.Background(), name))
	}
}

// Writes go to the leader of the first queue, which saves a network hop.
func (n *natsStreams) writer(queues []string, value []byte) operation {
	if n.addresses != nil {
		n.client = connectNats(n.addresses[n.placeOfLeader(queues[0])])
	}
	return func(number int, limit time.Duration) error {
		subject := queues[number%len(queues)]
		if limit < patience {
			limited, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			_, err := n.client.Publish(limited, subject, value, jetstream.WithRetryAttempts(0))
			return err
		}
		answer, err := n.client.PublishAsync(subject, value)
		if err != nil {
			return err
		}
		select {
		case <-answer.Ok():
			return nil
		case err := <-answer.Err():
			return err
		}
	}
}

func (n *natsStreams) leader(queue string) int {
	place := n.placeOfLeader(queue)
	n.client, n.addresses = connectNats(n.addresses[(place+1)%3]), nil
	return place
}

// The nodes are n0, n1 and n2.
func (n *natsStreams) placeOfLeader(queue string) int {
	stream, err := n.client.Stream(context.Background(), queue)
	must(err)
	return int(stream.CachedInfo().Cluster.Leader[1] - '0')
}
