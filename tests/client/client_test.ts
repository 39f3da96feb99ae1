/** These tests check how the client routes and retries requests to partitions. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import type { Caller } from "../../lib/consensus/net/rpc_client.ts";
import type { RequestOptions } from "../../lib/client/connection/access.ts";
import { Client } from "../../lib/client/client.ts";
import {
  type ClusterMetadata,
  commitMethod,
  deleteTopicMethod,
  fetchMethod,
  listOffsetsMethod,
  metadataMethod,
  metadataUpdateMethod,
  type TopicMetadata,
} from "../../lib/protocol/mod.ts";
import { rejectsWith } from "../support/refusals.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { brokerOf, topicOf } from "./topic_metadata.ts";

/** A manager and a broker with one topic, on virtual time. */
class World implements Caller {
  readonly clock = new VirtualClock(60_000);
  readonly client = Client.unconnected({
    bootstrap: ["m1:1"],
    caller: this,
    clock: this.clock,
    random: new Prng(1),
  });
  version = 1;
  brokers = [brokerOf(1)];
  topic: TopicMetadata = topicOf("t", 1, 1);
  asked = 0;
  /** Whether the connections are closed. */
  closed = false;
  /** How long the managers take to respond. */
  managerMs = 1;

  async call(
    _address: string,
    method: string,
    params: Packable,
    { deadlineMs }: { readonly deadlineMs: number },
  ): Promise<Packable> {
    this.asked += 1;
    if (this.closed) throw closedError;
    const responseMs = method === metadataUpdateMethod.name ? this.managerMs : 1;
    await sleep(this.clock, responseMs);
    if (method === listOffsetsMethod.name) {
      const { raftGroupId } = listOffsetsMethod.request.decode(params, method);
      if (raftGroupId !== this.topic.partitions[0].raftGroupId) {
        throw new TrilogError("unknown_group", `Cannot use ${raftGroupId}: there is no such group`);
      }
      return listOffsetsMethod.answer.encode({ offset: 7 });
    }
    if (method === fetchMethod.name) {
      const { maxWaitMs } = fetchMethod.request.decode(params, method);
      await sleep(this.clock, Math.min(deadlineMs, maxWaitMs));
      if (deadlineMs <= maxWaitMs) throw new TrilogError("deadline_exceeded", "Cannot fetch: late");
      return fetchMethod.answer.encode({ batches: [], startOffset: 0, endOffset: 7 });
    }
    if (method === metadataMethod.name) return metadataMethod.answer.encode(this.metadata([]));
    if (method !== metadataUpdateMethod.name) {
      this.closed = true;
      throw new TrilogError("connection_closed", `Cannot determine the outcome of ${method}`);
    }
    const { topics, knownVersion } = metadataUpdateMethod.request.decode(params, method);
    if (this.version <= knownVersion) return metadataUpdateMethod.answer.encode({ metadata: null });
    return metadataUpdateMethod.answer.encode({ metadata: this.metadata(topics) });
  }

  /** Requests the end offset of the first partition. */
  end(bounds: Partial<RequestOptions> = {}): Promise<{ offset: number }> {
    const request = { at: "latest", timeMs: 0 } as const;
    const usual = { deadlineMs: 5_000, ...bounds };
    return this.clock.settle(
      this.client.partitionRequest("t", 0, listOffsetsMethod, request, usual),
    );
  }

  /** Replaces the topic with a new one of the same name. */
  replace(number: number): void {
    this.topic = topicOf("t", 1, number);
    this.version += 1;
  }

  private metadata(names: readonly string[]): ClusterMetadata {
    const { version, brokers } = this;
    const topics = names.includes("t") ? [this.topic] : [];
    return { clusterId: "c", version, topics, brokers, managers: [] };
  }
}

/** The error of a call on closed connections. */
const closedError = new TrilogError("unavailable", "Cannot reach b1:1: this client was closed", {
  retryable: false,
});

Deno.test("a partition without a registered broker is unavailable until one registers", async () => {
  const world = new World();
  const { brokers } = world;
  world.brokers = [];
  const offset = () => world.clock.settle(world.client.offset("t", 0, "latest"));
  await rejectsWith("unavailable", offset, "none of its brokers");
  assert(world.asked > 1 && world.asked < 100, `${world.asked} requests`);
  const waiting = world.client.offset("t", 0, "latest");
  await world.clock.run(1_000);
  world.brokers = brokers;
  world.version += 1;
  assertEquals(await world.clock.settle(waiting), 7);
});

Deno.test("a bootstrap address may have a name, as in the flags of the commands", () => {
  const client = Client.unconnected({ bootstrap: ["m1=db1:9001", "m.2=[::1]:9002", "db3:9003"] });
  assertEquals(client.managers.bootstrap, ["db1:9001", "[::1]:9002", "db3:9003"]);
  client.close();
});

Deno.test("a partition that a topic does not have is refused", async () => {
  const world = new World();
  for (const partition of [1, -1, 0.5]) {
    const offset = world.client.offset("t", partition, "latest");
    await rejectsWith("no_such_partition", () => world.clock.settle(offset));
  }
});

Deno.test("a change that was in flight when its client was closed has an unknown outcome", async () => {
  const requests = [
    (client: Client) => {
      const request = { group: "g", generation: 1, member: "m", offset: 5 };
      return client.partitionRequest("t", 0, commitMethod, request, { deadlineMs: 5_000 });
    },
    (client: Client) =>
      client.managers.request(deleteTopicMethod, { requestId: "r", name: "t" }, 5_000),
    (client: Client) => client.producer().send("t", { value: "a" }),
  ];
  for (const request of requests) {
    const world = new World();
    await rejectsWith("outcome_unknown", () => world.clock.settle<unknown>(request(world.client)));
  }
});

Deno.test("a reader starts in the current topic even if the client has cached its deleted predecessor", async () => {
  const world = new World();
  await world.end();
  world.replace(2);
  const pin = { raftGroupId: null };
  assertEquals([(await world.end({ pin })).offset, pin.raftGroupId], [7, "p/2/0"]);
  world.replace(3);
  await rejectsWith("topic_replaced", () => world.end({ pin }));
});

Deno.test("a request for the current topic is not refused because of cached metadata of its predecessor", async () => {
  const world = new World();
  await world.end();
  world.replace(2);
  assertEquals((await world.end({ pin: { raftGroupId: "p/2/0" } })).offset, 7);
});

Deno.test("a request to a partition ends at its deadline, even if finding the leader takes longer", async () => {
  const world = new World();
  world.managerMs = 900;
  await rejectsWith("unavailable", () => world.end({ deadlineMs: 200 }), "t/0");
  assertEquals(Math.round(world.clock.nowMs), 200);
});

Deno.test("a reader's long poll may last longer than the timeout of other requests", async () => {
  const world = new World();
  const reader = world.client.reader("t", 0, { from: 7, maxWaitMs: 10_000 });
  const startMs = world.clock.monotonicMs();
  const { records } = await world.clock.settle(reader.next());
  const tookMs = world.clock.monotonicMs() - startMs;
  assertEquals(records, []);
  assert(tookMs >= 10_000 && tookMs < 10_100, `${tookMs} ms`);
});
