/**
 * This worker runs the agents of `large_agents_test.ts`, like `agent_worker.py`. It appends a line to
 * a journal when a step runs, and when its value has been stored.
 *
 *     deno run -A agent_worker.ts ADDRESSES JOURNAL VERSION
 */

import { createHash } from "node:crypto";
import { Client } from "../../../lib/client/mod.ts";
import { LARGEST, pageOf, PAGES, PAGES_PER_STAGE } from "./agent_pages.ts";

const [addresses, journal, version] = [Deno.args[0], Deno.args[1], Number(Deno.args[2])];
const client = await Client.connect({ bootstrap: addresses.split(",") }, 60_000);

function record(line: string): void {
  Deno.writeTextFileSync(journal, `typescript ${line}\n`, { append: true });
}

client.workflow("typescript", { version, leaseMs: 3_000, backoffMs: 0 }).process(async (job) => {
  const hash = createHash("sha256");
  const step = async (name: string, make: () => string) => {
    const value = await job.step(name, async () => {
      record(`runs ${name}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
      return make();
    });
    record(`has ${name}`);
    hash.update(value);
  };
  for (let page = 0; page < PAGES; page += 1) {
    if (page % PAGES_PER_STAGE === 0) await job.waitFor(`stage-${page / PAGES_PER_STAGE}`);
    if (page === PAGES_PER_STAGE + 1) await step("largest", () => LARGEST);
    await step(String(page), () => pageOf(page));
  }
  await job.sleep("rest", 1);
  if (version >= 2) await step("summary", () => "summary");
  return hash.digest("hex");
});
