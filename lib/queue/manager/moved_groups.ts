/**
 * Groups at the managers. Up to level 1 these coordinate them; from then on the groups' homes do, which
 * take over what is here, and managers pass on what they are asked: clients of earlier releases do so for
 * ever.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { nameOf } from "../access/access.ts";
import { askerOf } from "../access/delegation.ts";
import { askHomes } from "../client/group_requests.ts";
import { homeOf, type HomesAccess } from "../client/homes.ts";
import type { GroupContext, GroupLeadership, ServeGroups } from "../members/context.ts";
import type { AnyCommand } from "../metadata/command.ts";
import { deleteGroup } from "../metadata/group_removal.ts";
import { GENERATIONS, reserveGeneration } from "../metadata/groups.ts";
import { encodeForEntry, forgetGroups } from "../metadata/moved_groups.ts";
import { type MetadataState, sortedValues } from "../metadata/state.ts";
import {
  deleteGroupMethod,
  type GroupAssignment,
  groupHeartbeatMethod,
  type GroupHeartbeatRequest,
  HOMES_SINCE,
  HOMES_TOPIC,
  type KeptGroups,
  keptGroupsMethod,
  type Method,
  reserveGenerationMethod,
  takenGroupsMethod,
} from "../protocol/mod.ts";
import { serve } from "../protocol/calls.ts";
import type { GatedContext } from "./gate.ts";
import { MARGIN_MS } from "./leadership.ts";

export interface MovedGroupsOptions extends GatedContext {
  /** The way to the homes. */
  readonly homes: HomesAccess | null;
  readonly groupRetentionMs: number;
}

/** What a home gets at once of the groups that it takes over; one may have a mebibyte. */
const PORTION_BYTES = 256 * 1024;
/** Groups that are forgotten in one command. */
const FORGOTTEN_AT_ONCE = 1_000;

/** Commands that are noted in the audit log, by the names of their methods. */
const audited: ReadonlyMap<string, AnyCommand> = new Map<string, AnyCommand>([
  [deleteGroupMethod.name, deleteGroup],
  [reserveGenerationMethod.name, reserveGeneration],
]);

export class MovedGroups {
  constructor(private readonly options: MovedGroupsOptions) {
    const { rpc, groupRetentionMs: retentionMs } = options;
    serve(rpc, keptGroupsMethod, ({ home, after }) => this.kept(home, after), "peers");
    serve(rpc, takenGroupsMethod, async ({ home }) => {
      await this.forget(home);
      return { retentionMs };
    }, "peers");
  }

  /** What the coordinators of groups work with here. */
  newContext(): GroupContext {
    const { machine, clock, logger } = this.options;
    return {
      machine,
      clock,
      logger,
      leadership: this.newLeadership(),
      serve: this.serve,
      canBeHeard: () => true,
      learn: () => Promise.resolve(),
    };
  }

  /** Whether homes coordinate groups, as far as this manager knows. */
  private get areMoved(): boolean {
    return this.options.leadership.level >= HOMES_SINCE;
  }

  /** Whether homes may have taken groups over: what a request finds here after a wait says nothing. */
  private get mayBeForgotten(): boolean {
    return this.areMoved && this.options.machine.state.topics.has(HOMES_TOPIC);
  }

  /** That of this manager, which has no duties for groups once they have moved. */
  private newLeadership(): GroupLeadership {
    const { leadership } = this.options;
    const termOf = () => this.areMoved ? null : leadership.term;
    return {
      get term() {
        return termOf();
      },
      onChange: (listener) => leadership.onChange(listener),
      require: (act) => {
        leadership.require(act);
        if (!this.mayBeForgotten) return;
        throw new TrilogError("unavailable", `Cannot ${act}: homes coordinate groups from now on`);
      },
      run: (...given) => leadership.run(...given),
      barrier: (...given) => leadership.barrier(...given),
      rightsKnown: (call) => leadership.rightsKnown(call),
      stampMs: () => leadership.stampMs(),
    };
  }

  private readonly serve: ServeGroups = (method, run, reach) => {
    serve(this.options.rpc, method, (request, call: Call) => {
      if (this.areMoved) return this.answerMoved(method, run, request, call);
      const answer = run(request, call);
      if (!method.isRead) return answer;
      // What was read here may be older than what a home has by now.
      const unlessMoved = () =>
        this.areMoved ? this.answerMoved(method, run, request, call) : answer;
      return answer.then(unlessMoved, unlessMoved);
    }, reach);
  };

  /** Not an async function: it would keep the request while the answer is held back. */
  private answerMoved<Request, Answer>(
    method: Method<Request, Answer>,
    run: (request: Request, call: Call) => Promise<Answer>,
    request: Request,
    call: Call,
  ): Promise<Answer> {
    const { machine, leadership } = this.options;
    // Members live on though the managers have no majority.
    const mayPass = !audited.has(method.name) &&
      (!method.isRead || machine.state.topics.has(HOMES_TOPIC));
    if (mayPass) return this.passOn(method, request, call);
    return leadership.barrier()
      .then(() => this.isKnownHere(method, request))
      .then((isKnown) => isKnown ? run(request, call) : this.passOn(method, request, call));
  }

  /** Whether this manager has the answer: nothing has changed since the level rose, or it was given before. */
  private isKnownHere<Request>({ name, isRead }: Method<Request, unknown>, request: Request) {
    const { topics, requests } = this.options.machine.state;
    if (isRead === true) return !topics.has(HOMES_TOPIC);
    const { requestId } = request as { readonly requestId?: string };
    return requests.get(requestId ?? "")?.command === audited.get(name)!.name;
  }

  private passOn<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
    call: Call,
  ): Promise<Answer> {
    const { homes, gate } = this.options;
    if (homes === null) {
      const state = "this manager does not know the way to its home";
      throw new TrilogError("unavailable", `Cannot ask for group: ${state}`);
    }
    const { principal, from } = call;
    const note = this.noteOf(method, request, call);
    const ask = (part: Request) => {
      const bounds = { deadlineMs: Math.max(1, call.deadlineMs - MARGIN_MS), signal: call.signal };
      return askHomes(homes, method, part, bounds, askerOf(principal, from));
    };
    return inParts(method, request, ask).then(async (answer) => {
      await note?.("done");
      return answer;
    }, async (thrown) => {
      const { code, retryable } = toTrilogError(thrown);
      const isDenied = code === "not_authorized" || code === "unauthorized";
      if (isDenied) gate.refused({ who: nameOf(principal), from, act: method.name, outcome: code });
      else if (!retryable) await note?.(code);
      throw thrown;
    });
  }

  /**
   * Notes the outcome of an administrative act in the audit log, once: who asks again, as no answer came,
   * gets the first one. Null for other requests.
   */
  private noteOf<Request>(
    { name }: Method<Request, unknown>,
    request: Request,
    call: Call,
  ): ((outcome: string) => Promise<unknown>) | null {
    const { leadership, machine } = this.options;
    const act = call.principal.kind === "peer"
      ? null
      : audited.get(name)?.audit?.(request, machine.state as MetadataState) ?? null;
    if (act === null) return null;
    const { requestId } = request as { readonly requestId: string };
    return (outcome) => leadership.note(call, act, outcome, `noted-${requestId}`);
  }

  private async kept(home: number, after: string): Promise<KeptGroups> {
    await this.requireMoved();
    const { groups, kafkaGroups, counters } = this.options.machine.state;
    const generation = counters.get(GENERATIONS) ?? 1;
    const portion: Uint8Array[] = [];
    let last: string | null = null;
    let bytes = 0;
    for (const group of sortedValues(groups)) {
      if (group.name <= after || homeOf(group.name) !== home) continue;
      const packed = encodeForEntry(group, kafkaGroups.get(group.name) ?? null);
      bytes += packed.length;
      if (last !== null && bytes > PORTION_BYTES) return { generation, groups: portion, last };
      portion.push(packed);
      last = group.name;
    }
    return { generation, groups: portion, last: null };
  }

  /** Not before the level's entry is committed: others may still be before it. */
  private async requireMoved(): Promise<void> {
    await this.options.leadership.barrier();
    if (this.areMoved) return;
    const state = "the cluster does not have the level for that";
    throw new TrilogError("unavailable", `Cannot hand over groups: ${state}`);
  }

  private async forget(home: number): Promise<void> {
    await this.requireMoved();
    const { leadership, machine } = this.options;
    const names = [...machine.state.groups.keys()].filter((name) => homeOf(name) === home);
    for (let at = 0; at < names.length; at += FORGOTTEN_AT_ONCE) {
      await leadership.run(forgetGroups, { groups: names.slice(at, at + FORGOTTEN_AT_ONCE) });
    }
  }
}

/**
 * A heartbeat may name thousands of partitions that the member has released: they are not kept while its
 * answer is held back.
 */
function inParts<Request, Answer>(
  { name }: Method<Request, Answer>,
  request: Request,
  ask: (part: Request) => Promise<Answer>,
): Promise<Answer> {
  const beat = request as unknown as GroupHeartbeatRequest;
  if (name !== groupHeartbeatMethod.name || beat.released.length === 0) return ask(request);
  const held = { ...beat, released: [] };
  // Each counts once, however often the member names it.
  const distinct = new Map(beat.released.map((one) => [`${one.groupId} ${one.generation}`, one]));
  const released = [...distinct.values()].slice(0, limits.groupPartitions);
  return ask({ ...beat, released, maxWaitMs: 0 } as Request).then((answer) => {
    const isNews = (answer as unknown as GroupAssignment).generation !== held.generation;
    return isNews || held.maxWaitMs === 0 ? answer : ask(held as unknown as Request);
  });
}
