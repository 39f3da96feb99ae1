/**
 * PURE. Requests and responses with their headers, in both directions. A frame that is read comes
 * without its length, one that is written has it.
 */

import type { Api } from "./api.ts";
import {
  type ApiName,
  apis,
  type Asked,
  type KafkaRequest,
  type KafkaResponse,
  type KafkaResponseRead,
} from "./messages/mod.ts";
import { type Format, nullable, skipTaggedFields, string, type Type } from "./schema.ts";
import { malformedMessage, WireReader, WireWriter } from "./wire.ts";

/** The header of a request, which is read before its body. */
export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  /** The response carries it back. */
  readonly correlationId: number;
}

type Call = Omit<RequestHeader, "key">;
type AnyApi = Api<Type<unknown, unknown>, Type<unknown, unknown>>;

const namesByKey = new Map(Object.entries(apis).map(([name, { key }]) => [key, name as ApiName]));
const clientIdType = nullable(string);
/** The client id has a length of 16 bits in flexible requests, too. */
const INFLEXIBLE: Format = { version: 0, flexible: false };

/** The api with a number; undefined where it is not spoken. */
export function apiNameOf(key: number): ApiName | undefined {
  return namesByKey.get(key);
}

/** Whether a version of an api is spoken. */
export function isSpoken(name: ApiName, version: number): boolean {
  const [from, to] = apis[name].versions;
  return version >= from && version <= to;
}

/** How a version of an api is written. */
export function formatOf(name: ApiName, version: number): Format {
  return { version, flexible: version >= ((apis[name] as AnyApi).flexibleFrom ?? Infinity) };
}

export function readRequestHeader(reader: WireReader): RequestHeader {
  return { key: reader.int16(), version: reader.int16(), correlationId: reader.int32() };
}

/** The rest of a request whose header was read. Bytes that follow it are ignored. */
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
  request: Asked<Name>,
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

/** The response to the request of that number. */
export function readResponse<Name extends ApiName>(
  name: Name,
  { version, correlationId }: Call,
  frame: Uint8Array,
): KafkaResponseRead<Name> {
  const format = formatOf(name, version);
  const reader = new WireReader(frame);
  if (reader.int32() !== correlationId) {
    throw malformedMessage("it answers another request than the one sent");
  }
  if (hasTaggedHeader(name, format)) skipTaggedFields(reader);
  return apis[name].response.read(reader, format) as KafkaResponseRead<Name>;
}

/** A client reads this answer before it has the versions, so its header never changes. */
function hasTaggedHeader(name: ApiName, { flexible }: Format): boolean {
  return flexible && name !== "ApiVersions";
}
