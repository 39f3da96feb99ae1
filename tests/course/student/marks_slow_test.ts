/**
 * These tests check that each mistake loses a point with a message that names its rule, and that
 * correct variants lose none. `deno task suite grader` runs the variants with many seeds.
 */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { assignments } from "../../../lib/course/scenarios/assignments.ts";
import { readPage } from "../../../tools/harness/manual_page.ts";
import { MISTAKES_IN_VARIANTS, RAFT_MISTAKES, SERVICE_MISTAKES } from "./mistakes.ts";
import { DEFAULT_SEEDS, firstFailure, studentWith, verdictOn } from "./sweep.ts";
import { VARIANT_SWITCHES, VARIANTS } from "./variants.ts";

const MISTAKES = [...RAFT_MISTAKES, ...SERVICE_MISTAKES];

for (const mistake of [...MISTAKES, ...MISTAKES_IN_VARIANTS]) {
  const name = [mistake.name, mistake.variant].filter(Boolean).join(" with ");
  Deno.test(`the mistake ${name} breaks the rule ${mistake.rule}`, async () => {
    const { message, namesRule } = await verdictOn(mistake);
    assert(namesRule, message ?? "the scenario has passed");
  });
}

Deno.test("every switch of the student's code is a listed mistake or variant", () => {
  const code = ["raft", "kv"].map((part) => readPage(`tests/course/student/student_${part}.ts`));
  const switches = new Set([...code.join().matchAll(/\bon\.(\w+)/g)].map(([, name]) => name));
  const listed = [...MISTAKES.map(({ name }) => name), ...Object.values(VARIANT_SWITCHES).flat()];
  assertEquals([...switches].sort(), [...new Set(listed)].sort());
});

Deno.test("without a switch, the student passes every scenario that finds a mistake", async () => {
  const names = new Set(MISTAKES.map(({ scenario }) => scenario));
  for (const scenario of Object.values(assignments).flat().filter(({ name }) => names.has(name))) {
    const seeds = scenario.name.startsWith("kv:") ? 1 : DEFAULT_SEEDS;
    assertEquals(await firstFailure(scenario, studentWith(""), seeds), null, scenario.name);
  }
});

/** The long scenarios with clients are left to the suite. */
const SAMPLE = Object.entries(assignments).flatMap(([name, all]) => name === "rules" ? [] : all)
  .filter(({ name }) => !/^(churn|kv: (?!a |one ))/.test(name));

for (const [at, [name, implementation]] of Object.entries(VARIANTS).entries()) {
  Deno.test(`the variant ${name} passes a sample of the scenarios`, async () => {
    for (const scenario of SAMPLE) {
      assertEquals(await firstFailure(scenario, implementation, 1, at + 1), null, scenario.name);
    }
  });
}

Deno.test("a crash silences a server whose kill does nothing", async () => {
  const { make, KvServer } = studentWith("");
  const undying = { KvServer, make: (...args) => Object.assign(make(...args), { kill() {} }) };
  for (const scenario of SAMPLE.filter(({ name }) => /^(persistence|figure 8$|all)/.test(name))) {
    assertEquals(await firstFailure(scenario, undying, 2), null, scenario.name);
  }
});

Deno.test("a failed election keeps its reason, and is not blamed on replication", async () => {
  const [, reElection] = assignments.election;
  const message = await firstFailure(reElection, studentWith("vote_not_cleared"), 1);
  assertMatch(message!, /^no leader was elected within 5 s; \d+ terms had .*\(section 5\.2\)\.$/);
});

Deno.test("the teachers' page has the counts, and the mistakes that only `rules` finds", () => {
  const page = readPage("docs/course/teachers.md").replaceAll(/\s+/g, " ");
  assertStringIncludes(page, `${RAFT_MISTAKES.length} mistakes in Raft`);
  assertStringIncludes(page, `${SERVICE_MISTAKES.length} in the key-value service`);
  assertStringIncludes(page, `${Object.keys(VARIANTS).length} correct variants`);
  const hidden = MISTAKES.filter(({ assignment }) => assignment === "rules");
  assertStringIncludes(page, `${hidden.length} of the mistakes`);
});
