/**
 * PURE. This module defines how an API of the Kafka protocol is declared: its key, its versions,
 * and the schemas of its request and response.
 */

import { type Fields, struct, type Type } from "./schema.ts";

export interface Api<Request extends Type<unknown, never>, Response extends Type<unknown, never>> {
  readonly key: number;
  /** The inclusive range of supported versions. */
  readonly versions: readonly [from: number, to: number];
  /**
   * The first flexible version (KIP-482). The field is absent if no supported version is flexible.
   */
  readonly flexibleFrom?: number;
  readonly request: Request;
  readonly response: Response;
}

export type AnyApi = Api<Type<unknown, never>, Type<unknown, never>>;

type Struct<F extends Fields> = ReturnType<typeof struct<F>>;

export function api<Request extends Fields, Response extends Fields>(
  { request, response, ...keyAndVersions }:
    & Omit<Api<never, never>, "request" | "response">
    & { readonly request: Request; readonly response: Response },
): Api<Struct<Request>, Struct<Response>> {
  return { ...keyAndVersions, request: struct(request), response: struct(response) };
}
