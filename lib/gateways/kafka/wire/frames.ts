/**
 * PURE. This module encodes and decodes requests and responses with their headers. Functions that
 * read expect a frame without its length prefix. Functions that write include the prefix.
 */

import { toTrilogError } from "../../../base/errors.ts";
import type { Api } from "./api.ts";
import {
  type ApiName,
  apis,
  type DecodedKafkaResponse,
  type KafkaRequest,
  type KafkaRequestInput,
  type KafkaResponse,
} from "../messages/mod.ts";
import { type Format, nullable, skipTaggedFields, string, type Type } from "./schema.ts";
import { malformedMessage, WireReader, WireWriter } from "./wire.ts";

/** The header of a request, which is read before its body. */
export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  /** The id that the response repeats, so that the client can match it to the request. */
  readonly correlationId: number;
}

type Call = Omit<RequestHeader, "key">;
type AnyApi = Api<Type<unknown, unknown>, Type<unknown, unknown>>;

const namesByKey = new Map(Object.entries(apis).map(([name, { key }]) => [key, name as ApiName]));
const clientIdType = nullable(string);
/** The format of the client id, which has a 16-bit length even in flexible requests. */
const INFLEXIBLE: Format = { version: 0, flexible: false };

/** Returns the name of the API with the given key, or undefined if it is not supported. */
export function apiNameOf(key: number): ApiName | undefined {
  return namesByKey.get(key);
}

/** Returns whether a version of an API is supported. */
export function isSupported(name: ApiName, version: number): boolean {
  const [from, to] = apis[name].versions;
  return version >= from && version <= to;
}

/** Returns the wire format of a version of an API. */
export function formatOf(name: ApiName, version: number): Format {
  return { version, flexible: version >= ((apis[name] as AnyApi).flexibleFrom ?? Infinity) };
}

export function readRequestHeader(reader: WireReader): RequestHeader {
  return { key: reader.int16(), version: reader.int16(), correlationId: reader.int32() };
}

/** Reads the client id that follows the header, in any version. Returns null if it is malformed. */
export function readClientIdIfValid(reader: WireReader): string | null {
  try {
    return clientIdType.read(reader, INFLEXIBLE);
  } catch (thrown) {
    if (toTrilogError(thrown).code === "malformed") return null;
    throw thrown;
  }
}

/** Reads the rest of a request after its header. Trailing bytes are ignored. */
export function readRequestBody<Name extends ApiName>(
  reader: WireReader,
  name: Name,
  version: number,
): { readonly clientId: string | null; readonly request: KafkaRequest<Name> } {
  const format = formatOf(name, version);
  const clientId = clientIdType.read(reader, INFLEXIBLE);
  if (format.flexible) skipTaggedFields(reader);
  const request = apis[name].request.read(reader, format) as KafkaRequest<Name>;
  return { clientId, request };
}

export function writeRequest<Name extends ApiName>(
  name: Name,
  { version, correlationId, clientId }: Call & { readonly clientId: string | null },
  request: KafkaRequestInput<Name>,
): Uint8Array {
  const format = formatOf(name, version);
  const writer = new WireWriter();
  writer.int16(apis[name].key);
  writer.int16(version);
  writer.int32(correlationId);
  clientIdType.write(writer, clientId, INFLEXIBLE);
  if (format.flexible) writer.varint(0);
  (apis[name] as AnyApi).request.write(writer, request, format);
  return writer.finishFrame();
}

export function writeResponse<Name extends ApiName>(
  name: Name,
  { version, correlationId }: Call,
  response: KafkaResponse<Name>,
): Uint8Array {
  const format = formatOf(name, version);
  const writer = new WireWriter();
  writer.int32(correlationId);
  if (hasTaggedHeader(name, format)) writer.varint(0);
  (apis[name] as AnyApi).response.write(writer, response, format);
  return writer.finishFrame();
}

/** Decodes a response. Throws if its correlation id is not the expected one. */
export function readResponse<Name extends ApiName>(
  name: Name,
  { version, correlationId }: Call,
  frame: Uint8Array,
): DecodedKafkaResponse<Name> {
  const format = formatOf(name, version);
  const reader = new WireReader(frame);
  if (reader.int32() !== correlationId) {
    throw malformedMessage("the response has a different correlation id than the request");
  }
  if (hasTaggedHeader(name, format)) skipTaggedFields(reader);
  return apis[name].response.read(reader, format) as DecodedKafkaResponse<Name>;
}

/**
 * Returns whether a response header has tagged fields. The header of ApiVersions never has them,
 * because a client reads that response before it knows the broker's versions.
 */
function hasTaggedHeader(name: ApiName, { flexible }: Format): boolean {
  return flexible && name !== "ApiVersions";
}
