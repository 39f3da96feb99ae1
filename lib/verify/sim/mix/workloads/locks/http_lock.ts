/** This module holds a lock over HTTP, as the section "Locks" of docs/http-api.md#the-key-value-store describes. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import type { TrilogError } from "../../../../../base/errors.ts";
import type { Session } from "../../session.ts";
import type { HeldLock } from "./ledger.ts";

export class HttpLock implements HeldLock {
  readonly key: string;
  token = 0;
  private validUntilMs = 0;

  constructor(
    private readonly session: Session,
    readonly name: string,
    private readonly ttlMs: number,
  ) {
    this.key = `locks/${name}`;
  }

  get signal(): HeldLock["signal"] {
    return { aborted: this.session.clock.monotonicMs() >= this.validUntilMs };
  }

  /** Makes one attempt, which rejects with `revision_differs` if the lock is taken. */
  async acquire(): Promise<this> {
    this.token = await this.extend("PUT", { value: "host" }, { "if-none-match": "*" });
    return this;
  }

  /** Renews the lock if a sixth of its time to live has passed. */
  async renewIfDue(): Promise<void> {
    const leftMs = this.validUntilMs - this.session.clock.monotonicMs();
    if (leftMs <= 0 || leftMs > this.ttlMs / 3) return;
    await this.extend("PATCH", {}, this.ifHeld).catch(({ retryable }: TrilogError) => {
      if (!retryable) this.validUntilMs = 0;
    });
  }

  release(): Promise<boolean> {
    this.validUntilMs = 0;
    return this.session.http(`DELETE /kv/${this.key}`, undefined, { headers: this.ifHeld })
      .then(() => true, ignoreBecause("the lock expires instead", false));
  }

  private get ifHeld(): Record<string, string> {
    return { "if-match": `"${this.token}"` };
  }

  private async extend(method: string, fields: object, headers: Record<string, string>) {
    const { session, ttlMs } = this;
    const sentAtMs = session.clock.monotonicMs();
    const body = {
      ...fields,
      ttl_seconds: ttlMs / 1_000,
      request_id: session.client.newRequestId(),
    };
    const { revision } = await session
      .http<{ revision: number }>(`${method} /kv/${this.key}`, body, { headers });
    // A renewal that is answered too late does not revive the lock.
    if (this.token === 0 || !this.signal.aborted) this.validUntilMs = sentAtMs + ttlMs / 2;
    return revision;
  }
}
