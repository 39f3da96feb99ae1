// This file generates load on RabbitMQ.

package main

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

type rabbit struct {
	addresses []string
	channel   *amqp.Channel
}

func newRabbit(addresses []string) system {
	return &rabbit{addresses, connectRabbit(addresses[0])}
}

func connectRabbit(address string) *amqp.Channel {
	connection, err := amqp.Dial("amqp://guest:guest@" + address)
	must(err)
	channel, err := connection.Channel()
	must(err)
	must(channel.Confirm(false))
	return channel
}

func (r *rabbit) create(queues []string) {
	quorum := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3}
	for _, name := range queues {
		_, err := r.channel.QueueDeclare(name, true, false, false, false, quorum)
		must(err)
	}
}

func (r *rabbit) remove(queues []string) {
	for _, name := range queues {
		_, err := r.channel.QueueDelete(name, false, false, false)
		must(err)
	}
}

func (r *rabbit) writer(queues []string, value []byte) operation {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: value}
	return func(number int, _ time.Duration) error {
		// RabbitMQ itself resends a message to a new leader.
		answer, err := r.channel.PublishWithDeferredConfirmWithContext(
			context.Background(), "", queues[number%len(queues)], false, false, message)
		if err == nil && !answer.Wait() {
			return errors.New("the message was refused")
		}
		return err
	}
}

// A quorum queue's first leader is on the node that declared it.
func (r *rabbit) leader(string) int {
	r.channel = connectRabbit(r.addresses[1])
	return 0
}
