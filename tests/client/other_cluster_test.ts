/** This test checks a client whose known addresses have been taken over by another cluster. */

import { assertEquals, assertRejects } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { Client } from "../../lib/client/client.ts";
import { serve } from "../../lib/protocol/calls.ts";
import { metadataMethod, metadataUpdateMethod, produceMethod } from "../../lib/protocol/mod.ts";
import { TestNode } from "../consensus/net/helpers.ts";
import { topicOf } from "./topic_metadata.ts";

/** A cluster of one process, whose topics are numbered in the given order. */
class OneServer {
  readonly node: TestNode;
  /** The topic and text of each message. */
  readonly log: string[] = [];

  constructor(cluster: string, version: number, names: readonly string[], listen?: string) {
    this.node = new TestNode({ clusterId: cluster, ...(listen === undefined ? {} : { listen }) });
    const { rpc, address } = this.node;
    const server = { id: "s1", replicaId: "r1", address };
    const topics = names.map((name, at) => topicOf(name, 1, at + 1));
    const metadata = {
      clusterId: cluster,
      version,
      topics,
      brokers: [{ ...server, rack: "", alive: true }],
      managers: [{ ...server, leader: true }],
    };
    serve(rpc, metadataMethod, () => metadata);
    serve(rpc, metadataUpdateMethod, ({ knownVersion }) => ({
      metadata: version <= knownVersion ? null : metadata,
    }));
    serve(rpc, produceMethod, ({ raftGroupId, batch }) => {
      const { name } = topics.find(({ partitions }) => partitions[0].raftGroupId === raftGroupId)!;
      for (const { value } of recordsOf(batch)) this.log.push(`${name}: ${textOf(value!)}`);
      return { baseOffset: this.log.length - 1, timeMs: 1, duplicate: false };
    });
  }
}

Deno.test("messages do not go to another cluster that has replaced the client's own", async () => {
  const own = new OneServer("c1", 9, ["apples", "pears"]);
  const bootstrap = [own.node.address];
  const client = await Client.connect({ bootstrap });
  const producer = client.producer({ deliveryMs: 3_000 });
  await producer.send("apples", { value: "1" });
  await own.node.close();
  const other = new OneServer("c2", 3, ["pears", "apples"], own.node.address);
  try {
    await assertRejects(() => producer.send("apples", { value: "2" }), TrilogError, "cluster");
    const { code } = await assertRejects(() => client.refresh(), TrilogError);
    assertEquals(code, "wrong_cluster");
    const next = await Client.connect({ bootstrap });
    await next.producer().send("apples", { value: "3" });
    next.close();
    assertEquals([own.log, other.log], [["apples: 1"], ["apples: 3"]]);
  } finally {
    client.close();
    await other.node.close();
  }
});
