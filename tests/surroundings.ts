/** What a test borrows from its process, and has to give back. */

import { join } from "@std/path";

/** A new, empty directory. It is removed when the last test of the file has ended. */
export function temporaryDirectory(): string {
  const path = Deno.makeTempDirSync({ prefix: "trilog-test-" });
  addEventListener("unload", () => Deno.removeSync(path, { recursive: true }));
  return path;
}

/** The path of a file that is not there yet. */
export function temporaryFile(name: string): string {
  return join(temporaryDirectory(), name);
}

/** For `using`: other methods in the place of these, to the end of the block. */
export function replaced<Owner extends object>(owner: Owner, others: Partial<Owner>): Disposable {
  const names = Object.keys(others) as (keyof Owner)[];
  const before = Object.fromEntries(names.map((name) => [name, owner[name]]));
  Object.assign(owner, others);
  return { [Symbol.dispose]: () => Object.assign(owner, before) };
}

/** The same for an environment variable. */
export function variable(name: string, value: string): Disposable {
  const before = Deno.env.get(name);
  Deno.env.set(name, value);
  return {
    [Symbol.dispose]: () =>
      before === undefined ? Deno.env.delete(name) : Deno.env.set(name, before),
  };
}
