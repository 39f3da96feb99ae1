/** This test recovers a cluster's key-value store from a replica that lacks acknowledged writes. */

import { assert, assertEquals } from "@std/assert";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../lib/protocol/mod.ts";
import { rejectsWith } from "../support/refusals.ts";
import { destroyReplicas, recoverWithLoss } from "../support/unclean_recovery.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("store: no revision repeats after an unclean recovery, and old tokens pass no fence", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { deployment, program: { client: { kv } } } = cluster;
  const take = () => cluster.settle(kv.set("locks/a", "me", { ttlMs: 600_000 }));
  const first = await take();
  await cluster.run(1_000);
  const [survivor, ...others] = deployment.brokers;
  survivor.stop("kill");
  await take();
  const lost = await take();
  const store = { topic: COORDINATOR_TOPIC, partition: STORE_PARTITION };
  destroyReplicas(deployment, store, others);
  survivor.start();
  await cluster.settle(recoverWithLoss(cluster.program, store));

  const recovered = (await cluster.settle(kv.get("locks/a")))!;
  assertEquals(recovered.text(), "me");
  assert(recovered.revision > lost.revision + 1_000);
  for (const { revision: token } of [first, lost]) {
    const fence = { key: "locks/a", token };
    await rejectsWith("fenced", () => cluster.settle(kv.set("x", "1", { fence })));
    await rejectsWith("changes_forgotten", () => cluster.settle(kv.changes("", { after: token })));
  }
});
