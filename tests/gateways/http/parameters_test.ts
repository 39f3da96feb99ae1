/** These tests check how the parameters of HTTP requests are parsed and validated. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Parameters } from "../../../lib/gateways/http/schema/parameters.ts";
import { ROUTES } from "../../../lib/gateways/http/schema/reference.ts";
import { codeOf, throwsWith } from "../../support/refusals.ts";

function of(query: string, body: string | Uint8Array = ""): Parameters {
  return Parameters.of({ query, body: typeof body === "string" ? utf8(body) : body });
}

Deno.test("parameters come from the query string, from a JSON body, or some from each", () => {
  for (
    const parameters of [
      of("topic=t+1%C3%A9&partition=3"),
      of("", `{"topic":"t 1é","partition":3}`),
      of("topic=t+1%C3%A9", `{"partition":"3"}`),
    ]
  ) {
    assertEquals(parameters.text("topic"), "t 1é");
    assertEquals(parameters.whole("partition"), 3);
  }
});

Deno.test("a parameter may have a second name, be left out, or be null", () => {
  assertEquals(of("topic_name=t").text("name", "topic_name"), "t");
  assertEquals(of("").optionalWhole("partition"), null);
  assertEquals(of("", `{"partition":null}`).optionalWhole("partition"), null);
  assertEquals(codeOf(() => of("").text("topic")), "invalid_argument");
  assertEquals(codeOf(() => of("").whole("consumer_id")), "invalid_argument");
});

Deno.test("numbers must be non-negative integers and are read exactly", () => {
  assertEquals(of("n=9007199254740991").whole("n"), 2 ** 53 - 1);
  for (const text of ["-1", "1.5", "1e3", "", " 1", "0x10", "9007199254740992", "NaN"]) {
    const query = `n=${encodeURIComponent(text)}`;
    assertEquals(codeOf(() => of(query).whole("n")), "invalid_argument", text);
  }
  for (const json of ["-1", "1.5", "1e30", "true", "[1]", "{}", `"x"`]) {
    assertEquals(codeOf(() => of("", `{"n":${json}}`).whole("n")), "invalid_argument", json);
  }
});

Deno.test("a string parameter must be a string of valid Unicode", () => {
  for (const json of ["1", "true", "[]", "{}", "null", `"\\ud800"`]) {
    assertEquals(codeOf(() => of("", `{"m":${json}}`).text("m")), "invalid_argument", json);
  }
  assertEquals(of("", `{"m":""}`).text("m"), "");
});

Deno.test("flags are given, true or false", () => {
  for (const query of ["stale", "stale=true"]) assertEquals(of(query).flag("stale"), true);
  for (const query of ["", "stale=false"]) assertEquals(of(query).flag("stale"), false);
  assertEquals(of("", `{"stale":true}`).flag("stale"), true);
  assertEquals(codeOf(() => of("stale=yes").flag("stale")), "invalid_argument");
});

Deno.test("a request id is 1 to 249 characters, or a number", () => {
  assertEquals(of("").requestId(), null);
  assertEquals(of("request_id=a b").requestId(), "a b");
  assertEquals(of("", `{"request_id":7}`).requestId(), "7");
  for (const id of ["", "x".repeat(250)]) {
    assertEquals(codeOf(() => of(`request_id=${id}`).requestId()), "invalid_argument");
  }
});

Deno.test("numeric request ids of 19 digits stay distinct", () => {
  const idOf = (id: string) => of("", `{"request_id":${id}}`).requestId();
  assertEquals(idOf("1448231907301539841"), "1448231907301539841");
  assertEquals(idOf("1448231907301539842"), "1448231907301539842");
  assertEquals(codeOf(() => of("", '{"n":9007199254740993}').whole("n")), "invalid_argument");
  assertEquals(codeOf(() => of("", '{"n":1e999}')), "malformed");
});

Deno.test("a byte order mark at the start of a body is ignored", () => {
  assertEquals(of("", '\ufeff{"topic":"web"}\r\n').text("topic"), "web");
});

Deno.test("an unknown parameter is refused with a suggestion", () => {
  const route = ROUTES["POST /producer/register"];
  const refusal = (query: string) =>
    throwsWith("invalid_argument", () => of(query).read(route)).message;
  assertEquals(
    refusal("topic=t&requestId=a1"),
    'Cannot use parameter "requestId": there is no such parameter; did you mean request_id?',
  );
  assertStringIncludes(refusal("colour=1"), "; this path takes topic");
  assertEquals(of("topic=t&partition=1").read(route), { topic: "t" });
});

Deno.test("a time is milliseconds since 1970, or a date", () => {
  assertEquals(of("at=1795248000000").optionalTime("at"), 1795248000000);
  assertEquals(of("at=2026-11-21T08:00Z").optionalTime("at"), Date.UTC(2026, 10, 21, 8));
  assertEquals(of("", '{"at":null}').optionalTime("at"), null);
  assertEquals(codeOf(() => of("at=1795248000").optionalTime("at")), "invalid_argument");
});

Deno.test("a body that is not a JSON object or not UTF-8, or a duplicate parameter, is malformed", () => {
  for (const body of ["[1]", "1", "null", `"x"`, "{", "topic=t", "{}x", "[".repeat(100_000)]) {
    assertEquals(codeOf(() => of("", body)), "malformed", body.slice(0, 9));
  }
  assertEquals(codeOf(() => of("", new Uint8Array([0x7b, 0xff, 0x7d]))), "malformed");
  for (const query of ["a=1&a=1", "a=%ff", "a=%"]) {
    assertEquals(codeOf(() => of(query)), "malformed", query);
  }
  assertEquals(codeOf(() => of("a=1", `{"a":1}`)), "malformed");
});

Deno.test("names of built-in object properties are ordinary parameter names", () => {
  const parameters = of("", `{"__proto__":{"topic":"x"},"constructor":1}`);
  assertEquals(codeOf(() => parameters.text("topic")), "invalid_argument");
  assertEquals(codeOf(() => of("").whole("toString")), "invalid_argument");
});

Deno.test("attack: a body of many values, which takes half a second to read, without a login", () => {
  const many = (value: string) => `{"topic":"t","list":[${Array(4_000).fill(value).join()}]}`;
  const keys = Array.from({ length: 4_000 }, (_, at) => `"k${at}":1`).join();
  const nested = `{"a":${"[".repeat(3_000)}${"]".repeat(3_000)}}`;
  for (const body of [many("1"), many("{}"), many(`"a"`), `{${keys}}`, nested]) {
    assertEquals(codeOf(() => of("", body)), "malformed");
  }
  const message = `{"a":[1,2,"\\",{"b":"${'x,[{\\"'.repeat(10_000)}`;
  const parameters = of("", JSON.stringify({ message, topic: "t", partition: 3 }));
  assertEquals([parameters.text("message"), parameters.whole("partition")], [message, 3]);
});
