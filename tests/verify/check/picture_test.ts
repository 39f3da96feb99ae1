/** These tests check that the checker's HTML page is well formed and shows the violation. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import type { ModelName } from "../../../lib/verify/check/models/models.ts";
import { renderPage } from "../../../lib/verify/check/picture.ts";
import { type Bar, historyOf, read, write } from "./bars.ts";

function pageOf(bars: readonly Bar[], model: ModelName = "kv", maxSteps = 100_000): string {
  return renderPage(checkHistory(historyOf(bars), model, { maxSteps }));
}

/**
 * Returns the first reason why a page is not well-formed XML, or null. It accepts only the kinds of
 * tag and attribute names that the page uses.
 */
function faultOf(page: string): string | null {
  const open: string[] = [];
  const body = page.replace(/^<!DOCTYPE html>\n/, "").replace(/<style>[^<]*<\/style>/, "");
  const token = /<(\/?)([a-z]+\d?)((?: [a-zA-Z-]+\d?="[^"<&]*")*)(\/?)>|([^<>]+)|([\s\S])/g;
  for (const [whole, closing, name, , empty, text, stray] of body.matchAll(token)) {
    if (stray !== undefined) return `stray ${stray}`;
    if (text !== undefined && /&(?!(amp|lt|gt|quot);)/.test(text)) return `bare & in ${text}`;
    if (name === undefined) continue;
    if (closing === "/" && open.pop() !== name) return `${whole} closes another`;
    if (closing === "" && empty === "") open.push(name);
  }
  return open.length === 0 ? null : `${open} stay open`;
}

/** Returns the CSS classes of an operation's bar, or null if the operation is not shown. */
function classesOf(page: string, number: number): string | null {
  return new RegExp(`<g class="operation ([a-z ]+)" id="operation-${number}">`).exec(page)?.[1] ??
    null;
}

const STALE: readonly Bar[] = [
  { process: "a", f: "set", key: "k", input: "1", at: [1, 2] },
  { process: "b", f: "set", key: "k", input: "2", at: [3, 4] },
  { process: "c", f: "set", key: "k", input: "3", at: [5] },
  { process: "d", f: "cas", key: "k", input: ["9", "8"], at: [6, 7], fails: true },
  { process: "a", f: "get", key: "k", output: "1", at: [8, 9] },
  { process: "a", f: "get", key: "other", output: null, at: [10, 11] },
];

Deno.test("the well-formedness check detects malformed pages", () => {
  assertEquals(faultOf("<p>a &amp; b<br/></p>"), null);
  for (const bad of ["<p>", "<p></q>", "<p>&</p>", "<p a=1></p>", '<p a="<"></p>', "a < b"]) {
    assert(faultOf(bad) !== null, bad);
  }
});

Deno.test("the picture of a violation marks the window and the unknown and failed operations", () => {
  const page = pageOf(STALE);
  assertEquals(faultOf(page), null);
  const classes = [0, 1, 2, 3, 4, 5].map((number) => classesOf(page, number));
  assertEquals(classes, ["done", "done window", "unknown", "failed", "done window blocked", null]);
  assertStringIncludes(page, "<title>not linearizable (kv)</title>");
  assertStringIncludes(page, "These 2 operations cannot be ordered");
  const sentence = "a read &quot;1&quot; after b wrote &quot;2&quot; (key &quot;k&quot;)";
  assertStringIncludes(page, `<h2 role="alert">${sentence}, section 8</h2>`);
  assertStringIncludes(page, `<a href="#operation-4">8..9 ms</a>`);
  assertStringIncludes(page, `<rect class="span"`);
  assertStringIncludes(page, "Objects that are not shown: 1.");
});

Deno.test("the longest order is drawn as points from left to right, each within its bar", () => {
  const page = pageOf(STALE);
  const points = [...page.matchAll(/<circle class="point" cx="([\d.]+)" cy="([\d.]+)"/g)]
    .map(([, x]) => Number(x));
  assertEquals(points.length, 4);
  assertEquals(points, points.toSorted((left, right) => left - right));
  const bars = [0, 1, 3, 2].map((number) => {
    const bar = new RegExp(
      `id="operation-${number}">.*?<rect [^>]* x="([\\d.]+)"[^>]* width="([\\d.]+)"`,
    );
    const [, x, width] = bar.exec(page)!;
    return [Number(x), Number(x) + Number(width)];
  });
  for (const [at, [left, right]] of bars.entries()) {
    assert(points[at] >= left && points[at] <= right, `point ${at}`);
  }
});

Deno.test("a linearizable history is drawn completely, with all its objects", () => {
  const page = pageOf(STALE.slice(0, 4));
  assertEquals(faultOf(page), null);
  assertStringIncludes(page, "linearizable: 4 operations on 1 object");
  assert(!page.includes(" window"), "nothing is marked");
  assertEquals(page.match(/<circle/g)?.length, 3);
});

Deno.test("the page of an undecided history reports that it is undecided", () => {
  const page = pageOf(STALE, "kv", 0);
  assertEquals(faultOf(page), null);
  assertStringIncludes(page, "unknown: the steps budget ran out");
});

Deno.test("all text from a history is escaped", () => {
  const hostile = `</svg><script>alert("1")</script>&\u0000\u001b`;
  const page = pageOf([
    { process: hostile, f: "set", key: hostile, input: hostile, at: [1, 2] },
    { process: "a", f: "get", key: hostile, output: "x", at: [3, 4] },
  ]);
  assertEquals(faultOf(page), null);
  assertEquals(page.match(/<script/g)?.length, 1, "the page's own");
});

Deno.test("the picture of a long history shows the operations around the window", () => {
  const bars = Array.from({ length: 2_000 }, (_, n): Bar => {
    return { ...write(n, [n * 2 + 1, n * 2 + 2]), process: "a" };
  });
  bars.push({ ...read(-1, [3_000.5, 3_000.6]), process: "b" });
  const page = pageOf(bars, "register");
  assertEquals(faultOf(page), null);
  assertEquals(page.match(/<g class="operation/g)?.length, 400);
  assertEquals(page.match(/ window blocked"/g)?.length, 1);
  assertStringIncludes(page, "operations that are not shown: 1601");
});
