/** One term as the leader of a home: what its coordinators work with. */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import { encodeCommand, type HomeCommand } from "./commands.ts";
import type { GroupMachine } from "./machine.ts";

export interface HomeLeadership {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly machine: GroupMachine;
  /** Number of the home. */
  readonly home: number;
  readonly term: number;
  /** Whether another term has begun. */
  readonly isOver: () => boolean;
  /** Stamp that an entry would get now. */
  readonly stampMs: () => number;
  /** Replicates a command; gives the machine's answer. */
  readonly propose: (command: Uint8Array) => Promise<{ answer: Packable }>;
}

/** The machine's answer to a command. In a later term: `not_leader`, with the text `deposed`. */
export async function replicate(
  { propose, term }: Pick<HomeLeadership, "propose" | "term">,
  command: HomeCommand,
  deposed: string,
): Promise<Packable> {
  const { answer } = await propose(encodeCommand(command, term));
  if (answer === false) throw new TrilogError("not_leader", deposed);
  return answer;
}

/** Whether a request failed because its topic was deleted. */
export function isOfDeletedTopic(thrown: unknown): boolean {
  const { code } = toTrilogError(thrown);
  return code === "no_such_topic" || code === "no_such_partition" || code === "topic_replaced";
}
