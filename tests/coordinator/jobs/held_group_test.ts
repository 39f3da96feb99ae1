/** A group that 0.10.0 may have delivered early gets a command just as its coordinator fails over. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { encodeCommand } from "../../../lib/coordinator/commands.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { scenario } from "./results/scenario.ts";

Deno.test("a cancellation that waits for a hold reports its job and frees the id", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    await client.createTopic("mail", { partitions: 1 });
    await client.jobs("mailers").configure({ topics: ["mail"] });
    const { machine, replica } = coordinatorOf("mailers").broker
      .servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("mailers"));
    const settings = { ...machine.group("mailers").settings, earlyDelivery: true };
    const command = { kind: "set_group", group: "mailers", settings } as const;
    await replica.propose(encodeCommand(command, replica.raft.term));
    const add = () => client.enqueue("mail", "x", { id: "a" });
    await add();
    await wait(1_000);
    // With this, the hold and the entry together take longer than one attempt of a request.
    for (const { disk } of world.cluster.deployment.machines) disk.setSlow(200);
    coordinatorOf("mailers").stop("kill");
    const count = await client.jobs("mailers").cancel({ id: "a" });
    assertEquals([count, (await add()).duplicate], [1, false]);
  }));
