/**
 * Registers a broker with the managers, then sends heartbeats until the process ends. A heartbeat
 * that brings no news is held back by the managers until there are new assignments, so that these
 * arrive at once; news goes out beside it.
 */

import { type Clock, sleep } from "../../base/clock.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, isNewer, THIRD_LEVEL } from "../../base/levels.ts";
import type { Logger } from "../../base/logger.ts";
import type { Managers } from "../client/managers.ts";
import { leadingFirst } from "../client/routing.ts";
import { HeartbeatLists } from "./heartbeat_lists.ts";
import {
  type Assignments,
  heartbeatBrokerMethod,
  type HeartbeatBrokerRequest,
  metadataMethod,
  type RegisterBrokerAnswer,
  registerBrokerMethod,
  type RegisterBrokerRequest,
} from "../protocol/mod.ts";

/** All that a heartbeat says of its broker. */
export type Heartbeat = Omit<HeartbeatBrokerRequest, "maxWaitMs" | "news">;

export interface ManagerLinkOptions {
  readonly managers: Managers;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registration: () => RegisterBrokerRequest;
  readonly heartbeat: () => Heartbeat;
  readonly onRegistered: (answer: RegisterBrokerAnswer) => void;
  readonly onAssignments: (assignments: Assignments) => void;
  /** The cluster's level, with every answer. */
  readonly onLevel: (level: number) => void;
  /** This broker is not wanted under its identity: it must end. */
  readonly onRefused: (error: TrilogError) => void;
}

/** Time for one round of attempts; then the request is built again. */
const ROUND_MS = 5_000;
/** Time that a manager may take beyond what it was allowed to hold an answer back. */
const GRACE_MS = 3_000;
const PAUSE_MS = 300;
/** A heartbeat answered sooner than this is followed by a pause. */
const SHORTEST_BEAT_MS = 50;
/** How often the list of managers is asked for: they may all be replaced one after the other. */
const MANAGERS_EVERY_MS = 1_000;

export class ManagerLink {
  private registered = false;
  /** The registration lacks the public address, because the cluster's level was too low for it. */
  private owesPublicAddress = false;
  private intervalMs = 1_000;
  private stopped = false;
  private newsUnderWay = false;
  private moreNews = false;
  private managersAskedMs = -Infinity;
  private lastFailure = "";
  /** Of the cluster, as the managers last said. */
  private level = FIRST_LEVEL;
  private readonly lists: HeartbeatLists;

  constructor(private readonly options: ManagerLinkOptions) {
    this.lists = new HeartbeatLists(options.clock.wallMs());
  }

  /** Runs until {@link stop}; never rejects. */
  async run(): Promise<void> {
    const { clock } = this.options;
    while (!this.stopped) {
      try {
        const canPublish = this.owesPublicAddress && this.level >= THIRD_LEVEL;
        if (!this.registered || canPublish) await this.register();
        const startMs = clock.monotonicMs();
        await this.heartbeat(this.intervalMs);
        this.lastFailure = "";
        if (clock.monotonicMs() - startMs < SHORTEST_BEAT_MS) await sleep(clock, SHORTEST_BEAT_MS);
        void this.refreshManagers();
      } catch (thrown) {
        this.failed(toTrilogError(thrown));
        await sleep(clock, PAUSE_MS);
      }
    }
  }

  stop(): void {
    this.stopped = true;
  }

  /** Reports to the managers now rather than with the next heartbeat. */
  reportNow(): void {
    if (!this.registered || this.stopped) return;
    if (this.newsUnderWay) {
      this.moreNews = true;
      return;
    }
    this.newsUnderWay = true;
    this.moreNews = false;
    this.heartbeat(0).catch((thrown) => {
      this.options.logger.debug("news not delivered", { reason: toTrilogError(thrown).message });
    }).finally(() => {
      this.newsUnderWay = false;
      if (this.moreNews) this.reportNow();
    });
  }

  private async register(): Promise<void> {
    const { onRegistered, logger } = this.options;
    const answer = await this.requestRegistration();
    if (this.stopped) return;
    this.intervalMs = answer.heartbeatIntervalMs;
    onRegistered(answer);
    this.registered = true;
    logger.info("registered", { cluster: answer.clusterId });
  }

  /** A cluster below level 3 stores no public address. The broker registers without it until then. */
  private async requestRegistration(): Promise<RegisterBrokerAnswer> {
    const { managers, registration, logger } = this.options;
    const request = registration();
    try {
      const answer = await managers.request(registerBrokerMethod, request, ROUND_MS);
      this.owesPublicAddress = false;
      return answer;
    } catch (thrown) {
      if (request.publicAddress === "" || !isNewer(thrown)) throw thrown;
    }
    if (!this.owesPublicAddress) {
      logger.warn(`other brokers announce this one's --public only from level ${THIRD_LEVEL} on`);
    }
    this.owesPublicAddress = true;
    return await managers.request(
      registerBrokerMethod,
      { ...request, publicAddress: "" },
      ROUND_MS,
    );
  }

  private async heartbeat(maxWaitMs: number): Promise<void> {
    const { managers, heartbeat: report, onAssignments } = this.options;
    const said = report();
    const lists = this.level < 2 ? { news: null } : this.lists.next(said);
    const request = { ...said, ...lists, maxWaitMs };
    // Managers keep half of the time for themselves.
    const attemptMs = maxWaitMs * 2 + GRACE_MS;
    const answer = await managers.request(heartbeatBrokerMethod, request, attemptMs, attemptMs);
    if (this.stopped) return;
    this.intervalMs = answer.intervalMs;
    this.level = answer.level;
    this.options.onLevel(answer.level);
    if (answer.resend) this.lists.startAnew();
    if (answer.assignments !== null) onAssignments(answer.assignments);
  }

  /** Managers may be replaced while this process runs; heartbeats do not wait for that list. */
  private async refreshManagers(): Promise<void> {
    const { clock, managers, logger } = this.options;
    if (clock.monotonicMs() - this.managersAskedMs < MANAGERS_EVERY_MS) return;
    this.managersAskedMs = clock.monotonicMs();
    try {
      const request = { topics: [], consistency: "stale" } as const;
      const metadata = await managers.request(metadataMethod, request, ROUND_MS);
      managers.update(leadingFirst(metadata.managers));
    } catch (thrown) {
      logger.debug("the managers are not known", { reason: toTrilogError(thrown).message });
    }
  }

  private failed(error: TrilogError): void {
    if (this.stopped) return;
    switch (error.code) {
      case "superseded":
      case "wrong_cluster":
      case "invalid_argument":
      case "unauthorized":
        this.options.onRefused(error);
        return;
      case "no_such_broker":
        this.registered = false;
    }
    if (error.code !== this.lastFailure) {
      this.options.logger.warn("no manager takes a heartbeat", { reason: error.message });
    }
    this.lastFailure = error.code;
  }
}
