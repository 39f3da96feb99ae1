/**
 * `deno task suite archives` copies a lone server under load with `tar` and `rsync`, and starts this
 * build on each copy. The server must work at once, or after the remedy that it prints. New
 * agents with large values must run, and old ones must finish, die of a lost value, or be
 * reported as lost if the copy lacks their message.
 *
 *     --count N         the number of copies, of which half come from the earlier release (10)
 *     --release WHICH   the commit or the binary of that release (0.9.0)
 *     --cores N         the number of cores of all servers (1)
 */

import { assert, assertStringIncludes } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { type Harness, sleep, withHarness } from "../../../tools/harness/harness.ts";
import { enterWorkspace } from "../../../tools/harness/workspace.ts";
import { buildReleased, LEVEL_8_RELEASE } from "../../releases/builds.ts";
import { positiveNumber } from "../../runner/arguments.ts";
import { LoneServer } from "./lone_server.ts";

/** Both tools are slowed down, so that a small directory is torn as a large one would be. */
const TOOLS = {
  tar: `tar -C "$1" -c --checkpoint=20 --checkpoint-action=exec='sleep 0.01' -f "$2.tar" .; ` +
    `[ $? -le 2 ] && mkdir -m 700 "$2" && tar -C "$2" -xf "$2.tar" && rm "$2.tar"`,
  // Status 23 and 24 report files that have vanished.
  rsync: `rsync -a --bwlimit=20m "$1/" "$2"; s=$?; [ $s = 0 ] || [ $s = 23 ] || [ $s = 24 ]`,
};
/** A server keeps this many copies on the disk before they are checked. */
const COPIES_PER_SERVER = 5;

const options = parseArgs(Deno.args, { string: ["count", "release", "cores"] });
const count = positiveNumber("--count", options.count) ?? 10;
const cores = positiveNumber("--cores", options.cores) ?? 1;
const { release = LEVEL_8_RELEASE } = options;

interface Copy {
  readonly tool: string;
  readonly directory: string;
}

async function takeCopies(
  harness: Harness,
  server: LoneServer,
  program: string | null,
  tools: string[],
) {
  const data = harness.temporaryPath("data");
  assert(
    await server.start(data, program ? [program] : harness.launcher) === "starts",
    server.process.text("stderr"),
  );
  const stopLoad = await server.startLoad();
  // The earlier release has no large values.
  const stopAgents = program === null ? await server.startAgents() : null;
  const copies: Copy[] = [];
  for (const tool of tools) {
    await sleep(500);
    const directory = harness.temporaryPath("copy");
    const { code, stderr } = await harness.runWith("sh", ["-c", TOOLS[tool], "-", data, directory]);
    assert(code === 0, `${tool}: ${stderr}`);
    copies.push({ tool, directory });
  }
  await stopLoad();
  await stopAgents?.();
  await server.process.terminate();
  return copies;
}

async function check(harness: Harness, server: LoneServer, { directory }: Copy): Promise<string> {
  const reaction = await server.start(directory);
  assert(reaction !== "starts", "the server has not noticed the copy");
  if (reaction !== "jumps") await server.applyRemedy(directory);
  await server.assertWorks();
  const agents = await server.checkAgents();
  const { stdout } = await harness.run(["explain", "--json", "--bootstrap", server.address]);
  assertStringIncludes(stdout, "started_on_copy");
  const salvaged = server.process.lines("stderr").filter((line) => line.includes("salvaging"));
  const outcome = reaction === "jumps" ? "jumps" : `${reaction}, and its remedy works`;
  return `${outcome}; logs salvaged: ${salvaged.length}; ${agents}`;
}

async function tryServer(source: string, program: string | null, first: number, last: number) {
  return await withHarness(async (harness) => {
    const flags = ["--cores", String(cores), "--segment-bytes", "256KiB"];
    const server = new LoneServer(harness, flags);
    const tools = Array.from(
      { length: last - first },
      (_, at) => (first + at) % 2 ? "rsync" : "tar",
    );
    let failures = 0;
    for (
      const copy of await takeCopies(harness, server, program, tools)
    ) {
      const outcome = await check(harness, server, copy).catch((thrown) => {
        failures += 1;
        return `FAILED: ${thrown.message}; logs: ${harness.saveLogs()}`;
      });
      await server.process.terminate();
      console.log(`${source}, ${copy.tool}: ${outcome}`);
    }
    return failures;
  });
}

enterWorkspace();
const earlier = existsSync(release, { isFile: true })
  ? release
  : await buildReleased(join(Deno.makeTempDirSync(), "earlier"), release);
const sources = [["this build", null, Math.ceil(count / 2)], [
  release,
  earlier,
  count >> 1,
]] as const;
let failures = 0;
for (const [source, program, copies] of sources) {
  for (let first = 0; first < copies; first += COPIES_PER_SERVER) {
    failures += await tryServer(
      source,
      program,
      first,
      Math.min(copies, first + COPIES_PER_SERVER),
    );
  }
}
console.log(`${count - failures} of ${count} copies work`);
Deno.exit(failures === 0 ? 0 : 1);
