/**
 * This module logs the requests whose version a broker does not support. The protocol has no
 * response for them, so the client sees only a closed connection, and the log alone can say why.
 */

import type { Logger } from "../../base/logging/logger.ts";
import { visible } from "../../base/text/visible.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { RefusedRequest } from "./dispatcher.ts";
import { type ApiName, apis } from "./messages/mod.ts";

const LOG_INTERVAL_MS = 60_000;

export class RefusedVersionLog {
  /**
   * The time of the last warning for each request, of which all unknown ones count as one. The client
   * is no part of the key, because it can invent any number of ids before it has logged in.
   */
  private readonly loggedMs = new Map<ApiName | undefined, number>();

  constructor(private readonly logger: Logger, private readonly clock: Clock) {}

  write({ name, key, version, host, clientId }: RefusedRequest): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - (this.loggedMs.get(name) ?? -Infinity) < LOG_INTERVAL_MS) return;
    this.loggedMs.set(name, nowMs);
    this.logger.warn("disconnected a Kafka client, because its request is not supported", {
      request: name ?? `API ${key}`,
      version,
      supported: name === undefined ? "none" : apis[name].versions.join(" to "),
      from: host,
      clientId: visible(clientId ?? ""),
      advice: "see docs/reference/kafka.md#requests-and-tools",
    });
  }
}
