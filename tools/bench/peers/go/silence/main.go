// This program has the probes of `deno task bench silence` for NATS and etcd, whose clients keep
// their default options. tools/bench/silence/trial.ts describes its input and output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// This is JetStream's default. etcd's client has none, and would wait for ever.
	attemptLimit = 5 * time.Second
	// What a worker or a watch awaits is written at a survivor and retried quickly, so that the
	// delay is the reader's own.
	feedLimit      = 500 * time.Millisecond
	newClientLimit = 2 * time.Second
)

type operation func(context.Context) error

var (
	addresses  = strings.Split(os.Getenv("TRILOG_BOOTSTRAP"), ",")
	user       = os.Getenv("TRILOG_USER")
	password   = strings.TrimSpace(string(must(os.ReadFile(os.Getenv("TRILOG_PASSWORD_FILE")))))
	background = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func startingAt(server int) []string {
	return slices.Concat(addresses[server:], addresses[:server])
}

func trust() *tls.Config {
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("TRILOG_TLS_CA"))))
	return &tls.Config{RootCAs: authorities}
}

func note(probe string, client int, tick, event string) {
	fields := []any{probe, fmt.Sprint(client, ".", tick), event, time.Now().UnixMilli()}
	fmt.Println(string(must(json.Marshal(fields))))
}

func attempt(limit time.Duration, run operation) error {
	limited, cancel := context.WithTimeout(background, limit)
	defer cancel()
	return run(limited)
}

func repeat(limit time.Duration, run operation) {
	for err := attempt(limit, run); err != nil; err = attempt(limit, run) {
		fmt.Fprintln(os.Stderr, err)
		time.Sleep(100 * time.Millisecond)
	}
}

func timeUntilSuccess(probe string, client int, tick string, run operation) {
	note(probe, client, tick, "begin")
	repeat(attemptLimit, run)
	note(probe, client, tick, "end")
}

func timeNewClient(tick string, run operation) {
	note("new", 0, tick, "begin")
	if err := attempt(newClientLimit, run); err != nil {
		note("new", 0, tick, err.Error())
	} else {
		note("new", 0, tick, "end")
	}
}

func main() {
	onTick := map[string]func() func(string, int){"NATS": probeNats, "etcd": probeEtcd}[os.Args[1]]()
	fmt.Println("ready")
	var tick string
	var server int
	for errorOf(fmt.Scanln(&tick, &server)) == nil {
		onTick(tick, server)
	}
}
