// This file has the probes of etcd.

package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// A client with a user also connects to a cluster that does not yet require one.
func connectEtcd(c context.Context, endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Context: c, Endpoints: endpoints, Logger: zap.NewNop(),
		TLS: trust(), Username: user, Password: password,
	})
}

func requireEtcdLogin() {
	repeat(attemptLimit, func(c context.Context) error {
		client, err := connectEtcd(c, addresses...)
		if err != nil {
			return err
		}
		defer client.Close()
		return errorOf(client.Put(c, "key", "0"))
	})
	client := must(connectEtcd(background, addresses...))
	defer client.Close()
	must(client.UserAdd(background, user, password))
	must(client.UserGrantRole(background, user, "root"))
	must(client.AuthEnable(background))
}

func watchEtcd(client *clientv3.Client) {
	for response := range client.Watch(background, "key") {
		for _, event := range response.Events {
			note("watch", 0, string(event.Kv.Value), "end")
		}
	}
}

func holdEtcdLock(client *clientv3.Client) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(10)))
	repeat(attemptLimit, concurrency.NewMutex(session, "lock").Lock)
	note("lock", 0, "", "begin")
	<-session.Done()
	note("lock", 0, "", "lost")
}

func probeEtcd() func(tick string, server int) {
	requireEtcdLogin()
	var feeders [3]*clientv3.Client
	for at, address := range addresses {
		feeders[at] = must(connectEtcd(background, address))
	}
	newClient := func() *clientv3.Client { return must(connectEtcd(background, addresses...)) }
	writer, reader := newClient(), newClient()
	go watchEtcd(newClient())
	go holdEtcdLock(newClient())
	return func(tick string, server int) {
		go timeUntilSuccess("add", 0, tick, func(c context.Context) error {
			return errorOf(writer.Put(c, "adds", tick))
		})
		go timeUntilSuccess("read", 0, tick, func(c context.Context) error {
			return errorOf(reader.Get(c, "key"))
		})
		note("watch", 0, tick, "begin")
		go repeat(feedLimit, func(c context.Context) error {
			return errorOf(feeders[(server+1)%len(feeders)].Put(c, "key", tick))
		})
		go timeNewClient(tick, func(c context.Context) error {
			client, err := connectEtcd(c, startingAt(server)...)
			if err != nil {
				return err
			}
			defer client.Close()
			return errorOf(client.Put(c, "adds", tick))
		})
	}
}
