/** This module saves and reads the cursors of one attempt. */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { visible } from "../../../base/text/visible.ts";
import { requireKnownOptions } from "../options.ts";
import { MessageList, outgoingOf } from "./message_list.ts";
import type { RunState } from "./run_state.ts";
import { invalidCall } from "./step_names.ts";
import { storable } from "./step_requests.ts";
import type { Destination, SaveOptions } from "./step_types.ts";

export class CursorCalls {
  /** The last save of each cursor. A save that is repeated could otherwise overwrite a later one. */
  private readonly lastSaves = new Map<string, Promise<void>>();

  constructor(private readonly state: RunState) {}

  async save(name: string, given: unknown, options: SaveOptions<Destination>): Promise<void> {
    const { state } = this;
    const stored = state.checked(() => state.names.claim("save cursor", name, "cursor"));
    const list = state.checked(() => this.messagesOf(name, options));
    const value = storable(state.host, given, `cursor ${visible(name)}`);
    state.host.job.ownLog.endReplay();
    const mayEndRun = state.setsFailureAside;
    const store = () => this.store(name, value, list);
    // A replay repeats the saves that preceded a failed step.
    await state.afterRaces(stored === undefined ? () => state.afterFailedSteps(store) : store);
    if (mayEndRun && state.host.job.isDraining) await state.releaseAt(name);
  }

  saved(name: string): unknown {
    const { state } = this;
    state.scopes.noteCursorRead();
    const cursor = state.checked(() => state.names.claim("read cursor", name, "cursor"));
    if (cursor === undefined) return undefined;
    state.host.job.ownLog.recordStoredCursor();
    state.uncalled.noteCursorRead();
    return cursor.value;
  }

  private store(name: string, value: string | null, list: MessageList): Promise<void> {
    const { state } = this;
    const previous = this.lastSaves.get(name);
    const saved = state.start(name, { race: null }, async () => {
      state.scopes.noteSave();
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
