/** This module defines a row in the table of operations and permissions. */

import type { Permission } from "../../../../lib/protocol/mod.ts";
import type { GrantText, UserSession } from "../secured_cluster.ts";

/**
 * What an operation needs:
 *
 * - `nothing`: not even a login
 * - `login`: any user, also one without grants
 * - `server`: the secret of the servers; even an administrator is refused
 * - a grant, such as `consume orders` or `admin *`; with `any` in place of the topic, a grant of that
 *   permission for any one topic
 */
export type Needs = "nothing" | "login" | "server" | GrantText;

export interface Outcome {
  /**
   * Whether the server refused for lack of a login or a permission, or omitted the protected data.
   */
  readonly isDenied: boolean;
  /** The server's response, for the message of a failed test. */
  readonly response: string;
}

export interface Row {
  /** The name of the method, the route or the Kafka request. */
  readonly name: string;
  /** A note for the docs, which distinguishes rows of one operation or explains the permission. */
  readonly note: string;
  readonly needs: Needs;
  /** Another permission for the same topic that is sufficient as well. */
  readonly alternative: Permission | null;
  /** Whether the server omits data that the user may not see, instead of refusing the request. */
  readonly isFiltered: boolean;
  /** The text that the response to a user without grants must contain. */
  readonly denial: string;
  /** Creates the required objects as `root`, and runs the operation as the user. */
  run(user: UserSession): Promise<Outcome>;
}

export interface RowOptions<Reply> {
  readonly note?: string;
  readonly alternative?: Permission;
  /** Returns whether a filtered response contains the protected data. */
  readonly shows?: (response: Reply) => boolean;
}

/** A request, or a function that prepares the cluster and returns the request. */
export type Given<Request> = Request | ((user: UserSession) => Request | Promise<Request>);

export async function requestOf<Request>(given: Given<Request>, user: UserSession) {
  if (typeof given !== "function") return given;
  return await (given as (user: UserSession) => Request | Promise<Request>)(user);
}

/** Returns the grant that an operation needs, or null if it needs none. */
export function grantIn(
  needs: Needs,
): { readonly right: Permission; readonly topic: string } | null {
  const [right, topic] = needs.split(" ");
  return topic === undefined ? null : { right: right as Permission, topic };
}

/**
 * Returns the parts of a row that follow from its permission, for protocols whose errors name the
 * missing grant.
 */
export function rowFor(
  name: string,
  needs: Needs,
  { note = "", alternative, shows }: RowOptions<never>,
): Omit<Row, "run"> {
  const grant = grantIn(needs);
  const isFiltered = shows !== undefined;
  const topic = grant?.topic === "any" ? "any topic" : grant?.topic;
  const isInspect = grant?.right === "inspect";
  const denial = grant === null || isFiltered
    ? ""
    : `lacks the ${isInspect ? "inspect or consume" : grant.right} permission for ${topic}`;
  if (isInspect) alternative = "consume";
  return { name, note, needs, alternative: alternative ?? null, isFiltered, denial };
}
