/** These tests check the SASL login of a Kafka connection. */

import { assertEquals, assertRejects } from "@std/assert";
import { concatBytes, displayText, utf8, viewOf } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Principal, UserVerifiers } from "../../../lib/consensus/net/handshake/credentials.ts";
import { PasswordKeys, verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { loginHandlers } from "../../../lib/gateways/kafka/gateway.ts";
import type { ApiName, KafkaRequestInput } from "../../../lib/gateways/kafka/messages/mod.ts";
import { FRAME_LENGTH_BYTES } from "../../../lib/gateways/kafka/wire/wire.ts";
import { dispatch, loginAgainst, PEER } from "./peer.ts";

const verifiers = verifiersOf("pencil", () => new Uint8Array(16));
const CORRECT = utf8("\0ann\0pencil");
const WRONG = utf8("\0ann\0pen");

/** A connection to a server that requires a login. */
class TestConnection {
  readonly admitted: Principal[] = [];
  /** The server's current verifiers for the password of ann. */
  currentVerifiers: UserVerifiers | null = verifiers;
  private readonly dispatcher = new Dispatcher({
    ...loginHandlers,
    DeleteTopics: () => ({ responses: [] }),
  });
  private readonly peer;

  constructor(allowsPlain = true, isReady = true) {
    const find = (name: string) => name === "ann" ? this.currentVerifiers : null;
    const directory = { ready: isReady, required: true, find };
    const admit = (principal: Principal) => this.admitted.push(principal);
    this.peer = { ...PEER, login: loginAgainst(directory, { allowsPlain, admit }) };
  }

  ask<Name extends ApiName>(name: Name, version: number, request: KafkaRequestInput<Name>) {
    return dispatch(this.dispatcher, name, version, request, this.peer);
  }

  /** Logs in with PLAIN. */
  async logIn(authBytes: Uint8Array) {
    await this.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
    return await this.ask("SaslAuthenticate", 1, { authBytes });
  }

  /** Sends a frame and returns the response. Neither has a length prefix. */
  async send(frame: Uint8Array): Promise<Uint8Array> {
    const response = await this.dispatcher.respond(frame, this.peer);
    assertEquals(viewOf(response!).getInt32(0), response!.length - FRAME_LENGTH_BYTES);
    return response!.subarray(FRAME_LENGTH_BYTES);
  }

  async isServed(): Promise<boolean> {
    const asked = this.ask("DeleteTopics", 0, { topicNames: [], timeoutMs: 0 });
    return await asked.then(() => true, (thrown) => thrown.code !== "unauthorized");
  }
}

Deno.test("a broker that has not received the users yet does not report a password as wrong", async () => {
  const visitor = new TestConnection(true, false);
  visitor.currentVerifiers = null;
  const { errorCode } = await visitor.logIn(CORRECT);
  assertEquals(errorCode, kafkaError.notEnoughReplicas, "which clients take for temporary");
});

Deno.test("a client is served after it has logged in", async () => {
  const visitor = new TestConnection();
  assertEquals((await visitor.ask("ApiVersions", 0, {})).errorCode, kafkaError.none);
  assertEquals(await visitor.isServed(), false);
  const early = await visitor.ask("SaslAuthenticate", 1, { authBytes: CORRECT });
  assertEquals(early.errorCode, kafkaError.illegalSaslState);
  const { errorCode, mechanisms } = await visitor.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
  assertEquals(errorCode, kafkaError.none);
  assertEquals(mechanisms, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
  const refused = await visitor.ask("SaslAuthenticate", 1, { authBytes: WRONG });
  assertEquals(refused.errorCode, kafkaError.saslAuthenticationFailed);
  assertEquals(refused.errorMessage, "Cannot log in: the user or password is wrong");
  assertEquals([await visitor.isServed(), visitor.admitted], [false, []]);
  const done = await visitor.logIn(CORRECT);
  assertEquals(done.errorCode, kafkaError.none);
  assertEquals(await visitor.isServed(), true);
  assertEquals(visitor.admitted, [{ kind: "user", name: "ann" }]);
});

Deno.test("attack: a login outlives the user and the password", async () => {
  const newer = verifiersOf("another", () => new Uint8Array(16));
  for (const changed of [newer, null]) {
    const visitor = new TestConnection();
    await visitor.logIn(CORRECT);
    visitor.currentVerifiers = { ...verifiers };
    assertEquals(await visitor.isServed(), true, "another copy of the same");
    visitor.currentVerifiers = changed;
    assertEquals(await visitor.isServed(), false);
  }
  const late = new TestConnection();
  await late.ask("SaslHandshake", 1, { mechanism: "SCRAM-SHA-256" });
  await late.ask("SaslAuthenticate", 1, { authBytes: utf8("n,,n=ann,r=c") });
  late.currentVerifiers = newer;
  const final = `c=biws,r=cn`;
  const first = `n=ann,r=c,r=cn,s=${new Uint8Array(16).toBase64()},i=16384`;
  const keys = new PasswordKeys("sha-256", "pencil", new Uint8Array(16), 16_384);
  const proof = keys.proof(utf8(`${first},${final}`)).toBase64();
  const authBytes = utf8(`${final},p=${proof}`);
  const { errorCode } = await late.ask("SaslAuthenticate", 1, { authBytes });
  assertEquals(errorCode, kafkaError.saslAuthenticationFailed);
});

Deno.test("an old client sends its SASL messages without request headers", async () => {
  const visitor = new TestConnection();
  await visitor.ask("SaslHandshake", 0, { mechanism: "SCRAM-SHA-256" });
  const response = displayText(await visitor.send(utf8("n,,n=ann,r=c")));
  assertEquals(response, `r=cn,s=${"A".repeat(22)}==,i=16384`);
  await assertRejects(() => visitor.send(utf8("c=biws,r=cn,p=AAAA")), TrilogError, "is wrong");
  const other = new TestConnection();
  await other.ask("SaslHandshake", 0, { mechanism: "PLAIN" });
  assertEquals(await other.send(CORRECT), concatBytes([]));
  assertEquals(await other.isServed(), true);
});

Deno.test("PLAIN is not offered on a connection that others could read", async () => {
  const visitor = new TestConnection(false);
  const { errorCode, mechanisms } = await visitor.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
  assertEquals(errorCode, kafkaError.unsupportedSaslMechanism);
  assertEquals(mechanisms, ["SCRAM-SHA-256", "SCRAM-SHA-512"]);
});
