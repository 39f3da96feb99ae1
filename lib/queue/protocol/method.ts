/** PURE. The form of an RPC method; see `mod.ts`. */

// By name: the declarations of the client's package cannot follow `import *`.
import {
  type Codec,
  type Decoded,
  name,
  preceded,
  record,
  token,
  whole,
} from "../../base/codec.ts";

export interface Method<Request, Answer> {
  readonly name: string;
  readonly request: Codec<Request>;
  readonly answer: Codec<Answer>;
  /** Left out: servers of all releases have it. */
  readonly later?: Later | undefined;
  /** It changes nothing: a request without an answer leaves nothing in doubt. */
  readonly isRead?: true;
  /** It may take the caller's own login or right away: a repeat is refused then, although it was done. */
  readonly changesUsers?: true;
}

/** The level that a method came with: servers below it are not asked. */
interface Later {
  readonly since: number;
  /** What it is for, such as `use work groups`. */
  readonly act: string;
}

/** Types of a method's request and answer. */
export type RequestOf<M> = M extends Method<infer Request, infer _Answer> ? Request : never;
export type AnswerOf<M> = M extends Method<infer _Request, infer Answer> ? Answer : never;

/** The fields of a record, in the order in which they travel; or the codec of a value. */
export type Form = Readonly<Record<string, Codec<unknown>>> | Codec<unknown>;
type ValueOf<F extends Form> = F extends Codec<infer Value> ? Value
  : { readonly [Field in keyof F]: Decoded<F[Field]> };

function codecOf<F extends Form>(form: F): Codec<ValueOf<F>> {
  const codec = typeof form.decode === "function" ? form : record(form as object);
  return codec as Codec<ValueOf<F>>;
}

/** Describes a method. */
export function method<Request extends Form, Answer extends Form>(
  methodName: string,
  request: Request,
  answer: Answer,
  later?: Later,
): Method<ValueOf<Request>, ValueOf<Answer>> {
  return { name: methodName, request: codecOf(request), answer: codecOf(answer), later };
}

/** Describes a method that changes nothing. */
export const readMethod: typeof method = (...form) => ({ ...method(...form), isRead: true });

/** A request with an id of the client's own making: random, 1 to 249 characters. */
export interface Identified {
  readonly requestId: string;
}

/**
 * A method whose request is stored as a command of the managers' state. The same request sent again,
 * to any manager, gets the first answer and changes nothing more.
 */
export interface CommandMethod<Fields, Answer> extends Method<Fields & Identified, Answer> {
  /** The request without its id, as it is stored: a field can only be added by `grown`. */
  readonly fields: Codec<Fields>;
}

export function commandMethod<Fields extends Form, Answer extends Form>(
  methodName: string,
  form: Fields,
  answer: Answer,
  later?: Later,
): CommandMethod<ValueOf<Fields>, ValueOf<Answer>> {
  const fields = codecOf(form);
  const request = preceded({ requestId: token }, fields as Codec<ValueOf<Fields> & object>);
  return { name: methodName, request, answer: codecOf(answer), later, fields };
}

export const changed = record({ version: whole });
/** The metadata version in which a change is visible: what most commands answer. */
export type Changed = Decoded<typeof changed>;

/** The first fields of every request to a partition: its Raft group, and the epoch of that. */
export const partitionFields = { groupId: token, epoch: whole } as const;

/** The first fields of a broker or manager: its name, its identity, and where others dial it. */
export const serverFields = { id: name, replicaId: token, address: token } as const;

/** The first fields of what a member of a consumer group asks for. */
export const memberFields = { group: name, member: token } as const;
