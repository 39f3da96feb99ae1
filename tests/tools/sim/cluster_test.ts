/** Seeds of whole deployments for the fast tests; `cluster_slow_test.ts` runs many. */

import { assert, assertEquals } from "@std/assert";
import { simulate } from "../../../lib/tools/sim/simulate.ts";

Deno.test("two seeds of the whole cluster keep every invariant and lose nothing", async () => {
  for (const seed of [9, 39]) {
    const { outcome, detail } = await simulate(seed, { options: { system: "cluster" } });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
  }
});

Deno.test("messages of Kafka's clients and of HTTP are where their acknowledgements say", async () => {
  const options = { system: "cluster", faultsMs: 4_000 } as const;
  const { outcome, detail, operations } = await simulate(2, { options });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assert(operations.byOthers > 8, `${operations.byOthers}`);
});

Deno.test("a work group keeps its promises while its workers fail, stand still and die", async () => {
  // With and without order by key.
  for (const seed of [408, 409]) {
    const options = { system: "cluster", faultsMs: 5_000 } as const;
    const { outcome, detail, operations } = await simulate(seed, { options });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    assert(operations.jobs > 40);
  }
});

Deno.test("transactions are seen whole or not at all while the programs that make them die", async () => {
  const options = { system: "cluster", faultsMs: 4_000 } as const;
  const { outcome, detail, operations } = await simulate(60, { options });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assert(operations.transactions > 20, `${operations.transactions}`);
});

Deno.test("one server grows to three under load and faults, also where the second loses its disk", async () => {
  const options = { system: "servers", faultsMs: 6_000 } as const;
  const { outcome, detail, faultsFired, operations } = await simulate(42, { options });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assert(faultsFired.join >= 2 && faultsFired.lost_copy === 1, JSON.stringify(faultsFired));
  assert(operations.byOthers > 4, `${operations.byOthers}`);
});

Deno.test("jobs that have used up their retries have one dead letter each, while servers join", async () => {
  const options = { system: "servers", faultsMs: 6_000 } as const;
  const { outcome, detail, operations } = await simulate(1, { options });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assert(operations.usedUp > 0 && operations.letters > 0, JSON.stringify(operations));
});
