/** This module lists every decoder of socket or file data, each with an initial input. */

import type { Codec } from "../../lib/base/encoding/codec.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import { limits } from "../../lib/base/limits.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { bankApp } from "../../lib/apps/bank/application.ts";
import { kvApp } from "../../lib/apps/kv/application.ts";
import { AcceptHandshake } from "../../lib/consensus/net/handshake/accept_handshake.ts";
import { noUsers } from "../../lib/consensus/net/handshake/credentials.ts";
import { DialHandshake } from "../../lib/consensus/net/handshake/dial_handshake.ts";
import { FrameDecoder } from "../../lib/consensus/net/frame.ts";
import { clientPolicy } from "../../lib/consensus/net/handshake/handshake.ts";
import { clusterKeys, userCredential } from "../../lib/consensus/net/handshake/keys.ts";
import { LoginAttempts } from "../../lib/consensus/net/handshake/login_attempts.ts";
import { decodeMembership, encodeMembership } from "../../lib/consensus/raft/membership.ts";
import { messageFromWire } from "../../lib/consensus/raft/message.ts";
import * as replicaFrames from "../../lib/consensus/multiraft/frames.ts";
import * as nodeMethods from "../../lib/consensus/node/protocol.ts";
import { openDataDirectory, readIdentity } from "../../lib/consensus/storage/directory/identity.ts";
import { IDENTITY_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { BATCH_HEADER_BYTES, readBatchHeader } from "../../lib/protocol/batch/batch_header.ts";
import {
  recordsOf,
  storedRecordsOf,
  validateBatch,
} from "../../lib/protocol/batch/batch_reader.ts";
import { compress, compressions, decompress } from "../../lib/protocol/batch/compression.ts";
import { batchOfMessageSet } from "../../lib/protocol/batch/message_set.ts";
import {
  apiNameOf,
  isSupported,
  readRequestBody,
  readRequestHeader,
} from "../../lib/gateways/kafka/wire/frames.ts";
import { WireReader } from "../../lib/gateways/kafka/wire/wire.ts";
import * as partition from "../../lib/partition/commands.ts";
import * as methods from "../../lib/protocol/mod.ts";
import * as brokerRegistrations from "../../lib/protocol/registrations/broker_methods.ts";
import * as managerRegistrations from "../../lib/protocol/registrations/manager_methods.ts";
import { JournalDisk } from "../consensus/storage/journal_disk.ts";
import { batchWith } from "../protocol/batch/support.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import type { Target } from "./fuzz.ts";

function ofBytes(name: string, seed: Uint8Array, decode: (bytes: Uint8Array) => unknown): Target {
  return { name, takes: "bytes", seeds: [seed], decode: (input) => decode(input as Uint8Array) };
}

function ofValues(name: string, seed: Packable, decode: (value: Packable) => unknown): Target {
  return { name, takes: "values", seeds: [seed], decode };
}

function ofCodec(name: string, codec: Codec<unknown>): Target {
  return ofValues(name, [], (value) => codec.decode(value, name));
}

function isCodec(value: unknown): value is Codec<unknown> {
  return typeof value === "object" && value !== null && "decode" in value && "encode" in value;
}

/** Returns targets for the codecs that a module exports. */
function codecsOf(module: Readonly<Record<string, unknown>>): Target[] {
  return Object.entries(module).flatMap(([name, value]) =>
    isCodec(value) ? [ofCodec(name, value)] : []
  );
}

/** Returns targets for the requests and responses of the remote methods that a module exports. */
function methodsOf(module: Readonly<Record<string, unknown>>): Target[] {
  return Object.values(module).flatMap((value) => {
    const method = value as { name: string; request?: unknown; answer?: unknown } | null;
    if (method === null || !isCodec(method.request) || !isCodec(method.answer)) return [];
    const { name, request, answer } = method;
    return [ofCodec(`${name} request`, request), ofCodec(`${name} answer`, answer)];
  });
}

const attempts = new LoginAttempts(systemClock);
const admission = { keys: clusterKeys(""), anonymous: true, users: noUsers, attempts };
const newAcceptor = () => new AcceptHandshake(policy, admission, "127.0.0.1:1");
const policy = clientPolicy("fuzz", userCredential("fuzz", "password"), () => "0123456789abcdef");
const HELLO = ["trilog", 4, 1, `nonce.level${HIGHEST_LEVEL}`, "fuzz", null];
const CHALLENGE = ["trilog", 4, null, `nonce.level${HIGHEST_LEVEL}`, new Uint8Array(16), 4_096];

const handshakes: readonly Target[] = [
  ofBytes("hello", pack(HELLO), (bytes) => newAcceptor().receive(bytes)),
  ofValues("proof", [pack([null, null, 0, null]), null], async (value) => {
    const handshake = newAcceptor();
    await handshake.receive(pack(HELLO));
    await handshake.receive(pack(value));
  }),
  ofValues("challenge", CHALLENGE, (value) => dialled().receive(pack(value))),
  ofValues("answer", [pack([null, "c1", "r1", "n1", 1]), new Uint8Array(32)], async (value) => {
    const handshake = dialled();
    await handshake.receive(pack(CHALLENGE));
    await handshake.receive(pack(value));
  }),
];

function dialled(): DialHandshake {
  const handshake = new DialHandshake(policy, "there", null);
  handshake.hello();
  return handshake;
}

/** Decodes frames from bytes that arrive in chunks. */
function decodeFrames(bytes: Uint8Array): void {
  const decoder = new FrameDecoder(limits.clientFrameBytes);
  for (let at = 0; at < bytes.length; at += 7) {
    decoder.push(bytes.subarray(at, at + 7));
    for (let payload = decoder.next(); payload !== null; payload = decoder.next()) {
      unpack(payload, 100);
    }
  }
}

function kafkaRequest(bytes: Uint8Array): void {
  const reader = new WireReader(bytes);
  const { key, version } = readRequestHeader(reader);
  const name = apiNameOf(key);
  if (name !== undefined && isSupported(name, version)) readRequestBody(reader, name, version);
}

/** One request for each Kafka API key, with zeros after its header. */
const kafkaSeeds = Array.from({ length: 70 }, (_, key) => {
  const bytes = new Uint8Array(64);
  bytes.set([0, key, 0, 3]);
  return bytes;
}).filter((_, key) => apiNameOf(key) !== undefined);

const membership = encodeMembership({
  voters: ["r1"],
  outgoing: [],
  learners: [],
  learnersNext: [],
  nodes: { r1: { name: "a1", address: "h:1" } },
});

function identityFile(): Uint8Array {
  const disk = new JournalDisk();
  openDataDirectory(disk, { name: "a1", newReplicaId: () => "r1", role: "atm" }).close();
  const file = disk.open(IDENTITY_FILE, "read");
  const bytes = new Uint8Array(file.size());
  file.readAt(0, bytes);
  return bytes;
}

const headers = [{ key: "name", value: utf8("value") }];
const message = { key: utf8("key"), value: utf8("a message"), headers };
const batch = batchWith([{ ...message, timestampMs: 1_700_000_000_000 }]);
const text = utf8("a text with a text in a text");

export const targets: readonly Target[] = [
  ofBytes("MessagePack", pack([1, "a", { b: [null, 0.5] }]), (bytes) => unpack(bytes, 1_000)),
  ofBytes("frames", Uint8Array.of(0, 0, 0, 2, 0x91, 1, 0, 0, 0, 1, 0x90), decodeFrames),
  ...handshakes,
  ofValues("Raft message", [], (value) => messageFromWire("r2", "r1", value)),
  ofBytes("membership", membership, decodeMembership),
  ...codecsOf(replicaFrames),
  ...codecsOf(nodeMethods),
  ...methodsOf({ ...methods, ...brokerRegistrations, ...managerRegistrations }),
  ofBytes("bank command", new Uint8Array(0), bankApp.decodeCommand),
  ofBytes("bank question", new Uint8Array(0), bankApp.decodeQuery),
  ofBytes("bank answer", new Uint8Array(0), bankApp.decodeResponse),
  ofBytes("kv command", new Uint8Array(0), kvApp.decodeCommand),
  ofBytes("kv question", new Uint8Array(0), kvApp.decodeQuery),
  ofBytes("kv answer", new Uint8Array(0), kvApp.decodeResponse),
  ofBytes("partition command", new Uint8Array(0), partition.decodeCommand),
  ofBytes("record batch", batch, (bytes) => {
    validateBatch(bytes);
    return [...recordsOf(bytes)];
  }),
  ofBytes("records of a batch that is not checked", batch, (bytes) => [...recordsOf(bytes)]),
  ofBytes("records of a batch, unpacked", batch.subarray(BATCH_HEADER_BYTES), (bytes) => {
    return [...storedRecordsOf(readBatchHeader(batch), bytes)];
  }),
  ofBytes("message set", new Uint8Array(40), (bytes) => batchOfMessageSet(bytes, 1)),
  ...compressions.map((name) =>
    ofBytes(`${name} data`, compress(name, text), (bytes) => decompress(name, bytes, 10_000))
  ),
  { ...ofBytes("Kafka request", kafkaSeeds[0], kafkaRequest), seeds: kafkaSeeds },
  ofBytes("identity file", identityFile(), (bytes) => {
    return readIdentity(new JournalDisk(new Map([[IDENTITY_FILE, bytes]])));
  }),
];
