// This file connects producers and a consumer group to a new topic, through franz-go.

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var background = context.Background()

func connectKafka(addresses []string) []producer {
	topic := fmt.Sprintf("steady-%d", time.Now().UnixNano())
	newClient := func(options ...kgo.Opt) *kgo.Client {
		// The default of five seconds between requests for metadata would prolong the set-up.
		common := []kgo.Opt{kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(100 * time.Millisecond)}
		client, err := kgo.NewClient(append(common, options...)...)
		check("create a client", err)
		return client
	}
	createTopic(kadm.NewClient(newClient()), topic)
	startGroup(newClient, topic)
	senders := make([]producer, *producers)
	for index := range senders {
		options := []kgo.Opt{
			kgo.DefaultProduceTopic(topic),
			kgo.ProducerLinger(linger),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
		}
		if *transaction == 0 {
			senders[index] = plainProducer(newClient(options...))
		} else {
			id := kgo.TransactionalID(fmt.Sprintf("%s-%d", topic, index))
			senders[index] = transactionalProducer(newClient(append(options, id)...))
		}
	}
	return senders
}

// createTopic returns when every partition has a leader that answers.
func createTopic(admin *kadm.Client, topic string) {
	_, err := admin.CreateTopic(background, int32(*partitions), 3, nil, topic)
	check("create the topic", err)
	cleanUp = func() {
		limited, cancel := context.WithTimeout(background, 10*time.Second)
		defer cancel()
		admin.DeleteTopic(limited, topic)
	}
	waitUntil("reach the leaders", func() error {
		offsets, err := admin.ListEndOffsets(background, topic)
		if err != nil {
			return err
		}
		if len(offsets[topic]) < *partitions {
			return fmt.Errorf("only %d partitions are known", len(offsets[topic]))
		}
		return offsets.Error()
	})
}

// startGroup returns when each member has its share of the partitions.
func startGroup(newClient func(...kgo.Opt) *kgo.Client, topic string) {
	owned := make([]atomic.Int64, consumerCount())
	for index := range owned {
		count := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
				owned[index].Add(int64(sign * len(changed[topic])))
			}
		}
		options := []kgo.Opt{
			kgo.ConsumerGroup(topic),
			kgo.ConsumeTopics(topic),
			// A member learns from a heartbeat that the other one has joined.
			kgo.HeartbeatInterval(500 * time.Millisecond),
			kgo.OnPartitionsAssigned(count(1)),
			kgo.OnPartitionsRevoked(count(-1)),
			kgo.OnPartitionsLost(count(-1)),
		}
		if *transaction > 0 {
			options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		}
		go consume(newClient(options...))
	}
	waitUntil("form the consumer group", func() error {
		for index := range owned {
			if count := int(owned[index].Load()); count < *partitions/len(owned) {
				return fmt.Errorf("a member has only %d partitions", count)
			}
		}
		return nil
	})
}

func consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(background)
		now := time.Now()
		fetches.EachRecord(func(record *kgo.Record) { recordArrival(record.Value, now) })
	}
}

func plainProducer(client *kgo.Client) producer {
	return func(current *round, planned time.Duration) {
		record := &kgo.Record{Key: []byte(strconv.Itoa(rand.Int())), Value: current.newMessage(planned)}
		client.Produce(background, record, func(_ *kgo.Record, err error) { check("send a message", err) })
	}
}

func transactionalProducer(client *kgo.Client) producer {
	send := plainProducer(client)
	return func(current *round, planned time.Duration) {
		check("begin a transaction", client.BeginTransaction())
		for range *transaction {
			send(current, planned)
		}
		check("send a transaction", client.Flush(background))
		check("commit a transaction", client.EndTransaction(background, kgo.TryCommit))
	}
}
