/** This test runs the README's program as a separate project outside the repository. */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { temporaryDirectory } from "../../support/surroundings.ts";

const MODULE = join(import.meta.dirname!, "../../../lib/consensus/embedded");

Deno.test("the README's program runs in an empty project, without permissions", async () => {
  const readme = await Deno.readTextFile(join(MODULE, "README.md"));
  const [, program] = /```ts\n(.*?)```/s.exec(readme)!;
  const [, config] = /```json\n(.*?)```/s.exec(readme)!;
  const project = temporaryDirectory();
  await Deno.writeTextFile(join(project, "main.ts"), program);
  const here = config.replace("/path/to/trilog/lib", toFileUrl(join(MODULE, "../..")).href);
  await Deno.writeTextFile(join(project, "deno.json"), here);
  const args = ["run", "--quiet", "--no-prompt", "main.ts"];
  const command = new Deno.Command(Deno.execPath(), { args, cwd: project });
  const { code, stderr } = await command.output();
  assertEquals([code, new TextDecoder().decode(stderr)], [0, ""]);
});
