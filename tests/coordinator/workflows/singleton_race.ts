/** Callers race with all three modes of singleton jobs, on simulated or on real servers. */

import { assert, assertEquals } from "@std/assert";
import type { Prng } from "../../../lib/base/prng.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { type Client, PermanentError } from "../../../lib/client/mod.ts";
import { parseJobAddress } from "../../../lib/protocol/jobs/job_address.ts";

const IDS = ["a", "b", "c"];
const MODES = ["skip", "replace", "follow"] as const;
const CALLS = 25;
/** No lease expires, because a stale handler may run beside anything. */
const SETTINGS = { partitions: 2, leaseMs: 600_000, timeoutMs: 0, retries: 1, backoffMs: 10 };
const QUIET = { onError() {}, stopOnSignal: false, concurrency: 8 };

/** Each client is a caller and a worker. The callers go on for as long as `disturb` does. */
export async function raceSingletons(
  clients: readonly Client[],
  random: Prng,
  disturb: () => Promise<void>,
): Promise<void> {
  const queues = clients.map((client) => client.queue("race", SETTINGS));
  const wait = (ms: number) => sleep(clients[0].clock, ms);
  const ledgers = new Map(IDS.map((id) => [id, { running: 0, started: -1, accepted: -1 }]));
  const violations: string[] = [];
  const workers = queues.map((queue) =>
    queue.process(async ({ id, address, data }) => {
      const [ledger, { offset }] = [ledgers.get(id)!, parseJobAddress(address)];
      if (ledger.running > 0) violations.push(`${address} runs beside another job of ${id}`);
      if (offset < ledger.started) violations.push(`${address} runs after a later job of ${id}`);
      ledger.started = offset;
      ledger.running += 1;
      await wait(data.runMs);
      ledger.running -= 1;
      if (data.dies) throw new PermanentError("it dies");
    }, QUIET)
  );
  await Promise.all(workers.map(({ ready }) => ready));

  let isDisturbed = true;
  const call = async (queue, own: Prng) => {
    for (let count = 0; count < CALLS || isDisturbed; count += 1) {
      await wait(own.pick([0, 5, 50, 200]));
      if (own.chance(0.15)) {
        await queue.retry({ state: "dead" }, { onWarning() {} }).catch(requireOutage);
        continue;
      }
      const [id, singleton] = [own.pick(IDS), own.pick(MODES)];
      const data = { runMs: own.pick([0, 30, 300]), dies: own.chance(0.3) };
      const job = await queue.add(data, { id, singleton }).catch(requireOutage);
      if (job === undefined) continue;
      assert(singleton === "skip" || !job.duplicate, `${singleton} has dropped a job`);
      const ledger = ledgers.get(id)!;
      ledger.accepted = Math.max(ledger.accepted, parseJobAddress(job.address).offset);
    }
  };
  const callers = [...queues, ...queues].map((queue) => call(queue, random.fork()));
  await Promise.all([...callers, disturb().finally(() => isDisturbed = false)]);

  for (let open = 1; open > 0; await wait(100)) {
    const { ready, delayed, running, unscanned } = await queues[0].counts();
    open = ready + delayed + running + unscanned;
  }
  await Promise.all(workers.map((worker) => worker.stop()));
  assertEquals(violations, []);
  for (const [id, { started, accepted }] of ledgers) {
    assert(accepted >= 0 && started >= accepted, `the last job of ${id} has not run`);
  }
  assert((await queues[0].counts()).cancelled > 0, "no job has had a conflict");
}

function requireOutage(error): undefined {
  if (!["unavailable", "outcome_unknown"].includes(error.code)) throw error;
}
