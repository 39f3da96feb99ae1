/** The form of a row in the table of operations and permissions. */

import type { Right } from "../../../../lib/queue/protocol/mod.ts";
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
  /** The server refused for lack of a login or a permission, or left the protected data out. */
  readonly isDenied: boolean;
  /** What the server answered, for the message of a failed test. */
  readonly answer: string;
}

export interface Row {
  /** The name of the method, the route or the Kafka request. */
  readonly name: string;
  /** Tells rows of one operation apart, or explains the permission; the docs show it. */
  readonly note: string;
  readonly needs: Needs;
  /** Another permission for the same topic that is sufficient as well. */
  readonly alternative: Right | null;
  /** The answer leaves out what the user may not see, and there is no refusal. */
  readonly isFiltered: boolean;
  /** A user without grants must get an answer that contains this text. */
  readonly denial: string;
  /** Creates what the operation acts on, as `root`, and runs the operation as the user. */
  run(user: UserSession): Promise<Outcome>;
}

export interface RowOptions<Answer> {
  readonly note?: string;
  readonly alternative?: Right;
  /** For an answer that is filtered: whether it contains the protected data. */
  readonly shows?: (answer: Answer) => boolean;
}

/** A request, or a function that prepares the cluster and returns the request. */
export type Given<Request> = Request | ((user: UserSession) => Request | Promise<Request>);

export async function requestOf<Request>(given: Given<Request>, user: UserSession) {
  if (typeof given !== "function") return given;
  return await (given as (user: UserSession) => Request | Promise<Request>)(user);
}

/** Null if no grant is needed. */
export function grantIn(needs: Needs): { readonly right: Right; readonly topic: string } | null {
  const [right, topic] = needs.split(" ");
  return topic === undefined ? null : { right: right as Right, topic };
}

/** The parts of a row that follow from its permission, where refusals name the missing grant. */
export function rowFor(
  name: string,
  needs: Needs,
  { note = "", alternative, shows }: RowOptions<never>,
): Omit<Row, "run"> {
  const grant = grantIn(needs);
  const isFiltered = shows !== undefined;
  const topic = grant?.topic === "any" ? "any topic" : grant?.topic;
  const denial = grant === null || isFiltered ? "" : `has no right ${grant.right} for ${topic}`;
  return { name, note, needs, alternative: alternative ?? null, isFiltered, denial };
}
