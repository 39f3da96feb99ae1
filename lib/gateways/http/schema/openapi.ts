/** PURE. This module generates the OpenAPI 3.1 document from the declarations of the routes. */

import { VERSION } from "../../../base/version.ts";
import type { Declaration, Declarations } from "./declaration.ts";
import { failureCause } from "../declarations/messages.ts";
import type { JsonFields } from "../message.ts";
import {
  describeField,
  type Fields,
  isRequired,
  object,
  optional,
  record,
  required,
} from "./object_schema.ts";
import { type Components, list, type Schema, text, whole, word } from "./schema.ts";
import { attemptHeadersOf } from "../declarations/attempts.ts";

const DESCRIPTION = "The HTTP API of trilog, a replicated queue for jobs and event streams. " +
  "The parameters of every route may be given in a JSON body or in the query string. " +
  "Operations with x-lenient also accept numbers and flags as strings, and null as omitted. " +
  "A cluster without a token and without users needs no login.";

/** The statuses of failures that every route may return. */
export const COMMON_FAILURES = {
  400: "The request is invalid.",
  403: "The caller lacks a permission, or the request comes from a page of another site.",
  500: "The server has an internal error.",
  503: "The cluster is unavailable, and the request may have taken effect. Send it again.",
};
/** The further statuses of routes that need a login. */
export const OTHER_FAILURES = {
  401: "The login is missing or wrong.",
  404: "Something that the request names does not exist.",
  409: "The request conflicts with the current state. For example, the topic already exists, the " +
    "job has finished, or the request has expired. The code of the error says which.",
  413: "The request or one of its messages is too large.",
  429: "Too many wrong passwords have come from the caller's address.",
  431: "The request line and the headers are too large together.",
};

const ENTITY_TAG = {
  ETag: { description: "The revision of the key, in double quotes.", schema: { type: "string" } },
};

/** Returns the document for the routes of `subjects`. `isOpen` tells whether one needs no login. */
export function openApiDocument(
  subjects: Readonly<Record<string, Declarations>>,
  isOpen: (route: string) => boolean,
): JsonFields {
  const components: Components = new Map();
  const paths: Record<string, JsonFields> = {};
  for (const [tag, routes] of Object.entries(subjects)) {
    for (const [name, route] of Object.entries(routes)) {
      const [method, path] = name.split(" ");
      const operation = {
        operationId: route.operation,
        summary: route.does[0].toUpperCase() + route.does.slice(1),
        tags: [tag],
        ...route.isLenient && { "x-lenient": true },
        ...isOpen(name) && { security: [] },
        ...describeRequest(method, route, components),
        responses: describeResponses(route, isOpen(name), components),
      };
      paths[path] = { ...paths[path], [method.toLowerCase()]: operation };
    }
  }
  return {
    openapi: "3.1.0",
    info: { title: "trilog", version: VERSION, description: DESCRIPTION },
    tags: Object.keys(subjects).map((name) => ({ name })),
    // The empty requirement stands for a cluster that needs no login.
    security: [{ token: [] }, { user: [] }, {}],
    paths,
    components: {
      schemas: Object.fromEntries(components),
      securitySchemes: {
        token: { type: "http", scheme: "bearer", description: "See `trilog token client`." },
        user: { type: "http", scheme: "basic", description: "A user's name and password." },
      },
    },
  };
}

function describeRequest(method: string, route: Declaration, components: Components): JsonFields {
  const { path = {}, headers = {}, takes, rules } = route;
  const describe = (place: string, fields: Fields) =>
    Object.entries(fields).map(([name, field]) => ({
      name,
      in: place,
      required: isRequired(field),
      description: field.description,
      schema: describeField(field, components),
    }));
  const inHead = [
    ...describe("path", path),
    ...describe("header", { ...headers, ...attemptHeadersOf(route) }),
  ];
  // Many clients and proxies drop the body of these methods.
  if (takes === undefined || method === "GET" || method === "DELETE") {
    return { parameters: [...inHead, ...describe("query", takes ?? {})] };
  }
  const schema = object(titleOf(route, "Request"), takes, rules).describe(components);
  const content = { "application/json": { schema } };
  const isNeeded = Object.values(takes).some(isRequired) || rules?.needsOneOf !== undefined;
  return { parameters: inHead, requestBody: { required: isNeeded, content } };
}

function describeResponses(route: Declaration, isOpen: boolean, components: Components) {
  const { answers } = route;
  const asJson = (schema: Schema<unknown>) => ({
    "application/json": { schema: schema.describe(components) },
  });
  const content = typeof answers === "string"
    ? { [answers]: { schema: { type: answers === "application/json" ? "object" : "string" } } }
    : asJson(successSchema(route, answers));
  const statuses = { ...COMMON_FAILURES, ...isOpen ? {} : OTHER_FAILURES, ...route.statuses };
  const others = Object.entries(statuses).map(([status, description]) => {
    const body = status === "304" ? {} : { content: asJson(failureSchema(route)) };
    return [status, { description, ...body }];
  });
  const headers = route.hasEntityTag && { headers: ENTITY_TAG };
  const success = { description: "The request has succeeded.", ...headers, content };
  return { 200: success, ...Object.fromEntries(others) };
}

export function successSchema(route: Declaration, answers: Fields): Schema<unknown> {
  const status = required(word("success"), "The result of the request.");
  return record(titleOf(route, "Response"), { status, ...answers });
}

const FAILURE_PHRASE = record("FailurePhrase", {
  kind: required(
    text,
    "One of `group`, `leading_group`, `this_group`, `topic` and `partition_action`. " +
      "Ignore any other kind.",
  ),
  start: required(whole, "The number of Unicode code points in the message before the phrase."),
  text: required(text, "The words of the phrase in the message."),
  name: optional(text, "The group or the topic that the phrase names."),
});

export function failureSchema(route: Declaration): Schema<unknown> {
  return record(route.failure === undefined ? "Failure" : titleOf(route, "Failure"), {
    status: required(word("failure"), "The result of the request."),
    code: required(text, "A stable code for programs, such as no_such_topic."),
    message: required(text, "The reason, for people."),
    cause: failureCause,
    phrases: optional(
      list(FAILURE_PHRASE),
      "The parts of the message that a library may replace with the name of its queue. " +
        "It is absent if empty.",
    ),
    time_ms: optional(
      whole,
      "With `request_expired`, the time of the cluster in milliseconds since 1970.",
    ),
    ...route.failure,
  });
}

function titleOf({ operation }: Declaration, suffix: string): string {
  return operation[0].toUpperCase() + operation.slice(1) + suffix;
}
