/** These tests check that retries, reruns and cancellations repair jobs without doing their work twice. */

import { assertEquals, assertMatch } from "@std/assert";
import { run } from "../jobs/results/command_line.ts";
import { failure, smallScenario } from "../jobs/results/scenario.ts";

const DEAD = { state: "dead" };
const QUIET = { onError() {} };
const OPTIONS = { retries: 0 };

/** Until `release.isBad` is false, each child dies, and so does an order with the input `die`. */
function shop(client) {
  const [orders, parcels] = ["orders", "parcels"].map((name) => client.queue(name, OPTIONS));
  const [release, effects] = [{ isBad: true }, []];
  const ship = () => release.isBad ? Promise.reject("no carrier") : effects.push("shipped");
  const order = async (job) => {
    const [{ state }] = await job.children("ship", [parcels.child(1)], { repairable: false });
    if (state === "done") return (await job.waitFor("rated")).value;
    if (job.data === "die") throw new Error("not shipped");
    effects.push("refunded");
  };
  const workers = [orders.process(order, QUIET), parcels.process(ship, QUIET)];
  const stop = async () => void await Promise.all(workers.map((worker) => worker.stop()));
  return { orders, parcels, release, effects, [Symbol.asyncDispose]: stop };
}

for (const how of ["default", "option"]) {
  Deno.test(`with the ${how}, a rerun cancels its original and the children, and gets its signals`, () =>
    smallScenario(async ({ client, wait }) => {
      await using app = shop(client);
      await app.orders.add("die", { id: "a" });
      await wait(2_000);
      await app.orders.job({ id: "a" }).signal("rated", 5);
      app.release.isBad = false;
      const report = await app.orders.rerun(DEAD, { cancelOriginals: how === "option" });
      assertEquals([report.retired, report.stillDead], [1, []]);
      assertEquals(await app.orders.job({ id: "a" }).result(), 5);
      assertEquals([await app.parcels.retry(DEAD), await app.orders.retry(DEAD)], [0, 0]);
      assertEquals(app.effects, ["shipped"]);
    }));
}

Deno.test("a repair by a filter skips the children whose parents know of their deaths, and says so", () =>
  smallScenario(async ({ client, wait, printed }) => {
    await using app = shop(client);
    await (await app.orders.add("refund")).result();
    await app.parcels.add("not a child");
    await wait(1_000);
    const warnings = [];
    const onWarning = (warning) => warnings.push(warning);
    assertEquals(await app.parcels.retry(DEAD, { onWarning, skipReported: false }), 2);
    await wait(1_000);
    app.release.isBad = false;
    assertEquals(await app.parcels.retry(DEAD, { onWarning }), 1);
    assertEquals(warnings.length, 1);
    assertMatch(warnings[0], /^1 dead child job was not retried, because its parent/);
    const skipping = await app.parcels.rerun(DEAD);
    assertEquals([skipping.added, skipping.reported], [0, 1]);
    assertMatch(printed[0], /1 dead child job was not run again, because its parent/);
    const { added, reported } = await app.parcels.rerun(DEAD, { skipReported: false });
    assertEquals([added, reported, printed.length], [1, 1, 1]);
  }));

Deno.test("a rerun by address that is repeated adds no second job", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = shop(client);
    const { address } = await app.orders.add("die", { id: "a" });
    await wait(2_000);
    app.release.isBad = false;
    const rerun = await app.orders.rerun(address, { tag: "fix" });
    const isRefused = () =>
      failure(app.orders.rerun(address), "no_such_job", `replaced by its rerun ${rerun.address}`);
    await isRefused();
    assertEquals((await app.orders.rerun(address, { tag: "fix" })).address, rerun.address);
    await rerun.signal("rated").then(() => rerun.result());
    await isRefused();
    assertEquals(app.effects, ["shipped"]);

    const again = await app.orders.rerun({ id: "a" });
    await app.orders.cancel(again.address);
    // A job that has started its child ends after that child.
    await wait(1_000);
    assertEquals((await app.orders.rerun({ id: "a" })).duplicate, false);
  }));

for (const command of ["group dead parcels --revive", "job retry parcels --state dead"]) {
  Deno.test(`${command} skips a child whose parent has refunded, and its address retries it`, () =>
    smallScenario(async ({ world, client, wait }) => {
      await using app = shop(client);
      await app.parcels.add("not a child");
      await (await app.orders.add("refund")).result();
      await app.parcels.add("not a child");
      await wait(1_000);
      app.release.isBad = false;
      const output = await run(world, command);
      assertMatch(output, /\b2 jobs\b/);
      assertMatch(output, /^warning: 1 dead child job was not retried, because its parent/m);
      await wait(1_000);
      const { jobs: [child, ...others] } = await app.parcels.list(DEAD);
      assertEquals(others, []);
      assertMatch(await run(world, `job retry parcels ${child.address}`), /\b1 job\b/);
    }));
}

Deno.test("a retry selects jobs by the times at which they were added and died", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", { retries: 0 });
    const worker = queue.process(() => Promise.reject("down"), QUIET);
    await queue.add("early");
    await queue.add("died late", { delayMs: 90_000 });
    await wait(60_000);
    const middle = client.clock.wallMs();
    await wait(1_000);
    await queue.add("late");
    await wait(40_000);
    await worker.stop();
    const counts = [];
    for (
      const filter of [{ since: middle, error: "up" }, { since: new Date(middle) }, {
        endedSince: middle,
      }]
    ) {
      counts.push(await queue.retry(filter));
    }
    assertEquals([counts, (await queue.list(DEAD)).jobs.map(({ data }) => data)], [[0, 1, 1], [
      "early",
    ]]);
    assertEquals(await queue.retry({ until: middle, endedUntil: middle }), 1);
    await failure(queue.retry({ ...DEAD, since: undefined }), "invalid_argument", "undefined");
    await failure(
      queue.retry({ state: "delayed", endedSince: 0 }),
      "invalid_argument",
      "has not ended",
    );
    await failure(queue.cancel({ ...DEAD, since: 0 }), "invalid_argument", "unknown");
  }));

Deno.test("a cancellation by id names the rerun that it reaches", () =>
  smallScenario(async ({ client, wait, printed }) => {
    await using app = shop(client);
    await app.orders.add("die", { id: "a" });
    await wait(2_000);
    app.release.isBad = false;
    await app.orders.rerun(DEAD);
    assertEquals(await app.orders.cancel({ id: "a" }), 1);
    const warnings = printed.filter((line) => /(its|the) rerun/.test(line));
    assertMatch(warnings.join(), /referred to the rerun orders\/0\/1, so the rerun was cancelled/);
  }));

Deno.test("the commands on jobs name earlier failures, delayed jobs and the flag for errors", () =>
  smallScenario(async ({ world, client, wait }) => {
    const orders = client.workflow("orders", { backoffMs: 10 });
    const worker = orders.process(async (job) => {
      await job.step("ship", () => job.attempt > 3 || Promise.reject(new Error("busy")));
      await job.waitFor("closed");
    }, { ...QUIET, stopOnSignal: false });
    const job = await orders.add(1, { id: "a" });
    await orders.add(2, { delayMs: 3_600_000 });
    await wait(5_000);
    const attempts = "since its last step, with 3 (failed attempts|errors) listed below";
    assertMatch(
      await run(world, "job show orders --id a"),
      new RegExp(`suspended: 0 attempts ${attempts}`),
    );
    assertMatch(
      await run(world, "job retry orders --state dead"),
      /1 job is delayed.*--state delayed\n.*1 job is suspended.*--state suspended/,
    );
    await job.signal("closed");
    await wait(5_000);
    assertMatch(
      await run(world, "job show orders --id a"),
      new RegExp(`done: 1 attempt ${attempts}`),
    );
    await worker.stop();
    await failure(run(world, "job search --error busy"), "usage", "no such flag; use --text");
  }));
