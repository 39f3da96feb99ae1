/**
 * This script runs seeds of one simulated system until a seed fails. Run it as `until_found.ts
 * SYSTEM FIRST COUNT SECONDS [FAULTS...]`. If faults are given, only those kinds are injected. The
 * search ends after COUNT seeds or SECONDS of CPU time. It prints its result as JSON, and exits with
 * status 1 if a seed failed.
 */

import type { FaultKind, SystemName } from "../../../lib/verify/sim/options.ts";
import { simulate } from "../../../lib/verify/sim/simulate.ts";
import { processorMs } from "../../support/processor_time.ts";

const [system, first, count, seconds, ...faults] = Deno.args;
const kinds = faults.length === 0 ? {} : { kinds: faults as FaultKind[] };
const options = { system: system as SystemName, ...kinds };

for (let seed = Number(first);; seed += 1) {
  const { outcome, detail } = await simulate(seed, { options });
  const spent = processorMs() / 1_000;
  const goesOn = seed + 1 < Number(first) + Number(count) && spent < Number(seconds);
  if (outcome === "ok" && goesOn) continue;
  const found = outcome === "ok" ? null : `${outcome}: ${detail.split("\n")[0]}`;
  console.log(JSON.stringify({ seed, seconds: spent, found }));
  Deno.exit(found === null ? 0 : 1);
}
