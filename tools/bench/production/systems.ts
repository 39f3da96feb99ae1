/** This module lists the systems of `deno task bench production`, in the order of its rows. */

import { type Build, CONTROL } from "../checkouts.ts";
import { bullmq } from "./bullmq.ts";
import { rabbitmq } from "./rabbitmq.ts";
import type { System } from "./system.ts";
import { offersLeadingRack, type Setup, trilog } from "./trilog.ts";

/** `libraries` has the bundled client library of each build. */
export async function findSystems(
  builds: readonly Build[],
  libraries: readonly string[],
  parts: readonly string[],
): Promise<System[]> {
  const systems: (System | null)[] = [];
  for (const [at, build] of builds.entries()) {
    const add = (setup: Setup) =>
      systems.push(trilog(build, libraries[at], { countsAllocations: true, ...setup }));
    if (parts.includes("builds")) add({});
    if (parts.includes("plain") && at === 0) add({ omitsHistory: true });
    const hasControl = build.title === CONTROL && parts.includes("builds");
    if (!parts.includes("rack") || hasControl) continue;
    if (await offersLeadingRack(build)) add({ hasLeadingRack: true });
    else console.log(`no leading rack: ${build.title}`);
  }
  if (parts.includes("bullmq")) systems.push(bullmq());
  if (parts.includes("rabbitmq")) systems.push(rabbitmq());
  return systems.filter((system) => system !== null);
}
