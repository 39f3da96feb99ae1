/**
 * This test checks that the logs of real brokers reveal a stuck partition that the managers
 * consider to be moving.
 */

import { assertEquals } from "@std/assert";
import type { CallServer } from "../../../lib/monitor/explain/collect_evidence.ts";
import { readStuck } from "../../../lib/monitor/explain/findings/stuck.ts";
import { TestBrokers } from "../../broker/cluster.ts";
import { broker, cluster as statusOf, partition } from "../../manager/status_fixture.ts";

const NAMES = ["b1", "b2", "b3"];

Deno.test("the logs show that two of the new voters are missing during a move", async () => {
  await using cluster = await TestBrokers.start(3);
  await cluster.host(...NAMES);
  const voters = cluster.ids(...NAMES);
  const next = [voters[0], "00000000000000b4", "00000000000000b5"];
  const status = statusOf({
    brokers: NAMES.map((name) => {
      const { address } = cluster.get(name).broker;
      return broker(name, { replicaId: cluster.id(name), address });
    }),
    partitions: [partition({ raftGroupId: "g", leader: voters[0], voters, replicas: next })],
  });
  const askServer: CallServer = async (address, { name, request, answer }, params, deadlineMs) =>
    answer.decode(
      await cluster.rpc.call(address, name, request.encode(params), { deadlineMs }),
      name,
    );
  assertEquals([...await readStuck(status, askServer)], [], "the move has not begun");

  const { replica } = cluster.partition("b1")!;
  const nodes = Object.fromEntries(
    next.map((id, at) => [id, { name: ["b1", "b4", "b5"][at], address: "127.0.0.1:1" }]),
  );
  replica.changeMembers({ voters: next, learners: [], nodes }).catch(() => {});
  const found = await cluster.until("no leader can be elected", async () => {
    const stuck = await readStuck(status, askServer);
    return stuck.get("logs/0");
  });
  assertEquals({ ...found, members: found.members.toSorted() }, {
    members: ["(00000000000000b4)", "(00000000000000b5)", "b1"],
    liveMembers: ["b1"],
    log: "b1",
  });
});
