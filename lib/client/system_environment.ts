/** This module reads the environment of the application that uses the library. */

import process from "node:process";

interface DenoRuntime {
  readonly env: { get(name: string): string | undefined };
  readonly permissions: {
    querySync(permission: { name: "env"; variable: string }): { readonly state: string };
  };
}

/** A variable that Deno may not read counts as unset, because reading it would prompt or throw. */
export function environmentVariable(name: string): string | undefined {
  const { Deno: deno } = globalThis as { Deno?: DenoRuntime };
  if (deno === undefined) return process.env[name];
  const { state } = deno.permissions.querySync({ name: "env", variable: name });
  return state === "granted" ? deno.env.get(name) : undefined;
}
