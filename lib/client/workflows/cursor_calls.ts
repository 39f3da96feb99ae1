/** This module saves and reads the cursors of one attempt. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { visible } from "../../base/text/visible.ts";
import { parsedJson } from "../jobs/job_json.ts";
import { requireKnownOptions } from "../options.ts";
import { MessageList, outgoingOf } from "./message_list.ts";
import type { Scope } from "./message_scopes.ts";
import { endedError, type RunState } from "./run_state.ts";
import { type EndedStep, invalidCall } from "./step_names.ts";
import { storable } from "./step_requests.ts";
import type { Destination, SaveOptions } from "./step_types.ts";

export class CursorCalls {
  /** The last save of each cursor. A save that is repeated could otherwise overwrite a later one. */
  private readonly lastSaves = new Map<string, Promise<void>>();
  /** The cursors that the handler has used outside steps, which a job with a version must not. */
  readonly outsideSteps = new Set<string>();
  /** The cursors that it has read before it replayed the step that precedes them in the record. */
  private readonly readBeforeStep = new Set<string>();

  constructor(private readonly state: RunState) {}

  async save(name: string, given: unknown, options: SaveOptions<Destination>): Promise<void> {
    const { state } = this;
    const stored = this.claim("save cursor", name);
    const list = state.checked(() => this.messagesOf(name, options));
    const value = storable(state.host, given, `cursor ${visible(name)}`);
    state.host.job.ownLog.endReplay();
    if (stored !== undefined) this.adviseOnRepeatedName(stored, value);
    const mayEndRun = state.setsFailureAside && !state.version.isStrict;
    const sender = this.senderOf(name, stored, value);
    const taken = sender?.take(sender.positionAfterRead(name));
    const store = () =>
      this.store(name, value, list, taken).catch((thrown) => {
        // The step may catch the error, and go on.
        if (taken !== undefined) sender!.addAll(taken);
        throw thrown;
      });
    // A replay repeats the saves that preceded a failed step.
    await state.afterRaces(stored === undefined ? () => state.afterReplay(store) : store);
    if (mayEndRun && state.host.job.isDraining) await state.releaseAt(name);
    if (state.host.job.isDraining) this.yieldStep();
  }

  /** A save that leaves its cursor as it is makes no later run skip a message, and so takes none. */
  private senderOf(name: string, stored: EndedStep | undefined, next: string | null): Scope | null {
    const { state } = this;
    const sender = state.checked(() => state.scopes.senderBeforeSave(name));
    return sender && stored && storable(state.host, stored.value, name) === next ? null : sender;
  }

  /** Ends the calling step and releases its job, or a long loop would outlast any grace period. */
  private yieldStep(): void {
    const { scopes, host: { job } } = this.state;
    if (scopes.caller.place !== "step") return;
    scopes.yieldStep(job.requeueOf("release", {}));
    throw endedError();
  }

  private claim(action: string, name: string): EndedStep | undefined {
    const { state, state: { scopes } } = this;
    if (scopes.caller.hasTimedOut) throw endedError();
    return state.checked(() => {
      const stored = state.names.claim(action, name, "cursor");
      // A caller whose place is unknown counts as inside if any step is running.
      if (scopes.hasRunningSteps && scopes.caller.place !== "handler") return stored;
      this.outsideSteps.add(name);
      if (!state.version.isStrict) return stored;
      const reason = "outside a step, a cursor could make a replay skip stored steps. Move its " +
        "loop into one step, or pass the position to job.restart";
      throw invalidCall(action, name, reason);
    });
  }

  /** A cursor skips the earlier rounds of its loop, so no run sees that they have used the same name. */
  private adviseOnRepeatedName({ name, position, value }: EndedStep, next: string | null): void {
    const { names: { lastReplayed: step }, advice } = this.state;
    if (step?.kind !== "step" || step.position !== position - 1 || this.lastSaves.has(name)) return;
    if (!this.outsideSteps.has(name) || !this.readBeforeStep.has(name)) return;
    if (storable(this.state.host, value, name) !== next) advice.replayedBeforeSave(step.name, name);
  }

  saved(name: string): unknown {
    const { state } = this;
    const cursor = this.claim("read cursor", name);
    if (this.outsideSteps.has(name)) state.sent.reach(name);
    state.scopes.noteRead(name);
    if (cursor === undefined) return undefined;
    state.host.job.ownLog.recordStoredCursor();
    // A stored cursor lets an unchanged handler resume behind any step.
    state.uncalled.excuseAll();
    if (state.names.lastReplayed?.position !== cursor.position - 1) this.readBeforeStep.add(name);
    // A loop may change the value in place, and its next save must still differ from the stored one.
    return parsedJson(storable(state.host, cursor.value, name), state.host.values);
  }

  private store(
    name: string,
    value: string | null,
    given: MessageList,
    taken?: MessageList,
  ): Promise<void> {
    const { state } = this;
    const previous = this.lastSaves.get(name);
    const saved = state.start(name, { race: null }, async () => {
      const list = new MessageList();
      if (taken !== undefined) list.addAll(taken);
      list.addAll(given);
      await previous;
      const call = { ...state.saveOf(name, value), sendsWithSave: list.messages.length > 0 };
      state.names.setCursor(name, await state.store(call, list));
    });
    this.lastSaves.set(name, saved.catch(ignoreBecause("the caller of the save gets the error")));
    return saved;
  }

  private messagesOf(name: string, options: SaveOptions<Destination>): MessageList {
    requireKnownOptions(options, ["messages"]);
    const { messages = [] } = options;
    if (!Array.isArray(messages) || messages.some((one) => one?.topic === undefined)) {
      const reason = "its messages are not a list such as [{ topic, value }]";
      throw invalidCall("save cursor", name, reason);
    }
    const list = new MessageList();
    for (const { topic, value, ...own } of messages) {
      list.add(outgoingOf(this.state.host, topic, value, own));
    }
    for (const message of list.messages) this.state.trace?.create(message);
    return list;
  }
}
