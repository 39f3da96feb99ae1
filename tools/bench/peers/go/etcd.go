// This file generates load on etcd.

package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const keys = 1000

type etcd struct {
	addresses []string
	place     int
	client    *clientv3.Client
}

// Requests go to the leader, which saves a network hop.
func newEtcd(addresses []string) system {
	e := &etcd{addresses: addresses}
	eventually(func() error {
		for e.place = range addresses {
			e.client = connectEtcd(addresses[e.place])
			status, err := e.client.Status(context.Background(), addresses[e.place])
			if err == nil && status.Leader == status.Header.MemberId {
				return nil
			}
			must(e.client.Close())
		}
		return errors.New("no node leads")
	})
	return e
}

func connectEtcd(address string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
	must(err)
	return client
}

func (e *etcd) create([]string) {}
func (e *etcd) remove([]string) {}

func (e *etcd) writer(_ []string, value []byte) operation {
	text := string(value)
	return func(number int, limit time.Duration) error {
		limited, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		_, err := e.client.Put(limited, strconv.Itoa(number%keys), text)
		return err
	}
}

// Reads are linearizable, which is the default.
func (e *etcd) reader() operation {
	return func(number int, _ time.Duration) error {
		_, err := e.client.Get(context.Background(), strconv.Itoa(number%keys))
		return err
	}
}

func (e *etcd) leader(string) int {
	e.client = connectEtcd(e.addresses[(e.place+1)%3])
	return e.place
}
