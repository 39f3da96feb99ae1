/** These tests recover a value partition or a coordinator from a replica that lacks its last entries. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC, valuePartitionOf } from "../../../lib/protocol/mod.ts";
import { Agents } from "../../server/copies/agents.ts";
import { destroyReplicas, recoverWithLoss } from "../../support/unclean_recovery.ts";
import { scenario } from "../jobs/results/scenario.ts";

const COORDINATOR = coordinatorPartitionOf("agents");

/** A coordinator that goes back has the record of `ended` again, and runs `late` from its start. */
const LOSSES = [
  ["a value partition", valuePartitionOf(COORDINATOR), { early: "done", late: "dead" }],
  ["a coordinator", COORDINATOR, { early: "done", ended: "dead", late: "done" }],
] as const;

for (const [name, number, expected] of LOSSES) {
  Deno.test(`after an unclean recovery of ${name}, only jobs that lack a value become dead`, () =>
    scenario(
      async ({ world: { cluster }, client, wait }) => {
        const { deployment } = cluster;
        const partition = { topic: COORDINATOR_TOPIC, partition: number };
        const agents = new Agents(client);
        for (const id of ["ended", "early"]) await agents.park(id);
        await wait(1_000);
        const [survivor, ...lost] = deployment.brokers;
        const reconnect = deployment.links.isolate(survivor.name, lost.map(({ name }) => name));
        await wait(5_000);
        await agents.finish("ended");
        await agents.park("late");
        await wait(20_000);
        reconnect();
        destroyReplicas(deployment, partition, lost);
        await recoverWithLoss(cluster.program, partition);
        await agents.park("new");
        const outcomes = {};
        for (const id of Object.keys(expected)) outcomes[id] = await agents.outcomeOf(id);
        assertEquals(outcomes, expected);
        await agents.finish("new");
      },
      undefined,
      { segmentBytes: 65_536 },
    ));
}
