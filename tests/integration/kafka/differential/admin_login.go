// This file logs clients in with SASL. The scenarios that need it run against Kafka's SASL listener
// and a second trilog server, because a trilog cluster with users refuses anonymous clients.

package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"flag"
	"fmt"
	"hash"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// servers.ts creates this administrator in both systems.
const rootUser, rootPassword = "root", "differential"

var securedTrilogFlag = flag.String("secured-trilog", "", "the address of a trilog that has the user root")

var scramNames = map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
var scramHashes = map[int8]func() hash.Hash{1: sha256.New, 2: sha512.New}

// securedScenario adapts a scenario whose client is logged in as the administrator.
func securedScenario(scenario func(*adminRun)) func(*Run) {
	return func(r *Run) {
		link := &connection{address: r.systems.addresses[Kafka]}
		defer link.close()
		request := describeSettings(brokerResource, "1", "listeners")
		request.Version = 4
		response, _ := link.roundTrip(request)
		listener := regexp.MustCompile(`SASL_PLAINTEXT://([^,]+)`).FindStringSubmatch(*response.(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value)
		if listener == nil || *securedTrilogFlag == "" {
			fmt.Printf("skipped %s: the running servers have no users\n", r.scenario.Name)
			return
		}
		a := &adminRun{Run: r, marker: r.CreateTopic("marker", 1)}
		r.systems = &Systems{addresses: Both[string]{listener[1], *securedTrilogFlag}, offered: r.systems.offered, openKafka: link.address}
		a.c = r.NewClient()
		logInPlain(a.c, rootUser, rootPassword)
		scenario(a)
	}
}

func handshake(c *Client, mechanism string, options ...Option) {
	Send[kmsg.Response](c, Same(&kmsg.SASLHandshakeRequest{Mechanism: mechanism}), append([]Option{Since(1)}, options...)...)
}

func logInPlain(c *Client, user, password string) {
	handshake(c, "PLAIN")
	Send[kmsg.Response](c, Same(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)}))
}

func saltedPassword(mechanism int8, password string, salt []byte, iterations int) []byte {
	newHash := scramHashes[mechanism]
	key, _ := pbkdf2.Key(newHash, password, salt, iterations, newHash().Size())
	return key
}

// logInScram performs the exchange of RFC 5802, and verifies the signature of each server.
func logInScram(c *Client, mechanism int8, user, password string, options ...Option) {
	handshake(c, scramNames[mechanism])
	var received, signatures Both[string]
	// The messages contain nonces, so they are checked here instead of being compared.
	takeMessage := Adjust(func(s Side, response *kmsg.SASLAuthenticateResponse) {
		received[s], response.SASLAuthBytes = string(response.SASLAuthBytes), nil
	})
	first := "n=" + user + ",r=clientnonce"
	Send[kmsg.Response](c, Same(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,," + first)}), append(options, takeMessage)...)
	if received[Kafka] == "" || received[Trilog] == "" {
		return
	}
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(scramHashes[mechanism], key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	Send[kmsg.Response](c, func(s Side) kmsg.Request {
		challenge := strings.Split(received[s], ",")
		salt, _ := base64.StdEncoding.DecodeString(challenge[1][2:])
		iterations, _ := strconv.Atoi(challenge[2][2:])
		salted, final := saltedPassword(mechanism, password, salt, iterations), "c=biws,"+challenge[0]
		signed, proof, stored := first+","+received[s]+","+final, sign(salted, "Client Key"), scramHashes[mechanism]()
		stored.Write(proof)
		subtle.XORBytes(proof, proof, sign(stored.Sum(nil), signed))
		signatures[s] = "v=" + base64.StdEncoding.EncodeToString(sign(sign(salted, "Server Key"), signed))
		return &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(final + ",p=" + base64.StdEncoding.EncodeToString(proof))}
	}, takeMessage)
	for side, message := range received {
		if message != "" && message != signatures[side] {
			c.run.Failf("%s sent a wrong signature", Side(side))
		}
	}
}
