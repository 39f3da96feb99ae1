/**
 * These tests check that clients of this build send no request that servers at a lower feature
 * level would reject as malformed, and that earlier clients still get their answers.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { toFileUrl } from "@std/path";
import { temporaryDirectory } from "../support/surroundings.ts";
import type { Codec } from "../../lib/base/encoding/codec.ts";
import {
  EIGHTH_LEVEL,
  FIFTH_LEVEL,
  FIRST_LEVEL,
  FOURTH_LEVEL,
  NINTH_LEVEL,
  SECOND_LEVEL,
  SEVENTH_LEVEL,
  SIXTH_LEVEL,
  THIRD_LEVEL,
} from "../../lib/base/stored_levels.ts";
import * as present from "../../lib/protocol/mod.ts";
import * as brokerRegistrations from "../../lib/protocol/registrations/broker_methods.ts";
import * as managerRegistrations from "../../lib/protocol/registrations/manager_methods.ts";
import { eventually, withHarness } from "../../tools/harness/harness.ts";
import { QueueCluster } from "../../tools/harness/queue_cluster.ts";
import {
  buildCurrent,
  buildReleased,
  hasSources,
  LEVEL_1_RELEASE,
  LEVEL_2_RELEASE,
  LEVEL_3_RELEASE,
  LEVEL_4_RELEASE,
  LEVEL_5_RELEASE,
  LEVEL_6_RELEASE,
  LEVEL_7_RELEASE,
  LEVEL_8_RELEASE,
  LEVEL_9_RELEASE,
  sourcesOf,
} from "./builds.ts";
import { findInCheckout } from "./layouts.ts";
import { Program } from "./program.ts";

const ignore = !hasSources(LEVEL_1_RELEASE);

type AnyMethod = present.Method<unknown, unknown>;

function methodsOf(module: object): Map<string, AnyMethod> {
  const methods = Object.values(module).filter((value) => value?.request && value?.answer);
  return new Map(methods.map((method: AnyMethod) => [method.name, method]));
}

/**
 * Decodes an empty list and returns the resulting error text, which states the codec's field count.
 */
function countOf(codec: Codec<unknown>, level: number): string {
  try {
    // The decoded value is not compared, because it holds the defaults of later levels' fields.
    codec.decode([], "form", level);
    return "none";
  } catch (thrown) {
    return String(thrown);
  }
}

const LEVELS = [
  [LEVEL_1_RELEASE, FIRST_LEVEL],
  [LEVEL_2_RELEASE, SECOND_LEVEL],
  [LEVEL_3_RELEASE, THIRD_LEVEL],
  [LEVEL_4_RELEASE, FOURTH_LEVEL],
  [LEVEL_5_RELEASE, FIFTH_LEVEL],
  [LEVEL_6_RELEASE, SIXTH_LEVEL],
  [LEVEL_7_RELEASE, SEVENTH_LEVEL],
  [LEVEL_8_RELEASE, EIGHTH_LEVEL],
  [LEVEL_9_RELEASE, NINTH_LEVEL],
] as const;

/** The modules that declare methods. Each release has only some of them. */
const PROTOCOL_MODULES = [
  "protocol/mod.ts",
  "registrations/broker_methods.ts",
  "registrations/manager_methods.ts",
  "protocol/registrations/broker_methods.ts",
  "protocol/registrations/manager_methods.ts",
];

/**
 * The methods that are called at released levels too, to correct a fault there. Their callers
 * handle `unknown_method` from a server of an earlier release.
 */
const OPTIONAL_METHODS = [
  present.checkLinksMethod.name,
  present.deadLetterLagMethod.name,
  present.fetchRangesMethod.name,
  present.fetchWithoutZstdMethod.name,
  present.flushDeadLettersMethod.name,
  present.logStartMethod.name,
  present.offerUsersToBrokerMethod.name,
  present.offerUsersToManagerMethod.name,
  present.selectJobsWithoutErrorsMethod.name,
  present.signingKeyMethod.name,
];

for (const [release, level] of LEVELS) {
  Deno.test(`methods and fields that ${release} does not have are declared with their level`, {
    ignore: !hasSources(release),
  }, async () => {
    const checkout = await sourcesOf(release);
    const paths = PROTOCOL_MODULES.flatMap((file) => findInCheckout(checkout, file) ?? []);
    const modules = await Promise.all(paths.map((path) => import(toFileUrl(path).href)));
    const former = methodsOf(Object.assign({}, ...modules));
    assertEquals(former.size > 40, true);
    const current = methodsOf({ ...present, ...brokerRegistrations, ...managerRegistrations });
    for (const [name, { request, answer, later }] of current) {
      const old = former.get(name);
      if (old === undefined && OPTIONAL_METHODS.includes(name)) continue;
      assertEquals(old === undefined, (later?.since ?? FIRST_LEVEL) > level, name);
      if (old === undefined) continue;
      assertEquals(countOf(request, level), countOf(old.request, level), name);
      assertEquals(countOf(answer, level), countOf(old.answer, level), name);
    }
  });
}

const NEWER_COMMANDS: readonly (readonly [words: readonly string[], refusal: string])[] = [
  [["topic", "create", "own", "--auto-create", "off"], "Cannot set topic options other than"],
  [["topic", "alter", "logs", "--auto-create", "off"], "Cannot set topic options other than"],
  [["work", "logs", "--group", "g", "--", "true"], "Cannot use work groups"],
];

for (const build of [LEVEL_1_RELEASE, "this build with --max-level 1"]) {
  Deno.test(`newer features are refused with a specific error against servers of ${build}`, {
    ignore: ignore && build === LEVEL_1_RELEASE,
  }, async () => {
    const isOld = build === LEVEL_1_RELEASE;
    const directory = temporaryDirectory();
    const servers = isOld
      ? await buildReleased(directory, LEVEL_1_RELEASE)
      : await buildCurrent(directory, "present");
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
      for (const [words, refusal] of NEWER_COMMANDS) {
        const { code, stderr } = await run(...words);
        assertStringIncludes(stderr, refusal);
        assertStringIncludes(stderr, "needs feature level 2, but the server supports only level 1");
        assertEquals(code, 1);
      }
      // Commands that do not need the newer features still work.
      assertEquals((await run("topic", "describe", "logs")).code, 0);
      assertEquals((await run("topic", "list")).stdout, "logs\n");
    }, servers);
  });
}

Deno.test("a command of 0.6.0 sees the retention of a history, and does not undo a change of it", {
  ignore: !hasSources(LEVEL_5_RELEASE),
}, async () => {
  const released = await buildReleased(temporaryDirectory(), LEVEL_5_RELEASE);
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.oneServer(harness);
    const run = async (line: string) => {
      const words = [...line.split(" "), "--bootstrap", cluster.bootstrap];
      // Status 3 means that a busy machine did not answer in time, and each command may be repeated.
      const { code, stdout, stderr } = await eventually(`an answer to ${line}`, async () => {
        const result = await harness.runWith(released, words);
        return result.code === 3 ? null : result;
      });
      assertEquals(code, 0, stderr);
      return stdout;
    };
    await cluster.createTopic("q");
    await run("group set q --topic q --history h --keep-history 30d");
    const history = async () => JSON.parse(await run("group describe q --json")).settings.history;
    const { keepMs, logTopic } = await history();
    assertEquals(keepMs, 30 * 86_400_000);
    for (const topic of ["h", logTopic]) await run(`topic alter ${topic} --retention-time 40d`);
    await run("group set q --history-size 2GiB");
    const changed = await history();
    assertEquals([changed.keepMs, changed.keepBytes], [40 * 86_400_000, 2 ** 31]);
  });
});
