/** This module takes a wait from its call to its answer, or to the suspension of its job. */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/text/visible.ts";
import type { StepKind } from "../../protocol/jobs/job_steps.ts";
import type { ChildJob, ChildSource } from "./child_job.ts";
import { messageOf } from "./message_list.ts";
import { endedError, type OpenWait, type RunState } from "./run_state.ts";
import type { StepCall } from "./step_host.ts";
import { invalidCall } from "./step_names.ts";
import { type Call, never, NO_FIELDS, patiently, resultOf } from "./step_requests.ts";
import type { ChildOutcome, ChildrenOptions } from "./step_types.ts";
import * as waits from "./waits.ts";

type Children = readonly ChildSource<unknown>[];

export class WaitCalls {
  constructor(private readonly state: RunState) {}

  async wait(
    name: string,
    kind: StepKind,
    fieldsOf: () => waits.WaitFields,
    children?: Children,
  ): Promise<unknown> {
    const { state } = this;
    const isInStep = state.scopes.isCalledByStep;
    try {
      const ended = state.checked(() => this.claim(name, kind, isInStep));
      if (ended !== undefined) return await state.replay(ended);
      return await this.begin({ ...state.checked(fieldsOf), kind, name }, children);
    } catch (thrown) {
      // Only a step must unwind. A rejection that the handler does not await would end the process.
      if (!isInStep && state.hasHandlerEnded) return never();
      throw thrown;
    }
  }

  async children(
    name: string,
    children: readonly ChildJob[],
    options: ChildrenOptions,
  ): Promise<ChildOutcome[]> {
    const sources = waits.sourcesOf(children);
    const fieldsOf = () => waits.childrenFields(name, children, options, this.state.isWorkflow);
    const wait = () => this.wait(name, "children", fieldsOf, sources);
    const answer = await wait().catch((thrown) => {
      const code = thrown instanceof TrilogError && thrown.code;
      if (code !== "no_such_topic" && code !== "no_such_group") throw thrown;
      // Like `add`, the call creates a queue again if it has been deleted.
      for (const { reset } of sources) reset();
      return wait();
    });
    return await waits.childOutcomesOf(answer, sources);
  }

  private async messagesOfChildren(name: string, sources: Children) {
    const { state, state: { host } } = this;
    const messages = await Promise.all(sources.map(async (source) => {
      const { queue, encode, create, options } = source;
      const text = await encode();
      await patiently(host, () => (host.prepareChild ?? create)(source));
      return { ...state.checked(() => messageOf(host, queue, text, options)), childGroup: queue };
    }));
    waits.requireRoomForChildren(name, messages);
    for (const message of messages) state.trace?.create(message);
    return state.traced(messages);
  }

  private claim(name: string, kind: StepKind, isInStep: boolean) {
    const ended = this.state.names.claim("begin wait", name, kind);
    if (isInStep) {
      throw invalidCall("begin wait", name, "a step cannot wait. Move the wait out of the step");
    }
    const other = this.state.openWait;
    if (ended !== undefined || other === null || this.isAbandoned(other)) return ended;
    const reason = `the job is already in wait ${visible(other.name)}. Await one at a time`;
    throw invalidCall("begin wait", name, reason);
  }

  private async begin(call: Call, children?: Children): Promise<unknown> {
    const { state } = this;
    const wait = state.openWait = { name: call.name, race: null, followsFailure: false };
    try {
      const send = () => state.afterFailedSteps(() => this.sendWhenIdle(wait, call, children));
      if (children) return await state.afterRaces(send);
      // Any other wait has no effect, so it may leave behind a step that hangs.
      state.races.noteCall();
      return await send();
    } catch (thrown) {
      state.names.release(call.name);
      throw thrown;
    } finally {
      if (state.openWait === wait) state.openWait = state.sentWait = null;
    }
  }

  private async sendWhenIdle(wait: OpenWait, call: Call, children?: Children): Promise<unknown> {
    const { state } = this;
    const isMoot = () => state.hasHandlerEnded || state.openWait !== wait || this.isAbandoned(wait);
    void state.failed.store();
    const messages = children ? await this.messagesOfChildren(call.name, children) : [];
    for (let storing = null;; await storing) {
      if (isMoot()) return never();
      await state.idle();
      if (isMoot()) return never();
      if ((storing = state.failed.store()) === null) break;
    }
    state.requireAttempt();
    if (state.requested !== null) throw endedError();
    const request = { ...NO_FIELDS, ...call, messages };
    const sent = state.host.store(request);
    state.sentWait = sent.then(
      ({ status }) => status === "suspended",
      ignoreBecause("the wait's caller gets the error", false),
    );
    const response = await sent;
    state.isSuspended = response.status === "suspended";
    if (state.isSuspended && !state.isWorkflow) this.adviseSuspended(request);
    if (state.isSuspended) state.warnIfPathChanged();
    if (response.status === "stored") {
      state.host.job.ownLog.recordPassedWait();
      state.interruptions.noteResult();
    }
    return await resultOf(state.host, response);
  }

  private isAbandoned({ race, followsFailure }: OpenWait): boolean {
    return followsFailure && this.state.sentWait === null && race?.isAbandoned === true;
  }

  private adviseSuspended(wait: StepCall): void {
    const { advice, caughtSteps, onSuspended } = this.state;
    for (const step of caughtSteps) advice.suspendedAfterFailure(step);
    advice.suspendedIn(wait);
    onSuspended?.();
  }
}
