/** This test checks the stream of server-sent events for a topic. */

import { assertEquals } from "@std/assert";
import type { ApiClient, Exchange } from "../../../lib/gateways/http/exchange.ts";
import { Parameters } from "../../../lib/gateways/http/schema/parameters.ts";
import { stream } from "../../../lib/gateways/http/routes/streaming.ts";
import { FakeProcess, World } from "../../client/consumer_world.ts";

Deno.test("a stream returns a topic's messages, and resumes after the last event id that a browser sends", async () => {
  await using world = await World.create();
  await world.createTopic("t", 1);
  const partition = world.partition("t", 0);
  partition.produce("a", "b");
  const raftGroupId = "p/1/0";
  const client = {
    ...world.access(new FakeProcess(world.clock)),
    topic: () => Promise.resolve({ name: "t", partitions: [{ partition: 0, raftGroupId }] }),
  } as unknown as ApiClient;
  const open = async (from: "earliest" | "latest", lastId?: string) => {
    const exchange = {
      headers: { "last-event-id": lastId },
      parameters: Parameters.of({ query: "topic=t", body: new Uint8Array() }),
      signal: () => new AbortController().signal,
      remainingMs: () => 1_000,
    } as unknown as Exchange;
    const { parts } = await world.settle(stream(client, exchange, from));
    const events = parts![Symbol.asyncIterator]();
    return async () => (await world.settle(events.next())).value as string;
  };
  const next = await open("earliest");
  const first = await next();
  const messages = first.split("\n").filter((line) => line.startsWith("data: "))
    .map((line) => JSON.parse(line.slice(6)))
    .map(({ partition, offset, message }) => [partition, offset, message]);
  assertEquals([messages, /^id: (.*)$/m.exec(first)![1]], [
    [[0, 0, "a"], [0, 1, "b"]],
    `0:2;${raftGroupId}`,
  ]);
  partition.produce("c");
  assertEquals((await next()).includes('"message":"c"'), true);
  const again = await open("latest", "0:1");
  assertEquals([(await again()).includes('"message":"b"')], [true]);
});
