/** These tests check the OpenAPI document, and the schemas from which it is generated. */

import { assert, assertEquals } from "@std/assert";
import { isValidName } from "../../../lib/base/limits.ts";
import {
  base64,
  millisecondsOf,
  name,
  type Schema,
} from "../../../lib/gateways/http/schema/schema.ts";
import { Api } from "./api_fixture.ts";
import type { Fields } from "./rest_world.ts";

async function servedDocument(api: Api): Promise<Fields> {
  return JSON.parse((await api.raw("GET /openapi.json")).body);
}

function operationsOf({ paths }: Fields): [string, Fields][] {
  return Object.entries<Fields>(paths).flatMap(([path, methods]) =>
    Object.entries<Fields>(methods).map(([method, operation]): [string, Fields] => {
      return [`${method.toUpperCase()} ${path}`, operation];
    })
  );
}

Deno.test("/openapi.json has one operation for every route that the server has", async () => {
  const api = await Api.start();
  const operations = operationsOf(await servedDocument(api));
  const routes = [...api.api["routes"].values()].flatMap((methods) => [...methods.values()]);
  assertEquals(
    operations.map(([name]) => name).sort(),
    routes.map(({ method, path }) => `${method} ${path}`).sort(),
  );
  assertEquals(new Set(operations.map(([, { operationId }]) => operationId)).size, routes.length);
  for (const [name, { parameters, security }] of operations) {
    const inPath = parameters.filter((parameter: Fields) => parameter.in === "path");
    assertEquals(inPath.map(({ name }: Fields) => `{${name}}`), name.match(/\{\w+\}/g) ?? [], name);
    assertEquals(security !== undefined, name.startsWith("GET /health"), name);
  }
});

Deno.test("every reference in /openapi.json resolves, and every type is used", async () => {
  const document = await servedDocument(await Api.start());
  const references = JSON.stringify(document).matchAll(/"#\/components\/schemas\/(\w+)"/g);
  assertEquals(
    new Set(references.map(([, title]) => title)),
    new Set(Object.keys(document.components.schemas)),
  );
  const { NewMessage, Job } = document.components.schemas;
  assertEquals(NewMessage.additionalProperties, false);
  assertEquals(NewMessage.properties.priority.enum, ["high", "normal", "low"]);
  assert(!("additionalProperties" in Job), "later releases may add fields to responses");
});

Deno.test("the described patterns accept the same texts as the server", () => {
  const textsOf = (length: number): string[] =>
    length === 0
      ? [""]
      : ["", ...textsOf(length - 1).flatMap((t) => [..."Q.=/"].map((c) => c + t))];
  const patternOf = (schema: Schema<unknown>) =>
    new RegExp(`${schema.describe(new Map()).pattern}`);
  const isBase64 = (text: string) => {
    try {
      return base64.read(text, "base64") instanceof Uint8Array;
    } catch {
      return false;
    }
  };
  for (const text of textsOf(4).flatMap((text) => [text, `${text}QQ==`, `QQQQ${text}`])) {
    assertEquals(patternOf(name).test(text), isValidName(text), text);
    assertEquals(patternOf(base64).test(text), isBase64(text), text);
  }
});

Deno.test("seconds become exact milliseconds, and a smaller fraction is rounded up", () => {
  const seconds = [0, 1.1, 2.007, 4.35, 0.0001, 1.0004, 3_155_760_000];
  assertEquals(seconds.map(millisecondsOf), [0, 1_100, 2_007, 4_350, 1, 1_001, 3_155_760_000_000]);
});
