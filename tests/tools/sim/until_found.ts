/**
 * Runs seeds of a system of the simulator until one fails: `until_found.ts SYSTEM FIRST COUNT SECONDS
 * [FAULTS...]`, with these kinds of faults only where some are given. Ends after so many seeds or
 * seconds of processor time. Prints what was found as JSON; status 1: a seed failed. With faults,
 * a search in `transactions` keeps the workload of its first seed.
 */

import type { FaultKind, SystemName } from "../../../lib/tools/sim/options.ts";
import { simulate } from "../../../lib/tools/sim/simulate.ts";
import { WORKLOADS } from "../../../lib/tools/sim/transactions/options.ts";
import { processorMs } from "../../processor_time.ts";

const [system, first, count, seconds, ...faults] = Deno.args;
const kinds = faults.length === 0 ? {} : { kinds: faults as FaultKind[] };
const options = { system: system as SystemName, ...kinds };
const step = system === "transactions" && faults.length > 0 ? WORKLOADS.length : 1;

for (let seed = Number(first);; seed += step) {
  const { outcome, detail } = await simulate(seed, { options });
  const spent = processorMs() / 1_000;
  const goesOn = seed + step < Number(first) + step * Number(count) && spent < Number(seconds);
  if (outcome === "ok" && goesOn) continue;
  const found = outcome === "ok" ? null : `${outcome}: ${detail.split("\n")[0]}`;
  console.log(JSON.stringify({ seed, seconds: spent, found }));
  Deno.exit(found === null ? 0 : 1);
}
