/** Singleton jobs keep their promises while their coordinator and their partitions fail over. */

import { Prng } from "../../../lib/base/prng.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { raceSingletons } from "./singleton_race.ts";

for (const seed of [1, 2, 3]) {
  Deno.test(`callers race with all three modes while brokers crash (seed ${seed})`, () =>
    scenario(async ({ world, client, coordinatorOf, wait }) => {
      const random = new Prng(seed);
      await raceSingletons([client, world.newProgram().client], random.fork(), async () => {
        for (let crashes = 0; crashes < 4; crashes += 1) {
          await wait(random.between(500, 2_000));
          const victim = crashes % 2 === 0
            ? coordinatorOf("race")
            : random.pick(world.cluster.deployment.brokers);
          victim?.keepDown(random.pick(["kill", "power"]));
          await wait(1_500);
          victim?.bringBack();
        }
      });
    }));
}
