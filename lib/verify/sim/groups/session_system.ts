/**
 * This module simulates an application that uses client sessions, such as the example bank or the
 * key-value store. Clients send requests to any node, and the service on that node responds.
 * `WorkloadSpec` describes the application.
 */

import type { Prng } from "../../../base/prng.ts";
import { GroupService, PROPOSE_METHOD } from "../../../consensus/node/group_service.ts";
import { SessionMachine } from "../../../consensus/node/sessions.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import { CommandRecorder } from "./command_watch.ts";
import type { SimOptions } from "../options.ts";
import type { SimProcess } from "../process.ts";
import type * as system from "./system.ts";
import {
  type GroupRecord,
  type Read,
  type Reference,
  SessionClient,
  type WorkloadSpec,
} from "./workload.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import { BrokenInvariant } from "./oracle.ts";
import type { Violation } from "../../failure/violation.ts";

/** The deadline for serving one request, in election timeouts. */
const SERVICE_DEADLINE_IN_ELECTION_TIMEOUTS = 8;

export class SessionSystem<Command, Query, Answer, Machine extends StateMachine>
  implements system.System {
  readonly compaction = "previous";
  private readonly records: GroupRecord<Command, Query, Answer>[];

  constructor(
    private readonly options: SimOptions,
    private readonly spec: WorkloadSpec<Command, Query, Answer, Machine>,
  ) {
    this.records = [...Array(options.groups).keys()].map(() => ({
      recorder: new CommandRecorder(spec.app.decodeCommand, spec.requestIdOf),
      highestSeen: 0,
      mutations: [],
      reads: [],
    }));
  }

  open(group: number): system.SystemReplica {
    const machine = this.spec.newMachine();
    let trusted = true;
    return {
      machine: new SessionMachine(this.records[group].recorder.watch(machine, () => trusted)),
      markDiverged: () => trusted = false,
      serve: (environment) => this.serve(machine, environment),
      audit: () => {},
    };
  }

  newEmptyMachine(): StateMachine {
    return new SessionMachine(this.spec.newMachine());
  }

  newClient(process: SimProcess, random: Prng, cluster: system.ClusterAccess): system.SimClient {
    const { clientBehavior } = this.options;
    return new SessionClient(process, this.spec, this.records, cluster, random, clientBehavior);
  }

  /**
   * Checks the clients' recorded requests and responses against the log.
   *
   * - In the log, an acknowledged command must follow every command whose effect a client had seen
   *   before the command was sent. The command's response must equal that of the reference model.
   * - A refused command must not be in the log.
   * - The response to a read must be correct at some log position between the read's request and
   *   its response. That position must not precede the position of any read that completed before
   *   this read began.
   */
  audit(group: number): void {
    const { recorder, mutations, reads } = this.records[group];
    const assertInvariant = (holds: boolean, message: string, violation?: Violation) => {
      if (!holds) throw new BrokenInvariant(`group g${group + 1}: ${message}`, { violation });
    };
    const reference = this.spec.newReference();
    for (const applied of recorder.inOrder()) {
      const requestId = this.spec.requestIdOf(applied.command);
      reference.apply(applied, requestId !== null && recorder.indexOf(requestId) === applied.index);
    }
    for (const { requestId, command, outcome, answer, seenIndexAtStart } of mutations) {
      const index = recorder.indexOf(requestId);
      if (outcome === "refused") {
        assertInvariant(index === null, `${requestId} was refused, but is at index ${index}`);
      }
      if (outcome !== "acknowledged" || answer === null) continue;
      assertInvariant(
        index !== null,
        `durability: ${requestId} was acknowledged, but is not in the log`,
        { rule: "durable" },
      );
      const location = `${requestId} is at index ${index}`;
      assertInvariant(
        index! > seenIndexAtStart,
        `linearizability: ${location}, but was sent after a client saw index ${seenIndexAtStart}`,
      );
      const mismatch = reference.checkResponse(index!, command, answer);
      assertInvariant(mismatch === null, `${requestId} at index ${index}: ${mismatch}`);
    }
    /** Element n is the latest log position that any of the first n reads must have observed. */
    const minPositions = [0];
    for (const read of reads) {
      const from = Math.max(read.seenIndexAtStart, minPositions[read.readsBefore]);
      const position = earliestCorrectPosition(reference, read, from);
      const description = `${JSON.stringify(read.query)} ` +
        `between the indexes ${from} and ${read.appliedIndexAtEnd}`;
      assertInvariant(
        position !== null,
        `a read is stale: ${description}: ${JSON.stringify(read.answer)}`,
      );
      minPositions.push(Math.max(minPositions[minPositions.length - 1], position!));
    }
  }

  get operations(): system.Operations {
    const mutations = this.records.flatMap(({ mutations }) => mutations);
    return {
      acknowledged: mutations.filter(({ outcome }) => outcome === "acknowledged").length,
      reads: this.records.reduce((sum, { reads }) => sum + reads.length, 0),
    };
  }

  /** Serves the methods `command` and `query` of a node with the production service. */
  private serve(machine: Machine, environment: system.ReplicaEnvironment): system.RequestHandler {
    const { clock, random, caller, replica, leases } = environment;
    const service = new GroupService({
      clock,
      random,
      caller,
      replica: () => replica,
      addressOf: (id) => replica.raft.membership.nodes[id]?.address,
      reads: leases ? "lease" : "index",
    });
    this.spec.startBackgroundWork(machine, environment, service);
    const deadlineMs = SERVICE_DEADLINE_IN_ELECTION_TIMEOUTS * this.options.electionTimeoutMs;
    return async (method, params) => {
      if (method === PROPOSE_METHOD) return await service.servePropose(params);
      if (method === "command") return await service.command(params as Uint8Array, deadlineMs);
      return await service.query(params as Uint8Array, false, deadlineMs);
    };
  }
}

/**
 * Returns the first log position at or after `from` at which a read's response is correct. Returns
 * null if no such position had been applied when the response arrived.
 */
function earliestCorrectPosition<Command, Query, Answer>(
  reference: Reference<Command, Query, Answer>,
  { query, answer, appliedIndexAtEnd }: Read<Query, Answer>,
  from: Index,
): Index | null {
  const { versions } = reference;
  let version = versions.length - 1;
  while (versions[version] > from) version -= 1;
  // An entry may hold several commands. Their positions are fractions between the entry's index and
  // the next index, so the search extends up to that next index.
  const end = Math.floor(Math.max(from, appliedIndexAtEnd)) + 1;
  for (; version < versions.length && versions[version] < end; version += 1) {
    if (reference.isCorrectIn(version, query, answer)) return Math.max(from, versions[version]);
  }
  return null;
}
