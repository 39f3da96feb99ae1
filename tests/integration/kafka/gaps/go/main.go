// This program runs the consumers of a Go client. ../clients.ts describes its arguments and output.
// The name of the client precedes them.

package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	commitInterval    = time.Second
	fetchWait         = 2 * time.Second
	heartbeatInterval = 30 * time.Second
	timeout           = 4 * time.Minute
)

type consumer struct {
	address, group string
	topics         []string
	readsCommitted bool
}

func main() {
	run := map[string]func(consumer){
		"franz-go":        runFranzGo,
		"sarama":          func(c consumer) { runSarama(c, sarama.DefaultVersion) },
		"sarama-fetch-10": func(c consumer) { runSarama(c, sarama.V2_1_0_0) },
		"kafka-go":        runKafkaGo,
	}[os.Args[1]]
	for _, argument := range os.Args[3:] {
		fields := strings.Split(argument, ",")
		go run(consumer{fields[0], fields[1], strings.Split(os.Args[2], ","), fields[2] == "read_committed"})
	}
	select {}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// failed logs an error after which a consumer tries again, such as a timeout on a busy machine.
func failed(err error) bool {
	if err != nil {
		log.Print(err)
		time.Sleep(time.Second)
	}
	return err != nil
}

func (c consumer) print(topic string, partition int32, offset int64, value []byte) {
	fmt.Println(c.group, topic, partition, offset, len(value))
}

func runFranzGo(c consumer) {
	isolation := kgo.ReadUncommitted()
	if c.readsCommitted {
		isolation = kgo.ReadCommitted()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(c.topics...),
		kgo.FetchIsolationLevel(isolation), kgo.AutoCommitInterval(commitInterval),
		kgo.HeartbeatInterval(heartbeatInterval), kgo.SessionTimeout(timeout), kgo.RequestTimeoutOverhead(timeout))
	must(err)
	for {
		fetches := client.PollFetches(context.Background())
		failed(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { c.print(r.Topic, r.Partition, r.Offset, r.Value) })
	}
}

func runSarama(c consumer, version sarama.KafkaVersion) {
	config := sarama.NewConfig()
	config.Version = version
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = commitInterval
	config.Consumer.MaxWaitTime = fetchWait
	config.Consumer.Group.Heartbeat.Interval = heartbeatInterval
	config.Consumer.Group.Session.Timeout = timeout
	config.Net.ReadTimeout = timeout
	if c.readsCommitted {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	group, err := sarama.NewConsumerGroup([]string{c.address}, c.group, config)
	must(err)
	for {
		failed(group.Consume(context.Background(), c.topics, c))
	}
}

func (consumer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (consumer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c consumer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		c.print(m.Topic, m.Partition, m.Offset, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}

func runKafkaGo(c consumer) {
	config := kafkago.ReaderConfig{Brokers: []string{c.address}, GroupID: c.group, GroupTopics: c.topics, CommitInterval: commitInterval,
		HeartbeatInterval: heartbeatInterval, SessionTimeout: timeout, ReadBatchTimeout: timeout}
	if c.readsCommitted {
		config.IsolationLevel = kafkago.ReadCommitted
	}
	reader := kafkago.NewReader(config)
	for {
		m, err := reader.ReadMessage(context.Background())
		if !failed(err) {
			c.print(m.Topic, int32(m.Partition), m.Offset, m.Value)
		}
	}
}
