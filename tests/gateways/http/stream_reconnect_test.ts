/**
 * These tests check that a client of `/stream` that reconnects with its last event id misses no
 * message.
 */

import { assertEquals } from "@std/assert";
import * as protocol from "../../../lib/protocol/mod.ts";
import { SecuredCluster } from "../../protocol/access/secured_cluster.ts";

/** Reads a stream as a browser's `EventSource` does. */
class Browser {
  lastEventId: string | undefined;
  /** The messages, and the names and data of other events. */
  private received: string[] = [];
  private connection = new AbortController();

  constructor(private readonly cluster: SecuredCluster) {}

  async connect(): Promise<void> {
    const { signal } = this.connection = new AbortController();
    const request = { headers: { "last-event-id": this.lastEventId }, signal };
    const { body, parts } = await this.cluster.root.http("GET /topics/t/stream", {}, request);
    this.parse(body);
    void (async () => {
      for await (const part of parts!) if (!signal.aborted) this.parse(part);
      if (!signal.aborted) await this.connect();
    })();
  }

  disconnect(): void {
    this.connection.abort();
  }

  /** Waits a few seconds, and returns the sorted events that have arrived since the last call. */
  async take(): Promise<string[]> {
    await this.cluster.sleep(5_000);
    return this.received.splice(0).sort();
  }

  private parse(text: string): void {
    for (const event of text.split("\n\n")) {
      const field = (name: string) => new RegExp(`^${name}: (.*)$`, "m").exec(event)?.[1];
      this.lastEventId = field("id") ?? this.lastEventId;
      const [name, data] = [field("event"), field("data")];
      if (data !== undefined) {
        this.received.push(name ? `${name} ${data}` : JSON.parse(data).message);
      }
    }
  }
}

function test(name: string, run: (cluster: SecuredCluster, browser: Browser) => Promise<void>) {
  Deno.test(`a stream ${name}`, () =>
    SecuredCluster.run(async (cluster) => {
      await cluster.createTopic("t", 2);
      for (const partition of [0, 1]) await cluster.produce("t", "old", partition);
      const browser = new Browser(cluster);
      await browser.connect();
      await run(cluster, browser);
    }));
}

async function growTo(cluster: SecuredCluster, partitions: number): Promise<void> {
  const unchanged = { retentionBytes: null, retentionMs: null };
  await cluster.administer(protocol.alterTopicMethod, { name: "t", partitions, ...unchanged });
  await cluster.waitForLeaders("t", partitions);
}

test("that breaks before its first event loses nothing", async (cluster, browser) => {
  browser.disconnect();
  await cluster.produce("t", "while away", 1);
  await browser.connect();
  assertEquals(await browser.take(), ["while away"]);
});

test("loses nothing of a partition that has had no event", async (cluster, browser) => {
  await cluster.produce("t", "first", 0);
  assertEquals(await browser.take(), ["first"]);
  browser.disconnect();
  for (const partition of [0, 1]) await cluster.produce("t", `in ${partition}`, partition);
  await browser.connect();
  assertEquals(await browser.take(), ["in 0", "in 1"]);
});

test("reads added partitions from their first message", async (cluster, browser) => {
  await growTo(cluster, 3);
  await cluster.produce("t", "while open", 2);
  assertEquals(await browser.take(), ["while open"]);
  browser.disconnect();
  await growTo(cluster, 4);
  await cluster.produce("t", "while away", 3);
  await browser.connect();
  assertEquals(await browser.take(), ["while away"]);
});

test("says which messages were deleted before it read them", async (cluster, browser) => {
  browser.disconnect();
  for (const text of ["deleted", "kept"]) await cluster.produce("t", text, 0);
  const topics = [{ name: "t", partitions: [{ partitionIndex: 0, offset: 2 }] }];
  await (await cluster.root.kafka()).ask("DeleteRecords", 1, { topics, timeoutMs: 1_000 });
  await browser.connect();
  assertEquals(await browser.take(), ["kept", 'skipped {"partition":0,"from":1,"to":2}']);
});

test("does not apply its offsets to a new topic of the same name", async (cluster, browser) => {
  browser.disconnect();
  await cluster.administer(protocol.deleteTopicMethod, { name: "t" });
  await cluster.sleep(1_000);
  await cluster.createTopic("t", 2);
  for (const text of ["new 1", "new 2"]) await cluster.produce("t", text, 0);
  await browser.connect();
  // A server that still knows the deleted topic ends the first attempt with a failure.
  const messages = (await browser.take()).filter((text) => !text.includes("topic_replaced"));
  assertEquals(messages, ["new 1", "new 2"]);
});

test("accepts an id without the topic's id", async (_, browser) => {
  browser.disconnect();
  browser.lastEventId = "0:0,1:1";
  await browser.connect();
  assertEquals(await browser.take(), ["old"]);
});
