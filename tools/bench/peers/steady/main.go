// This program generates everyday load on servers that speak Kafka's protocol, or on the minimal
// replicator. ../steady_client.ts builds and runs it.
//
// It connects once and prints "ready". Each line of standard input then asks for one round, with
// the milliseconds before the measurement and those of the measurement, and is answered with a
// line of JSON. Any failure, including a message that does not arrive, ends the program.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

var (
	protocol    = flag.String("protocol", "kafka", "kafka or floor")
	addressList = flag.String("addresses", "", "the servers' addresses, separated by commas")
	partitions  = flag.Int("partitions", 1, "the number of partitions")
	producers   = flag.Int("producers", 1, "the number of clients that send")
	rate        = flag.Int("rate", 0, "messages a second of all producers; with 0, each waits for its answer")
	transaction = flag.Int("transaction", 0, "the number of messages in a transaction; 0 means no transactions")
)

const (
	messageBytes = 200
	linger       = time.Millisecond
	// The time limit for each step of the set-up, and for the last message of a round.
	patience = 45 * time.Second
	// An unmeasured round of this length opens the connections.
	firstRound = 300 * time.Millisecond
)

// A producer sends one message or one transaction. Without a rate, it waits for the answer.
type producer func(current *round, planned time.Duration)

var (
	// cleanUp removes what the program has created on the servers.
	cleanUp = func() {}
	exiting sync.Mutex
)

func main() {
	flag.Parse()
	connect := map[string]func([]string) []producer{"kafka": connectKafka, "floor": connectFloor}
	senders := connect[*protocol](strings.Split(*addressList, ","))
	runRound(senders, 0, firstRound)
	fmt.Println("ready")
	for {
		var leadInMs, measuredMs time.Duration
		if _, err := fmt.Scanln(&leadInMs, &measuredMs); err != nil {
			exit(0)
		}
		figures := runRound(senders, leadInMs*time.Millisecond, measuredMs*time.Millisecond)
		check("print the figures", json.NewEncoder(os.Stdout).Encode(figures))
	}
}

// consumerCount returns the size of the consumer group, in which no member is idle.
func consumerCount() int {
	return min(2, *partitions)
}

func check(action string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "Cannot %s: %v\n", action, err)
		exit(1)
	}
}

// exit lets only its first caller proceed, because the clean-up makes other goroutines fail.
func exit(status int) {
	exiting.Lock()
	cleanUp()
	os.Exit(status)
}

// waitUntil repeats an attempt until it succeeds.
func waitUntil(action string, attempt func() error) {
	deadline := time.Now().Add(patience)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			check(action, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
