// This file sends single requests to one system.

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const responseTimeout = 60 * time.Second

// The outcomes of a request. They are compared as the field "(outcome)".
const (
	Answered     = "answered"
	Disconnected = "disconnected"
	TimedOut     = "timed out"
)

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))

// connection connects on its first use, and again after it has been closed.
type connection struct {
	address       string
	socket        net.Conn
	correlationID int32
}

func (c *connection) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

func (c *connection) write(request kmsg.Request) (err error) {
	if c.socket == nil {
		if c.socket, err = net.Dial("tcp", c.address); err != nil {
			return err
		}
	}
	c.correlationID++
	c.socket.SetDeadline(time.Now().Add(responseTimeout))
	_, err = c.socket.Write(formatter.AppendRequest(nil, request, c.correlationID))
	return err
}

// roundTrip returns the response and the outcome. The response is empty unless it was answered.
func (c *connection) roundTrip(request kmsg.Request) (kmsg.Response, string) {
	return c.finish(request, c.write(request))
}

// finish reads the response to a request that was written with this result.
func (c *connection) finish(request kmsg.Request, err error) (kmsg.Response, string) {
	response := request.ResponseKind()
	if produce, ok := request.(*kmsg.ProduceRequest); ok && produce.Acks == 0 && err == nil {
		return response, Answered
	}
	var frame []byte
	if err == nil {
		// The time that was spent waiting for the other system does not count.
		c.socket.SetDeadline(time.Now().Add(responseTimeout))
		frame, err = c.readFrame()
	}
	if err != nil {
		c.close()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return response, TimedOut
		}
		return response, Disconnected
	}
	if err := c.decode(frame, response); err != nil {
		c.close()
		return request.ResponseKind(), "malformed: " + err.Error()
	}
	return response, Answered
}

func (c *connection) readFrame() ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(c.socket, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(c.socket, frame)
	return frame, err
}

func (c *connection) decode(frame []byte, response kmsg.Response) error {
	if len(frame) < 5 || int32(binary.BigEndian.Uint32(frame)) != c.correlationID {
		return fmt.Errorf("the response does not have the correlation id %d", c.correlationID)
	}
	body := frame[4:]
	if response.Key() == kmsg.ApiVersions.Int16() {
		// This response has no tags in its header, and a refusal of the version is in version 0.
		if len(body) >= 2 && binary.BigEndian.Uint16(body) == 35 {
			response.SetVersion(0)
		}
	} else if response.IsFlexible() {
		body = body[1:]
	}
	if err := response.ReadFrom(body); err != nil {
		return err
	}
	// kmsg ignores trailing bytes, so the response must not be readable without its last byte.
	shorter := kmsg.ResponseForKey(response.Key())
	shorter.SetVersion(response.GetVersion())
	if len(body) > 0 && shorter.ReadFrom(body[:len(body)-1]) == nil {
		return errors.New("the response has trailing bytes")
	}
	return nil
}
