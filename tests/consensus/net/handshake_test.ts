/** These tests check authentication and refusals on both sides of the handshake. */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { AcceptHandshake } from "../../../lib/consensus/net/handshake/accept_handshake.ts";
import { formatAddress, parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import type { UserDirectory } from "../../../lib/consensus/net/handshake/credentials.ts";
import {
  DialHandshake,
  type HandshakeResult,
} from "../../../lib/consensus/net/handshake/dial_handshake.ts";
import {
  checkPeerRecord,
  clientPolicy,
  type HandshakePolicy,
  type RemoteIdentity,
} from "../../../lib/consensus/net/handshake/handshake.ts";
import {
  type Admission,
  clientToken,
  clusterKeys,
  type Credential,
  tokenCredential,
  userCredential,
} from "../../../lib/consensus/net/handshake/keys.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { throwsWith } from "../../support/refusals.ts";
import { admissionFor } from "./helpers.ts";

interface PolicyChanges {
  readonly clusterId?: string | null;
  readonly replicaId?: string | null;
  readonly name?: string;
  readonly credential?: Credential;
  readonly startCounter?: number;
  readonly admitPeer?: HandshakePolicy["admitPeer"];
}

let nonces = 0;

function policyOf(changes: PolicyChanges = {}): HandshakePolicy {
  const { clusterId = "c1", replicaId = "r1", startCounter = 3 } = changes;
  return {
    local: () => ({ clusterId, replicaId, name: changes.name ?? `n-${replicaId}`, startCounter }),
    credential: changes.credential ?? { kind: "peer", key: clusterKeys("secret").peer },
    newNonce: () => `nonce${++nonces}`,
    admitPeer: changes.admitPeer ?? (() => null),
  };
}

const alice = verifiersOf("wonderland", () => new Uint8Array(16).fill(7));
const users: UserDirectory = {
  ready: true,
  required: false,
  find: (name) => name === "alice" ? alice : null,
};

interface Setting {
  readonly acceptor?: HandshakePolicy;
  readonly admission?: Partial<Admission>;
  readonly to?: string | null;
  /** Modifies a payload in transit. `step` numbers the handshake's payloads from 0. */
  readonly tamper?: (payload: Uint8Array, step: number) => Uint8Array;
}

interface Outcome extends HandshakeResult {
  readonly admitted: RemoteIdentity | null;
}

function acceptorOf({ acceptor = policyOf(), admission }: Setting = {}): AcceptHandshake {
  return new AcceptHandshake(
    acceptor,
    { ...admissionFor("secret", users), ...admission },
    "10.0.0.1:1",
  );
}

/** Performs a whole handshake, as a connection would. */
async function performHandshake(dialler: HandshakePolicy, setting: Setting = {}): Promise<Outcome> {
  const { tamper = (payload) => payload } = setting;
  let steps = 0;
  const carry = (frame: Packable) => tamper(pack(frame), steps++);
  const dial = new DialHandshake(dialler, "there", setting.to ?? null);
  const accept = acceptorOf(setting);
  let admitted: RemoteIdentity | null = null;
  let next = dial.hello();
  for (;;) {
    let reply: Packable;
    try {
      const step = await accept.receive(carry(next));
      if ("identity" in step) admitted = step.identity;
      reply = "challenge" in step ? step.challenge : accept.response(null);
    } catch (thrown) {
      reply = accept.response(thrown as TrilogError);
    }
    const step = await dial.receive(carry(reply));
    if (!("proof" in step)) return { ...step, admitted };
    next = step.proof;
  }
}

/** Returns the code of either side's refusal, or null if the handshake succeeds. */
async function verdict(dialler: HandshakePolicy, setting?: Setting): Promise<string | null> {
  return (await performHandshake(dialler, setting)).refusal?.code ?? null;
}

const peer = (changes: PolicyChanges = {}) => policyOf({ replicaId: "r2", ...changes });

Deno.test("two servers of a cluster prove themselves to each other", async () => {
  const { admitted, identity, refusal } = await performHandshake(peer(), { to: "r1" });
  assertEquals(refusal, null);
  const proven = { role: "peer", principal: { kind: "peer" }, level: HIGHEST_LEVEL };
  const common = { clusterId: "c1", startCounter: 3, ...proven };
  assertEquals(admitted, { ...common, replicaId: "r2", name: "n-r2" } as RemoteIdentity);
  assertEquals(identity, { ...common, replicaId: "r1", name: "n-r1" } as RemoteIdentity);
});

Deno.test("no secret, and nothing that depends on it alone, is ever on the wire", async () => {
  const seen: string[] = [];
  const tamper = (payload: Uint8Array) => {
    seen.push(payload.toHex());
    return payload;
  };
  for (const credential of [tokenCredential("secret"), userCredential("alice", "wonderland")]) {
    assertEquals(await verdict(clientPolicy("me", credential), { tamper }), null);
  }
  assertEquals(await verdict(peer(), { tamper }), null);
  const keys = clusterKeys("secret");
  const { storedKey } = alice["sha-256"];
  for (const secret of [utf8("secret"), utf8("wonderland"), keys.peer, keys.client, storedKey]) {
    assertEquals(seen.filter((payload) => payload.includes(secret.toHex())), []);
  }
  assertEquals(new Set(seen).size, seen.length, "nothing repeats");
});

Deno.test("a peer proves that it has the cluster's token, not that of its clients", async () => {
  const guess = peer({ credential: { kind: "peer", key: clusterKeys("guess").peer } });
  assertEquals(await verdict(guess), "unauthorized");
  const client = peer({ credential: { kind: "peer", key: clusterKeys("secret").client } });
  assertEquals(await verdict(client), "unauthorized");
  assertEquals(await verdict(client, { admission: { anonymous: true } }), "unauthorized");
});

Deno.test("a client gets the principal that it proves, and is never a peer", async () => {
  const principal = async (credential: Credential, admission: Partial<Admission> = {}) => {
    const { admitted, refusal } = await performHandshake(clientPolicy("me", credential), {
      admission,
    });
    return refusal?.code ?? admitted?.principal;
  };
  const none = tokenCredential("");
  assertEquals(await principal(tokenCredential("secret")), { kind: "client" });
  assertEquals(await principal(tokenCredential(clientToken("secret"))), { kind: "client" });
  assertEquals(await principal(tokenCredential("guess")), "unauthorized");
  assertEquals(await principal(none), "unauthorized");
  assertEquals(await principal(none, { anonymous: true }), { kind: "anonymous" });
  const required = { anonymous: true, users: { ...users, required: true } };
  assertEquals(await principal(none, required), "unauthorized");
  assertEquals(await principal(userCredential("alice", "wonderland"), required), {
    kind: "user",
    name: "alice",
  });
  assertEquals(await principal(userCredential("alice", "guess")), "unauthorized");
  assertEquals(await principal(userCredential("bob", "wonderland")), "unauthorized");
  const found = tokenCredential("of another user of the machine", false);
  assertEquals(await principal(found, { anonymous: true }), { kind: "anonymous" });
  const demanding = tokenCredential("of another cluster");
  assertEquals(
    await principal(demanding, { anonymous: true }),
    "unauthorized",
    "the server's proof",
  );
});

Deno.test("a server that has not received the users yet refuses clients only temporarily", async () => {
  const unready = { ready: false, required: true, find: () => null };
  const refusalOf = async (credential: Credential) => {
    const setting = { admission: { anonymous: true, users: unready } };
    return (await performHandshake(clientPolicy("me", credential), setting)).refusal;
  };
  for (const credential of [tokenCredential(""), userCredential("alice", "wonderland")]) {
    const refusal = await refusalOf(credential);
    assertEquals([refusal?.code, refusal?.retryable], ["unavailable", true]);
  }
  assertEquals(await refusalOf(tokenCredential("secret")), null);
});

Deno.test("a server that is cut off from user updates refuses logins only temporarily", async () => {
  const setting = { admission: { users: { ...users, required: true, current: false } } };
  const login = (user: string, password: string) =>
    verdict(clientPolicy("me", userCredential(user, password)), setting);
  assertEquals(await login("alice", "wonderland"), null);
  assertEquals(await login("alice", "a newer one"), "unavailable");
  assertEquals(await login("bob", "who was added meanwhile"), "unavailable");
});

Deno.test("a login is refused only temporarily if the users arrive after its challenge", async () => {
  const login = clientPolicy("me", userCredential("alice", "wonderland"));
  for (const lack of [{ ready: false }, { current: false }]) {
    const directory: UserDirectory = { ...users, ...lack, find: () => null };
    const tamper = (payload: Uint8Array, step: number) => {
      if (step === 1) Object.assign(directory, users, { current: true });
      return payload;
    };
    const admission = { users: directory };
    assertEquals(await verdict(login, { admission, tamper }), "unavailable");
    assertEquals(await verdict(login, { admission }), null);
  }
});

Deno.test("a newer password may be tried at a server that is cut off for as long as it takes", async () => {
  let current = false;
  const directory: UserDirectory = {
    ...users,
    required: true,
    get current() {
      return current;
    },
  };
  const admission = admissionFor("secret", directory);
  const login = clientPolicy("me", userCredential("alice", "a newer one"));
  const isRetryable = async () => (await performHandshake(login, { admission })).refusal?.retryable;
  for (let count = 0; count <= limits.loginAttempts; count += 1) {
    assertEquals(await isRetryable(), true, `attempt ${count}`);
  }
  current = true;
  assertEquals(await isRetryable(), true, "the server has not looked at the password");
});

Deno.test("a client that names a replica id is refused", async () => {
  const credential = tokenCredential("secret");
  assertEquals(await verdict(policyOf({ replicaId: "r2", credential })), "bad_handshake");
});

Deno.test("an unknown user is challenged like a known one", async () => {
  const challenge = async (name: string) => {
    const accept = acceptorOf();
    const dialler = clientPolicy("me", userCredential(name, "x"));
    const step = await accept.receive(pack(new DialHandshake(dialler, "there", null).hello()));
    return ("challenge" in step ? step.challenge : null) as Packable[];
  };
  const [first, second, other, known] = await Promise.all(
    ["bob", "bob", "eve", "alice"].map(challenge),
  );
  assertEquals(first.slice(4), second.slice(4));
  assertEquals(first[5], known[5]);
  assertEquals((first[4] as Uint8Array).length, (known[4] as Uint8Array).length);
  assertEquals((first[4] as Uint8Array).toHex() === (other[4] as Uint8Array).toHex(), false);
});

Deno.test("a refusal ends no process unless its sender has proved itself", async () => {
  const superseded = new TrilogError("superseded", "Cannot admit r2");
  const acceptor = policyOf({ admitPeer: () => superseded });
  const right = await performHandshake(peer(), { acceptor });
  assertEquals([right.refusal?.code, right.refusedByPeer], ["superseded", true]);
  const stranger = { keys: clusterKeys("guess") };
  const wrong = await performHandshake(peer(), { acceptor, admission: stranger });
  assertEquals([wrong.refusal?.code, wrong.refusedByPeer], ["unauthorized", false]);

  const forged = pack(["trilog", 4, ["superseded", "go away \u001b[2J", false, null], "", null, 0]);
  for (const step of [1, 3]) {
    const bare = pack([pack([["superseded", "go away \u001b[2J", false, null]]), null]);
    const tamper = (payload: Uint8Array, at: number) =>
      at !== step ? payload : at === 1 ? forged : bare;
    const { refusal, refusedByPeer, identity } = await performHandshake(peer(), { tamper });
    assertEquals([refusal?.code, refusedByPeer, identity], ["bad_handshake", false, null]);
    assertEquals(refusal?.message, "Cannot connect to there: it refuses the handshake");
  }
});

Deno.test("every byte that either side sends is signed", async () => {
  let flipped = 0;
  for (let step = 0; step < 4; step += 1) {
    let length = 1;
    for (let at = 0; at < length; at += 1) {
      const tamper = (payload: Uint8Array, now: number) => {
        if (now !== step) return payload;
        length = payload.length;
        return payload.map((byte, index) => index === at ? byte ^ 1 : byte);
      };
      const outcome = await performHandshake(peer(), { tamper, to: "r1" }).catch((thrown) => {
        assertEquals(["bad_handshake", "unsupported_version"].includes(thrown.code), true);
        return null;
      });
      if (outcome !== null) assertEquals(outcome.refusal === null, false, `byte ${at} of ${step}`);
      flipped += 1;
    }
  }
  assertEquals(flipped > 100, true);
});

Deno.test("a proof is valid only once and in one direction", async () => {
  const payloads: Uint8Array[] = [];
  await performHandshake(peer(), { tamper: (payload) => (payloads.push(payload), payload) });
  const replayed = acceptorOf();
  await replayed.receive(payloads[0]);
  const code = await replayed.receive(payloads[2]).then(() => null, ({ code }) => code);
  assertEquals(code, "unauthorized", "another nonce");
  const mirror = (payload: Uint8Array, step: number) => step === 3 ? payloads.at(-1)! : payload;
  assertEquals(
    await verdict(peer(), { tamper: mirror }),
    "unauthorized",
    "an answer of another time",
  );
});

const refusals: readonly [string, PolicyChanges, string][] = [
  ["another cluster", { clusterId: "c2" }, "wrong_cluster"],
  ["a replica id with a slash", { replicaId: "../x" }, "bad_handshake"],
  ["an empty replica id", { replicaId: "" }, "bad_handshake"],
  ["a name with control characters", { name: "a\u0007b" }, "bad_handshake"],
  ["a name that is a path", { name: ".." }, "bad_handshake"],
  ["a very long name", { name: "a".repeat(250) }, "bad_handshake"],
  ["a negative start counter", { startCounter: -1 }, "bad_handshake"],
  ["a broken start counter", { startCounter: 1.5 }, "bad_handshake"],
];

for (const [what, changes, code] of refusals) {
  Deno.test(`a peer with ${what} is refused as ${code}`, async () => {
    assertEquals(await verdict(peer(changes)), code);
  });
}

const HELLO: readonly Packable[] = ["trilog", 4, 0, `nonce.level${HIGHEST_LEVEL}`, "b", null];
const wrongHellos: readonly [string, Packable, string][] = [
  ["another magic", HELLO.with(0, "kafka"), "bad_handshake"],
  ["another magic and version", HELLO.with(0, 7).with(1, 9), "bad_handshake"],
  ["an older version", HELLO.with(1, 3), "unsupported_version"],
  ["a newer version", HELLO.with(1, 5), "unsupported_version"],
  ["a version that is no number", HELLO.with(1, "4"), "unsupported_version"],
  ["an unknown role", HELLO.with(2, 2), "bad_handshake"],
  ["a nonce that is no text", HELLO.with(3, 5), "bad_handshake"],
  ["a peer that is a user", HELLO.with(5, "alice"), "bad_handshake"],
  ["a missing field", HELLO.slice(0, 5), "bad_handshake"],
  ["an additional field", [...HELLO, 1], "bad_handshake"],
  ["a text", "trilog", "bad_handshake"],
  ["a map", {}, "bad_handshake"],
  ["an empty array", [], "bad_handshake"],
];

for (const [what, hello, code] of wrongHellos) {
  Deno.test(`a hello with or as ${what} is refused as ${code}`, async () => {
    const accept = acceptorOf();
    const refusal = await accept.receive(pack(hello)).then(() => null, (thrown) => thrown);
    assertEquals(refusal.code, code);
    const wire = [code, refusal.message, false, null];
    assertEquals(unpack(pack(accept.response(refusal))), ["trilog", 4, wire, "", null, 0]);
  });
}

Deno.test("the policy decides about peers and acceptors that have no cluster", async () => {
  const asked: RemoteIdentity[] = [];
  const refuse = new TrilogError("wrong_cluster", "Cannot admit b: it is blank");
  const strict = policyOf({
    admitPeer: (peer) => {
      asked.push(peer);
      return peer.clusterId === null ? refuse : null;
    },
  });
  assertEquals(await verdict(peer({ clusterId: null })), null);
  assertEquals(await verdict(peer({ clusterId: null }), { acceptor: strict }), "wrong_cluster");
  assertEquals(await verdict(peer(), { acceptor: policyOf({ clusterId: null }) }), null);
  assertEquals(asked.map((peer) => peer.replicaId), ["r2"]);
});

Deno.test("clients need no identity and are not checked as peers", async () => {
  const acceptor = policyOf({ admitPeer: () => new TrilogError("superseded", "Cannot") });
  assertEquals(await verdict(clientPolicy("me", tokenCredential("secret")), { acceptor }), null);
});

Deno.test("a superseded or rolled-back identity is refused based on its stored record", async () => {
  const record = { superseded: false, highestStartCounter: 6 };
  const rolledBack = policyOf({ admitPeer: (peer) => checkPeerRecord(peer, record) });
  assertEquals(await verdict(peer({ startCounter: 5 }), { acceptor: rolledBack }), "rolled_back");
  assertEquals(await verdict(peer({ startCounter: 6 }), { acceptor: rolledBack }), null);
  const superseded = policyOf({
    admitPeer: (peer) => Promise.resolve(checkPeerRecord(peer, { ...record, superseded: true })),
  });
  assertEquals(await verdict(peer({ startCounter: 9 }), { acceptor: superseded }), "superseded");
});

Deno.test("the dialler finds out which replica responds instead of the expected one", async () => {
  const { refusal, identity } = await performHandshake(peer(), { to: "r7" });
  assertEquals([refusal?.code, identity?.replicaId], ["wrong_replica", "r1"]);
});

Deno.test("the dialler too refuses a superseded, rolled-back or foreign acceptor", async () => {
  const record = { superseded: false, highestStartCounter: 4 };
  const strict = peer({ admitPeer: (peer) => checkPeerRecord(peer, record) });
  const { refusal, refusedByPeer } = await performHandshake(strict);
  assertEquals([refusal?.code, refusedByPeer], ["rolled_back", false]);
});

Deno.test("the first release's hello is refused", async () => {
  const accept = acceptorOf({ acceptor: policyOf({ name: "b1" }) });
  const hello = pack(["trilog", 1, null, null, "produce", 1, 0, "secret", null]);
  const refusal = await accept.receive(hello).catch((thrown) => thrown);
  assertEquals(refusal.code, "unsupported_version");
});

Deno.test("addresses are read and written, IPv6 in brackets", () => {
  for (const text of ["127.0.0.1:0", "host-1.example:9001", "[::1]:65535"]) {
    assertEquals(formatAddress(parseAddress(text)), text);
  }
  for (const text of ["", "host", ":1", "host:", "host:65536", "::1:80", "a b:1", "host:1x"]) {
    throwsWith("invalid_argument", () => parseAddress(text));
  }
});
