/** These tests check when the client refreshes its metadata and which topics it requests. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { ClusterClock } from "../../lib/client/connection/cluster_clock.ts";
import { MetadataCache } from "../../lib/client/connection/metadata_cache.ts";
import {
  type ClusterMetadata,
  type ManagerMetadata,
  metadataMethod,
  metadataUpdateMethod,
  type MetadataUpdateRequest,
  type Method,
  type TopicMetadata,
} from "../../lib/protocol/mod.ts";
import { Routing } from "../../lib/client/connection/routing.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { brokerOf, topicOf } from "./topic_metadata.ts";
import { rejectsWith } from "../support/refusals.ts";

/** Fake managers that record their requests, on virtual time. */
class World {
  readonly clock = new VirtualClock(1_000);
  readonly routing = new Routing(new Prng(1));
  readonly asked: MetadataUpdateRequest[] = [];
  /** The number of responses that carried topics. */
  sent = 0;
  version = 1;
  /** The network delay of responses, in milliseconds. */
  delayMs = 0;
  /** Whether the managers have a quorum. */
  majority = true;
  /** The metadata that a lagging manager returns for stale reads. */
  behind: ClusterMetadata | null = null;
  /** The current managers. Changing them does not change the metadata version. */
  present: readonly ManagerMetadata[] = [];
  /** The managers that the client knows. */
  known: readonly string[] = [];
  topics = new Map([["t", topicOf("t", 2)], ["other", topicOf("other", 500, 2)]]);
  readonly cache: MetadataCache;

  constructor() {
    const managers = {
      update: (managers: readonly { readonly id: string }[]) => {
        this.known = managers.map(({ id }) => id);
      },
      request: async <Request, Reply>(
        method: Method<Request, Reply>,
        request: Request,
      ): Promise<Reply> => {
        await sleep(this.clock, 1);
        if (method.name === metadataMethod.name) {
          return this.metadata(request.topics ?? [...this.topics.keys()]) as Reply;
        }
        assertEquals(method.name, metadataUpdateMethod.name);
        const { consistency } = request as MetadataUpdateRequest;
        if (!this.majority && consistency === "linearizable") {
          throw new TrilogError("unavailable", "Cannot read metadata: no leader is known");
        }
        const response = this.response(request as MetadataUpdateRequest) as Reply;
        await sleep(this.clock, this.delayMs);
        return { ...response, date: null };
      },
    };
    this.cache = new MetadataCache(
      new ClusterClock(this.clock),
      new Prng(2),
      managers,
      this.routing,
    );
  }

  /** Returns the metadata, or null if it has not changed. */
  private response(request: MetadataUpdateRequest): { metadata: ClusterMetadata | null } {
    this.asked.push(request);
    if (this.behind !== null && request.consistency === "stale") return { metadata: this.behind };
    if (this.version <= request.knownVersion) return { metadata: null };
    this.sent += 1;
    return { metadata: this.metadata(request.topics) };
  }

  metadata(names: readonly string[]): ClusterMetadata {
    const topics = names.flatMap((name) => this.topics.get(name) ?? []);
    const { version, present: managers } = this;
    return { clusterId: "c", version, topics, brokers: [brokerOf(1)], managers };
  }

  change(...topics: TopicMetadata[]): void {
    this.version += 1;
    for (const changed of topics) this.topics.set(changed.name, changed);
  }

  /** Looks up a topic and advances time until that is done. */
  topic(name: string, deadlineMs = 1_000): Promise<TopicMetadata> {
    return this.clock.settle(this.cache.topic(name, deadlineMs));
  }

  /** Uses `t` ten times per second. */
  async use(seconds: number): Promise<void> {
    for (let at = 0; at < 10 * seconds; at += 1) {
      assert(this.cache.cached("t") !== undefined);
      await this.clock.run(100);
    }
  }
}

/** Returns a world whose client has looked up `t`. */
async function knowingT(): Promise<World> {
  const world = new World();
  await world.topic("t");
  return world;
}

Deno.test("only the topics in use are asked for, and what has not changed is not sent again", async () => {
  const world = await knowingT();
  assertEquals(world.asked.map(({ topics }) => topics), [["t"]]);
  await world.use(10);
  assertEquals(world.asked.map(({ topics }) => topics), Array(5).fill(["t"]));
  assertEquals(world.sent, 1);
});

Deno.test("a change is known within seconds where the topic is used", async () => {
  const world = await knowingT();
  await world.clock.run(5_000);
  world.change(topicOf("t", 8));
  let tookMs = 0;
  while (world.cache.cached("t")!.partitions.length === 2) {
    tookMs += 100;
    await world.clock.run(100);
  }
  assert(tookMs <= 2_200, `it took ${tookMs} ms`);
});

Deno.test("a topic that comes into use later is as new as the others", async () => {
  const world = await knowingT();
  world.change(topicOf("other", 501, 2));
  await world.clock.settle(world.cache.update("linearizable", 1_000));
  const found = await world.topic("other");
  assertEquals(found.partitions.length, 501);
  assertEquals(world.cache.cached("t")?.partitions.length, 2);
});

Deno.test("while requests fail and the metadata does not change, the managers are polled less and less often", async () => {
  const world = await knowingT();
  world.asked.length = 0;
  for (let at = 0; at < 1_000; at += 1) {
    world.cache.requestRefresh();
    await world.clock.run(10);
  }
  const { length } = world.asked;
  assert(length > 2 && length < 30, `${length} requests in ten seconds`);
  assert(world.asked.slice(0, 2).every(({ consistency }) => consistency === "stale"));
  assert(world.asked.slice(2).every(({ consistency }) => consistency === "linearizable"));
  assertEquals(world.sent, 1);
});

Deno.test("a missing topic is looked up each time, and found once it is created", async () => {
  const world = new World();
  const missing = () => world.topic("new");
  await rejectsWith("no_such_topic", missing);
  world.change(topicOf("new", 3, 3));
  assertEquals((await missing()).partitions.length, 3);
});

Deno.test("an invalid topic name is refused and does not break requests for other topics", async () => {
  const world = new World();
  await rejectsWith("invalid_topic", () => world.topic("no name"));
  await world.topic("t");
  assertEquals(world.asked.map(({ topics }) => topics), [["t"]]);
});

Deno.test("managers that are replaced while nothing else changes are known within seconds", async () => {
  const manager = (id: string) => ({ id, replicaId: `r-${id}`, address: `${id}:1` });
  const world = new World();
  world.present = [{ ...manager("m1"), leader: false }, { ...manager("m2"), leader: true }];
  await world.topic("t");
  assertEquals(world.known, ["m2", "m1"]);
  world.present = [{ ...manager("m2"), leader: false }, { ...manager("m3"), leader: true }];
  await world.use(8);
  assertEquals(world.known, ["m3", "m2"]);
});

Deno.test("without a majority of the managers a new client uses what one of them has", async () => {
  const world = new World();
  world.majority = false;
  const found = await world.topic("t", 5_000);
  assertEquals(found.partitions.length, 2);
  const missing = world.topic("made-lately", 5_000);
  const { code } = await assertRejects(() => missing, TrilogError);
  assertEquals(code, "unavailable", "a manager that is behind cannot say that a topic is missing");
});

Deno.test("without a manager quorum a long-running client still gets updates from any manager", async () => {
  const world = await knowingT();
  await world.use(10);
  world.change(topicOf("t", 3));
  world.majority = false;
  await world.use(10);
  assertEquals(world.cache.cached("t")?.partitions.length, 3);
});

Deno.test("a request for the latest metadata does not share an earlier request to a lagging manager", async () => {
  const world = await knowingT();
  world.behind = world.metadata(["t"]);
  world.change(topicOf("t", 3), topicOf("new", 1, 3));
  await world.clock.run(5_000);
  assertEquals(world.cache.cached("t")?.partitions.length, 2);
  await world.clock.settle(world.cache.update("linearizable", 1_000));
  assertEquals(world.cache.cached("t")?.partitions.length, 3);
  await world.clock.run(5_000);
  const found = world.cache.topic("new", 1_000);
  world.cache.cached("t");
  assertEquals((await world.clock.settle(found)).partitions.length, 1);
});

Deno.test("a lookup after a topic was created finds it, even if an earlier lookup is pending", async () => {
  const world = new World();
  const before = assertRejects(() => world.cache.topic("new", 1_000), TrilogError);
  world.delayMs = 5;
  await world.clock.run(2);
  world.change(topicOf("new", 1, 3));
  const after = [1, 2].map(() => world.cache.topic("new", 1_000));
  assertEquals((await world.clock.settle(before)).code, "no_such_topic");
  for (const found of after) assertEquals((await world.clock.settle(found)).partitions.length, 1);
});

Deno.test("a topic whose lookup failed without managers is not requested forever", async () => {
  const world = new World();
  world.majority = false;
  await assertRejects(() => world.topic("missing"), TrilogError);
  world.majority = true;
  await world.topic("t");
  assertEquals(world.asked.at(-1)!.topics, ["t"]);
});

Deno.test("a topic that was deleted is not asked for any more, until it is used again", async () => {
  const world = await knowingT();
  await world.topic("other");
  world.topics.delete("t");
  world.change();
  await world.clock.settle(world.cache.latest(1_000));
  await world.clock.settle(world.cache.latest(1_000));
  assertEquals(world.asked.at(-1)?.topics, ["other"]);
  world.change(topicOf("t", 3, 4));
  assertEquals((await world.topic("t")).partitions.length, 3);
  assertEquals(world.asked.at(-1)?.topics, ["other", "t"]);
});

Deno.test("a request for the latest metadata is not answered by a request that began before it", async () => {
  const world = await knowingT();
  world.delayMs = 5;
  const before = world.cache.update("linearizable", 1_000);
  await world.clock.run(2);
  world.change(topicOf("t", 3));
  const after = world.cache.latest(1_000);
  await world.clock.settle(before);
  assertEquals(world.cache.cached("t")?.partitions.length, 2);
  await world.clock.settle(after);
  assertEquals(world.cache.cached("t")?.partitions.length, 3);
});

Deno.test("the first use of a topic does not rely on an outdated list of all topics", async () => {
  const world = new World();
  await world.clock.settle(world.cache.all(1_000));
  await world.topic("t");
  assertEquals(world.asked, []);
  world.change(topicOf("other", 3, 7));
  await world.use(5);
  assertEquals((await world.topic("other")).partitions.length, 3);
});
