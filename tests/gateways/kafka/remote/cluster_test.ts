/** These tests check the client for external Kafka clusters. */

import { assertEquals, assertRejects } from "@std/assert";
import { systemClock } from "../../../../lib/base/time/system_clock.ts";
import type { Socket } from "../../../../lib/consensus/net/socket.ts";
import { writeResponse } from "../../../../lib/gateways/kafka/wire/frames.ts";
import { RemoteCluster } from "../../../../lib/gateways/kafka/remote/cluster.ts";
import { VirtualClock } from "../../../support/virtual_time.ts";

/** Returns a socket that responds with fixed bytes, whatever it receives. */
function answering(bytes: Uint8Array): Socket {
  let rest = bytes;
  return {
    remote: "target:9092",
    encrypted: false,
    read: (into) => {
      const part = rest.subarray(0, into.length);
      into.set(part);
      rest = rest.subarray(part.length);
      return Promise.resolve(part.length === 0 ? null : part.length);
    },
    write: ({ length }) => Promise.resolve(length),
    closeWrite: () => Promise.resolve(),
    close: () => {},
    unref: () => {},
  };
}

Deno.test("attack: a target cluster reports a partition index far beyond its number of partitions", async () => {
  const partition = { errorCode: 0, leaderId: 1, replicaNodes: [1], isrNodes: [1] };
  const partitions = [0, 2 ** 31 - 1].map((partitionIndex) => ({ ...partition, partitionIndex }));
  const metadata = writeResponse("Metadata", { version: 2, correlationId: 1 }, {
    brokers: [{ nodeId: 1, host: "target", port: 9092, rack: null }],
    clusterId: "c",
    controllerId: 1,
    topics: [{ errorCode: 0, name: "t", isInternal: false, partitions }],
  });
  const cluster = new RemoteCluster({
    bootstrap: ["target:9092"],
    clock: systemClock,
    sockets: { connect: () => Promise.resolve(answering(metadata)) },
    user: null,
    newNonce: () => "",
  });
  await cluster.refresh();
  assertEquals(cluster.partitionCount("t"), 2);
  cluster.close();
});

Deno.test("a broker that has failed is asked after the others", async () => {
  const dialed: string[] = [];
  const connect = (address: string) => {
    dialed.push(address);
    return Promise.resolve(answering(new Uint8Array(0)));
  };
  const cluster = new RemoteCluster({
    bootstrap: ["a:9092", "b:9092", "c:9092"],
    clock: new VirtualClock(),
    sockets: { connect },
    user: null,
    newNonce: () => "",
  });
  await assertRejects(() => cluster.callAt("a:9092", "ApiVersions", 0, {}));
  await assertRejects(() => cluster.refresh());
  assertEquals(dialed, ["a:9092", "b:9092", "c:9092", "a:9092"]);
});

for (const isPipelined of [false, true]) {
  Deno.test(`concurrent requests share one connection, ${isPipelined ? "with" : "without"} pipelining`, async () => {
    const clock = new VirtualClock();
    const writes: number[] = [];
    const connect = () => {
      const at = writes.push(0) - 1;
      const write = ({ length }: Uint8Array) => {
        writes[at] += 1;
        return Promise.resolve(length);
      };
      const read = () => new Promise<null>(() => {});
      return Promise.resolve({ ...answering(new Uint8Array(0)), write, read });
    };
    const options = { bootstrap: [], clock, sockets: { connect }, user: null, newNonce: () => "" };
    const cluster = new RemoteCluster({ ...options, attemptTimeoutMs: 1_000, isPipelined });
    // In the second round, the connection has been closed by the timeout of the first.
    for (let round = 0; round < 2; round += 1) {
      const asked = [1, 2, 3].map(() => cluster.callAt("target:9092", "ApiVersions", 0, {}));
      const codes = asked.map((response) => response.catch(({ code }) => code));
      assertEquals(
        await clock.settle(Promise.all(codes), 10_000),
        ["deadline_exceeded", "connection_closed", "connection_closed"],
      );
    }
    assertEquals(writes, isPipelined ? [3, 3] : [1, 1]);
  });
}
