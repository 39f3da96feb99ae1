/** Creating or deleting a work group begins with one read, which reaches only its coordinator. */

import { toTrilogError } from "../../base/errors.ts";
import { type QueueKind, queueKindOf } from "../../protocol/jobs/queue_terms.ts";
import { describeWorkMethod, type WorkDescription } from "../../protocol/mod.ts";
import {
  callCoordinatorOf,
  type CoordinatorAccess,
  isCoordinatorTopicMissing,
} from "../connection/coordinators.ts";

const REQUEST_TIMEOUT_MS = 5_000;

export interface FoundWorkGroup extends WorkDescription {
  readonly name: string;
  readonly topics: readonly string[];
  readonly kind: QueueKind | null;
}

/** Returns null if the group does not exist. */
export async function findWorkGroup(
  client: Pick<CoordinatorAccess, "partitionRequest">,
  name: string,
): Promise<FoundWorkGroup | null> {
  try {
    const request = { group: name };
    const found = await callCoordinatorOf(
      client,
      name,
      describeWorkMethod,
      request,
      REQUEST_TIMEOUT_MS,
    );
    const topics = [...new Set(found.lanes.map(({ topic }) => topic))];
    return { ...found, name, topics, kind: queueKindOf(name, topics) };
  } catch (thrown) {
    const isMissing = toTrilogError(thrown).code === "no_such_group" ||
      isCoordinatorTopicMissing(thrown);
    if (isMissing) return null;
    throw thrown;
  }
}
