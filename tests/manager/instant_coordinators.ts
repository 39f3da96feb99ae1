/**
 * This module provides coordinator partitions with instant replication, each with a succession of
 * leaders.
 */

import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import { ClusterTime } from "../../lib/consensus/multiraft/time/cluster_time.ts";
import type { Call } from "../../lib/consensus/net/rpc.ts";
import { callOnBehalfOf } from "../../lib/protocol/access/delegation.ts";
import type { CoordinatorAccess } from "../../lib/client/connection/coordinators.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MembershipService } from "../../lib/coordinator/consumer_groups/membership_service.ts";
import {
  COORDINATOR_TOPIC,
  flushDeadLettersMethod,
  groupRequestMethod,
  type Method,
} from "../../lib/protocol/mod.ts";
import type { PermissionGate } from "../../lib/manager/gate.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { type Clock, sleep } from "../../lib/base/time/clock.ts";
import type { MetadataView } from "../../lib/manager/metadata/state.ts";
import type { RequestOptions } from "../../lib/client/connection/access.ts";

/** The part of the managers' fixture that the coordinator partitions use. */
interface ManagersWorld {
  readonly clock: Clock;
  readonly state: MetadataView;
  readonly gate: PermissionGate;
  readonly replicationMs: number;
  readonly logTimeAheadMs: number;
  /** Sends a request to the leader of the managers. */
  callAsPeer<Request, Reply>(method: Method<Request, Reply>, request: Request): Promise<Reply>;
}

interface CoordinatorPartition {
  machine: GroupMachine;
  keeper: MembershipService;
  term: number;
  index: number;
  /** The number of further entries that the log accepts. */
  remainingEntries: number;
}

export class InstantCoordinators implements CoordinatorAccess {
  readonly coordinatorPartitions = new Map<number, CoordinatorPartition>();
  readonly managers: CoordinatorAccess["managers"];
  /** The size of the largest command so far, in bytes. */
  longestCommand = 0;

  constructor(private readonly fixture: ManagersWorld) {
    this.managers = { request: (method, request) => fixture.callAsPeer(method, request) };
  }

  askServer(address: string): Promise<never> {
    return Promise.reject(new TrilogError("unavailable", `Cannot reach ${address}: it is a fake`));
  }

  readonly partitionRequest = (async (
    topic: string,
    coordinatorPartition: number,
    method: Method<unknown, Packable>,
    request: unknown,
    { deadlineMs, signal = new AbortController().signal }: RequestOptions,
  ) => {
    if (!this.fixture.state.topics.has(topic)) {
      throw new TrilogError(
        "no_such_topic",
        `Cannot use topic ${COORDINATOR_TOPIC}: there is none`,
        { subcode: "no_coordinator_topic" },
      );
    }
    // These partitions have no work groups, and so no dead letters.
    if (method.name === flushDeadLettersMethod.name) return { unsent: [] };
    const params = { raftGroupId: "home", epoch: 1, ...request as object };
    const travelled = unpack(pack(method.request.encode(params)));
    const decoded = groupRequestMethod.request.decode(travelled, method.name);
    const { method: name, request: packed, asker } = decoded;
    const call = callOnBehalfOf({ deadlineMs, signal } as Call, asker!, name);
    const response = await this.of(coordinatorPartition).keeper.handleRequest(name, packed, call);
    return unpack(pack(response));
  }) as CoordinatorAccess["partitionRequest"];

  of(number: number): CoordinatorPartition {
    return this.coordinatorPartitions.get(number) ?? this.elect(number);
  }

  /** Returns the groups in the coordinator partition of a group. */
  stateBeside(group: string) {
    return this.of(coordinatorPartitionOf(group)).machine.members;
  }

  /** Gives the coordinator partition of a group a new leader, which notices changes of its state. */
  failOver(group: string): void {
    this.elect(coordinatorPartitionOf(group));
  }

  /** Gives a coordinator partition a new leader. */
  elect(number: number): CoordinatorPartition {
    const { fixture } = this;
    const former = this.coordinatorPartitions.get(number);
    former?.keeper.stop();
    const machine = former?.machine ?? new GroupMachine();
    const term = (former?.term ?? 0) + 1;
    const coordinatorPartition: CoordinatorPartition = {
      machine,
      term,
      index: former?.index ?? 0,
      remainingEntries: Infinity,
      keeper: null!,
    };
    coordinatorPartition.keeper = new MembershipService({
      clock: fixture.clock,
      time: new ClusterTime(fixture.clock),
      logger: silentLogger,
      machine,
      coordinatorPartition: number,
      epoch: 1,
      level: () => HIGHEST_LEVEL,
      term,
      isOver: () => this.coordinatorPartitions.get(number) !== coordinatorPartition,
      logTimeMs: () => fixture.clock.wallMs() + fixture.logTimeAheadMs,
      barrier: () => Promise.resolve(),
      propose: async (command) => {
        this.longestCommand = Math.max(this.longestCommand, command.length);
        if (fixture.replicationMs > 0) await sleep(fixture.clock, fixture.replicationMs);
        if (coordinatorPartition.remainingEntries-- <= 0) {
          throw new TrilogError("outcome_unknown", "Cannot tell: test");
        }
        const { term } = this.coordinatorPartitions.get(number)!;
        const context = {
          index: ++coordinatorPartition.index,
          term,
          timeMs: fixture.clock.wallMs() + fixture.logTimeAheadMs,
          level: HIGHEST_LEVEL,
        };
        return { response: machine.apply(command, context) };
      },
      managers: this.managers,
      requireConsume: (call, topic) => fixture.gate.require(call, "consume", topic),
      mayConsume: (call, topic) => fixture.gate.allows(call, "consume", topic),
    });
    this.coordinatorPartitions.set(number, coordinatorPartition);
    return coordinatorPartition;
  }

  stop(): void {
    for (const { keeper } of this.coordinatorPartitions.values()) keeper.stop();
  }
}

/** Returns names of groups that share the coordinator partition of the group `g`. */
export function namesBesideG(count: number, prefix = "g"): string[] {
  const names: string[] = [];
  for (let at = 0; names.length < count; at += 1) {
    const name = `${prefix}${at}`;
    if (coordinatorPartitionOf(name) === coordinatorPartitionOf("g")) names.push(name);
  }
  return names;
}
