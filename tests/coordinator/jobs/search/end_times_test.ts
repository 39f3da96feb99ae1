/** These tests check searches by the time at which jobs have finished or died. */

import { assertEquals, assertMatch } from "@std/assert";
import { failure, smallScenario } from "../results/scenario.ts";

const PLACES = {
  "results": {},
  "a history": { history: true },
  "a history that gets dead jobs later": { history: true, deadLetters: "dead", keepDeadMs: 8_000 },
};

for (const [place, options] of Object.entries(PLACES)) {
  Deno.test(`jobs are selected by their finish or death, with ${place}`, () =>
    smallScenario(async ({ client, wait }) => {
      const queue = client.queue("q", { retries: 0, ...options });
      const worker = queue.process(({ data }) => data === "dead" ? Promise.reject("down") : 1, {
        onError() {},
      });
      for (const [name, delayMs] of [["early", 0], ["late", 10_000], ["never", 1e9]]) {
        for (const data of ["done", "dead"]) {
          await queue.add(data, { id: `${name} ${data}`, delayMs });
        }
      }
      const incident = client.clock.wallMs() + 7_000;
      const found = async (filter) => (await queue.search(filter)).jobs.map(({ id }) => id).sort();
      await wait(11_000);
      const skipping = await queue.search({ state: "dead", since: incident });
      assertMatch(skipping.omissions[0].message, /died later.*endedSince/);
      assertEquals((await queue.search({ idPrefix: "early", since: incident })).omissions, []);
      await wait(20_000);
      assertEquals(await found({ endedSince: incident }), ["late dead", "late done"]);
      assertEquals(await found({ endedUntil: new Date(incident) }), ["early dead", "early done"]);
      assertEquals(await found({ endedSince: incident, state: "dead" }), ["late dead"]);
      assertEquals(await found({ endedSince: 0, state: "delayed" }), []);
      await failure(queue.search({ endedSince: 2, endedUntil: 1 }), "invalid_argument");
      await worker.stop();
    }));
}
