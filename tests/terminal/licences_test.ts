/** This test checks that the licence notices cover every bundled package. */

import { assertEquals } from "@std/assert";
import { fromFileUrl } from "@std/path";

Deno.test("the notices name every package that the program contains, in its version", async () => {
  const root = fromFileUrl(new URL("../../", import.meta.url));
  const info = new Deno.Command(Deno.execPath(), {
    args: ["info", "--json", "main.ts"],
    cwd: root,
  });
  const { stdout } = await info.output();
  const { modules, npmPackages } = JSON.parse(new TextDecoder().decode(stdout));
  const contained = new Set<string>();
  const add = (id: string) => {
    if (contained.has(id)) return;
    contained.add(id);
    npmPackages[id].dependencies.forEach(add);
  };
  for (const { npmPackage } of modules as readonly { npmPackage?: string }[]) {
    if (npmPackage !== undefined) add(npmPackage);
  }
  const notices = Deno.readTextFileSync(`${root}/lib/terminal/licences.txt`).split("\n");
  const names = [...contained].map((id) => `${npmPackages[id].name} ${npmPackages[id].version}`);
  assertEquals(names.filter((name) => !notices.includes(name)), []);
  assertEquals(names.length > 10, true);
});
