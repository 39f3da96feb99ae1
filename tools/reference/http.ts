/** This module generates the reference of the HTTP routes from the declarations of /openapi.json. */

import { groupedNumber } from "../../lib/base/text/units.ts";
import type { Declaration } from "../../lib/gateways/http/schema/declaration.ts";
import {
  type Fields,
  isRequired,
  type Rules,
} from "../../lib/gateways/http/schema/object_schema.ts";
import { COMMON_FAILURES, OTHER_FAILURES } from "../../lib/gateways/http/schema/openapi.ts";
import { SUBJECTS } from "../../lib/gateways/http/schema/reference.ts";
import { type Components, listed } from "../../lib/gateways/http/schema/schema.ts";
import * as md from "./markdown.ts";
import { ATTEMPT_HEADERS } from "../../lib/gateways/http/declarations/attempts.ts";

const SOURCE = "lib/gateways/http/declarations/";

/** The part of JSON Schema that the declarations use. */
interface JsonSchema {
  readonly $ref?: string;
  readonly anyOf?: readonly JsonSchema[];
  readonly enum?: readonly string[];
  readonly type?: string;
  readonly format?: string;
  readonly description?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly maxLength?: number;
  readonly maxItems?: number;
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | false;
}

/** The title of each subject, in the order of the page. */
const TITLES: Readonly<Record<keyof typeof SUBJECTS, string>> = {
  topics: "Topics",
  messages: "Messages",
  workers: "Workers",
  groups: "Work groups and their jobs",
  results: "Results of jobs",
  rerun: "Running jobs again",
  steps: "Steps, waits and signals",
  schedules: "Schedules",
  store: "The key-value store",
  registrations: "Registered producers and consumers",
  cluster: "Servers and monitoring",
  reference: "The API itself",
};

const EXAMPLE = [
  "<!-- run: terminal 'trilog server' -->",
  "<!-- run: eventually curl -sf http://127.0.0.1:9001/health/ready -->",
  md.codeBlock(
    "console",
    `$ curl -s http://127.0.0.1:9001/topics -d '{"name":"mail"}' | jq .status`,
    '"success"',
    `$ curl -s http://127.0.0.1:9001/topics/mail/messages -d '{"json":{"to":"ann"}}'`,
    '{"status":"success","address":"mail/0/0","partition":0,"offset":0,"duplicate":false}',
  ),
];

export function httpPage(permissionRows: readonly (readonly string[])[]): string {
  const untitled = Object.keys(SUBJECTS).find((subject) => !(subject in TITLES));
  if (untitled !== undefined) throw md.undescribed(untitled, "tools/reference/http.ts");
  const subjects = Object.entries(TITLES).map(([subject, title]) => ({
    title,
    routes: Object.entries<Declaration>(SUBJECTS[subject as keyof typeof SUBJECTS]),
  }));
  const components: Components = new Map();
  const permissions = new Map(permissionRows.map(([route, ...cells]) => [route, cells]));
  const sections = subjects.flatMap(({ title, routes }) => [
    `## ${title}`,
    md.table(
      ["route", "purpose"],
      routes.map(([name, { does }]) => [md.linkTo(name, md.code(name)), does]),
    ),
    ...routes.flatMap(([name, route]) => [
      `### ${name}`,
      md.paragraph(
        md.sentence(md.described(route.does, name, SOURCE)),
        permissionText(permissions.get(md.code(name))),
        effectText(route),
      ),
      ...requestBlocks(name, route, components),
      ...responseBlocks(name, route, components),
    ]),
  ]);
  return md.page("HTTP routes", SOURCE, [
    md.paragraph(
      "These pages list every route of the HTTP API with its parameters and its response.",
      "[The HTTP API](../http-api.md) explains how to use it, and `GET /openapi.json` returns the",
      "same description for client generators. `trilog server` serves the routes on its one port:",
    ),
    ...EXAMPLE,
    ...commonBlocks(),
    ...sections,
    "## Objects",
    "These objects occur inside the requests and responses of the routes.",
    ...[...components].sort(([left], [right]) => left < right ? -1 : 1)
      .flatMap(([name, schema]) => objectBlocks(name, schema as JsonSchema)),
  ]);
}

function commonBlocks(): string[] {
  return [
    "## Requests and responses",
    md.bullets(
      "Give the parameters as a JSON object in the body, or in the query string. A parameter is " +
        "optional unless it is marked as required.",
      'A successful response has the status 200 and the field `"status":"success"`, in addition ' +
        "to the fields that its route lists. Later releases may add fields.",
      'A failure has `"status":"failure"`, a `message` and an [error `code`](errors.md). If ' +
        "the message names a group or a topic, `phrases` says where, so that a library can write " +
        "the name of its queue there.",
      "A cluster without a token and without users needs no login. The routes' permissions apply " +
        "to [users](../security.md).",
      "[Limits](limits.md#the-http-api) lists the size limits and timeouts.",
    ),
    md.table(["status", "meaning"], Object.entries({ ...COMMON_FAILURES, ...OTHER_FAILURES })),
    "Some routes have further statuses, such as 410 and 412, which their sections list.",
    "These headers make a change [safe to retry](../http-api.md#retrying-safely):",
    md.table(
      ["header", "meaning"],
      Object.entries(ATTEMPT_HEADERS).map((
        [name, { description }],
      ) => [md.code(name), description]),
    ),
  ];
}

function effectText({ effect: { kind, detail } }: Declaration): string {
  if (kind === "deduplicated" || kind === "fenced") return `A late copy is ${kind} by ${detail}.`;
  return kind === "unprotected" ? `A late copy is not recognised: ${detail}.` : "";
}

function permissionText(cells: readonly string[] | undefined): string {
  if (cells === undefined) return "";
  const [needs, note] = cells;
  if (needs === "nothing") return "It needs no login.";
  const who = needs === "login" ? "any user" : needs;
  return `Permission: ${who}${note === "" ? "" : ` (${note})`}.`;
}

function requestBlocks(name: string, route: Declaration, components: Components): string[] {
  const rowsOf = (fields: Fields | undefined, place?: string) =>
    Object.entries(fields ?? {}).map(([parameter, field]) => {
      const notes = [
        ...place === undefined ? [] : [place],
        ...isRequired(field) && place !== "in the path" ? ["required"] : [],
        ...field.alias === undefined ? [] : [`or ${md.code(field.alias)}`],
      ];
      const fallback = field.fallback === undefined ? "" : ` Default: \`${field.fallback}\`.`;
      return [
        md.code(parameter) + (notes.length === 0 ? "" : ` (${notes.join(", ")})`),
        typeText(field.schema.describe(components) as JsonSchema, true),
        meaningOf(field.description, `${parameter} of ${name}`) + fallback,
      ];
    });
  const { path, headers, takes, rules = {} } = route;
  const rows = [...rowsOf(path, "in the path"), ...rowsOf(headers, "header"), ...rowsOf(takes)];
  if (rows.length === 0) return [];
  const sentences = ruleSentences(rules);
  return [
    md.table(["parameter", "type", "meaning"], rows),
    ...sentences.length === 0 ? [] : [md.paragraph(...sentences)],
  ];
}

function ruleSentences({ needsOneOf, excludes = {}, needs = {} }: Rules): string[] {
  const any = (names: readonly string[]) => listed(names.map(md.code));
  return [
    ...needsOneOf === undefined ? [] : [`The request needs ${any(needsOneOf)}.`],
    ...Object.entries(excludes)
      .map(([name, others]) => `${md.code(name)} cannot be combined with ${any(others)}.`),
    ...Object.entries(needs).map(([name, other]) => `${md.code(name)} needs ${md.code(other)}.`),
  ];
}

function responseBlocks(name: string, route: Declaration, components: Components): string[] {
  const { answers, statuses = {}, failure = {}, hasEntityTag } = route;
  const rows = Object.entries(typeof answers === "string" ? {} : answers).map(([key, field]) => [
    md.code(key) + (field.isOptional ? " (optional)" : ""),
    typeText(field.schema.describe(components) as JsonSchema, false),
    meaningOf(field.description, `${key} of ${name}`),
  ]);
  const failureFields = Object.keys(failure).map(md.code).join(", ");
  const sentences = [
    ...typeof answers === "string" ? [`The response has the type ${md.code(answers)}.`] : [],
    ...hasEntityTag ? ["The header `ETag` holds the revision of the key, in double quotes."] : [],
    ...failureFields === "" ? [] : [`A failure may also have ${failureFields}.`],
  ];
  const ownStatuses = Object.entries(statuses).map(([status, text]) => `Status ${status}: ${text}`);
  return [
    ...rows.length === 0 ? [] : [md.table(["response field", "type", "meaning"], rows)],
    ...sentences.length === 0 ? [] : [md.paragraph(...sentences)],
    ...ownStatuses.length === 0 ? [] : [md.bullets(...ownStatuses)],
  ];
}

function objectBlocks(name: string, schema: JsonSchema): string[] {
  const { properties, required = [], additionalProperties } = schema;
  if (properties === undefined) {
    const values = typeText(additionalProperties || {}, false);
    return [`### ${name}`, `An object with any keys. The type of each value is ${values}.`];
  }
  const isInRequest = additionalProperties === false;
  const rows = Object.entries(properties).map(([key, property]) => [
    md.code(key) + (required.includes(key) ? "" : " (optional)"),
    typeText(property, isInRequest),
    meaningOf(property.description, `${key} of ${name}`),
  ]);
  return [`### ${name}`, md.table(["field", "type", "meaning"], rows)];
}

function meaningOf(description: string | undefined, field: string): string {
  return md.escaped(md.described(description, `the field ${field}`, SOURCE));
}

/** Describes a type in words. The bounds matter only for the values that a client sends. */
function typeText(schema: JsonSchema, withBounds: boolean): string {
  const { $ref, anyOf, type, items, format } = schema;
  if ($ref !== undefined) return md.linkTo($ref.split("/").at(-1)!);
  if (anyOf !== undefined) return anyOf.map((one) => typeText(one, withBounds)).join(" or ");
  if (schema.enum !== undefined) return listed(schema.enum.map(md.code));
  if (format === "date-time") return "time (RFC 3339)";
  const name = items === undefined ? type ?? "any JSON" : `array of ${typeText(items, false)}`;
  const bounds = withBounds ? boundsOf(schema) : null;
  return bounds === null ? name : `${name} (${bounds})`;
}

function boundsOf({ minimum = 0, maximum, maxLength, maxItems }: JsonSchema): string | null {
  if (maxLength !== undefined) return `up to ${groupedNumber(maxLength)} characters`;
  if (maxItems !== undefined) return `up to ${groupedNumber(maxItems)} items`;
  // Larger maxima only keep the number exact.
  if (maximum === undefined || maximum > 2 ** 40) return minimum > 0 ? `at least ${minimum}` : null;
  return `${minimum.toLocaleString("en")} to ${groupedNumber(maximum)}`;
}
