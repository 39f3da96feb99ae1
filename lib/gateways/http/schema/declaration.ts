/** PURE. This module defines the form in which the routes of the HTTP API are declared. */

import { type Field, type Fields, required, type Rules, type ValuesOf } from "./object_schema.ts";
import { name, text, topicName, whole } from "./schema.ts";
import type { Effect } from "../../../base/requests/effects.ts";

export interface Declaration {
  /** The name of the route's function in generated clients. */
  readonly operation: string;
  /** What the route does. */
  readonly does: string;
  readonly effect: Effect;
  /** The parameters in the path. */
  readonly path?: Fields;
  /** The request headers that the handler reads. They are described, but not validated. */
  readonly headers?: Fields;
  /** The parameters in the body or the query string. */
  readonly takes?: Fields;
  readonly rules?: Rules;
  /** The fields of a successful response in addition to `status`, or its type if it is not JSON. */
  readonly answers: Fields | MediaType;
  /** Marks a route whose successful response has the header `ETag`. */
  readonly hasEntityTag?: true;
  /** The meanings of the statuses that are particular to this route. */
  readonly statuses?: Readonly<Record<number, string>>;
  /** The fields of a failure in addition to `status`, `code` and `message`. */
  readonly failure?: Fields;
  /**
   * Marks a route whose existing clients rely on lenient parsing. It accepts numbers and flags as
   * strings, treats null as omitted, and ignores an unknown parameter if another lenient route
   * declares it. A lenient route that declares no parameters ignores every parameter, because
   * health probes and metrics scrapers add their own to the URL.
   */
  readonly isLenient?: true;
}

export type MediaType = "text/event-stream" | "text/plain" | "application/json";

/** The declarations of routes, keyed by method and path. */
export type Declarations = Readonly<Record<string, Declaration>>;

/** The validated parameters of a route. */
export type InputOf<D> =
  & (D extends { readonly path: infer F extends Fields } ? ValuesOf<F> : unknown)
  & (D extends { readonly takes: infer F extends Fields } ? ValuesOf<F> : unknown);

/** The maximum number of messages, jobs or outcomes in one request. */
export const MAX_BATCH = 100;

export function withAlias<F extends Field>(alias: string, field: F): F {
  return { ...field, alias };
}

export const topicField = required(topicName, "The name of the topic.");
export const groupField = required(name, "The name of the queue or work group.");
export const partitionField = required(whole, "The number of the partition, starting at 0.");
export const offsetField = required(whole, "The offset of the message in its partition.");
/** The response of a route that has nothing else to return. */
export const confirmation = { message: required(text, "A confirmation for people.") };
