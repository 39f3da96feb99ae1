/** The tests of backups with large values share these agents. */

import { assertEquals } from "@std/assert";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { wait } from "../../coordinator/workflows/backup_world.ts";
import { agentOf } from "../../coordinator/workflows/large_values.ts";
import { QUIET } from "../../coordinator/workflows/releases.ts";

/** The third of the small pages moves the first two to the disk. */
export const SIZES = [200_000, 200_000, 200_000, 1_200_000, 10, 300_000];

export function agentsOf(world: World, name = "agents") {
  const agents = world.client.workflow(name, { version: 1, history: false });
  const runs: string[] = [];
  agents.process((job) => agentOf(job.data, runs)(job), QUIET);
  const finish = async (id: string) => {
    await agents.job({ id }).signal("go");
    return await agents.job({ id }).result();
  };
  return {
    runs,
    finish,
    /** Adds an agent, and waits until it has stored its pages. */
    async park(id: string, sizes = SIZES) {
      const job = await agents.add(sizes, { id });
      while ((await job.status()).state !== "suspended") await wait(world, 100);
    },
  };
}

export async function worldWithAgent(options = ONE_SERVER, sizes = SIZES) {
  const world = await World.start(1, options);
  const agents = agentsOf(world);
  await world.settle(agents.park("a", sizes));
  return { world, agents };
}

/** Checks that a restored agent finds all its pages, and runs none of its steps again. */
export async function assertContinues(world: World, id = "a", name = "agents"): Promise<void> {
  const agents = agentsOf(world, name);
  assertEquals(await world.settle(agents.finish(id)), true);
  assertEquals(agents.runs, []);
}
