/** Clients of this build ask servers of a lower level for nothing that these would call malformed. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import type { Codec } from "../../lib/base/codec.ts";
import { FIRST_LEVEL, SECOND_LEVEL } from "../../lib/base/levels.ts";
import * as present from "../../lib/queue/protocol/mod.ts";
import { withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import {
  buildPresent,
  buildReleased,
  hasSources,
  LEVEL_2_RELEASE,
  RELEASED,
  sourcesOf,
  temporaryDirectory,
} from "./builds.ts";
import { Program } from "./program.ts";

const ignore = !hasSources(RELEASED);

type AnyMethod = present.Method<unknown, unknown>;

function methodsOf(module: object): Map<string, AnyMethod> {
  const methods = Object.values(module).filter((value) => value?.request && value?.answer);
  return new Map(methods.map((method: AnyMethod) => [method.name, method]));
}

/** What a form says to a list without fields: how many it has. */
function countOf(codec: Codec<unknown>, level: number): string {
  try {
    // The decoded value is not compared, because it holds the defaults of later levels' fields.
    codec.decode([], "form", level);
    return "none";
  } catch (thrown) {
    return String(thrown);
  }
}

for (
  const [release, level] of [[RELEASED, FIRST_LEVEL], [LEVEL_2_RELEASE, SECOND_LEVEL]] as const
) {
  Deno.test(`methods and fields that ${release} does not have are declared with their level`, {
    ignore: !hasSources(release),
  }, async () => {
    const path = join(await sourcesOf(release), "lib/queue/protocol/mod.ts");
    const former = methodsOf(await import(toFileUrl(path).href));
    assertEquals(former.size > 40, true);
    for (const [name, { request, answer, later }] of methodsOf(present)) {
      const old = former.get(name);
      assertEquals(old === undefined, (later?.since ?? FIRST_LEVEL) > level, name);
      if (old === undefined) continue;
      assertEquals(countOf(request, level), countOf(old.request, level), name);
      assertEquals(countOf(answer, level), countOf(old.answer, level), name);
    }
  });
}

const WISHES: readonly (readonly [words: readonly string[], refusal: string])[] = [
  [["topic", "create", "own", "--auto-create", "off"], "Cannot set more of a topic than its"],
  [["topic", "alter", "logs", "--auto-create", "off"], "Cannot set more of a topic than its"],
  [["work", "logs", "--group", "g", "--", "true"], "Cannot use work groups"],
];

for (const build of [RELEASED, "this build with --max-level 1"]) {
  Deno.test(`what came later is refused by name beside servers of ${build}`, {
    ignore: ignore && build === RELEASED,
  }, async () => {
    const isOld = build === RELEASED;
    const directory = temporaryDirectory();
    const servers = isOld
      ? await buildReleased(directory, RELEASED)
      : await buildPresent(directory, "present");
    const program = await Program.load();
    await withHarness(async (harness) => {
      const flags = isOld ? [] : ["--max-level", "1"];
      const shape = { managers: 1, managerFlags: flags, brokerFlags: flags };
      const cluster = await QueueCluster.started(harness, shape);
      await cluster.createTopic("logs");
      const run = (...words: readonly string[]) => {
        const at = words.includes("--") ? words.indexOf("--") : words.length;
        return program.run(words.toSpliced(at, 0, "--bootstrap", cluster.bootstrap));
      };
      for (const [words, refusal] of WISHES) {
        const { code, stderr } = await run(...words);
        assertStringIncludes(stderr, refusal);
        assertStringIncludes(stderr, "the server is of level 1, which does not have that yet");
        assertEquals(code, 1);
      }
      // What can be had without it is there.
      assertEquals((await run("topic", "describe", "logs")).code, 0);
      assertEquals((await run("topic", "list")).stdout, "logs\n");
    }, servers);
  });
}
