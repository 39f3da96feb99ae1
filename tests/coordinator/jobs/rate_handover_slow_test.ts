/** These tests check that changes of the coordinator give no rate a new allowance. */

import { assert, assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { scenario } from "./results/scenario.ts";

const rate = { limit: 5, periodMs: 20_000 };
const jobsOf = (key: string, length: number) => Array.from({ length }, () => ({ data: key, key }));
const partitionOn = ({ broker }) =>
  broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));

function transfer({ coordinatorOf }) {
  const { replica } = partitionOn(coordinatorOf("q"));
  const { id, membership } = replica.status();
  replica.transferLeadership(membership.voters.find((voter) => voter !== id));
}

async function restart({ world, coordinatorOf }) {
  const machine = coordinatorOf("q");
  await machine.broker.stop();
  world.cluster.deployment.crash(machine, "kill", 100);
}

function crash({ world, coordinatorOf }) {
  world.cluster.deployment.crash(coordinatorOf("q"), "kill", 100);
}

async function startQueue({ client, wait }, settings, jobs) {
  const queue = client.queue("q", settings);
  const starts: number[] = [];
  await queue.addMany(jobs);
  const options = { onError() {}, concurrency: 100 };
  const worker = queue.process(() => void starts.push(client.clock.monotonicMs()), options);
  await wait(2_000);
  return { queue, starts, worker };
}

for (
  const [name, settings, change, brokers] of [
    ["a key's rate holds across transfers", { perKey: { rate } }, transfer, 3],
    ["a queue's rate holds across transfers", { rate }, transfer, 3],
    ["a key's rate holds across crashes", { perKey: { rate } }, crash, 3],
    ["a key's rate holds across crashes of the only broker", { perKey: { rate } }, crash, 1],
    ["a key's rate holds across clean restarts", { perKey: { rate } }, restart, 3],
    [
      "a key's rate holds across clean restarts of the only broker",
      { perKey: { rate } },
      restart,
      1,
    ],
  ]
) {
  Deno.test(name, () =>
    scenario(
      async (context) => {
        const { starts, worker } = await startQueue(context, settings, jobsOf("acme", 20));
        const termOf = () => partitionOn(context.coordinatorOf("q")).replica.raft.term;
        for (let round = 0; round < 2; round += 1) {
          const term = termOf();
          await change(context);
          await context.wait(4_000);
          assert(termOf() > term);
          assertEquals(starts.length, 5);
        }
        await context.wait(starts[0] + rate.periodMs + 1_000 - context.client.clock.monotonicMs());
        assertEquals(starts.length, 10, "the starts expire on time");
        await worker.stop();
      },
      undefined,
      { managers: 1, brokers },
    ));
}

Deno.test("of too many keys, those with jobs keep their counters", () =>
  scenario(
    async (context) => {
      const idle = Array.from({ length: 400 }, (_, at) => jobsOf(`${at}`.padEnd(1_000), 1)[0]);
      const { queue, starts, worker } = await startQueue(context, { perKey: { rate } }, idle);
      await queue.addMany(jobsOf("acme", 20));
      await context.wait(1_000);
      transfer(context);
      await context.wait(2_000);
      const [{ keys }] = partitionOn(context.coordinatorOf("q")).machine.passedRates.groups;
      assert(keys.length > 200 && keys.length < 400, `${keys.length} keys`);
      assertEquals(starts.length, 405);
      await worker.stop();
    },
    undefined,
    { managers: 1 },
  ));
