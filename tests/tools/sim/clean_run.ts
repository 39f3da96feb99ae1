import { assertEquals } from "@std/assert";
import { type SimOverrides, type SimResult, simulate } from "../../../lib/tools/sim/simulate.ts";

/** The result of a seed, which must have kept every invariant and gone on after healing. */
export async function cleanRun(
  seed: number,
  options: SimOverrides["options"] = {},
): Promise<SimResult> {
  const result = await simulate(seed, { options });
  const { outcome, detail } = result;
  assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
  return result;
}
