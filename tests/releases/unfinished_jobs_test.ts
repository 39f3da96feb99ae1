/**
 * Each release with work groups leaves an ordered queue with jobs in every state. This build must
 * run them to their end, from the data directory and from a backup, in the same order and with the
 * same attempts and steps.
 */

import { assert, assertEquals } from "@std/assert";
import { eventually, freeAddress, withHarness } from "../../tools/harness/harness.ts";
import { sweepCases } from "../runner/sweeps.ts";
import {
  buildReleased,
  hasSources,
  LEVEL_2_RELEASE,
  LEVEL_4_RELEASE,
  PREVIOUS_RELEASE,
  RELEASES,
} from "./builds.ts";
import { Program } from "./program.ts";

const WORK = "topics/accounts/groups/accounts";
/** Each key has three jobs, and is named after what the release has done with the first. */
const KEYS = ["running", "failed", "released", "done", "rejected", "untouched"];

async function post(address: string, path: string, body: object) {
  const request = { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(`http://${address}/${path}`, request);
  const answer = await response.json();
  assert(response.ok, JSON.stringify(answer));
  return answer;
}

function take(address: string) {
  return eventually("a job", async () => {
    return (await post(address, `${WORK}/take`, { wait_seconds: 5 })).jobs[0];
  });
}

/** Returns the delivery that is still running. */
async function leaveJobs(run, address: string, hasSteps: boolean): Promise<string> {
  await eventually("the server", () => run(["topic", "create", "accounts"]));
  const settings = ["--ordered", "--lease", "5m", "--idle", "1s"];
  await run(["work", "accounts", "--group", "accounts", ...settings, "--", "true"]);
  if (hasSteps) await run(["group", "set", "accounts", "--steps"]);
  const lines = [1, 2, 3].flatMap((number) => KEYS.map((key) => `${key}:${number}\n`));
  await run(["produce", "accounts", "--key-separator", ":"], lines.join(""));
  const deliveries: Record<string, string> = {};
  for (const _ of KEYS.slice(0, -1)) {
    const { key, job } = await take(address);
    deliveries[key] = job;
    if (hasSteps) await post(address, `${WORK}/step`, { job, name: "charge", value: key });
  }
  await post(address, `${WORK}/retry`, { job: deliveries.failed, pause_seconds: 1 });
  await post(address, `${WORK}/release`, { job: deliveries.released, pause_seconds: 1 });
  await post(address, `${WORK}/done`, { job: deliveries.done });
  await post(address, `${WORK}/reject`, { job: deliveries.rejected });
  return deliveries.running;
}

async function assertJobsFinish(address: string, hasSteps: boolean): Promise<void> {
  const fresh = (number: number) => ({ number, attempt: 1, steps: [] });
  const begun = (key, attempt) => ({ number: 1, attempt, steps: hasSteps ? [key] : [] });
  const expected = {
    running: [begun("running", 1), fresh(2), fresh(3)],
    failed: [begun("failed", 2), fresh(2), fresh(3)],
    released: [begun("released", 1), fresh(2), fresh(3)],
    done: [2, 3].map(fresh),
    rejected: [2, 3].map(fresh),
    untouched: [1, 2, 3].map(fresh),
  };
  const runs = Object.fromEntries(KEYS.map((key) => [key, []]));
  for (const _ of Object.values(expected).flat()) {
    const { job, key, message, attempt, steps = [] } = await take(address);
    runs[key].push({ number: Number(message), attempt, steps: steps.map(({ value }) => value) });
    await post(address, `${WORK}/done`, { job });
  }
  assertEquals(runs, expected);
  assertEquals((await post(address, `${WORK}/take`, {})).jobs, []);
}

/** The first release with work groups, the first with steps, and the previous one. */
const SAMPLE = [LEVEL_2_RELEASE, LEVEL_4_RELEASE, PREVIOUS_RELEASE];
const WITH_WORK_GROUPS = RELEASES.slice(RELEASES.indexOf(LEVEL_2_RELEASE));

for (const release of sweepCases(WITH_WORK_GROUPS, (release) => SAMPLE.includes(release))) {
  const hasSteps = RELEASES.indexOf(release) >= RELEASES.indexOf(LEVEL_4_RELEASE);
  Deno.test(`the unfinished jobs of ${release} keep their order, attempts and steps`, {
    ignore: !hasSources(release),
  }, () =>
    withHarness(async (harness) => {
      const released = await buildReleased(harness.temporaryDirectory(), release);
      const [data, backup, empty] = ["data", "backup", "empty"]
        .map((name) => harness.temporaryPath(name));
      const [address, restored] = [freeAddress(), freeAddress()];
      const runReleased = async (words: string[], input = "") => {
        const args = [`TRILOG_BOOTSTRAP=${address}`, released, ...words];
        const { code, stderr } = await harness.runWith("env", args, input);
        assertEquals(code, 0, stderr);
        return true;
      };
      const server = harness.startCommand(released, "server", "--listen", address, "--data", data);
      const running = await leaveJobs(runReleased, address, hasSteps);
      await runReleased(["cluster", "backup", backup, "--with-data"]);
      await server.kill();

      const program = await Program.load();
      harness.defer(() => program.stop());
      const run = (...words: string[]) =>
        eventually(words.join(" "), async () => (await program.run(words)).code === 0);
      await program.serve(["server", "--listen", restored, "--data", empty]);
      await run("cluster", "restore", backup, "--bootstrap", restored);
      await assertJobsFinish(restored, hasSteps);

      await program.serve(["server", "--listen", address, "--data", data]);
      await eventually("the release", () => post(address, `${WORK}/release`, { job: running }));
      await assertJobsFinish(address, hasSteps);
    }));
}
