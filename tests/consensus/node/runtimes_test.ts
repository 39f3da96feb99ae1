/** These tests run `runtime_probe.ts` in both runtimes in which a node can be embedded. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { issueCertificate, openAuthority } from "../../../lib/cli/tls/certificate_authority.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { execute, findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

const PROBE = join(import.meta.dirname!, "runtime_probe.ts");

async function runProbe(...runtime: string[]) {
  const cwd = temporaryDirectory();
  const files = await issueCertificate(cwd, await openAuthority(cwd), "127.0.0.1", 2);
  const [ca, otherKey, cert, key] = [`${cwd}/ca.pem`, `${cwd}/ca.key`, files.cert, files.key]
    .map((path) => Deno.readTextFileSync(path));
  Deno.writeTextFileSync(`${cwd}/tls.json`, JSON.stringify({ ca, otherKey, cert, key }));
  await outputOf([Deno.execPath(), "bundle", "--quiet", "--output", `${cwd}/probe.mjs`, PROBE]);
  const lock = new DenoDisk(`${cwd}/held`).lock("lock");
  const { code, printed } = await execute([...runtime, "probe.mjs"], { cwd, timeoutMs: 60_000 });
  lock.release();
  assertEquals([printed, code], ["done\n", 0]);
}

Deno.test("the disk and the sockets need only read, write and net permissions in Deno", async () => {
  await runProbe(Deno.execPath(), "run", "--quiet", "-RWN");
});

const node = findProgram("node");

Deno.test("the disk and the sockets work in Node.js", { ignore: node === null }, async () => {
  await runProbe(node!);
});
