/**
 * PURE. This module defines the schemas of objects, which have named fields and rules about the
 * fields that may be combined.
 */

import type { TrilogError } from "../../../base/errors.ts";
import type { JsonSource } from "../../../base/encoding/json_text.ts";
import { suggestion } from "../../../base/text/suggest.ts";
import { visible } from "../../../base/text/visible.ts";
import type { Json, JsonFields } from "../message.ts";
import {
  component,
  type Components,
  entriesOf,
  invalidParameter,
  listed,
  type Schema,
} from "./schema.ts";

const MAX_COMPARED_CHARACTERS = 100;

export interface Field<T = unknown, IsOptional extends boolean = boolean> {
  readonly schema: Schema<T>;
  readonly description: string;
  /** Whether the field may be absent after it has been read. */
  readonly isOptional: IsOptional;
  /** The value of the field if it is omitted. */
  readonly fallback?: Json;
  /** Another name under which a request may give the field. */
  readonly alias?: string;
}

export type Fields = Readonly<Record<string, Field>>;

type ValueOfField<F> = F extends Field<infer T> ? T : never;

export type ValuesOf<F extends Fields> =
  & { readonly [K in keyof F as F[K]["isOptional"] extends true ? never : K]: ValueOfField<F[K]> }
  & { readonly [K in keyof F as F[K]["isOptional"] extends true ? K : never]?: ValueOfField<F[K]> };

export function required<T>(schema: Schema<T>, description: string): Field<T, false> {
  return { schema, description, isOptional: false };
}

export function optional<T>(schema: Schema<T>, description: string): Field<T, true> {
  return { schema, description, isOptional: true };
}

export function withDefault<T extends Json>(
  schema: Schema<T>,
  fallback: NoInfer<T>,
  description: string,
): Field<T, false> {
  return { schema, description, isOptional: false, fallback };
}

export function allOptional<F extends Fields>(
  fields: F,
): { readonly [K in keyof F]: Field<ValueOfField<F[K]>, true> } {
  const entries = Object.entries(fields).map(([name, field]) => {
    return [name, { ...field, isOptional: true }];
  });
  return Object.fromEntries(entries);
}

export function isRequired({ isOptional, fallback }: Field): boolean {
  return !isOptional && fallback === undefined;
}

/** The rules about which fields of an object may be given together. */
export interface Rules {
  /** At least one of these fields must be given. */
  readonly needsOneOf?: readonly string[];
  /** Maps the name of a field to the fields that must be absent if that field is given. */
  readonly excludes?: Readonly<Record<string, readonly string[]>>;
  /** Maps the name of a field to another field that is required if the first one is given. */
  readonly needs?: Readonly<Record<string, string>>;
}

/** An object in a request. Unknown fields are refused, because they are probably misspelled. */
export function object<F extends Fields>(
  title: string,
  fields: F,
  rules: Rules = {},
): Schema<ValuesOf<F>> {
  return {
    read(value, path, source) {
      const given = new Map(entriesOf(value, path));
      const unknownName = given.keys().find((name) => !Object.hasOwn(fields, name));
      if (unknownName !== undefined) {
        throw unknownParameter(`${path}.`, unknownName, Object.keys(fields));
      }
      return readFields(fields, rules, given, `${path}.`, (name) => source?.part(name));
    },
    describe: (components) =>
      component(components, title, {
        ...describeFields(fields, components),
        additionalProperties: false,
        ...describeRules(rules),
      }),
  };
}

/** An object in a response. Clients must accept other fields, because releases may add some. */
export function record<F extends Fields>(title: string, fields: F): Schema<ValuesOf<F>> {
  return {
    read: object(title, fields).read,
    describe: (components) => component(components, title, describeFields(fields, components)),
  };
}

const fieldLists = new WeakMap<Fields, readonly { name: string; field: Field }[]>();

/** Lists the fields of a declaration. The list is kept, because every request needs it. */
export function listOf(fields: Fields): readonly { name: string; field: Field }[] {
  return fieldLists.getOrInsertComputed(
    fields,
    () => Object.entries(fields).map(([name, field]) => ({ name, field })),
  );
}

/** Validates the given fields of an object. `prefix` precedes their names in errors. */
export function readFields<F extends Fields>(
  fields: F,
  rules: Rules,
  given: ReadonlyMap<string, unknown>,
  prefix: string,
  sourceOf: (name: string) => JsonSource | undefined,
): ValuesOf<F> {
  const values: Record<string, unknown> = {};
  for (const { name, field } of listOf(fields)) {
    if (given.has(name)) {
      values[name] = field.schema.read(given.get(name), prefix + name, sourceOf(name));
    } else if (isRequired(field)) throw invalidParameter(prefix + name, "it is missing");
    else if (!field.isOptional) values[name] = field.fallback;
  }
  checkRules(rules, given, prefix);
  return values as ValuesOf<F>;
}

function checkRules(
  { needsOneOf = [], excludes = {}, needs = {} }: Rules,
  given: ReadonlyMap<string, unknown>,
  prefix: string,
): void {
  if (needsOneOf.length > 0 && !needsOneOf.some((name) => given.has(name))) {
    throw invalidParameter(prefix + needsOneOf[0], `it is missing; give ${listed(needsOneOf)}`);
  }
  for (const name in excludes) {
    const other = given.has(name) ? excludes[name].find((other) => given.has(other)) : undefined;
    if (other === undefined) continue;
    throw invalidParameter(prefix + other, `it cannot be combined with ${name}`);
  }
  for (const name in needs) {
    if (!given.has(name) || given.has(needs[name])) continue;
    throw invalidParameter(prefix + name, `it has no effect without ${needs[name]}`);
  }
}

export function unknownParameter(
  prefix: string,
  name: string,
  accepted: readonly string[],
): TrilogError {
  // A name may be megabytes long, and comparing all of it would stall the server.
  const hint = suggestion(name.slice(0, MAX_COMPARED_CHARACTERS), accepted) ||
    `; this ${prefix === "" ? "path" : "object"} takes ${accepted.join(", ") || "none"}`;
  return invalidParameter(visible(prefix + name), `there is no such parameter${hint}`);
}

/** Returns the JSON Schema of a field's value, including its default. */
export function describeField({ schema, fallback }: Field, components: Components): JsonFields {
  return { ...schema.describe(components), ...fallback === undefined ? {} : { default: fallback } };
}

function describeFields(fields: Fields, components: Components): JsonFields {
  const properties = Object.entries(fields).map(([name, field]) => {
    return [name, { ...describeField(field, components), description: field.description }];
  });
  const required = Object.keys(fields).filter((name) => isRequired(fields[name]));
  return {
    type: "object",
    properties: Object.fromEntries(properties),
    ...required.length === 0 ? {} : { required },
  };
}

/**
 * Describes the rules as negations. Client generators would turn an object with `anyOf` at its top
 * level into a union of types that lack its fields, and some cannot parse the schema `false`.
 */
function describeRules({ needsOneOf, excludes, needs }: Rules): JsonFields {
  const without = (names: readonly string[]) => ({
    not: { anyOf: names.map((name) => ({ required: [name] })) },
  });
  const mapValues = <T>(source: Readonly<Record<string, T>>, convert: (value: T) => Json) =>
    Object.fromEntries(Object.entries(source).map(([name, value]) => [name, convert(value)]));
  return {
    ...needsOneOf && { not: without(needsOneOf) },
    ...excludes && { dependentSchemas: mapValues(excludes, without) },
    ...needs && { dependentRequired: mapValues(needs, (other) => [other]) },
  };
}
