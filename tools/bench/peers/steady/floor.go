// This file is the client of ../floor_replicator.ts. It batches messages like a Kafka producer.

package main

import (
	"bufio"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

// The header's size and the kinds of frames are those of the replicator.
const headerBytes, subscribeFrame, produceFrame = 12, 1, 2

type connection struct {
	socket net.Conn
	reader *bufio.Reader
}

func dial(address string) connection {
	socket, err := net.Dial("tcp", address)
	check("connect to a replicator", err)
	return connection{socket, bufio.NewReader(socket)}
}

func (c connection) write(kind uint32, messages []byte) {
	header := make([]byte, headerBytes, headerBytes+len(messages))
	littleEndian.PutUint32(header, uint32(headerBytes+len(messages)))
	littleEndian.PutUint32(header[4:], kind)
	_, err := c.socket.Write(append(header, messages...))
	check("write a frame", err)
}

// read returns the messages of the next frame.
func (c connection) read() []byte {
	var header [headerBytes]byte
	_, err := io.ReadFull(c.reader, header[:])
	check("read a frame", err)
	messages := make([]byte, littleEndian.Uint32(header[:])-headerBytes)
	_, err = io.ReadFull(c.reader, messages)
	check("read a frame", err)
	return messages
}

// connectFloor uses as many replicators as would lead the partitions of a topic.
func connectFloor(addresses []string) []producer {
	leaders := addresses[:min(*partitions, len(addresses))]
	if *rate == 0 {
		return []producer{waitingProducer(dial(leaders[0]))}
	}
	for _, leader := range slices.Repeat(leaders, consumerCount()) {
		subscribe(dial(leader))
	}
	senders := make([]producer, *producers)
	for index := range senders {
		var batchers []func([]byte)
		for _, leader := range leaders {
			batchers = append(batchers, newBatcher(dial(leader)))
		}
		senders[index] = func(current *round, planned time.Duration) {
			batchers[rand.IntN(len(batchers))](current.newMessage(planned))
		}
	}
	return senders
}

// subscribe waits for the confirmation, because a replicator only forwards later messages.
func subscribe(leader connection) {
	leader.write(subscribeFrame, nil)
	leader.read()
	go func() {
		for {
			messages := leader.read()
			now := time.Now()
			for message := range slices.Chunk(messages, messageBytes) {
				recordArrival(message, now)
			}
		}
	}()
}

// waitingProducer has no consumer, so a message counts as arrived when it is acknowledged.
func waitingProducer(leader connection) producer {
	return func(current *round, planned time.Duration) {
		message := current.newMessage(planned)
		leader.write(produceFrame, message)
		leader.read()
		recordArrival(message, time.Now())
	}
}

// newBatcher returns a function that adds a message to a batch, which is sent after the linger time.
func newBatcher(leader connection) func([]byte) {
	go func() {
		for {
			leader.read()
		}
	}()
	var lock sync.Mutex
	var batch []byte
	flush := func() {
		lock.Lock()
		defer lock.Unlock()
		leader.write(produceFrame, batch)
		batch = nil
	}
	return func(message []byte) {
		lock.Lock()
		defer lock.Unlock()
		if batch == nil {
			time.AfterFunc(linger, flush)
		}
		batch = append(batch, message...)
	}
}
