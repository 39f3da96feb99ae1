/** This module provides the command language of the key-value store and its client. */

import { unlessAborted } from "../../base/async/abort.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { Attempts } from "../../consensus/node/attempts.ts";
import { type Backend, RemoteBackend } from "../../consensus/node/backends.ts";
import { listAtOneRevision } from "../../client/store/kv_listing.ts";
import type { StoreQuery } from "../../protocol/store_format.ts";
import { AppClient, type AppClientOptions, type Outcome } from "../replicated_app/client.ts";
import { Language } from "../replicated_app/language.ts";
import { AppRepl } from "../replicated_app/repl.ts";
import { kvApp, type KvResponse, type Request } from "./application.ts";
import type { WatchedChange } from "./commands/watch.ts";
import { WATCH_METHOD, watchCodec } from "./watch_service.ts";

export const language = new Language(kvApp, false);
/** The variant of the language in which keys and values are written in base64. */
export const base64Language = new Language(kvApp, true);

export type KvOutcome = Outcome<typeof kvApp>;

/** A transport to the store. */
export interface KvBackend extends Backend {
  /**
   * Waits up to about `timeoutMs` for changes after a revision, and returns the state machine's
   * response.
   */
  watch(prefix: Uint8Array, after: number, timeoutMs: number): Promise<Packable>;
}

/** A backend that reaches the store through a connection to one of several nodes. */
export class KvRemoteBackend extends RemoteBackend implements KvBackend {
  async watch(prefix: Uint8Array, after: number, timeoutMs: number): Promise<Packable> {
    const deadlineMs = this.remoteTimeoutMs(timeoutMs);
    const params = watchCodec.encode({ prefix, after, deadlineMs });
    return await this.call(WATCH_METHOD, params, deadlineMs, (response) => response);
  }
}

export type KvClientOptions = AppClientOptions<KvBackend>;

type ListRequest = Extract<Request, { op: "list" }>;
type WatchRequest = Extract<Request, { op: "watch" }>;

const MIN_POLL_MS = 2_000;

export class KvClient extends AppClient<typeof kvApp, KvBackend> {
  constructor(options: KvClientOptions) {
    super(language, options);
  }

  /**
   * Passes changes to `onChange` as they happen, until `onChange` returns false or `signal` aborts.
   * The watch fails if no node responds at the start, or if changes were missed. Once the watch has
   * started, it waits indefinitely for a node, and calls `onOutage` with the reason when none
   * responds, and with null when one does again.
   */
  async watch(
    request: WatchRequest,
    onChange: (change: WatchedChange) => Promise<boolean>,
    signal: AbortSignal,
    onOutage: (reason: string | null) => void = () => {},
  ): Promise<KvOutcome> {
    const done = { ok: true, request, answer: { kind: "done" } } as const;
    let lastRevision = request.after;
    let isInOutage = false;
    while (!signal.aborted) {
      const attempts = lastRevision === null ? this.newAttempts() : this.pollAttempts();
      const response = lastRevision === null
        ? await this.query({ op: "revision" }, attempts)
        : await this.changesAfter(request.prefix, lastRevision, attempts);
      if (response === null) {
        if (lastRevision === null || attempts.error?.retryable === false) {
          return this.failedWithoutEffect(request, attempts);
        }
        if (!isInOutage) onOutage(String(attempts.reason));
        isInOutage = true;
        continue;
      }
      if (isInOutage) onOutage(null);
      isInOutage = false;
      if (response.kind === "revision") lastRevision = response.revision;
      else if (response.kind === "changes") {
        lastRevision = response.upTo;
        for (const change of response.changes) {
          if (!await onChange(change)) return done;
        }
      } else return this.toOutcome(request, response);
    }
    return done;
  }

  /** A slow start of the process shortens the client's timeout, which may leave no time for a poll. */
  private pollAttempts(): Attempts {
    const { clock } = this.options;
    return new Attempts(clock, clock.monotonicMs() + Math.max(this.timeoutMs, MIN_POLL_MS));
  }

  /** Lists keys as of one revision, however many pages they fill. */
  protected override async queryPages(
    request: ListRequest,
    attempts: Attempts,
  ): Promise<KvResponse | null> {
    const { clock } = this.options;
    const source = {
      clock,
      endMs: clock.monotonicMs() + this.timeoutMs,
      query: async (query: StoreQuery) => {
        const response = await this.query(query, attempts);
        if (response !== null) return response;
        throw attempts.error ?? new TrilogError("unavailable", `Cannot list: ${attempts.reason}`);
      },
    };
    const range = { prefix: request.prefix, after: EMPTY_BYTES, limit: Number.MAX_SAFE_INTEGER };
    try {
      const response = await listAtOneRevision(source, range);
      return response.kind === "page"
        ? { kind: "entries", items: response.items, more: false }
        : response;
    } catch (thrown) {
      attempts.error = toTrilogError(thrown);
      return null;
    }
  }

  private async changesAfter(
    prefix: Uint8Array,
    after: number,
    attempts: Attempts,
  ): Promise<KvResponse | null> {
    const response = await attempts.run((timeoutMs) =>
      this.backend.watch(prefix, after, timeoutMs)
    );
    return response === null ? null : kvApp.decodeResponse(response);
  }
}

export interface KvReplOptions {
  readonly client: KvClient;
  /** Whether keys and values are in base64, in both input and output. */
  readonly base64: boolean;
  /** If it is given, it replaces the value of a write. */
  readonly value?: Uint8Array | undefined;
  /** Prints one change during a watch. */
  readonly show: (change: WatchedChange) => Promise<void> | void;
  /** Prints a line about an outage during a watch. */
  readonly warn?: (line: string) => void;
  /** Aborting this signal ends a watch. */
  readonly signal: AbortSignal;
}

/** Returns the REPL for the store's commands. */
export function kvRepl(
  { client, base64, value, show, warn, signal }: KvReplOptions,
): AppRepl<typeof kvApp, boolean> {
  return new AppRepl(base64 ? base64Language : language, async (request) => {
    if (value !== undefined && (request.op === "set" || request.op === "cas")) {
      return await client.run({ ...request, value });
    }
    if (request.op !== "watch") return await client.run(request);
    let remaining = request.max ?? Infinity;
    const done = { ok: true, request, answer: { kind: "done" } } as const;
    if (remaining === 0) return done;
    const onOutage = (reason: string | null) =>
      warn?.(reason === null ? "the watch continues" : `${reason}; the watch keeps trying`);
    const watched = client.watch(
      request,
      async (change) => {
        await show(change);
        remaining -= 1;
        return remaining > 0;
      },
      signal,
      onOutage,
    );
    return await unlessAborted(watched, signal) ?? done;
  });
}
