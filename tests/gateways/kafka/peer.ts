/**
 * This module provides stubs for testing handlers without a broker: a host, and the connection of a
 * client with all permissions.
 */

import { assertEquals, fail } from "@std/assert";
import { viewOf } from "../../../lib/base/encoding/bytes.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { randomIdentity } from "../../../lib/base/system_random.ts";
import { noUsers, type UserDirectory } from "../../../lib/consensus/net/handshake/credentials.ts";
import type { Dispatcher, KafkaPeer } from "../../../lib/gateways/kafka/dispatcher.ts";
import { readResponse, writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import type { KafkaHost } from "../../../lib/gateways/kafka/host.ts";
import { Login } from "../../../lib/gateways/kafka/security/login.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../lib/gateways/kafka/messages/mod.ts";
import { ProduceOrder } from "../../../lib/gateways/kafka/time_slicing.ts";
import { FRAME_LENGTH_BYTES } from "../../../lib/gateways/kafka/wire/wire.ts";
import { StallMonitor } from "../../../lib/base/requests/stall_monitor.ts";

/** Returns the server side of a login for these users, with a fixed nonce and salt. */
export function loginAgainst(
  directory: UserDirectory,
  more: Partial<ConstructorParameters<typeof Login>[0]> = {},
): Login {
  return new Login({
    clock: systemClock,
    users: directory,
    directory,
    checkAttempt: (_, isRight) => isRight(),
    principalOf: (name) => ({ kind: "user", name }),
    newNonce: () => "n",
    saltOf: () => new Uint8Array(16),
    allowsPlain: true,
    admit: () => {},
    ...more,
  });
}

const unexpected = () => Promise.reject(new Error("no other server is asked"));
const login = loginAgainst(noUsers);
login.setPrincipal({ kind: "anonymous" });
const { signal } = new AbortController();
export const PEER: KafkaPeer = {
  host: "127.0.0.1",
  origin: { isOutside: false, host: "localhost" },
  signal,
  login,
  stalls: new StallMonitor(systemClock),
  order: new ProduceOrder(systemClock, signal),
  allows: () => true,
  audit: () => Promise.resolve(),
  managers: { request: unexpected },
  groups: { request: unexpected },
};

/** A broker `b1` that has no partitions and cannot reach any other server. */
export const HOST: KafkaHost = {
  name: "b1",
  addresses: () => ({ address: "b1:9000" }),
  autoCreatesTopics: true,
  logDirectory: "data",
  freeBytes: () => 1_000,
  managersLog: () => Promise.resolve(null),
  clock: systemClock,
  stalls: PEER.stalls,
  random: new Prng(1),
  logger: silentLogger,
  newRequestId: randomIdentity,
  managers: PEER.managers,
  groups: { ...PEER.groups, onBehalfOf: () => fail("no group is asked for") },
  client: { topic: unexpected, partitionRequest: unexpected },
  clusterId: () => null,
  topicOf: () => undefined,
  served: () => undefined,
  hasConnection: () => true,
  hasFailedDial: () => false,
  allows: () => true,
};

/** Encodes a request, dispatches it, and decodes the response. */
export async function dispatch<Name extends ApiName>(
  dispatcher: Dispatcher,
  name: Name,
  version: number,
  request: KafkaRequestInput<Name>,
  peer = PEER,
): Promise<DecodedKafkaResponse<Name>> {
  const header = { version, correlationId: 7, clientId: "test" };
  const frame = writeRequest(name, header, request).subarray(FRAME_LENGTH_BYTES);
  const response = (await dispatcher.respond(frame, peer))!;
  assertEquals(viewOf(response).getInt32(0), response.length - FRAME_LENGTH_BYTES);
  return readResponse(name, header, response.subarray(FRAME_LENGTH_BYTES));
}
