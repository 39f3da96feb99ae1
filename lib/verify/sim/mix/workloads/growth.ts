/**
 * This module declares the workload `growth`, whose cluster grows to four or five equal servers in
 * three zones. Neither an added server nor the loss of a zone may stop any work.
 */

import { MemoryBudget } from "../../../../base/load/memory_budget.ts";
import { DEFAULT_LIMITS } from "../../../../base/server_limits.ts";
import type { Replica } from "../../../../consensus/multiraft/replica.ts";
import { THRESHOLD } from "../../../../coordinator/workflows/step_limits.ts";
import { healthPoll } from "../../deployment/health.ts";
import { PROGRESS_MS } from "../../simulation.ts";
import { servers } from "../cluster_plan.ts";
import { isOperatorBusy } from "../operator/commands.ts";
import type { Session } from "../session.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { machineOf } from "./steps/backlog.ts";
import { QUIET, startWorker } from "./workers.ts";

const QUEUE = "contracts";
const ZONES = ["a", "b", "c"];
const BUDGET = new MemoryBudget(4 * 1024 * 1024);
const SUSPENDED_JOBS = 3;
const POLL_MS = 500;

interface Settings {
  /** The part of a server's room for steps that suspended jobs hold throughout the run. */
  readonly percent: number;
}

class Growth implements RunningWorkload {
  private storedSteps = 0;
  private finishedJobs = 0;

  constructor(private readonly world: MixWorld, private readonly settings: Settings) {}

  async setUp(): Promise<void> {
    const { world, settings: { percent } } = this;
    startWorker(world, `${QUEUE}-worker`, world.users.administrator, (one) => this.launch(one));
    const bytes = Math.floor(BUDGET.shareBytes("job_records") * percent / 100 / SUSPENDED_JOBS);
    await Promise.all(Array.from({ length: SUSPENDED_JOBS }, () => this.add(bytes)));
    while (this.storedSteps < SUSPENDED_JOBS) await world.sleep(POLL_MS);
  }

  async probe(): Promise<void> {
    const before = this.finishedJobs;
    await this.add(0);
    while (this.finishedJobs === before) {
      if (this.isRoomTaken()) return this.world.judge.excuse("room_for_steps");
      await this.world.sleep(POLL_MS);
    }
  }

  /** Other workloads may store more steps than the budget allows, whatever the number of servers. */
  private isRoomTaken(): boolean {
    const { deployment, plan } = this.world;
    const machines = new Set(plan.topics.map(({ name }) => machineOf(deployment, name)));
    const bytes = machines.values().reduce((sum, one) => sum + (one?.records.bytes ?? 0), 0);
    return bytes >= THRESHOLD * BUDGET.shareBytes("job_records");
  }

  /** The zone fails last, because the voters need time to spread, and a second fault is too many. */
  async loseZone(zone: string): Promise<string | false> {
    const { world, world: { deployment, history, plan } } = this;
    await new Promise<void>((resolve) => world.atHealing(resolve));
    const isPinned = history.possibleCalls(["move_partition"], null).length > 0;
    const isDamaged = deployment.damagedGroups.size > 0 ||
      plan.events.some(({ kind }) => kind === "restore");
    const isComplete = world.members.length === plan.cluster.brokers;
    const isUnfit = isPinned || isDamaged || !isComplete || world.lastingFault !== null;
    if (world.judge.accepts(isUnfit && "omitted_final_fault")) return false;
    await this.awaitSpread();
    world.updateClients();
    const lost = world.memberBrokers.filter(({ rack }) => rack === zone);
    return world.beginLastingFault({
      apply: () => lost.forEach((machine) => machine.keepDown("power")),
      end: () => lost.forEach((machine) => machine.bringBack()),
      codes: [],
      servers: lost.map(({ name }) => name),
      stallsServers: true,
    });
  }

  private async awaitSpread(): Promise<void> {
    const { world, world: { judge } } = this;
    const problems = healthPoll(world.deployment);
    for (let waitedMs = 0;; waitedMs += POLL_MS, await world.sleep(POLL_MS)) {
      if (isOperatorBusy(world)) continue;
      const crowded = world.members.flatMap((machine) => machine.replicas())
        .filter((replica) => replica.isLeader && this.zonesOf(replica).size < ZONES.length)
        .map((replica) => `${replica.group} has voters only in ${[...this.zonesOf(replica)]}`);
      const reasons = [...crowded, ...problems()];
      if (reasons.length === 0) return;
      const promise = "Every Raft group spreads its voters over the zones";
      judge.require(waitedMs < 2 * PROGRESS_MS, promise, () => reasons.join("; "));
    }
  }

  private zonesOf({ group, raft: { membership: { voters } } }: Replica): Set<string> {
    const hosts = this.world.memberBrokers.filter((one) => voters.includes(one.lastIdIn(group)!));
    return new Set(hosts.map(({ rack }) => rack));
  }

  private add(bytes: number): Promise<unknown> {
    const { operator } = this.world;
    return operator.retried(() => queueOf(operator).add(bytes));
  }

  private launch(session: Session) {
    return queueOf(session).process(async (job) => {
      await job.step("draft", () => "x".repeat(job.data));
      this.storedSteps += 1;
      if (job.data > 0) await job.waitFor("signature");
      this.finishedJobs += 1;
    }, QUIET);
  }
}

function queueOf({ client }: Session) {
  const options = { retries: 1_000, longestBackoffMs: 1_000, leaseMs: 4_000 };
  return client.queue<number>(QUEUE, options);
}

export const growth: Workload<Settings, Growth> = {
  name: "growth",
  summary: "equal servers in three zones join a cluster with suspended jobs",
  weight: 0.4,
  programs: ["worker"],
  plan(random, draft) {
    const brokers = random.between(4, 5);
    draft.topic({ name: QUEUE, partitions: 1, untilDone: true });
    for (const name of ["jobRecordsBytes", "stepBytesPerJob", "tableSpans"] as const) {
      draft.raiseLimit(name, DEFAULT_LIMITS[name]);
    }
    draft.cluster = {
      ...draft.cluster,
      ...servers(random.pick([1, 3, 3])),
      brokers,
      zones: random.shuffled([...ZONES, ...ZONES].slice(0, brokers)),
      maintenance: { ...draft.cluster.maintenance, rebalancing: "auto" },
      memory: { budgets: Array(brokers).fill(BUDGET.bytes), shares: ["job_records"] },
    };
    return { percent: random.between(5, 40) };
  },
  describe: ({ percent }) => `suspended jobs of ${QUEUE} hold ${percent} % of the room for steps`,
  start: (world, { settings }) => new Growth(world, settings),
  actions: {
    lose_zone: actionsOf<Settings, Growth>()({
      role: "fault",
      summary: "all servers of one zone lose power, and stay down",
      weight: 10,
      atMost: 1,
      outlivesSessions: true,
      draw: (random) => ({ zone: random.pick(ZONES) }),
      describe: ({ zone }) =>
        `the zone ${zone} is chosen to fail once the other faults have healed`,
      run: ({ zone }, running) => running.loseZone(zone),
    }),
  },
};
