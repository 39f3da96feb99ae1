/** Records what can be seen of the servers of a scenario, to show a failure in the lab's page. */

import { displayText } from "../../lib/base/bytes.ts";
import type { ApplyMessage, Peer } from "../../lib/consensus/embedded/mod.ts";
import { readableText } from "../../lib/tools/lab/engine/recording.ts";
import type {
  RecordedCall,
  RecordedCommand,
  RecordedEvent,
  RecordedLine,
  RecordedState,
  Recording,
} from "../../lib/tools/failure/recording.ts";

/** The newest of each are kept: a failure has its reasons shortly before it. */
const MOST = 6_000;
const MOST_PRINTED = 2_000;
const MOST_CHARACTERS = 300;

/** Where the program of a server was when it last used something that it was given. */
interface Use {
  readonly atMs: number;
  place: Error | null;
}

export class Recorder {
  private readonly states: RecordedState[] = [];
  private readonly applied: RecordedCommand[] = [];
  private readonly calls: RecordedCall[] = [];
  private readonly before = new Map<number, string>();
  private readonly lines: RecordedLine[] = [];
  /** By server: its last use, and that within the request that it got last. */
  private readonly uses = new Map<number, Use>();
  private readonly handling = new Map<number, Use>();
  /** By server and request, until the caller has its answer. */
  private readonly handled = new Map<string, Use>();
  private readonly places = new WeakMap<RecordedEvent, Error | null>();

  constructor(private readonly nowMs: () => number) {}

  /** A way to another server, with every call on it recorded; the answers come as they came. */
  watched(peer: Peer, from: number, to: number): Peer {
    if (from === to) return peer;
    return {
      call: (request) => {
        const sentMs = this.nowMs();
        const answer = peer.call(request);
        answer.then((bytes) => {
          const call = {
            from,
            to,
            sentMs,
            endedMs: this.nowMs(),
            request: readableText(request),
            answer: bytes === null ? null : readableText(bytes),
          };
          const key = `${to} ${call.request}`;
          this.places.set(call, this.handled.get(key)?.place ?? null);
          this.handled.delete(key);
          this.calls.push(call);
          if (this.calls.length > MOST) this.calls.shift();
        }, () => {
          // The caller has the rejection.
        });
        return answer;
      },
    };
  }

  /** The same thing for a server, which notes from where its methods are called. */
  used<T extends object>(thing: T, server: number): T {
    return new Proxy(thing, {
      get: (target, name) => {
        const part = Reflect.get(target, name);
        if (typeof part !== "function") return part;
        return (...words: unknown[]) => {
          const use = { atMs: this.nowMs(), place: new Error() };
          this.uses.set(server, use);
          const handling = this.handling.get(server);
          if (handling?.atMs === use.atMs) handling.place = use.place;
          return part.apply(target, words);
        };
      },
    });
  }

  handles(server: number, request: Uint8Array): void {
    const use = { atMs: this.nowMs(), place: null };
    this.handling.set(server, use);
    this.handled.set(`${server} ${readableText(request)}`, use);
  }

  printed(text: string): void {
    this.lines.push({ atMs: this.nowMs(), text: text.slice(0, MOST_CHARACTERS) });
    if (this.lines.length > MOST_PRINTED) this.lines.shift();
  }

  /** The calls that the program was in when it answered, applied or changed; null: none was seen. */
  stackAt(event: RecordedEvent): string | null {
    return this.places.get(event)?.stack ?? null;
  }

  started(server: number): void {
    this.applied.push({ atMs: this.nowMs(), server, index: 0, term: 0, text: "" });
  }

  took(server: number, message: ApplyMessage): void {
    const { index, term } = message;
    const text = message.kind === "snapshot"
      ? "snapshot"
      : displayText(message.command).slice(0, 60);
    const command = { atMs: this.nowMs(), server, index, term, text };
    this.applied.push(command);
    this.places.set(command, new Error());
  }

  /** The present state of a server; equal ones are recorded once. */
  saw(state: Omit<RecordedState, "atMs">): void {
    const text = JSON.stringify(state);
    if (this.before.get(state.server) === text) return;
    this.before.set(state.server, text);
    const seen = { atMs: this.nowMs(), ...state };
    this.states.push(seen);
    const use = this.uses.get(state.server);
    if (use?.atMs === seen.atMs) this.places.set(seen, use.place);
  }

  recording(title: string, failure: string): Recording {
    const { states, applied, calls, lines: printed } = this;
    // A server whose `getState` throws has started, and has no state.
    const started = new Set(applied.map(({ server }) => server));
    const servers = Math.max(0, ...started, ...this.before.keys()) + 1;
    return { title, failure, endMs: this.nowMs(), servers, states, applied, calls, printed };
  }
}
