// This file has the probes of NATS JetStream.

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The addresses are not shuffled, so that each server has a client in every run.
func connectNats(server int) (jetstream.JetStream, error) {
	urls, login := strings.Join(startingAt(server), ","), nats.UserInfo(user, password)
	connection, err := nats.Connect(urls, login, nats.Secure(trust()), nats.DontRandomize())
	if err != nil {
		return nil, err
	}
	return jetstream.New(connection)
}

func startNatsClient(at int) (client jetstream.JetStream, store jetstream.KeyValue) {
	repeat(time.Second, func(context.Context) (err error) {
		client, err = connectNats(at)
		return err
	})
	var consumer jetstream.Consumer
	repeat(attemptLimit, func(c context.Context) (err error) {
		stream := jetstream.StreamConfig{Name: "S", Subjects: []string{"adds", "jobs"}, Replicas: 3}
		if _, err = client.CreateStream(c, stream); err != nil {
			return err
		}
		jobs := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", at), FilterSubject: "jobs"}
		if consumer, err = client.CreateOrUpdateConsumer(c, "S", jobs); err != nil {
			return err
		}
		bucket := jetstream.KeyValueConfig{Bucket: "B", Replicas: 3, History: 64}
		if store, err = client.CreateKeyValue(c, bucket); err != nil {
			return err
		}
		return errorOf(store.PutString(c, "key", "0"))
	})
	must(consumer.Consume(func(job jetstream.Msg) {
		note("worker", at, string(job.Data()), "end")
		job.Ack()
	}))
	changes := must(store.Watch(background, "key", jetstream.UpdatesOnly())).Updates()
	go func() {
		for change := range changes {
			note("watch", at, string(change.Value()), "end")
		}
	}()
	return client, store
}

func probeNats() func(tick string, server int) {
	var clients [3]jetstream.JetStream
	var stores [3]jetstream.KeyValue
	for at := range clients {
		clients[at], stores[at] = startNatsClient(at)
	}
	return func(tick string, server int) {
		for at, client := range clients {
			note("worker", at, tick, "begin")
			note("watch", at, tick, "begin")
			go timeUntilSuccess("add", at, tick, func(c context.Context) error {
				return errorOf(client.Publish(c, "adds", nil))
			})
			go timeUntilSuccess("read", at, tick, func(c context.Context) error {
				return errorOf(stores[at].Get(c, "key"))
			})
		}
		survivor := (server + 1) % len(clients)
		go repeat(feedLimit, func(c context.Context) error {
			return errorOf(clients[survivor].Publish(c, "jobs", []byte(tick)))
		})
		go repeat(feedLimit, func(c context.Context) error {
			return errorOf(stores[survivor].PutString(c, "key", tick))
		})
		go timeNewClient(tick, func(c context.Context) error {
			client, err := connectNats(server)
			if err != nil {
				return err
			}
			defer client.Conn().Close()
			return errorOf(client.Publish(c, "adds", nil))
		})
	}
}
