/** This module provides an SQS service whose actions only record their calls. */

import type { Clock } from "../../../lib/base/time/clock.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { clusterKeys } from "../../../lib/consensus/net/handshake/keys.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import type { Client } from "../../../lib/client/client.ts";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import type { ActionContext, Actions } from "../../../lib/gateways/sqs/action.ts";
import { SqsService, type SqsServiceOptions } from "../../../lib/gateways/sqs/service.ts";
import { SHAPES } from "../../../lib/gateways/sqs/shapes.ts";
import { outcomeOf } from "./requests.ts";
import { StallMonitor } from "../../../lib/base/requests/stall_monitor.ts";

export const PEER_KEY = clusterKeys("cluster-token").peer;

export class WireFixture {
  readonly access = new Access(true);
  readonly service: SqsService;
  readonly calls: { action: string; input: unknown; context: ActionContext }[] = [];
  readonly counted: string[] = [];
  readonly timers = new Set<{ delayMs: number; run: () => void }>();
  nowMs = Date.UTC(2026, 11, 27, 5, 20);
  /** Computes the output of every action. */
  answer: (context: ActionContext) => unknown = () => ({});

  constructor(more: Partial<SqsServiceOptions> = {}) {
    const clock: Clock = {
      monotonicMs: () => 0,
      wallMs: () => this.nowMs,
      nextTurn: (run) => queueMicrotask(run),
      after: (delayMs, run) => {
        const timer = { delayMs, run };
        this.timers.add(timer);
        return { cancel: () => void this.timers.delete(timer) };
      },
    };
    const recorder = (action: string) => async (input: unknown, context: ActionContext) => {
      this.calls.push({ action, input: structuredClone(input), context });
      return await this.answer(context);
    };
    this.service = new SqsService({
      actions: Object.fromEntries(
        Object.keys(SHAPES).map((name) => [name, recorder(name)]),
      ) as unknown as Actions,
      client: { newRequestId: () => "id" } as Client,
      managers: { request: () => Promise.reject(new Error("no test asks the managers")) },
      access: this.access,
      clock,
      stalls: new StallMonitor(clock),
      clientToken: "",
      peerKey: () => PEER_KEY,
      logger: silentLogger,
      address: "10.0.0.1:9001",
      hostNames: new Set(),
      count: (route, status) => this.counted.push(`${route} ${status}`),
      ...more,
    });
  }

  get lastCall(): WireFixture["calls"][number] {
    return this.calls.at(-1)!;
  }

  async outcome(request: HttpRequest): Promise<string> {
    return outcomeOf(await this.service.handle(request));
  }
}
