/**
 * This module simulates tenants' clients of the raw protocol. Some of their requests are well formed,
 * but name the jobs or partition ids of any user, as those of a client with stale ids would.
 */

import { errorFromWire, type WireError } from "../../../../../base/errors.ts";
import {
  callCoordinatorOf,
  callCoordinatorPartition,
  coordinatorPartitionOf,
} from "../../../../../client/connection/coordinators.ts";
import {
  type Delivery,
  groupOffsetsMethod,
  storedOffsetMethod,
  storeOffsetMethod,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../../../../protocol/mod.ts";
import type { Call } from "../../history.ts";
import type { MixWorld } from "../../world.ts";
import { Sender } from "../streams/sender.ts";

/** The group in which the workers of all tenants run the jobs of their own topics. */
const SHARED_GROUP = "shared";
const REQUEST_TIMEOUT_MS = 5_000;
const POLL_MS = 1_000;

/** The jobs that one request names, counted from the newest that any worker holds. */
export interface Report {
  readonly running: readonly number[];
  readonly done: readonly number[];
}

/** A topic that a request names, and the topic whose partition id it sends with that name. */
export interface NamedPartition {
  readonly topic: string;
  readonly idOf: string;
}

interface HeldJob {
  readonly delivery: Delivery;
  /** The users that have named it, although their workers had not received it. */
  readonly namedBy: Set<string>;
}

export class RawClients {
  private held: HeldJob[] = [];
  /** The jobs that a worker has received. The result of an earlier delivery may end a later one. */
  private readonly received = new Set<string>();
  private workers = 0;

  constructor(private readonly world: MixWorld, private readonly tenants: readonly string[]) {}

  async setUp(): Promise<void> {
    const { operator } = this.world;
    const topics = this.tenants.map((tenant) => `${tenant}-jobs`);
    await operator.retried(() => operator.client.jobs(SHARED_GROUP).configure({ topics }));
  }

  /** Adds a job, takes one, and completes it after `forMs` unless its delivery has ended. */
  async runJob(tenant: string, forMs: number): Promise<Call> {
    const { world } = this;
    const worker = this.newWorker();
    await new Sender(world, tenant, `${tenant}-jobs`, worker).send();
    const take = await this.work(tenant, worker, { sequence: 1, maxJobs: 1, maxWaitMs: POLL_MS });
    if (take.value === undefined || take.value.jobs.length === 0) return take;
    const [{ sharePartition, offset, delivery: id }] = take.value.jobs;
    const delivery = { sharePartition, offset, delivery: id };
    const job: HeldJob = { delivery, namedBy: new Set() };
    const isFirst = !this.received.has(`${sharePartition}/${offset}`);
    this.received.add(`${sharePartition}/${offset}`);
    this.held.push(job);
    await world.session(tenant).sleep(forMs);
    const renewal = await this.work(tenant, worker, { leased: [delivery] });
    this.held = this.held.filter((other) => other !== job);
    const isInLease = renewal.endMs - take.startMs < take.value.leaseMs / 2;
    // A user may end the attempts of its own topic.
    if (renewal.value?.lost.length && isFirst && isInLease && !job.namedBy.has(tenant)) {
      world.judge.requireExcuse(
        world.history.excuseForState([SHARED_GROUP, `${tenant}-jobs`]),
        "Only a user that may consume a job can end its attempt",
        () => `${tenant} has lost the job at offset ${offset}, named by [${[...job.namedBy]}]`,
      );
    }
    return await this.work(tenant, worker, { results: [doneResult(delivery)], leased: [] });
  }

  /** Lets a new worker report jobs that it has not received. */
  async report(tenant: string, reports: readonly Report[]): Promise<Call | false> {
    const worker = this.newWorker();
    const deliveriesAt = (numbers: readonly number[]) => {
      const jobs = new Set(numbers.flatMap((at) => this.held.at(-1 - at % this.held.length) ?? []));
      for (const { namedBy } of jobs) namedBy.add(tenant);
      return [...jobs].map(({ delivery }) => delivery);
    };
    let call: Call | false = false;
    for (const [at, { running, done }] of this.held.length === 0 ? [] : reports.entries()) {
      const [leased, results] = [deliveriesAt(running), deliveriesAt(done).map(doneResult)];
      call = await this.work(tenant, worker, { sequence: at + 1, leased, results });
    }
    return call;
  }

  /** Commits or reads the offsets of a group in some partitions. */
  async useOffsets(
    tenant: string,
    group: string,
    partitions: readonly NamedPartition[],
    commits: boolean,
  ): Promise<Call | false> {
    const { world } = this;
    const session = world.session(tenant);
    const known = partitions.flatMap(({ topic, idOf }) => {
      const raftGroupId = world.deployment.metadata?.topics.get(idOf)?.partitions[0].raftGroupId;
      return raftGroupId === undefined ? [] : [{ topic, idOf, raftGroupId }];
    });
    if (known.length === 0) return false;
    const asks = known.map(({ topic, raftGroupId }) => ({
      partitionRef: { topic, partition: 0, raftGroupId },
      ...offsetRequest(group, raftGroupId, commits),
    }));
    return await session.call({ kind: "use_offsets", subject: group }, async () => {
      const { responses } = await callCoordinatorOf(
        session.client,
        group,
        groupOffsetsMethod,
        { asks },
        REQUEST_TIMEOUT_MS,
      );
      for (const [at, { topic, idOf }] of known.entries()) {
        world.judge.require(
          responses[at].error !== null || idOf.startsWith(tenant),
          "Only a user that may consume a topic can use its committed offsets",
          () => `${tenant} has reached those of ${idOf} under the name ${topic}`,
        );
      }
      const refusal = responses.find(({ error }) => error !== null);
      if (refusal !== undefined) throw errorFromWire(refusal.error as WireError);
    });
  }

  private newWorker(): string {
    return `raw${this.workers += 1}`;
  }

  private work(
    tenant: string,
    worker: string,
    fields: Partial<WorkRequest>,
  ): Promise<Call<WorkResponse>> {
    const session = this.world.session(tenant);
    const topics = [`${tenant}-jobs`];
    const request = { ...EMPTY_REQUEST, worker, topics, ...fields };
    const needs = [["consume", topics[0]]] as const;
    const partition = coordinatorPartitionOf(SHARED_GROUP);
    const options = { deadlineMs: REQUEST_TIMEOUT_MS };
    return session.call(
      { kind: "work", subject: SHARED_GROUP, needs },
      () => callCoordinatorPartition(session.client, partition, workMethod, request, options),
    );
  }
}

const EMPTY_REQUEST = {
  group: SHARED_GROUP,
  client: "raw",
  partitionRefs: null,
  fromEnd: false,
  settings: UNCHANGED_SETTINGS,
  results: [],
  sequence: 0,
  maxJobs: 0,
  maxBytes: 65_536,
  leased: null,
  maxWaitMs: 0,
  immediate: null,
  progress: null,
  knowsSteps: false,
  knowsFailures: false,
  knowsLargeValues: false,
  knowsLibraryEntries: false,
  knowsEarmarks: false,
  version: 0,
  isLibrary: false,
};

function doneResult(delivery: Delivery): WorkRequest["results"][number] {
  return { ...delivery, outcome: "done", delayMs: null, error: null };
}

function offsetRequest(group: string, raftGroupId: string, commits: boolean) {
  const fields = { raftGroupId, epoch: 0, group, born: 0 };
  const commit = { generation: 0, offset: 0, metadata: null, member: "", leaderEpoch: null };
  return {
    method: (commits ? storeOffsetMethod : storedOffsetMethod).name,
    request: commits
      ? storeOffsetMethod.request.encode({ ...fields, ...commit })
      : storedOffsetMethod.request.encode({ ...fields, generation: null }),
  };
}
