/** This module generates random values of the protocol's types from the message declarations. */

import type { Prng } from "../../../lib/base/prng.ts";
import type { Fields, Type } from "../../../lib/gateways/kafka/wire/schema.ts";

type AnyType = Type<unknown, never>;

/** Returns a random value that decoding a message of this version could produce. */
export function sampleOf(type: AnyType, version: number, random: Prng): unknown {
  const { name, fields, nullableFrom = Infinity, versions, fallback } = type;
  if (versions !== undefined && (version < versions.from || version > versions.to)) return fallback;
  if (version >= nullableFrom && random.below(3) === 0) return null;
  const one = (typeName: string) =>
    fields === undefined ? samplePlain(typeName, random) : sampleFields(fields, version, random);
  if (!name.startsWith("[]")) return one(name);
  return Array.from({ length: random.below(4) }, () => one(name.slice(2)));
}

function sampleFields(fields: Fields, version: number, random: Prng): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields)
      .filter(([, { tag, versions }]) => tag === undefined || version >= versions!.from)
      .map(([name, type]) => [name, sampleOf(type, version, random)]),
  );
}

function samplePlain(name: string, random: Prng): unknown {
  const length = random.below(20);
  switch (name) {
    case "bool":
      return random.below(2) === 1;
    case "string":
      return "Ärger-topic-name-0123".slice(0, length);
    case "bytes":
    case "records":
      return Uint8Array.from({ length }, () => random.below(256));
    case "int64":
      return (random.below(2) === 0 ? -1 : 1) * random.below(2 ** 31) * 2 ** random.below(22);
    case "uint16":
      return random.below(2 ** 16);
    case "float64":
      return random.below(1_000) / 8;
    case "uuid":
      return Uint8Array.from({ length: 16 }, () => random.below(256)).toHex();
    default: {
      const limit = 2 ** (Number(name.slice(3)) - 1);
      return random.below(2 * limit) - limit;
    }
  }
}
