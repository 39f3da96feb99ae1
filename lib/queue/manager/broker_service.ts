/** Registrations and heartbeats of brokers, answered by the leading manager. */

import { Changes } from "../../base/changes.ts";
import type { Timer } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type {
  HeartbeatBrokerAnswer,
  HeartbeatBrokerRequest,
  RegisterBrokerAnswer,
  RegisterBrokerRequest,
} from "../protocol/mod.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { foundedCluster, registerBroker, replaceBroker } from "../metadata/brokers.ts";
import { Heartbeats } from "../metadata/heartbeats.ts";
import type { ServiceContext } from "./leadership.ts";
import type { Liveness } from "./liveness.ts";
import { report } from "../metadata/reports.ts";
import { assignmentsView } from "../metadata/views.ts";

/** Partitions for each millisecond between two rounds of new assignments. */
const PARTITIONS_PER_MS = 10;
/** Partitions for each millisecond between two searches for news in the heartbeats. */
const SEARCHED_PER_MS = 100;

export interface BrokerServiceOptions extends ServiceContext {
  readonly liveness: Liveness;
}

export class BrokerService {
  readonly heartbeats = new Heartbeats();
  /** Heartbeats that wait for a new placement. */
  private readonly placements: Changes;
  private answering = false;
  private answeredMs = -Infinity;
  private reporting = false;
  private reportAgain = false;
  private searchedMs = -Infinity;
  private search: Timer | null = null;

  constructor(private readonly options: BrokerServiceOptions) {
    this.placements = new Changes(options.clock);
    options.machine.onPlacement(() => this.answerSoon());
    options.leadership.onChange(() => {
      this.heartbeats.reset();
      this.placements.release();
    });
  }

  /** Answers the heartbeats that wait. */
  stop(): void {
    this.search?.cancel();
    this.placements.release();
  }

  /**
   * Answers the heartbeats that wait for a placement. Each answer names all partitions of a broker:
   * in a large cluster a series of new topics goes out together, not one by one.
   */
  private answerSoon(): void {
    if (this.answering) return;
    const { clock, machine } = this.options;
    const pauseMs = machine.state.partitionCount / PARTITIONS_PER_MS;
    const waitMs = this.answeredMs + pauseMs - clock.monotonicMs();
    const answer = () => {
      this.answering = false;
      this.answeredMs = clock.monotonicMs();
      this.placements.release();
    };
    if (waitMs <= 0) return answer();
    this.answering = true;
    clock.after(waitMs, answer);
  }

  async register(request: RegisterBrokerRequest): Promise<RegisterBrokerAnswer> {
    const { machine, liveness, clock, leadership } = this.options;
    const act = `register broker ${request.id}`;
    leadership.require(act);
    const clusterId = foundedCluster(machine.state, act);
    if (request.clusterId !== null && request.clusterId !== clusterId) {
      throw new TrilogError(
        "wrong_cluster",
        `Cannot ${act}: it belongs to cluster ${request.clusterId} and this is ${clusterId}`,
      );
    }
    const { id, replicaId, address, rack, server, publicAddress } = request;
    const fields = { id, replicaId, address, rack, server, publicAddress };
    const silent = this.silentHolder(request, act);
    if (silent === null) await leadership.run(registerBroker, fields);
    else {
      // Where it is void the next heartbeat is refused, and the broker registers again.
      await leadership.run(replaceBroker, { ...fields, silent, term: leadership.term ?? 0 });
    }
    liveness.heard(replicaId, clock.monotonicMs());
    return { clusterId, heartbeatIntervalMs: liveness.settings.intervalMs };
  }

  async heartbeat(request: HeartbeatBrokerRequest, call: Call): Promise<HeartbeatBrokerAnswer> {
    const { machine, liveness, clock, leadership } = this.options;
    const { replicaId, assignmentVersion } = request;
    leadership.require("take heartbeat");
    this.refuseUnknown(replicaId);
    liveness.heard(replicaId, clock.monotonicMs());
    const { intervalMs } = liveness.settings;
    if (!this.heartbeats.heard(replicaId, request)) {
      return { intervalMs, assignments: null, level: leadership.level, resend: true };
    }
    this.reportNews();
    const nothingNew = () => machine.state.placementVersion <= assignmentVersion;
    // Half of the caller's time is left for the barrier.
    const waitMs = Math.min(request.maxWaitMs, call.deadlineMs / 2);
    if (nothingNew() && waitMs > 0) await this.placements.wait(() => true, waitMs);
    // Assignments hold tombstones: a deposed leader must not hand them out. Without any, a barrier
    // would only keep the managers' group from resting.
    if (!nothingNew()) await leadership.barrier(call);
    leadership.require("answer heartbeat");
    this.refuseUnknown(replicaId);
    return {
      intervalMs,
      assignments: nothingNew() ? null : assignmentsView(machine.state, replicaId),
      level: leadership.level,
      resend: false,
    };
  }

  /**
   * Replicates what heartbeats brought that is new; one report at a time. To find it, all partitions
   * are looked at: in a large cluster the heartbeats of many brokers are searched together.
   */
  reportNews(): void {
    if (this.reporting) {
      this.reportAgain = true;
      return;
    }
    if (this.search !== null) return;
    const { machine, clock, logger, leadership } = this.options;
    const nowMs = clock.monotonicMs();
    const pauseMs = Math.floor(machine.state.partitionCount / SEARCHED_PER_MS);
    if (nowMs < this.searchedMs + pauseMs) {
      this.search = clock.after(this.searchedMs + pauseMs - nowMs, () => {
        this.search = null;
        this.reportNews();
      });
      return;
    }
    this.searchedMs = nowMs;
    const due = this.heartbeats.due(machine.state, nowMs);
    if (due === null) return;
    this.reporting = true;
    this.reportAgain = false;
    leadership.run(report, due).then(() => this.reportAgain, (thrown) => {
      logger.debug("could not report", { reason: toTrilogError(thrown).message });
      // The next heartbeat or look at the cluster tries again.
      return false;
    }).then((again) => {
      this.reporting = false;
      if (again) this.reportNews();
    });
  }

  /**
   * The other identity that has a broker's name; null for none. Throws `unavailable` until that one has
   * been silent for long enough.
   */
  private silentHolder(request: RegisterBrokerRequest, act: string): string | null {
    const known = this.options.machine.state.brokers.get(request.id);
    if (known === undefined || known.replicaId === request.replicaId) return null;
    const sameAddress = known.address === request.address;
    if (sameAddress && !known.alive) return known.replicaId;
    const nowMs = this.options.clock.monotonicMs();
    const { liveness } = this.options;
    if (liveness.takeoverInMs(known.replicaId, sameAddress, nowMs) === 0) return known.replicaId;
    const isHeard = liveness.takeoverInMs(known.replicaId, true, nowMs) > 0;
    const state = isHeard
      ? "the broker of that name is still heard"
      : `another identity at ${known.address} has that name; it is replaced after ` +
        `${Math.round((liveness.settings.takeoverMs ?? limits.takeoverMs) / 1_000)} s of silence`;
    throw new TrilogError("unavailable", `Cannot ${act}: ${state}`);
  }

  private refuseUnknown(replicaId: string): void {
    const { state } = this.options.machine;
    if (state.brokerOf(replicaId) !== undefined) return;
    if (state.removed.has(replicaId)) {
      const reason = `identity ${replicaId} was removed from the cluster`;
      throw new TrilogError("superseded", `Cannot take heartbeat: ${reason}`);
    }
    const successor = state.sortedBrokers().find((broker) => broker.superseded.includes(replicaId));
    if (successor !== undefined) {
      const reason = `its identity was replaced by ${successor.replicaId}`;
      throw new TrilogError("superseded", `Cannot take heartbeat of ${successor.id}: ${reason}`);
    }
    throw new TrilogError("no_such_broker", "Cannot take heartbeat: the broker is not registered");
  }
}
