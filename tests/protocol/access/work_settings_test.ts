/** These tests check who may change or join a group that spans several topics. */

import { assertEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import {
  grantMethod,
  groupRequestMethod,
  joinGroupMethod,
  type Method,
  resetWorkMethod,
  type SettingsUpdate,
  UNCHANGED_SETTINGS,
  workMethod,
} from "../../../lib/protocol/mod.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { eventually } from "../../support/real_time.ts";
import { coordinatorOfMail, WholeCluster, workerRequest } from "./whole_cluster.ts";

/** Another group with the same coordinator partition as `mail`. */
const OTHER = Array.from({ length: 999 }, (_, at) => `g${at}`)
  .find((name) => coordinatorPartitionOf(name) === coordinatorPartitionOf("mail"))!;

/** Lets Alice consume the topic `own`, while the group `mail` consumes `orders`. */
async function withAlice(cluster: WholeCluster) {
  for (const name of ["own", "dead"]) await cluster.createTopic(name);
  const grant = { right: "consume", topics: "own" } as const;
  await cluster.ask("root", grantMethod, { requestId: "g", user: "alice", grant, granted: true });
  const { coordinatorPartition } = await coordinatorOfMail(cluster);
  /** Returns the outcome at the group's coordinator, once that broker has received the grant. */
  const ask = <Request>(user: string, method: Method<Request, unknown>, request: object) =>
    eventually("the coordinator to answer", async () => {
      const outcomes = await Promise.all(
        cluster.brokers.map(({ address }) =>
          cluster.ask(user, method, { ...coordinatorPartition, ...request } as Request, address)
            .then(() => "done", (thrown) => toTrilogError(thrown).message)
        ),
      );
      const decided =
        /^done$|lacks the \w+ permission for (orders|dead|\*)|deleted and created again/;
      return outcomes.map((text) => decided.exec(text)?.[0]).find(Boolean);
    });
  const work = (user: string, topics: string[], wanted: Partial<SettingsUpdate>, group = "mail") =>
    ask(user, workMethod, {
      ...workerRequest,
      group,
      topics,
      settings: { ...UNCHANGED_SETTINGS, ...wanted },
    });
  return { ask, work };
}

Deno.test("changing a work group needs permission for all its topics, and to produce to its dead-letter topic", async () => {
  await using cluster = await WholeCluster.start();
  const { work } = await withAlice(cluster);
  assertEquals(await work("alice", [], { retries: 0 }), "lacks the consume permission for orders");
  assertEquals(await work("root", [], { deadLetters: "dead" }), "done");
  assertEquals(await work("alice", ["own"], {}), "lacks the produce permission for dead");
});

Deno.test("a member without topics needs permissions for the whole group", async () => {
  await using cluster = await WholeCluster.start();
  const { ask, work } = await withAlice(cluster);
  assertEquals(await work("alice", [], {}), "lacks the consume permission for orders");
  assertEquals(
    await work("alice", [], { retries: 0 }, OTHER),
    "lacks the consume permission for *",
  );
  const join = (member: string, topics: string[]) => {
    const own = { group: OTHER, member, topics, client: "", returning: false, instance: null };
    const request = joinGroupMethod.request
      .encode({ ...own, strategy: "range", sessionTimeoutMs: 60_000 });
    const call = { method: joinGroupMethod.name, request, asker: null, maxWaitMs: 0 };
    return ask(member, groupRequestMethod, call);
  };
  assertEquals(await join("root", ["orders"]), "done");
  assertEquals(await join("alice", []), "lacks the consume permission for orders");
  // A member stays in the group when its pattern no longer matches any topic.
  for (const topics of [["own"], []]) assertEquals(await join("alice", topics), "done");
});

Deno.test("a reset cannot name the partition of another topic", async () => {
  await using cluster = await WholeCluster.start();
  const { ask, work } = await withAlice(cluster);
  assertEquals(await work("alice", ["own"], {}, OTHER), "done");
  const { raftGroupId } = cluster.leader().servedReplica("orders", 0)!;
  const partitionRefs = [{ topic: "own", partition: 0, raftGroupId, offset: 0 }];
  const reset = { group: OTHER, partitionRefs };
  assertEquals(await ask("alice", resetWorkMethod, reset), "deleted and created again");
});
