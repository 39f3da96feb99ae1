/**
 * This module streams the changes of the key-value store as server-sent events. The id of an event
 * is its revision, so a client that reconnects to any server receives every change once.
 *
 * A stream asks for further changes only when its client has accepted the previous ones. A slow
 * client therefore takes a bounded amount of memory, and falls behind until the store no longer has
 * its changes.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { type Clock, sleep } from "../../../base/time/clock.ts";
import { isTemporary, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import type { KeyValueStore } from "../../../client/store/kv_types.ts";
import { quotedKey } from "../../../client/store/kv_values.ts";
import { EVENT_STREAM_HEADERS as HEADERS } from "./event_stream.ts";
import type { Exchange } from "../exchange.ts";
import {
  failureEvent,
  type HttpResponse,
  requestError,
  unreadableRequestError,
} from "../message.ts";
import { changeFields } from "./store_fields.ts";

const LONG_POLL_MS = 10_000;
/** The interval at which an idle stream checks the client's permission. */
const CHECK_MS = 1_000;
/**
 * A long poll outlasts a client that disconnects. This limit keeps such polls from using up the calls
 * of the connection that all routes share.
 */
const MAX_POLLS = 2 * limits.httpConnections;

const RETRY_FIELD = "retry: 1000\n";

export interface Watch {
  readonly prefix: Uint8Array;
  /** The revision after which to start, unless the client resumes. The default is the current one. */
  readonly after: number | undefined;
  /** Throws if the client may not read the prefix. */
  readonly authorize: () => void;
}

/** The events of some changes, and the revision up to which they are complete. */
interface Chunk {
  readonly text: string;
  readonly revision: number;
}

export class StoreWatches {
  /** The polls in flight. The streams of one prefix soon have the same position, and share a poll. */
  private readonly polls = new Map<string, Promise<Chunk>>();

  constructor(private readonly kv: KeyValueStore, private readonly clock: Clock) {}

  async open(exchange: Exchange, watch: Watch): Promise<HttpResponse> {
    watch.authorize();
    const lastEventId = lastEventIdOf(exchange);
    try {
      const { after, first } = await this.start(exchange, watch.prefix, lastEventId ?? watch.after);
      const parts = this.parts(watch, first, exchange.signal());
      const head = { status: 200, headers: HEADERS, body: RETRY_FIELD + idField(after) };
      if (exchange.headers["trilog-long-poll"] !== "true") return { ...head, parts };
      return { ...head, body: head.body + await this.firstEvents(exchange, parts) };
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (lastEventId === undefined || !isTemporary(error)) throw error;
      // A browser never reconnects after a status other than 200.
      return { status: 200, headers: HEADERS, body: RETRY_FIELD + failureEvent(error) };
    }
  }

  /** Returns the start of a stream, up to its first change or failure. */
  private async firstEvents(exchange: Exchange, parts: AsyncIterable<string>): Promise<string> {
    const endMs = this.clock.monotonicMs() + LONG_POLL_MS;
    let text = "";
    for await (const part of parts) {
      text += part;
      const isOver = this.clock.monotonicMs() >= endMs || exchange.isServerStopping();
      if (isOver || part.includes("data: ")) break;
    }
    exchange.reauthorize();
    return text;
  }

  /** Reads the first changes before the response begins, so that a refusal gets its own status. */
  private async start({ remainingMs }: Exchange, prefix: Uint8Array, after: number | undefined) {
    const revision = await this.kv.revision({ timeoutMs: remainingMs() });
    if (after === undefined || after === revision) {
      return { after: revision, first: { text: "", revision } };
    }
    if (after < revision) return { after, first: await this.poll(prefix, after, 0, remainingMs()) };
    const reason = `the store is only at revision ${revision}, so revision ${after} belongs to ` +
      "another store. List the keys and watch again";
    throw new TrilogError("changes_forgotten", `Cannot watch ${quotedKey(prefix)}: ${reason}`);
  }

  /** Yields events until the client disconnects. After an error, it ends with a `failure` event. */
  private async *parts(
    { prefix, authorize }: Watch,
    first: Chunk,
    disconnected: AbortSignal,
  ): AsyncGenerator<string, void, void> {
    const { clock } = this;
    let next = Promise.resolve(first);
    let check = sleep(clock, CHECK_MS);
    try {
      while (!disconnected.aborted) {
        const chunk = await Promise.race([check, next]);
        authorize();
        yield chunk?.text ?? "";
        if (chunk === undefined) check = sleep(clock, CHECK_MS);
        else next = this.poll(prefix, chunk.revision, LONG_POLL_MS, limits.responseMs);
      }
    } catch (thrown) {
      yield failureEvent(toTrilogError(thrown));
    }
  }

  private poll(prefix: Uint8Array, after: number, waitMs: number, timeoutMs: number) {
    const name = `${after} ${waitMs} ${prefix.toBase64()}`;
    const running = this.polls.get(name);
    if (running !== undefined) return running;
    if (this.polls.size >= MAX_POLLS) {
      throw requestError("overloaded", "this server has too many watchers");
    }
    const poll = this.read(prefix, after, waitMs, timeoutMs).finally(() => this.polls.delete(name));
    poll.catch(ignoreBecause("its streams report it, if any still wait"));
    this.polls.set(name, poll);
    return poll;
  }

  private async read(prefix: Uint8Array, after: number, waitMs: number, timeoutMs: number) {
    const { changes, revision } = await this.kv.changes(prefix, { after, waitMs, timeoutMs });
    const events = changes.map((change) =>
      `data: ${JSON.stringify(changeFields(change))}\n${idField(change.revision)}`
    );
    // The id also advances past the changes to other keys. Otherwise the client of a quiet prefix
    // would resume at a revision that the store has long forgotten.
    if (revision > (changes.at(-1)?.revision ?? after)) events.push(idField(revision));
    return { text: events.join(""), revision };
  }
}

/** Returns the id field and the blank line that ends an event. */
function idField(revision: number): string {
  return `id: ${revision}\n\n`;
}

function lastEventIdOf({ headers }: Exchange): number | undefined {
  const id = String(headers["last-event-id"] ?? "");
  if (id === "") return undefined;
  if (/^\d{1,16}$/.test(id) && Number.isSafeInteger(Number(id))) return Number(id);
  throw unreadableRequestError("Last-Event-ID must be the id of an event, which is a revision");
}
