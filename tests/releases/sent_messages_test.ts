/**
 * Workers of 0.10.0 send a handler's messages at its end, and those of this build before each wait.
 * A job that passes between them must lose no message, and send none twice.
 */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { Client } from "../../lib/client/mod.ts";
import { eventually, type Harness, withHarness } from "../../tools/harness/harness.ts";
import { startServer } from "../../tools/harness/one_server.ts";
import { messagesIn } from "../coordinator/workflows/observations.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { buildCurrent, hasSources, PREVIOUS_COMMIT, sourcesOf } from "./builds.ts";

const ignore = !hasSources(PREVIOUS_COMMIT);
const QUIET = { onError() {}, stopOnSignal: false, concurrency: 8 };
const WAITS = ["first", "second", "third"];

/** Runs a test with a server of this build, and a client of each release. */
async function withReleases(flags: string[], test: (both) => Promise<void>): Promise<void> {
  const run = async (harness: Harness) => {
    const bootstrap = [await startServer(harness, ...flags)];
    const path = join(await sourcesOf(PREVIOUS_COMMIT), "lib/client/mod.ts");
    const [released, present] = await Promise.all(
      [(await import(toFileUrl(path).href)).Client, Client].map((one) =>
        one.connect({ bootstrap })
      ),
    );
    harness.defer(() => Promise.all([released.close(), present.close()]));
    await present.createTopic("out", { partitions: 1 });
    await test({ released, present });
  };
  await withHarness(run, await buildCurrent(temporaryDirectory(), "present"));
}

async function approve(job) {
  for (const wait of WAITS) {
    job.send("out", `${job.data} ${wait}`);
    await job.waitFor(wait);
  }
  job.send("out", `${job.data} end`);
}

function untilWait(job, wait: string) {
  return eventually(`wait ${wait}`, async () => {
    const { steps } = await job.timeline();
    return steps.some(({ name }) => name === wait) && (await job.status()).state === "suspended";
  });
}

/** Workers of both releases take turns with the same jobs, and then run together. */
async function assertSentOnce({ released, present }, options: object): Promise<void> {
  const [older, newer] = [released, present].map((one) => one.workflow("loans", options));
  const ids = ["a", "b", "c", "d"];
  const first = older.process(approve, QUIET);
  const jobs = await Promise.all(ids.map((id) => older.add(id)));
  const pass = async (some, wait: string, next: string) => {
    await Promise.all(some.map((job) => job.signal(wait)));
    await Promise.all(some.map((job) => untilWait(job, next)));
  };
  await Promise.all(jobs.map((job) => untilWait(job, "first")));
  await first.stop();
  const second = newer.process(approve, QUIET);
  await pass(jobs.slice(0, 2), "first", "second");
  await second.stop();
  // After a rollback, only the jobs that the newer worker has not touched are sure to go on.
  const third = older.process(approve, QUIET);
  await Promise.all(jobs.slice(0, 2).map((job) => job.signal("second")));
  await pass(jobs.slice(2), "first", "second");
  const fourth = newer.process(approve, QUIET);
  await pass(jobs.slice(2), "second", "third");
  await Promise.all(jobs.map(async (job) => (await untilWait(job, "third"), job.signal("third"))));
  await Promise.all(jobs.map((job) => job.result()));
  await Promise.all([third.stop(), fourth.stop()]);
  const expected = ids.flatMap((id) => [...WAITS, "end"].map((wait) => `${id} ${wait}`));
  const sent = await eventually("the last messages", async () => {
    const all = await messagesIn(present, "out");
    return ids.every((id) => all.includes(`${id} end`)) && all;
  });
  assertEquals(sent.toSorted(), expected.toSorted());
}

const CLUSTERS = { "level 10": [], "level 9": ["--max-level", `${NINTH_LEVEL}`] };
for (const [level, flags] of Object.entries(CLUSTERS)) {
  for (const [kind, options] of Object.entries({ with: { version: 1 }, without: {} })) {
    const name = `at ${level}, jobs that began ${kind} a version send each message once`;
    Deno.test(name, { ignore }, () => withReleases(flags, (both) => assertSentOnce(both, options)));
  }
}

Deno.test(
  "a parent that has gone past failed and omitted children goes on",
  { ignore },
  () =>
    withReleases([], async ({ released, present }) => {
      const work = (client) => {
        const [books, pages] = ["books", "pages"].map((name) =>
          client.workflow(name, { version: 1, retries: 0 })
        );
        const read = async (job) => {
          const children = Array.from({ length: 10 }, (_, at) => pages.child(at));
          const outcomes = await job.children("read", children, { repairable: false });
          const count = outcomes.filter(({ result }) => result).length;
          await job.step(`store ${count}`, () => {});
          await job.waitFor("go");
          return count;
        };
        const page = ({ data }) =>
          data === 0 ? Promise.reject(new Error("torn")) : "x".repeat(60_000);
        return { books, workers: [books.process(read, QUIET), pages.process(page, QUIET)] };
      };
      const older = work(released);
      const book = await older.books.add(0);
      await untilWait(book, "go");
      await Promise.all(older.workers.map((worker) => worker.stop()));
      const { workers } = work(present);
      await book.signal("go");
      assertEquals(await book.result(), 7);
      await Promise.all(workers.map((worker) => worker.stop()));
    }),
);
