/**
 * This module runs callers that do not wait for their answers, and judges whether the cluster keeps
 * up with them. A caller that waits slows down with the servers, and so hides a collapse.
 */

import type { Message } from "../../messages.ts";
import type { ProbeAllowance, RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";

export const QUEUES = ["q1", "q2", "q3", "q4"];
/** It has no worker, so that the capacity follows from the cost of one request. */
export const BULK_TOPIC = "bulk";

const CALLERS = "callers";
const APPENDS = /^broker\.(produce|append)/;
const MAX_WAIT_MS = 5_000;
/** A job needs several commits, each of which may wait for the sync before its own. */
const MAX_WAIT_COMMITS = 15;
const MAX_ATTEMPTS_PER_CALL = 3;
const MAX_ELECTIONS_PER_SECOND = 0.5;
const RECOVERY_MS = 30_000;
/** The time that the servers get to adapt to slow disks. */
const ADAPTATION_MS = 60_000;

interface Adding {
  readonly topic: string;
  readonly form: "ids" | "plain" | "http";
  readonly bytes: number;
}

interface Period {
  readonly forMs: number;
  readonly maxWaitMs: number;
}

type Verdict = [promise: string, evidence: string] | null;

export class Traffic implements RunningWorkload {
  private readonly jobs: Message[] = [];
  /** When each job started, or was acknowledged if its topic has no worker. */
  private readonly servedMs = new Map<Message, number>();
  private attempts = 0;
  private isStopped = false;

  constructor(private readonly world: MixWorld, private readonly user: string) {}

  async setUp(): Promise<void> {
    const { world } = this;
    const { client } = world.session(this.user, "workers");
    await Promise.all(
      QUEUES.map((topic) =>
        client.process(topic, { group: topic, concurrency: 10, onError() {} }, ({ value }) => {
          this.servedMs.getOrInsert(world.messages.identify(value)!, world.nowMs);
          world.operations.add("reads");
        }).ready
      ),
    );
    for (const [at, topic] of QUEUES.entries()) {
      world.judge.watch(this.offer({ topic, form: at % 2 ? "ids" : "plain", bytes: 0 }, 1_000));
    }
    // Healing removes all earlier triggers.
    world.atHealing(() =>
      world.requests.arm(({ name, socket }) => {
        if (socket.process.name === CALLERS && APPENDS.test(name)) this.attempts += 1;
        return false;
      })
    );
  }

  async surge(surge: Adding & { readonly factor: number; readonly forMs: number }): Promise<void> {
    const { world } = this;
    // The leader gets a third of the HTTP requests, besides the appends of all three servers.
    const costMs = world.requests.costMs(1, surge.bytes) * (surge.form === "http" ? 4 / 3 : 1);
    if (costMs === 0) return;
    await this.offer(surge, costMs / surge.factor, world.nowMs + surge.forMs);
    world.judge.watch(this.offer(surge, 2 * costMs));
    await new Promise<void>((resolve) => world.atHealing(resolve));
    await this.requireRecovery();
  }

  async probe(): Promise<void> {
    const { world, world: { lastingFault } } = this;
    if (lastingFault === null) return await this.requireRecovery();
    const { commitMs = 0 } = lastingFault;
    const period = { forMs: 20_000, maxWaitMs: Math.max(MAX_WAIT_MS, MAX_WAIT_COMMITS * commitMs) };
    if (commitMs > 0) return await this.requirePace("on slow disks", period, ADAPTATION_MS);
    world.judge.excuse("slow_disk_detection");
    await world.sleep(ADAPTATION_MS);
    await this.requirePace("beside a slow disk", period, 0);
  }

  probeAllowance(): ProbeAllowance {
    const excuse = this.world.lastingFault === null ? "load_recovery" : "slow_disk_detection";
    return { excuse, ms: 2 * ADAPTATION_MS };
  }

  pending(): string[] {
    if (!this.isStopped) return [];
    return this.jobs.filter((job) => job.call.outcome === "done" && !this.servedMs.has(job))
      .map(({ id, topic }) => `${id} of ${topic} has not run`);
  }

  /** The ledger audits the topics afterwards, so no call may still be running. */
  async audit(): Promise<void> {
    const { world } = this;
    while (world.history.calls.some((call) => world.isRunning(call))) await world.sleep(200);
  }

  /** Adds jobs at random intervals whose mean is `everyMs`. */
  private async offer(adding: Adding, everyMs: number, untilMs = Infinity): Promise<void> {
    const { world } = this;
    const random = world.newRandom(adding.topic);
    while (!this.isStopped && world.nowMs < untilMs) {
      world.judge.watch(this.add(adding));
      await world.sleep(2 * everyMs * random.next());
    }
  }

  private add({ topic, form, bytes }: Adding): Promise<unknown> {
    const { world } = this;
    const session = world.session(this.user, CALLERS);
    const via = form === "http" ? "http" : "library";
    return session.call({ kind: "send", subject: topic, via }, async (call) => {
      const job = world.messages.create(topic, call, { bytes });
      this.jobs.push(job);
      if (via === "http") await session.http(`POST /topics/${topic}/messages`, { text: job.body });
      else await session.client.enqueue(topic, job.body, form === "ids" ? { id: job.id } : {});
      world.operations.add("acknowledged");
      if (topic === BULK_TOPIC) this.servedMs.set(job, world.nowMs);
    });
  }

  private async requireRecovery(): Promise<void> {
    if (this.isStopped) return;
    await this.requirePace("after the faults", { forMs: 4_000, maxWaitMs: 1_000 }, RECOVERY_MS);
    this.isStopped = true;
  }

  /** Observes one period after another, until one is faultless or has begun after `withinMs`. */
  private async requirePace(when: string, period: Period, withinMs: number): Promise<void> {
    const { world } = this;
    for (const deadlineMs = world.nowMs + withinMs;;) {
      const isLast = world.nowMs >= deadlineMs;
      const verdict = await this.observe(period);
      if (verdict === null) return;
      if (isLast) return world.judge.fail(`${verdict[0]} ${when}`, verdict[1]);
      world.judge.excuse(this.probeAllowance().excuse);
    }
  }

  private async observe({ forMs, maxWaitMs }: Period): Promise<Verdict> {
    const { world, servedMs } = this;
    const [first, termsBefore] = [this.jobs.length, this.sumOfTerms()];
    this.attempts = 0;
    await world.sleep(forMs);
    const jobs = this.jobs.slice(first);
    const [elections, attempts] = [this.sumOfTerms() - termsBefore, this.attempts / jobs.length];
    const untilMs = world.nowMs + maxWaitMs;
    while (world.nowMs < untilMs && !jobs.every((job) => servedMs.has(job))) await world.sleep(100);
    const late = jobs.filter((job) =>
      (servedMs.get(job) ?? Infinity) > job.call.startMs + maxWaitMs
    );
    const evidence =
      `${late.length} of ${jobs.length} jobs failed or waited over ${maxWaitMs} ms, ` +
      `with ${elections} elections in ${forMs} ms and ${
        attempts.toFixed(1)
      } attempts for each call`;
    world.scheduler.addTraceLine(`traffic ${evidence}`);
    if (late.length > 0) return ["The cluster keeps up with its callers", evidence];
    if (elections > MAX_ELECTIONS_PER_SECOND * forMs / 1_000) return ["Leaders stay", evidence];
    return attempts > MAX_ATTEMPTS_PER_CALL ? ["Calls need few attempts", evidence] : null;
  }

  private sumOfTerms(): number {
    const replicas = this.world.members.flatMap((machine) => machine.replicas());
    return Map.groupBy(replicas, ({ group }) => group).values()
      .reduce((sum, group) => sum + Math.max(...group.map(({ raft }) => raft.term)), 0);
  }
}
