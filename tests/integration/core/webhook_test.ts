/** This test runs `trilog work --url` against an endpoint that uses the official `standardwebhooks`. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { assertFails, jsonLines, skippedIf } from "../../../tools/harness/harness.ts";
import { startIn } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { addProgram, projectWith } from "../bridges/project.ts";
import { startServer } from "../../../tools/harness/one_server.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));
const [OLD_SECRET, SECRET] = ["old", "new"].map((word) => `whsec_${btoa(word.repeat(11) + "?")}`);

skippedIf(!npm || !node).test(
  "an endpoint verifies the posted jobs, and its responses decide their outcomes",
  async (harness) => {
    const tls = harness.temporaryPath("tls");
    const [project, address] = await Promise.all([
      projectWith(harness, npm!, "module", "standardwebhooks@1.4.2"),
      startServer(harness),
      harness.runOk(["tls", "init", tls, "127.0.0.1"]),
    ]);
    addProgram(project, "webhook_endpoint.js");
    const endpoint = startIn(
      harness,
      project,
      node!,
      "webhook_endpoint.js",
      SECRET,
      join(tls, "127.0.0.1"),
    );
    const url = `https://127.0.0.1:${
      (await endpoint.line("stderr", /^\d+$/)).text
    }/jobs?code=hidden`;
    const run = (words: string[], input = "") =>
      harness.run([...words, "--bootstrap", address], input);
    await run(["topic", "create", "t"]);
    await run(["group", "set", "g", "--topic", "t", "--keep-results", "1h", "--retries", "0"]);
    const secretFile = join(project, "secret");
    const work = async (ids: string[], secrets: string[], ...flags: string[]) => {
      const lines = ids.map((id) => `${JSON.stringify({ id, value: { to: "Zoë" } })}\n`);
      await run(["produce", "t", "--input", "jobs"], lines.join(""));
      Deno.writeTextFileSync(secretFile, secrets.join("\n"), { mode: 0o600 });
      const { code, stderr } = await run([
        "work",
        "t",
        "--group",
        "g",
        "--url",
        url,
        "--secret-file",
        secretFile,
        ...flags,
      ]);
      assertEquals(code, 0, stderr);
      assert(!stderr.includes("hidden"), stderr);
      return stderr;
    };
    const trust = ["--url-ca", join(tls, "ca.pem")];

    const printed = await work(
      ["echo", "busy", "moved", "endless", "reset"],
      [OLD_SECRET, SECRET],
      ...trust,
      "--max",
      "6",
    );
    assertMatch(
      printed,
      /t\/0\/2 \(id "moved"\): attempt 1 ended with status 307 \(redirects are not followed\)/,
    );
    assertMatch(
      printed,
      /t\/0\/3 \(id "endless"\): .* but has no result. .* more than 65536 bytes/,
    );
    assertMatch(printed, /3 jobs done, 2 failed, 1 released$/m);
    const wait = (id: string) => run(["job", "wait", "g", "--id", id]);
    assertEquals(JSON.parse((await wait("echo")).stdout), { to: "Zoë" });
    assertMatch((await wait("busy")).stdout, /at last/);
    assertFails(await wait("reset"), 1, "Cannot post the job");
    assertEquals(
      jsonLines(endpoint.text("stdout")).map(({ path }) => path),
      Array(6).fill("/jobs?code=hidden"),
    );

    assertMatch(
      await work(["silent"], [SECRET], ...trust, "--max", "1", "--request-timeout", "300ms"),
      /did not respond completely within 300ms/,
    );
    assertMatch(await work(["unsigned"], [OLD_SECRET], ...trust, "--max", "1"), /status 401/);
    assertMatch(await work(["untrusted"], [SECRET], "--max", "1"), /failed: .*certificate/);
  },
);
