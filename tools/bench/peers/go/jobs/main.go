// This program runs the benchmark of ../../../work.ts on a RabbitMQ quorum queue and prints the results as
// JSON. Arguments: ADDRESS fill|finish|follow COUNT.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	queue       = "jobs"
	workers     = 100
	prefetch    = 10
	jobBytes    = 100
	inFlight    = 1000
	singleEvery = 5 * time.Millisecond
)

func main() {
	count := value(strconv.Atoi(os.Args[3]))
	channel := value(connect().Channel())
	quorum := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3}
	value(channel.QueueDeclare(queue, true, false, false, false, quorum))
	must(channel.Confirm(false))
	var found any
	switch os.Args[2] {
	case "fill":
		fill(channel, count)
	case "finish":
		found = finish(count)
	case "follow":
		found = follow(channel, count)
	}
	must(json.NewEncoder(os.Stdout).Encode(found))
}

func connect() *amqp.Connection {
	return value(amqp.Dial("amqp://guest:guest@" + os.Args[1]))
}

func send(channel *amqp.Channel, number int) *amqp.DeferredConfirmation {
	body := fmt.Appendf(nil, "%-*d", jobBytes, number)
	job := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	return value(channel.PublishWithDeferredConfirm("", queue, false, false, job))
}

func fill(channel *amqp.Channel, count int) {
	answers := make(chan *amqp.DeferredConfirmation, inFlight)
	go func() {
		for number := range count {
			answers <- send(channel, number)
		}
		close(answers)
	}()
	for answer := range answers {
		if !answer.Wait() {
			must(fmt.Errorf("a job was refused"))
		}
	}
}

// Calls the callback for one job at a time, after acknowledging it. The returned function waits
// for the given number of jobs and for their acknowledgements to arrive.
func hire(count int, onDone func(number int)) (wait func()) {
	var left sync.WaitGroup
	var alone sync.Mutex
	left.Add(count)
	connection := connect()
	for range workers {
		channel := value(connection.Channel())
		must(channel.Qos(prefetch, 0, false))
		jobs := value(channel.Consume(queue, "", false, false, false, false, nil))
		go func() {
			for job := range jobs {
				must(job.Ack(false))
				alone.Lock()
				onDone(value(strconv.Atoi(strings.TrimSpace(string(job.Body)))))
				alone.Unlock()
				left.Done()
			}
		}()
	}
	return func() {
		left.Wait()
		must(connection.Close())
	}
}

// Measures the milliseconds from the first job to the last.
func finish(count int) float64 {
	var first, last time.Time
	hire(count, func(int) {
		last = time.Now()
		if first.IsZero() {
			first = last
		}
	})()
	return last.Sub(first).Seconds() * 1000
}

// Measures the milliseconds from the sending of each job to its acknowledgement.
func follow(channel *amqp.Channel, count int) []float64 {
	sent, done := make([]time.Time, count), make([]time.Time, count)
	wait := hire(count, func(number int) { done[number] = time.Now() })
	time.Sleep(2 * time.Second)
	for number := range count {
		sent[number] = time.Now()
		send(channel, number)
		time.Sleep(singleEvery)
	}
	wait()
	times := make([]float64, count)
	for number := range times {
		times[number] = done[number].Sub(sent[number]).Seconds() * 1000
	}
	return times
}

func value[T any](result T, err error) T {
	must(err)
	return result
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
