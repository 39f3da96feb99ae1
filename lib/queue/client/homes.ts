/** Where groups live, and the way there. */

import { utf8 } from "../../base/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { crc32c } from "../batch/crc32c.ts";
import { HOMES, HOMES_TOPIC, type Method, openHomesMethod } from "../protocol/mod.ts";
import type { PartitionRequest, PartitionRequests, RequestBounds } from "./access.ts";
import type { Managers } from "./managers.ts";

/** The partition of `HOMES_TOPIC` that has a group, for ever. */
export function homeOf(group: string): number {
  return crc32c(utf8(group)) % HOMES;
}

/** The same for a consumer of the HTTP API. */
export function homeOfConsumer(consumer: number): number {
  return consumer % HOMES;
}

export interface HomesAccess extends Pick<PartitionRequests, "partitionRequest"> {
  readonly managers: Pick<Managers, "request">;
}

/** The answer of the home of a group or of a transactional id, where homes are known to be there. */
export function askHomeOf<Request extends PartitionRequest, Answer>(
  access: Pick<HomesAccess, "partitionRequest">,
  name: string,
  method: Method<Request, Answer>,
  request: Omit<Request, keyof PartitionRequest>,
  deadlineMs: number,
): Promise<Answer> {
  return access.partitionRequest(HOMES_TOPIC, homeOf(name), method, request, { deadlineMs });
}

/**
 * The answer of a home. Homes are made when one is first asked, for a consumer of `topics`;
 * rejects with `unsupported_version` where the cluster cannot have any yet.
 */
export async function askHome<Request extends PartitionRequest, Answer>(
  access: HomesAccess,
  home: number,
  method: Method<Request, Answer>,
  request: Omit<Request, keyof PartitionRequest>,
  bounds: RequestBounds,
  topics: readonly string[] = [],
): Promise<Answer> {
  const send = () => access.partitionRequest(HOMES_TOPIC, home, method, request, bounds);
  try {
    return await send();
  } catch (thrown) {
    if (!isWithoutHomes(thrown)) throw thrown;
    await access.managers.request(openHomesMethod, { topics }, bounds.deadlineMs);
    return await send();
  }
}

/** Whether a request failed because no group has ever needed a home. */
export function isWithoutHomes(thrown: unknown): boolean {
  const { code, message } = toTrilogError(thrown);
  return code === "no_such_topic" && message.includes(HOMES_TOPIC);
}
