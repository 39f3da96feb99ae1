/** These tests check that a link encodes a whole run. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { type Link, linkText, parseLink } from "../../../lib/course/lab/engine/link.ts";
import { DEFAULT_PLAN } from "../../../lib/course/lab/engine/run_plan.ts";

const LINKS: readonly Link[] = [
  { plan: DEFAULT_PLAN, atMs: 0 },
  {
    plan: {
      ...DEFAULT_PLAN,
      system: "atm",
      nodes: 3,
      seed: 12,
      leases: true,
      mistake: "votes-twice",
      actions: [{ atMs: 10.25, text: "send deposit alice&bob 5+5 #1" }, {
        atMs: 20,
        text: "crash n1",
      }],
    },
    atMs: 1234.567,
  },
  { plan: { ...DEFAULT_PLAN, system: "queue", world: "sim", faults: ["crash", "rot"] }, atMs: 5 },
  { plan: { ...DEFAULT_PLAN, system: "atm", world: "sim", faults: [] }, atMs: 0 },
  { plan: { ...DEFAULT_PLAN, lesson: "election" }, atMs: 0 },
];

Deno.test("a link round-trips its run and its time", () => {
  for (const link of LINKS) assertEquals(parseLink(linkText(link)), link);
});

Deno.test("an invalid link is refused with the reason", () => {
  const refuses = (text: string, state: string) =>
    assertThrows(() => parseLink(text), TrilogError, `Cannot read the link: ${state}`);
  const numbers = ["nodes=2", "nodes=3.5", "seed=-1", "seed=", "at=soon"];
  const names = ["system=mail", "world=real", "lesson=cooking", "mistake=typo"];
  for (const text of [...numbers, ...names]) refuses(text, text.replace("=", " "));
  refuses("do=crash+n1", "action crash n1");
});
