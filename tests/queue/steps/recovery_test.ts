/** These tests recover a partition from a replica that lacks its last entries while parents run. */

import { assert, assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/queue/client/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/queue/protocol/mod.ts";
import { DamageBudget } from "../../../lib/verify/sim/deployment/damage_budget.ts";
import { LostMajorities } from "../../../lib/verify/sim/deployment/lost_majorities.ts";
import { Operator } from "../../../lib/verify/sim/deployment/operator.ts";
import { scenario } from "../results/scenario.ts";

const LOSSES = [
  ["the parents' coordinator", COORDINATOR_TOPIC, coordinatorPartitionOf("parents"), 1],
  ["the children's topic", "parts", 0, 5],
] as const;

for (const [name, topic, partition, survivor] of LOSSES) {
  Deno.test(`every parent ends after an unclean recovery of ${name}`, () =>
    scenario(async ({ world: { cluster }, client, wait }) => {
      const { deployment, random } = cluster;
      const [parents, parts] = ["parents", "parts"].map((name) =>
        client.queue(name, { steps: true, leaseMs: 2_000, retries: 20, backoffMs: 10 })
      );
      const options = { concurrency: 3, onError() {} };
      const workers = [
        parents.process(async (job) => {
          await job.sleep("turn", 1_000 + 50 * job.data);
          const outcomes = await job.children("all", [parts.child(0), parts.child(1)]);
          return outcomes.map(({ state }) => state);
        }, options),
        parts.process((job) => job.step("work", () => wait(30)), options),
      ];
      const jobs = [];
      while (jobs.length < 20) jobs.push(await parents.add(jobs.length));
      await wait(1_000);
      const operator = new Operator(deployment, "operator", random.fork());
      const later = (ms, callback) => void wait(ms).then(callback);
      const losses = new LostMajorities(
        deployment,
        new DamageBudget(deployment),
        operator,
        later,
      );
      const topics = deployment.metadata.sortedTopics().map(({ name }) => name);
      const fault = { topic: topics.indexOf(topic), partition, survivor, forMs: 200 };
      assert(losses.loseWhileStable(fault, 600));
      const recovered = () => deployment.metadata?.topics.get(topic).partitions[partition].epoch;
      while (recovered() !== 2) await wait(100);
      jobs.push(await parents.add(0));
      const results = await Promise.all(jobs.map((job) => job.result({ timeoutMs: 200_000 })));
      assertEquals(results.flat().filter((state) => state !== "done" && state !== "lost"), []);
      assertEquals(results.at(-1), ["done", "done"]);
      await Promise.all(workers.map((worker) => worker.stop()));
    }));
}
