/** A system under sessions: clients ask any node, and a service there answers (`WorkloadSpec`). */

import type { Prng } from "../../base/prng.ts";
import { GroupService, PROPOSE_METHOD } from "../../consensus/node/group_service.ts";
import { SessionMachine } from "../../consensus/node/sessions.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { CommandWatch } from "./command_watch.ts";
import type { SimOptions } from "./options.ts";
import type { SimProcess } from "./process.ts";
import type * as system from "./system.ts";
import {
  type GroupRecord,
  type Read,
  type Reference,
  SessionClient,
  type WorkloadSpec,
} from "./workload.ts";
import type { Index } from "../../consensus/raft/types.ts";
import { BrokenInvariant } from "./oracle.ts";

/** Election timeouts that a node tries to serve one client. */
const SERVICE_TIMEOUTS = 8;

export class SessionSystem<Command, Question, Answer, Machine extends StateMachine>
  implements system.System {
  readonly compaction = "previous";
  private readonly records: GroupRecord<Command, Question, Answer>[];

  constructor(
    private readonly options: SimOptions,
    private readonly spec: WorkloadSpec<Command, Question, Answer, Machine>,
  ) {
    this.records = [...Array(options.groups).keys()].map(() => ({
      watch: new CommandWatch(spec.app.decodeCommand, spec.requestIdOf),
      known: 0,
      mutations: [],
      reads: [],
    }));
  }

  open(group: number): system.SystemReplica {
    const machine = this.spec.newMachine();
    let trusted = true;
    return {
      machine: new SessionMachine(this.records[group].watch.watch(machine, () => trusted)),
      distrust: () => trusted = false,
      serve: (environment) => this.serve(machine, environment),
      audit: () => {},
    };
  }

  blank(): StateMachine {
    return new SessionMachine(this.spec.newMachine());
  }

  newClient(process: SimProcess, random: Prng, reach: system.Reach): system.SimClient {
    const { habits } = this.options;
    return new SessionClient(process, this.spec, this.records, reach, random, habits);
  }

  /**
   * An acknowledged command comes after all that its client had seen when it began, with the answer of
   * the reference model; what was refused is nowhere; every read was true at some moment between its
   * question and its answer, and no earlier than a read that had been answered before it began.
   */
  audit(group: number): void {
    const { watch, mutations, reads } = this.records[group];
    const demand = (holds: boolean, message: string) => {
      if (!holds) throw new BrokenInvariant(`group g${group + 1}: ${message}`);
    };
    const reference = this.spec.newReference();
    for (const noted of watch.inOrder()) {
      const requestId = this.spec.requestIdOf(noted.command);
      reference.enter(noted, requestId !== null && watch.indexOf(requestId) === noted.index);
    }
    for (const { requestId, command, outcome, answer, knownBefore } of mutations) {
      const index = watch.indexOf(requestId);
      if (outcome === "refused") {
        demand(index === null, `${requestId} was certainly not done, yet is at ${index}`);
      }
      if (outcome !== "acknowledged" || answer === null) continue;
      demand(index !== null, `durability: ${requestId} was acknowledged and is nowhere`);
      const place = `${requestId} is at ${index}`;
      demand(index! > knownBefore, `linearizability: ${place}, but began after ${knownBefore}`);
      const fault = reference.wrongAnswer(index!, command, answer);
      demand(fault === null, `${requestId} at ${index}: ${fault}`);
    }
    /** Of the first n reads, the latest moment that one of them must have seen. */
    const seen = [0];
    for (const read of reads) {
      const from = Math.max(read.knownBefore, seen[read.readsBefore]);
      const moment = earliestMoment(reference, read, from);
      const asked = `${JSON.stringify(read.question)} between ${from} and ${read.highestAfter}`;
      demand(moment !== null, `a read is stale: ${asked}: ${JSON.stringify(read.answer)}`);
      seen.push(Math.max(seen[seen.length - 1], moment!));
    }
  }

  get operations(): system.Operations {
    const mutations = this.records.flatMap(({ mutations }) => mutations);
    return {
      acknowledged: mutations.filter(({ outcome }) => outcome === "acknowledged").length,
      reads: this.records.reduce((sum, { reads }) => sum + reads.length, 0),
    };
  }

  /** The methods `command` and `query` of a node, answered by the service that production has. */
  private serve(machine: Machine, environment: system.ReplicaEnvironment): system.Serve {
    const { clock, random, caller, replica, leases } = environment;
    const service = new GroupService({
      clock,
      random,
      caller,
      replica: () => replica,
      addressOf: (id) => replica.raft.membership.nodes[id]?.address,
      reads: leases ? "lease" : "index",
    });
    this.spec.background(machine, environment, service);
    const deadlineMs = SERVICE_TIMEOUTS * this.options.electionTimeoutMs;
    return async (method, params) => {
      if (method === PROPOSE_METHOD) return await service.servePropose(params);
      if (method === "command") return await service.command(params as Uint8Array, deadlineMs);
      return await service.query(params as Uint8Array, false, deadlineMs);
    };
  }
}

/** The first index from `from` on after which a read's answer is true; null: it came too early. */
function earliestMoment<Command, Question, Answer>(
  reference: Reference<Command, Question, Answer>,
  { question, answer, highestAfter }: Read<Question, Answer>,
  from: Index,
): Index | null {
  const { versions } = reference;
  let version = versions.length - 1;
  while (versions[version] > from) version -= 1;
  // The last entry's commands have positions up to below the next index.
  const end = Math.floor(Math.max(from, highestAfter)) + 1;
  for (; version < versions.length && versions[version] < end; version += 1) {
    if (reference.isTrue(version, question, answer)) return Math.max(from, versions[version]);
  }
  return null;
}
