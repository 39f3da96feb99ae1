/**
 * This module asks the groups of children for their present states. A parent stores only endings, so
 * it knows neither that a repairable child is dead, nor what has become of a child after its death.
 */

import { batched } from "../../../base/collections/batched.ts";
import { utf8Length } from "../../../base/encoding/bytes.ts";
import type { Client } from "../../../client/client.ts";
import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import {
  type ChildState,
  childStatesMethod,
  type Notice,
  type WireTimeline,
} from "../../../protocol/jobs/job_steps.ts";
import { type GroupJob, isRepairable } from "../../../protocol/jobs/parent_link.ts";
import { noticesForChildren } from "../children.ts";
import { errorOfChild } from "../endings.ts";
import { type JobRecord, stepNamed } from "../job_record.ts";
import { ownerOf, type StepState } from "../step_context.ts";
import type { JobServiceOptions } from "../../jobs/service/group_call.ts";

type Child = Pick<Notice, "link" | "child">;

/** It is below the timeout of the caller's attempt. */
const TIMEOUT_MS = 2_000;
/** These two bounds keep a request, its response and a page of a timeline within a frame. */
const CHILDREN_PER_REQUEST = 250;
const SHOWN_ERROR_BYTES = 200 * 1024;

export function serveChildStates(options: JobServiceOptions): void {
  options.handle(childStatesMethod, async (partition, { children }) => {
    await (await options.coordinatorOf(partition)).confirmLeadership();
    return { states: children.map((child) => stateOf(partition.machine, child)) };
  }, "peers");
}

function stateOf(machine: StepState, { link, child }: Child): ChildState {
  const { offset } = child;
  const owner = ownerOf(machine, child);
  if (owner && offset >= owner.table.next) return { state: "open", error: null };
  if (!owner || machine.records.get(owner.number, offset)?.link?.token !== link.token) {
    return { state: "finished", error: null };
  }
  const state = owner.table.at(offset)?.state;
  if (state !== "dead" && state !== "copied") return { state: "open", error: null };
  return { state: "dead", error: errorOfChild(machine, owner, offset) };
}

/** The result lacks the children whose groups have not responded. */
export async function readChildStates(
  client: Client,
  asked: readonly Child[],
): Promise<Map<Child, ChildState>> {
  const found = new Map<Child, ChildState>();
  const read = async ([group, own]: [string, Child[]]) => {
    for (const children of batched(own, () => 1, CHILDREN_PER_REQUEST)) {
      const { states } = await callCoordinatorOf(
        client,
        group,
        childStatesMethod,
        { children },
        TIMEOUT_MS,
      );
      states.forEach((state, at) => found.set(children[at], state));
    }
  };
  await Promise.allSettled([...Map.groupBy(asked, ({ child }) => child.group)].map(read));
  return found;
}

/** Adds the deaths of repairable children to a page of their parent's timeline. */
export async function withDeadChildren(
  client: Client,
  parent: GroupJob,
  record: JobRecord | undefined,
  page: WireTimeline,
): Promise<WireTimeline> {
  if (!record?.steps.some(isRepairable)) return page;
  let errorBytes = 0;
  const steps = await Promise.all(page.steps.map(async (step) => {
    const stored = step.children && stepNamed(record, step.name);
    if (!stored || !isRepairable(stored)) return step;
    const children = [...step.children!];
    const states = await readChildStates(client, noticesForChildren("check", parent, [stored]));
    for (const [{ link: { index } }, { state, error }] of states) {
      if (state !== "dead") continue;
      const isOmitted = (errorBytes += utf8Length(error ?? "")) > SHOWN_ERROR_BYTES;
      const ending = { state, value: null, error: isOmitted ? null : error, isOmitted };
      children[index] = { ...children[index], ending, awaitsRetry: true };
    }
    return { ...step, children };
  }));
  return { ...page, steps };
}
