/** PURE. Both ends of a typed method: the caller's, and the server's. */

import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL, type Levelled, levelOf, notYet } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import { firstForm } from "./first_forms.ts";
import type { Method } from "./method.ts";

/** The part of an RPC client that makes calls. */
export interface Calls {
  call(
    address: string,
    method: string,
    params: Packable,
    options: { readonly deadlineMs: number; readonly judge?: ServerJudge },
  ): Promise<Packable>;
}

/** Throws where a server of this level does not know what is asked: it is not asked then. */
export type ServerJudge = (level: number) => void;

/** Refuses, by name, what an older server would call malformed. */
export function judgeFor<Request>(
  { name, later, request: codec }: Method<Request, unknown>,
  request: Request,
): ServerJudge {
  return (level) => {
    if (level >= HIGHEST_LEVEL) return;
    if (later !== undefined && later.since > level) throw notYet(later.act, "the server", level);
    codec.encode(request, level, (field) => {
      throw notYet(`ask for ${name} with ${field}`, "the server", level);
    });
  };
}

/** One call of a method; rejects after `deadlineMs`. */
export async function askMethod<Request, Answer>(
  caller: Calls,
  address: string,
  method: Method<Request, Answer>,
  request: Request,
  deadlineMs: number,
): Promise<Answer> {
  const { name } = method;
  const options = { deadlineMs, judge: judgeFor(method, request) };
  const answer = await caller.call(address, name, method.request.encode(request), options);
  return method.answer.decode(answer, name);
}

/** Which connections reach a method: those of peers only, or those of clients too. */
export type Reach = "peers" | "clients";

/** The part of an RPC server that takes handlers; `Call` describes one call. */
export interface Handlers<Call> {
  handle(
    name: string,
    handler: (params: Packable, call: Call) => Packable | Promise<Packable>,
    reach?: Reach,
  ): void;
}

/** What the caller of a method understands; undefined where nothing is known of it. */
function levelOfCaller(call: unknown): number | undefined {
  const caller = (call as { readonly caller?: Levelled } | undefined)?.caller;
  return caller && levelOf(caller);
}

/** Whether the caller's user was removed, or got another password, since the call began. */
export function hasLoginEnded(call: unknown): boolean {
  return (call as { readonly login?: { readonly isValid: boolean } } | undefined)?.login
    ?.isValid === false;
}

/** Throws if {@link hasLoginEnded}. The client's retry has to log in, which decides the outcome. */
export function requireLogin(call: unknown): void {
  if (!hasLoginEnded(call)) return;
  const message = "Cannot answer request: the user has changed, so the client has to log in again";
  throw new TrilogError("unavailable", message);
}

/**
 * Serves one method, and answers in the caller's own form. A method that answers at once costs no
 * promise.
 */
export function serve<Request, Answer, Call>(
  rpc: Handlers<Call>,
  method: Method<Request, Answer>,
  run: (request: Request, call: Call) => Answer | Promise<Answer>,
  reach: Reach = "clients",
): void {
  const handler = (params: Packable, call: Call) => {
    const first = firstForm(method.name, call);
    const request = first.request === undefined ? params : first.request(params);
    const answer = run(method.request.decode(request, method.name), call);
    const encode = (value: Answer) => {
      const packed = method.answer.encode(value, levelOfCaller(call));
      return first.answer === undefined ? packed : first.answer(packed);
    };
    if (!(answer instanceof Promise)) return encode(answer);
    return answer.then((value) => {
      // A read may have waited for long. A change is answered, because it was made.
      if (method.isRead) requireLogin(call);
      return encode(value);
    });
  };
  rpc.handle(method.name, handler, reach);
}
