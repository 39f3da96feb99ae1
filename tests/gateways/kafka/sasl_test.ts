/**
 * These tests check SASL exchanges message by message. Logins of real clients are tested in
 * `tests/e2e`.
 */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  PasswordKeys,
  type ScramHash,
  verifiersOf,
} from "../../../lib/consensus/net/handshake/scram.ts";
import { kafkaError, KafkaRefusal } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { Login } from "../../../lib/gateways/kafka/security/login.ts";
import { mechanisms, type SaslOptions } from "../../../lib/gateways/kafka/security/sasl.ts";
import { EagerClock } from "../../base/eager_clock.ts";

const SALT = new Uint8Array(16).fill(7);
const verifiers = verifiersOf("pencil", () => SALT);
const options: SaslOptions = {
  users: { find: (name) => name === "a,b=c" ? verifiers : null },
  checkAttempt: (_, isRight) => isRight(),
  newNonce: () => "server",
  saltOf: () => SALT,
};

/**
 * Logs in as a client would. Returns whether the server's signature is valid, and the user's name.
 */
function logIn(hash: ScramHash, user: string, password: string, repeated = "") {
  const exchange = mechanisms[hash === "sha-256" ? "SCRAM-SHA-256" : "SCRAM-SHA-512"](options);
  const first = `n=${user.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=client`;
  const challenge = displayText(exchange(utf8(`n,,${first}`)).response);
  const [, nonce, salt, rounds] = /^r=([^,]+),s=([^,]+),i=(\d+)$/.exec(challenge)!;
  assertEquals(nonce, "clientserver");
  const unsigned = `c=biws,r=${repeated}${nonce}`;
  const keys = new PasswordKeys(hash, password, Uint8Array.fromBase64(salt), Number(rounds));
  const signed = utf8(`${first},${challenge},${unsigned}`);
  const last = exchange(utf8(`${unsigned},p=${keys.proof(signed).toBase64()}`));
  const signature = Uint8Array.fromBase64(displayText(last.response).slice("v=".length));
  return [keys.isSignature(signed, signature), last.user];
}

function refused(action: () => unknown): void {
  assertEquals(assertThrows(action, KafkaRefusal).kafkaCode, kafkaError.saslAuthenticationFailed);
}

for (const hash of ["sha-256", "sha-512"] as const) {
  Deno.test(`a user logs in by SCRAM with ${hash}, and verifies the server's signature`, () => {
    assertEquals(logIn(hash, "a,b=c", "pencil"), [true, "a,b=c"]);
    assertEquals(logIn(hash, "a,b=c", "pencil", "client"), [true, "a,b=c"], "as librdkafka does");
    refused(() => logIn(hash, "a,b=c", "pencils"));
    refused(() => logIn(hash, "nobody", "pencil"));
  });
}

Deno.test("a login is refused only temporarily if the users arrive after its challenge", async () => {
  const directory = { ready: false, required: true, find: () => null };
  const login = new Login({
    ...options,
    users: directory,
    directory,
    clock: new EagerClock(),
    allowsPlain: false,
    principalOf: (name) => ({ kind: "user", name }),
    admit() {},
  });
  const fail = async () => {
    login.begin("SCRAM-SHA-256", false);
    await login.response(utf8("n,,n=alice,r=client"));
    directory.ready = true;
    await login.response(utf8("c=biws,r=clientserver,p=AAAA"));
  };
  assertEquals((await assertRejects(fail, TrilogError)).code, "unavailable");
  await assertRejects(fail, KafkaRefusal);
});

Deno.test("a user logs in by PLAIN", () => {
  const logIn = (message: string) => mechanisms["PLAIN"](options)(utf8(message)).user;
  assertEquals(logIn("\0a,b=c\0pencil"), "a,b=c");
  assertEquals(logIn("a,b=c\0a,b=c\0pencil"), "a,b=c");
  for (
    const wrong of ["\0a,b=c\0", "\0nobody\0pencil", "x\0a,b=c\0pencil", "a,b=c", "", "\0\0\0"]
  ) {
    refused(() => logIn(wrong));
  }
});

Deno.test("any other message from a client is refused", () => {
  const random = new Prng(1);
  const parts = ["n,,", "n=a,", "r=x", "c=biws,", "p=AAAA", "y,", "=", ",", "\0", "\u00e9"];
  for (let round = 0; round < 3_000; round += 1) {
    const mechanism = random.pick(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    const exchange = mechanisms[mechanism](options);
    const message = () => {
      const text = Array.from({ length: random.below(5) }, () => random.pick(parts)).join("");
      return random.chance(0.1) ? Uint8Array.of(0xff, 0xfe) : utf8(text);
    };
    refused(() => {
      for (let step = 0; step < 3; step += 1) exchange(message());
    });
  }
});
