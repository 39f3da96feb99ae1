/** These tests check that a chunk is protected exactly while the entry with its reference is in doubt. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { RecordTable } from "../../../lib/coordinator/workflows/record_table.ts";
import { firstUsedOffset } from "../../../lib/coordinator/workflows/values/unused_chunks.ts";
import { ValueHolds } from "../../../lib/coordinator/workflows/values/value_holds.ts";
import { ONE_SERVER } from "../../support/backup_world.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { aroundRequests } from "./backup_world.ts";
import { MIB, pageOf } from "./large_values.ts";
import { QUIET } from "./releases.ts";

Deno.test("retention ends before the first chunk that a step refers to or an upload holds", () => {
  const records = { withLargeValues: () => [{ steps: [{ largeValue: { bounds: [7, 9] } }] }] };
  assertEquals([5, Infinity].map((floor) => firstUsedOffset(records, { floor })), [5, 7]);
});

Deno.test("the hold of a failed entry lasts until a later entry has been committed", async () => {
  const [records, holds] = [new RecordTable(), new ValueHolds()];
  const keptAfter = async (entry: Promise<unknown>, use: (entry: Promise<unknown>) => void) => {
    use(entry);
    await Promise.allSettled([entry]);
    return firstUsedOffset(records, holds);
  };
  const failed = () => Promise.reject(new Error("the entry has timed out"));
  const resolveDoubts = (entry: Promise<unknown>) => holds.resolveDoubts(() => entry);
  holds.recordEnd(7);
  const hold = holds.acquire();
  holds.recordEnd(9);
  assertEquals(await keptAfter(failed(), (entry) => holds.releaseAfter(hold, entry)), 7);
  assertEquals(await keptAfter(failed(), resolveDoubts), 7);
  assertEquals(await keptAfter(Promise.resolve(), resolveDoubts), Number.MAX_SAFE_INTEGER);
});

Deno.test("a leader ends the hold of an upload whose entry it could not replicate", () =>
  scenario(
    async (context) => {
      const { world, client, wait } = context;
      const coordinator = () => world.cluster.deployment.coordinatorsOf("orders")[0];
      let hasFailed = false;
      aroundRequests(context, ({ request }, send) => {
        if (hasFailed || !request.steps?.[0].upload) return send();
        const { replica } = coordinator();
        replica.propose = () => {
          hasFailed = delete replica.propose;
          return Promise.reject(new TrilogError("unavailable", "the entry has timed out"));
        };
        return send();
      });
      const orders = client.workflow("orders", { version: 1 });
      orders.process(async (job) => (await job.step("page", () => pageOf(0, MIB))).length, QUIET);
      await (await orders.add(1)).result();
      await wait(5_000);
      assertEquals([hasFailed, coordinator().valueHolds.floor], [true, Infinity]);
    },
    undefined,
    ONE_SERVER,
  ));
