/**
 * These tests compare trilog's message declarations with Kafka's own schemas, version by version.
 * They are skipped unless those schemas are present beside the repository.
 */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import type { AnyApi } from "../../../lib/gateways/kafka/wire/api.ts";
import { apis } from "../../../lib/gateways/kafka/messages/mod.ts";
import type { Fields } from "../../../lib/gateways/kafka/wire/schema.ts";
import { skipWithoutData } from "../../../tools/harness/skipping.ts";

/**
 * The schema folders of an earlier Kafka release, which still has the old message versions, and of
 * the current one.
 */
const FOLDERS = ["kafka-messages", "kafka-messages-4.4"]
  .map((folder) => join(import.meta.dirname!, "../../../../shared/data", folder));
const MISSING = skipWithoutData(...FOLDERS);

interface ReferenceField {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly tag?: number;
  readonly fields?: readonly ReferenceField[];
}

interface Reference {
  readonly apiKey: number;
  readonly flexibleVersions: string;
  readonly fields: readonly ReferenceField[];
  /** The structs that several fields share. */
  readonly commonStructs?: readonly {
    readonly name: string;
    readonly fields: readonly ReferenceField[];
  }[];
}

/**
 * The fields for which trilog uses a more specific name, because Kafka generalised the name in
 * later versions.
 */
const RENAMED = new Map([["generationIdOrMemberEpoch", "generationId"]]);

/**
 * Returns the schema that supports a version, or else the newest one, which still has the fields of
 * older versions.
 */
function referenceOf(name: string, version: number): Reference {
  const schemas = FOLDERS.map((folder) => join(folder, `${name}.json`)).filter((path) =>
    existsSync(path)
  )
    .map((path) => JSON.parse(Deno.readTextFileSync(path).replace(/^\s*\/\/.*$/gm, "")));
  return schemas.find(({ validVersions }) => rangeContains(validVersions, version)) ??
    schemas.at(-1)!;
}

/** Returns whether a range such as `4`, `2-7`, `3+` or `none` contains a version. */
function rangeContains(range: string | undefined, version: number): boolean {
  const [, from, to] = /^(\d+)(\+|-\d+)?$/.exec(range ?? "none") ?? [];
  if (from === undefined) return false;
  const last = to === undefined ? Number(from) : to === "+" ? Infinity : Number(to.slice(1));
  return version >= Number(from) && version <= last;
}

/** Returns one line for each field of a version, with its depth, name, type and nullability. */
function linesOf(
  fields: readonly ReferenceField[],
  version: number,
  common: Reference["commonStructs"] = [],
  depth = 0,
): string[] {
  return fields.filter(({ versions, tag }) => rangeContains(versions, version) && tag === undefined)
    .flatMap((field) => {
      const lowered = field.name[0].toLowerCase() + field.name.slice(1);
      const fields = field.fields ??
        common.find(({ name }) => field.type.replace("[]", "") === name)?.fields;
      const struct = field.type.startsWith("[]") ? "[]struct" : "struct";
      const type = fields === undefined ? field.type : struct;
      const isNullable = rangeContains(field.nullableVersions, version);
      return [
        `${depth} ${RENAMED.get(lowered) ?? lowered} ${type}${isNullable ? " or null" : ""}`,
        ...linesOf(fields ?? [], version, common, depth + 1),
      ];
    });
}

function ourLinesOf(fields: Fields, version: number, depth = 0): string[] {
  return Object.entries(fields).filter(([, { versions, tag }]) =>
    tag === undefined &&
    (versions === undefined || (version >= versions.from && version <= versions.to))
  ).flatMap(([name, { name: type, nullableFrom = Infinity, fields }]) => [
    `${depth} ${name} ${type}${version >= nullableFrom ? " or null" : ""}`,
    ...ourLinesOf(fields ?? {}, version, depth + 1),
  ]);
}

for (const [name, api] of Object.entries<AnyApi>(apis)) {
  Deno.test({
    name: `${name} has the fields of Kafka's schema in every version`,
    ignore: MISSING,
    fn() {
      const [from, to] = api.versions;
      for (let version = from; version <= to; version += 1) {
        for (const part of ["request", "response"] as const) {
          const title = part === "request" ? "Request" : "Response";
          const reference = referenceOf(`${name}${title}`, version);
          assertEquals(api.key, reference.apiKey);
          const isFlexible = rangeContains(reference.flexibleVersions, version);
          assertEquals(version >= (api.flexibleFrom ?? Infinity), isFlexible);
          assertEquals(
            ourLinesOf(api[part].fields ?? {}, version),
            linesOf(reference.fields, version, reference.commonStructs),
            `${name}${title} version ${version}`,
          );
        }
      }
    },
  });
}
