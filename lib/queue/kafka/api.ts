/** PURE. An api of Kafka's protocol: its number, its versions, its request and its response. */

import { type Fields, struct, type Type } from "./schema.ts";

export interface Api<Request extends Type<unknown, never>, Response extends Type<unknown, never>> {
  readonly key: number;
  /** The versions that are spoken, both included. */
  readonly versions: readonly [from: number, to: number];
  /**
   * The versions that clusters of the first level offer: a client sees the same at every broker.
   * Absent where the api came with the second level.
   */
  readonly atLevel1?: readonly [from: number, to: number];
  /** The first flexible version; absent where none of those spoken is. */
  readonly flexibleFrom?: number;
  readonly request: Request;
  readonly response: Response;
}

export type AnyApi = Api<Type<unknown, never>, Type<unknown, never>>;

type Struct<F extends Fields> = ReturnType<typeof struct<F>>;

export function api<Request extends Fields, Response extends Fields>(
  { request, response, ...rest }:
    & Omit<Api<never, never>, "request" | "response">
    & { readonly request: Request; readonly response: Response },
): Api<Struct<Request>, Struct<Response>> {
  return { ...rest, request: struct(request), response: struct(response) };
}
